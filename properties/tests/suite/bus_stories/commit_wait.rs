//! When a commit waits for publishers, and when it does not.

use std::time::Duration;

use dacapo_core::{
    Timestamp,
    bus::{ConnId, Input},
};

use super::world::{World, event};

const TICK_US: u64 = 100;

/// Publishers that each wait for their receipt, and a store whose commits take time. Times are in microseconds.
struct Load {
    world: World,
    publishers: Vec<Publisher>,
    sync_us: u64,
    /// What a commit takes longer for each event.
    event_us: u64,
    batch: usize,
    /// How long a publisher is away after a receipt, by its number.
    away_us: fn(u64) -> u64,
    publishes: u64,
    commit_ends: Option<u64>,
    /// For how long a publish was open while no commit was under way.
    idle_us: u64,
    /// How long each receipt took.
    receipts_us: Vec<u64>,
}

struct Publisher {
    conn: ConnId,
    /// When it publishes next, or when it did.
    at: u64,
    is_open: bool,
}

impl Load {
    /// With syncs of 4 ms, and publishers that are back within a millisecond.
    fn new(publishers: u64) -> Self {
        Self::in_world(World::new().with_commit_wait(), publishers)
    }

    fn in_world(mut world: World, publishers: u64) -> Self {
        world.hold_commits = true;
        let now = world.now.monotonic.0;
        let publishers =
            (0..publishers).map(|n| Publisher { conn: world.connect(), at: now + n * 500, is_open: false });
        Self {
            publishers: publishers.collect(),
            world,
            sync_us: 4_000,
            event_us: 0,
            batch: 1,
            away_us: |n| 200 + n % 8 * 100,
            publishes: 0,
            commit_ends: None,
            idle_us: 0,
            receipts_us: Vec::new(),
        }
    }

    fn tick(&mut self) {
        self.world.pass(Duration::from_micros(TICK_US));
        let now = self.world.now.monotonic.0;
        if self.commit_ends.take_if(|ends| *ends <= now).is_some() {
            self.world.answer_commit();
        }
        for (n, publisher) in (0..).zip(&mut self.publishers) {
            if !self.world.heard(publisher.conn).is_empty() {
                self.receipts_us.push(now - publisher.at);
                (publisher.at, publisher.is_open) = (now + (self.away_us)(n), false);
            } else if !publisher.is_open && publisher.at <= now {
                self.publishes += 1;
                let events = (0..self.batch).map(|at| event(&format!("e-{}-{at}", self.publishes), "k")).collect();
                self.world.publish_on(publisher.conn, events, Vec::new());
                (publisher.at, publisher.is_open) = (now, true);
            }
        }
        if let Some(events) = self.world.held_commit() {
            self.commit_ends.get_or_insert(now + self.sync_us + events as u64 * self.event_us);
        } else if self.publishers.iter().any(|publisher| publisher.is_open) {
            self.idle_us += TICK_US;
        }
    }

    /// Runs for so many commits. What was measured before is dropped.
    fn run(&mut self, commits: usize) -> &mut Self {
        self.world.commits.clear();
        (self.idle_us, self.receipts_us) = (0, Vec::new());
        while self.world.commits.len() < commits {
            self.tick();
        }
        self
    }

    /// Runs until a commit waits.
    fn until_a_commit_waits(&mut self) -> Timestamp {
        let until = (0..1_000).find_map(|_| {
            self.tick();
            self.world.bus.commit_waits_until()
        });
        until.expect("a commit waits")
    }
}

#[test]
fn without_the_wait_publishers_fall_into_two_groups_and_a_receipt_takes_two_syncs() {
    let mut load = Load::in_world(World::new(), 16);
    load.run(10).run(10);
    assert!(load.world.commits.windows(2).all(|two| two[0] + two[1] == 16), "{:?}", load.world.commits);
    assert!(load.receipts_us.iter().all(|us| *us > 7_000), "{:?}", load.receipts_us);
    assert_eq!(load.idle_us, 0, "a bus that was not asked to wait outputs each commit at once");
}

#[test]
fn publishers_that_come_back_soon_share_one_commit_which_begins_when_the_last_is_back() {
    for publishers in [2, 16] {
        let mut load = Load::new(publishers);
        load.run(10).run(10);
        assert_eq!(load.world.commits, [publishers as usize; 10]);
        assert_eq!(load.receipts_us.iter().min(), Some(&4_000), "the last waits for nobody");
        assert!(load.receipts_us.iter().all(|us| *us < 5_000), "{:?}", load.receipts_us);
    }
}

