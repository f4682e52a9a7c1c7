//! Deliveries that leave while commits are under way.

use dacapo_core::{
    bus::{ConnId, Input},
    wire::{Deliver, FromBus},
};

use super::world::{World, event};

/// Three events of one key, of which the first is delivered. From then on the disk stalls.
fn stalled(asks_early: bool, lane_open_max: usize) -> (World, ConnId, Deliver) {
    let mut world = World::with(|limits| limits.lane_open_max = lane_open_max);
    world.asks_early = asks_early;
    let conn = world.instance("accounts", "one", 1);
    world.publish(["a", "b", "c"].map(|id| event(id, "k")).into());
    let first = world.delivered(conn).remove(0);
    world.hold_commits = true;
    (world, conn, first)
}

#[test]
fn the_next_delivery_passes_the_answer_to_a_completion_only_for_who_has_asked() {
    let (mut world, conn, first) = stalled(true, 2);
    world.complete(conn, &first, vec![]);
    assert!(matches!(&world.heard(conn)[..], [FromBus::Deliver(next)] if next.event.version.0 == 2));
    world.release();
    assert!(matches!(world.heard(conn)[..], [FromBus::Completed(_)]));

    for (mut world, conn, first) in [stalled(false, 2), stalled(true, 1)] {
        world.complete(conn, &first, vec![]);
        assert!(world.heard(conn).is_empty());
        world.release();
        assert!(matches!(world.heard(conn)[..], [FromBus::Completed(_), FromBus::Deliver(_)]));
    }
}

#[test]
fn an_event_is_not_delivered_before_it_is_durable() {
    let (mut world, conn, _) = stalled(true, 2);
    world.credit(conn, 8);
    assert_eq!(world.versions(conn), [2]);
    world.publish(vec![event("d", "other")]);
    assert!(world.delivered(conn).is_empty());
    world.release();
    assert_eq!(world.versions(conn), [1]);
}

#[test]
fn a_new_owner_waits_for_the_completions_of_the_one_before() {
    let (mut world, one, first) = stalled(true, 2);
    let two = world.instance("accounts", "two", 1);
    world.credit(one, 0);
    world.complete(one, &first, vec![]);
    world.say(one, dacapo_core::wire::Bye {});
    world.input(Input::Disconnected { conn: one });
    assert!(world.delivered(two).is_empty());
    world.release();
    assert_eq!(world.versions(two), [2]);
}

#[test]
fn what_was_completed_without_a_commit_comes_again_after_a_crash() {
    let (mut world, conn, first) = stalled(true, 2);
    world.complete(conn, &first, vec![]);
    assert_eq!(world.versions(conn), [2]);
    world.hold_commits = false;
    world.restart();
    let conn = world.instance("accounts", "one", 1);
    assert_eq!(world.versions(conn), [1]);
}
