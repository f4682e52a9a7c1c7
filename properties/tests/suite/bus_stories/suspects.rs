//! An event that ends its instances is found, and harms its own key alone.

use std::{collections::BTreeSet, time::Duration};

use dacapo_core::{
    Key, Limits, ServiceName,
    bus::{Admin, AdminAnswer, ConnId, Input, LaneStatus},
    why::{self, Cause, Ground},
    wire::{Deliver, Ready},
};

use super::world::World;

/// A process that is started again under its old name.
fn start_again(world: &mut World, life: u64) -> ConnId {
    let conn = world.connect();
    world.hello(conn, "workers", "one", life, 16);
    world.say(conn, Ready {});
    conn
}

fn die(world: &mut World, conn: ConnId) {
    world.input(Input::Disconnected { conn });
    world.pass(Limits::default().grace);
}

fn keys(deliveries: &[Deliver]) -> Vec<&str> {
    deliveries.iter().map(|deliver| deliver.event.key.as_str()).collect()
}

fn parked(world: &mut World) -> Vec<LaneStatus> {
    let service = ServiceName::of("workers");
    match world.admin(Admin::Lanes { service, parked: true, after: None, limit: 0 }) {
        AdminAnswer::Lanes(lanes) => lanes,
        other => panic!("{other:?} tells no lanes"),
    }
}

/// Publishes events of eleven keys, of which the one in the middle ends whoever handles it.
fn publish_poison(world: &mut World) {
    for index in 0..11 {
        let key = if index == 5 { "poison".to_owned() } else { format!("good-{index}") };
        world.note(&format!("e{index}"), &key);
    }
}

#[test]
fn one_that_strikes_before_any_other_is_done_is_parked_alone_and_all_others_are_served() {
    let mut world = World::new();
    publish_poison(&mut world);
    let (mut deaths, mut served) = (0, BTreeSet::new());
    for life in 1.. {
        let conn = start_again(&mut world, life);
        let mut had_it = false;
        loop {
            world.pass(Duration::from_millis(200)); // It takes what comes, and then handles all of it at once.
            let deliveries = world.delivered(conn);
            had_it |= keys(&deliveries).contains(&"poison");
            if had_it || deliveries.is_empty() {
                break;
            }
            for deliver in deliveries {
                served.insert(deliver.event.key.to_string());
                world.complete(conn, &deliver, vec![]);
            }
        }
        if !had_it {
            break;
        }
        deaths += 1;
        die(&mut world, conn);
    }
    assert_eq!(deaths, Limits::default().disconnects_max, "the limit means what it meant");
    assert_eq!(served.len(), 10);
    let parked = parked(&mut world);
    assert_eq!(parked.iter().map(|lane| lane.key.as_str()).collect::<Vec<_>>(), ["poison"]);
    assert!(parked[0].state.contains("disconnected too often"), "{}", parked[0].state);
}

#[test]
fn one_that_strikes_when_it_is_handled_holds_up_nothing_for_longer_than_a_few_lives() {
    let mut world = World::new();
    publish_poison(&mut world);
    let mut left_after = Vec::new();
    for life in 1..=8 {
        world.note(&format!("new-{life}"), &format!("new-{life}"));
        let conn = start_again(&mut world, life);
        loop {
            let deliveries = world.delivered(conn);
            // One after the other, in the order in which they came.
            for deliver in deliveries.iter().take_while(|deliver| deliver.event.key.as_str() != "poison") {
                world.complete(conn, deliver, vec![]);
            }
            if keys(&deliveries).contains(&"poison") {
                break;
            }
            world.pass(Duration::from_millis(10));
        }
        die(&mut world, conn);
        left_after.push(world.log.undone(&ServiceName::of("workers")).count());
    }
    assert_eq!(left_after[4..], [1, 1, 1, 1], "only the poison is left: {left_after:?}");
}

#[test]
fn suspects_are_tried_one_at_a_time_beside_all_that_is_none() {
    // One disconnect makes a suspect.
    let mut world = World::with(|limits| limits.disconnects_max = 8);
    for key in ["a", "b", "c"] {
        world.note(key, key);
    }
    let conn = start_again(&mut world, 1);
    assert_eq!(keys(&world.delivered(conn)), ["a", "b", "c"]);
    die(&mut world, conn);

    let conn = start_again(&mut world, 2);
    let first = world.delivered(conn);
    assert_eq!(keys(&first), ["a"], "the oldest");
    let lane = Admin::Lane { service: ServiceName::of("workers"), key: Key::of("b") };
    let AdminAnswer::Lane(facts) = world.admin(lane) else { panic!("is a lane") };
    let found = world.log.look_up(&dacapo_core::store::LookUp { heads: vec![Key::of("b")], ..Default::default() });
    let head = found.heads[&Key::of("b")].clone();
    let page = world.log.read(&facts.read(&head));
    let why = why::explain(&facts, &Ground::of(head, found.read_at, page));
    assert_eq!(why.cause, Cause::BackingOff, "{why:?}");
    assert!(why.why.contains("among the suspects") && why.why.contains("after 8 its lane is parked"), "{}", why.why);

    world.note("d", "d");
    assert_eq!(keys(&world.delivered(conn)), ["d"], "nobody waits for a suspect");
    world.complete(conn, &first[0], vec![]);
    let second = world.delivered(conn);
    assert_eq!(keys(&second), [] as [&str; 0], "d is open, and the instance has just begun");
    world.pass(Limits::default().backoff_first);
    let second = world.delivered(conn);
    assert_eq!(keys(&second), ["b"]);
    die(&mut world, conn);

    let conn = start_again(&mut world, 3);
    assert_eq!(keys(&world.delivered(conn)), ["c"], "it happened without c, which is no suspect any more");
    world.pass(Limits::default().backoff_first);
    assert_eq!(keys(&world.delivered(conn)), ["b"], "the one that went along most often");
}

#[test]
fn an_attempt_counts_the_deliveries_of_its_own_event() {
    let mut world = World::with(|limits| limits.lane_open_max = 2);
    let conn = start_again(&mut world, 1);
    for id in ["a", "b", "c"] {
        world.note(id, "k");
    }
    let attempt = |deliver: &Deliver| (deliver.event.id.to_string(), deliver.token.attempt);
    let both = world.delivered(conn);
    assert_eq!(both.iter().map(attempt).collect::<Vec<_>>(), [("a".into(), 1), ("b".into(), 1)]);
    world.nack(conn, &both[0]);
    for count in 2..=4 {
        world.pass(Duration::from_secs(2));
        let again = world.delivered(conn);
        assert_eq!(again.iter().map(attempt).collect::<Vec<_>>(), [("a".into(), count)]);
        if count < 4 {
            world.nack(conn, &again[0]);
        } else {
            world.complete(conn, &again[0], vec![]);
        }
    }
    let rest = world.delivered(conn);
    assert_eq!(rest.iter().map(attempt).collect::<Vec<_>>(), [("b".into(), 2), ("c".into(), 1)]);
}

#[test]
fn what_was_taken_back_before_it_was_sent_is_no_attempt() {
    let mut world = World::new();
    let conn = start_again(&mut world, 1);
    world.note("first", "other");
    world.note("a", "k");
    let first = world.delivered(conn);
    world.nack(conn, &first[1]);
    world.hold_commits = true;
    world.complete(conn, &first[0], vec![]); // What is delivered from here on waits for this commit.
    world.pass(Limits::default().backoff_first);
    world.input(Input::Disconnected { conn });
    world.release();
    let conn = start_again(&mut world, 2);
    assert_eq!(world.delivered(conn)[0].token.attempt, 2);
}
