//! Deliveries and pages that leave while commits are under way.

use dacapo_core::{
    EventType, Key, Position,
    bus::{Admin, ConnId, Input},
    personal::{Change, Rule},
    wire::{Deliver, FromBus, Rebuild},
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

/// An instance that follows the log, and an event whose commit is in flight.
fn following() -> (World, ConnId) {
    let mut world = World::new();
    world.asks_early = true;
    world.admin(Admin::Audit(Change::Declared(Rule::new(EventType::of("Noted"), ["name"])).event(None)));
    let conn = world.instance("accounts", "one", 0);
    let types = vec![EventType::of("Noted")];
    world.say(conn, Rebuild { request: 1, after: Position::ZERO, types, follow: true, credit: 8 });
    world.heard(conn);
    world.hold_commits = true;
    world.publish(vec![event("a", "k")]);
    (world, conn)
}

#[test]
fn the_page_of_a_durable_commit_does_not_wait_for_the_next_one() {
    let (mut world, conn) = following();
    world.publish(vec![event("b", "k")]);
    assert!(world.heard(conn).is_empty());
    world.answer_commit();
    assert!(matches!(&world.heard(conn)[..], [FromBus::Events(page)] if page.events.len() == 1));
}

#[test]
fn a_page_waits_for_a_forgetting_that_is_not_durable() {
    let (mut world, conn) = following();
    let administrator = world.connect();
    let admin = Admin::Forget { persons: vec![Key::of("k")], affected: None };
    world.input(Input::Admin { conn: administrator, admin, by: None });
    world.answer_commit();
    assert_eq!(world.held_commit(), Some(1));
    assert!(world.heard(conn).is_empty());
    world.release();
    assert!(world.heard(conn).iter().any(|frame| matches!(frame, FromBus::Events(page) if page.request == 1)));
}
