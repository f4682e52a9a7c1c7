//! Busy keys starve no other.

use std::collections::VecDeque;

use dacapo_core::wire::Publish;

use super::world::{World, event};

/// Four keys stay behind, since each completion is followed by a new event. Returns how many of their later events are
/// delivered before one event of a new key.
fn overtakers(mut world: World) -> usize {
    let instance = world.instance("meter", "one", 8);
    world.publish((0..60).map(|n| event(&format!("before-{n}"), &format!("busy-{}", n % 4))).collect());
    world.publish((0..20).map(|n| event(&format!("other-{n}"), &format!("other-{n}"))).collect());
    world.note("quiet", "quiet");
    let (mut open, mut overtakers) = (VecDeque::new(), 0);
    for n in 0..400 {
        open.extend(world.delivered(instance));
        let next = open.pop_front().expect("work waits");
        if next.event.key.as_str() == "quiet" {
            break;
        }
        overtakers += usize::from(next.event.id.as_str().starts_with("after"));
        world.note(&format!("after-{n}"), &format!("busy-{}", n % 4));
        world.complete(instance, &next, Vec::new());
    }
    overtakers
}

#[test]
fn a_key_without_an_owner_gets_its_turn_while_others_could_take_all_credit() {
    assert_eq!(overtakers(World::new()), 0);
}

#[test]
fn a_service_reads_on_while_busy_keys_could_fill_its_window() {
    let overtakers = overtakers(World::with(|limits| (limits.service_pending_max, limits.lane_pending_max) = (20, 4)));
    assert!(overtakers <= 4 * 4, "more than one turn of each: {overtakers}");
}

#[test]
fn a_publisher_that_keeps_the_line_full_locks_no_other_out() {
    let mut world = World::with(|limits| limits.publishes_waiting_max = 16);
    world.hold_look_ups = true;
    let (busy, quiet) = (world.connect(), world.connect());
    for (request, conn) in (0..).zip([busy; 20].into_iter().chain([quiet])) {
        world.say(conn, Publish::new(request, vec![event(&format!("e-{request}"), "key")]));
    }
    world.release();
    let ids: Vec<&str> = world.log.events().iter().map(|event| event.id.as_str()).collect();
    assert_eq!(ids[15..], ["e-15", "e-20"]);
}