#[test]
fn a_lone_publisher_never_waits_also_when_it_is_the_last_of_many() {
    assert_eq!(Load::new(1).run(20).receipts_us, [4_000; 20]);

    let mut load = Load::new(8);
    load.run(10).publishers.truncate(1);
    assert_eq!(load.run(1).run(10).receipts_us, [4_000; 10]);
}

#[test]
fn a_completion_does_not_wait_for_a_lone_publisher() {
    let mut load = Load::new(1);
    load.world.hold_commits = false;
    let instance = load.world.instance("notes", "notes-0", 8);
    load.world.hold_commits = true;
    load.away_us = |_| 1_000;
    let mut completed = 0;
    while completed < 20 {
        load.tick();
        for deliver in load.world.delivered(instance) {
            load.world.complete(instance, &deliver, Vec::new());
            assert!(load.world.held_commit().is_some());
            completed += 1;
        }
    }
}

#[test]
fn no_commit_waits_for_publishers_that_stay_away_for_over_half_a_sync() {
    let mut load = Load { away_us: |_| 2_100, ..Load::new(16) };
    assert_eq!(load.run(30).idle_us, 0);
}

#[test]
fn commits_stop_waiting_after_two_waits_in_vain_and_wait_again_when_it_would_pay() {
    let mut load = Load::new(32);
    load.run(20);
    let idle_us = [16, 8, 4].map(|publishers| {
        load.publishers.truncate(publishers);
        load.run(1).idle_us
    });
    assert_eq!(idle_us, [1_800, 1_800, 0]);
    assert_eq!(load.run(12).run(3).world.commits, [4; 3]);
}

#[test]
fn publishers_that_come_at_any_time_are_seldom_taken_for_those_just_answered() {
    let mut load = Load { away_us: |n| 9_000 + n * 700, ..Load::new(16) };
    let idle_us = load.run(10).run(200).idle_us;
    assert!(idle_us <= 200 * load.sync_us / 20, "the store was idle for {idle_us} µs");
}

#[test]
fn a_wait_ends_after_half_a_sync_and_after_ten_milliseconds() {
    for (sync_us, wait_us) in [(4_000, 2_000), (50_000, 10_000)] {
        let mut load = Load { sync_us, ..Load::new(8) };
        load.run(10).publishers.pop();
        let answered = load.world.now.monotonic;
        assert_eq!(load.until_a_commit_waits(), Timestamp(answered.0 + wait_us));
        assert_eq!(load.run(1).receipts_us.len(), 7);
        assert_eq!(load.world.now.monotonic.0, answered.0 + wait_us + sync_us);
    }
}

#[test]
fn one_stall_of_the_store_makes_no_wait_as_long_as_it_was() {
    let mut load = Load::new(8);
    load.run(10).sync_us = 12_000;
    load.run(1).publishers.pop();
    let answered = load.world.now.monotonic;
    assert_eq!(load.until_a_commit_waits().since(answered), Duration::from_micros(2_500));
}

#[test]
fn publishers_share_one_commit_on_a_cloud_disk() {
    let mut load = Load { sync_us: 1_400, ..Load::new(16) };
    assert_eq!(load.run(20).run(10).world.commits, [16; 10]);
}

#[test]
fn no_commit_waits_where_a_sync_is_shorter_than_a_step_of_a_timer() {
    let mut load = Load { sync_us: 900, away_us: |n| 100 + n % 2 * 100, ..Load::new(16) };
    assert_eq!(load.run(30).idle_us, 0);
}

#[test]
fn no_commit_waits_where_rows_take_the_time_and_not_the_sync() {
    let mut load = Load { sync_us: 200, event_us: 20, batch: 100, ..Load::new(8) };
    load.publishers.iter_mut().zip(0..).for_each(|(publisher, n)| publisher.at += n / 4 * 4_000);
    assert_eq!(load.run(12).idle_us, 0);
    assert!(load.world.commits.iter().any(|events| *events >= 400), "{:?}", load.world.commits);
}

#[test]
fn a_full_commit_does_not_wait() {
    let mut load = Load::in_world(World::with(|limits| limits.commit_events_max = 4).with_commit_wait(), 8);
    assert_eq!(load.run(10).run(10).idle_us, 0);
}

#[test]
fn a_bus_that_is_about_to_end_submits_the_commit_that_waits() {
    let mut load = Load::new(8);
    load.until_a_commit_waits();
    assert_eq!(load.world.held_commit(), None);
    load.world.input(Input::Drain);
    assert!(load.world.held_commit().is_some());
}
