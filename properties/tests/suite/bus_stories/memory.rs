//! Large events reach the budgets in bytes: the rest waits in the log, and nothing is lost.

use dacapo_core::{
    Data, Key, Limits, NewEvent, ServiceName, Version,
    bus::{Admin, AdminAnswer, ConnId},
    limits::READS_AT_ONCE_MAX,
    wire::{Deliver, Read, ReadWhat},
};

use super::world::{World, event};

/// A world whose pages hold two events, as a store's do with those of [`publish_large`].
fn world() -> World {
    World::with(|limits| (limits.read_page_events, limits.lane_open_max) = (2, 16))
}

/// Publishes events of 1 MiB on so many keys.
fn publish_large(world: &mut World, count: usize, keys: usize) {
    let data = Data::of(&"x".repeat((1 << 20) - 2));
    let publisher = world.connect();
    for index in 0..count {
        let large = event(&format!("e{index}"), &format!("k{}", index % keys));
        world.publish_on(publisher, vec![NewEvent { data: data.clone(), ..large }], vec![]);
    }
}

/// The events in the lanes of all services.
fn pending(world: &mut World) -> usize {
    let AdminAnswer::Services(services) = world.admin(Admin::Services) else { panic!("services were asked for") };
    services.iter().map(|service| service.pending).sum()
}

/// Completes all deliveries of the service `one`. Returns the most events that were in memory.
fn complete_all(world: &mut World, conn: ConnId, mut open: Vec<Deliver>) -> usize {
    let mut most = 0;
    while !open.is_empty() {
        most = most.max(pending(world));
        let first = open.remove(0);
        world.complete(conn, &first, vec![]);
        open.extend(world.delivered(conn));
    }
    assert_eq!(world.log.undone(&ServiceName::of("one")).count(), 0);
    most
}

#[test]
fn a_service_holds_32_mib_of_a_backlog_and_a_lane_2() {
    for (keys, most) in [(50, 32), (1, 2)] {
        let mut world = world();
        let conn = world.instance("one", "a", 1_024);
        publish_large(&mut world, 50, keys);
        let open = world.delivered(conn);
        assert_eq!(open.len(), most);
        assert!(complete_all(&mut world, conn, open) <= most + 1, "a page may exceed the budget");
    }
}

#[test]
fn failed_lanes_are_read_back_within_a_budget() {
    let mut world = world();
    let conn = world.instance("one", "a", 1_024);
    publish_large(&mut world, 70, 70);
    for _ in 0..3 {
        for deliver in world.delivered(conn) {
            world.nack(conn, &deliver);
        }
    }
    assert_eq!(pending(&mut world), 0, "all wait in the log");
    world.pass(Limits::default().backoff_first);
    let open = world.delivered(conn);
    assert!(complete_all(&mut world, conn, open) <= 32 + 16, "the reads that were open may exceed the budget");
}

#[test]
fn services_that_are_stuck_share_128_mib_and_leave_each_other_one_4() {
    let mut world = world();
    publish_large(&mut world, 40, 40);
    for stuck in 0..6 {
        world.instance(&format!("stuck-{stuck}"), "a", 1);
    }
    assert_eq!(pending(&mut world), 128 + 2 * 4);
    let conn = world.instance("one", "a", 1_024);
    let open = world.delivered(conn);
    assert_eq!(open.len(), 4);
    complete_all(&mut world, conn, open);
}

#[test]
fn the_cache_of_recent_events_holds_32_mib() {
    let mut world = world();
    publish_large(&mut world, 33, 1);
    world.hold_look_ups = true;
    let conn = world.connect();
    assert_eq!(world.publish_on(conn, vec![event("e2", "k0")], vec![]).len(), 1, "it is cached");
    assert!(world.publish_on(conn, vec![event("e1", "k0")], vec![]).is_empty(), "the store is asked");
}

#[test]
fn a_commit_ends_at_16_mib() {
    let mut world = world();
    world.hold_commits = true;
    publish_large(&mut world, 20, 1);
    world.release();
    assert_eq!(world.commits, [1, 16, 3]);
}

#[test]
fn reads_wait_while_many_pages_are_read_or_held_behind_a_commit() {
    let mut world = world();
    publish_large(&mut world, 2, 1);
    (world.hold_commits, world.reads) = (true, 0);
    let conn = world.connect();
    world.publish_on(conn, vec![event("slow", "other")], vec![]);
    for request in 0..100 {
        let what = ReadWhat::Key { key: Key::of("k0"), after: Version::ZERO, types: vec![] };
        world.say(conn, Read { request, what });
    }
    assert_eq!(world.reads, READS_AT_ONCE_MAX);
    world.hold_reads = true;
    world.answer_commit();
    assert_eq!(world.reads, 2 * READS_AT_ONCE_MAX);
    world.release();
    assert_eq!(world.heard(conn).len(), 1 + 100, "the receipt and every page");
}
