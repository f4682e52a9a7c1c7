//! Timers for keys.

use std::time::Duration;

use dacapo_core::{
    Data, EventType, NewEvent, Receipt, Refusal,
    bus::Input,
    limits::TYPES_PER_KEY_MAX,
    timer::{self, CancelTimer, SetTimer},
};
use serde_json::json;

use super::world::{World, event};

fn request(id: &str, key: &str, event_type: &'static str, data: impl Into<Data>) -> NewEvent {
    NewEvent { event_type: EventType::of(event_type), data: data.into(), ..event(id, key) }
}

/// Its event has the request's id as its data.
fn set(id: &str, key: &str, after_ms: u64) -> NewEvent {
    let timer = SetTimer::after(Duration::from_millis(after_ms), "renewal", EventType::of("Noted"), Data::of(id));
    request(id, key, timer::SET, &timer)
}

fn cancel(id: &str, key: &str) -> NewEvent {
    request(id, key, timer::CANCELLED, &CancelTimer::new("renewal"))
}

fn move_clock(world: &mut World, millis: i64) {
    world.now.wall.0 = world.now.wall.0.saturating_add_signed(millis * 1_000);
    world.input(Input::Timeout);
}

fn fired(world: &World) -> Vec<String> {
    let events = world.log.events().iter().filter(|event| event.attributes.get(timer::NAME).is_some());
    events.map(|event| event.data.to().unwrap_or_else(|_| event.event_type.to_string())).collect()
}

#[test]
fn a_timer_is_delivered_when_it_is_due_in_the_correlation_that_set_it() {
    let mut world = World::new();
    let instance = world.instance("billing", "one", 4);
    world.publish(vec![set("s", "sub", 100)]);
    assert_eq!(world.bus.poll_timeout(), Some(world.now.monotonic + Duration::from_millis(100)));
    let reads = world.reads;
    move_clock(&mut world, 99);
    assert_eq!((world.versions(instance), world.reads), (vec![], reads), "waiting costs nothing");
    move_clock(&mut world, 1);
    let [due] = &world.delivered(instance)[..] else { panic!("one event is due") };
    let due = &due.event;
    assert_eq!([due.key.as_str(), due.correlation.as_str(), due.source.as_str()], ["sub", "s", "tester"]);
}

#[test]
fn more_timers_than_a_page_fire_once_and_in_order_over_restarts_and_jumps() {
    let mut world = World::with(|limits| limits.read_page_events = 2);
    world.publish([5, 3, 1, 4, 2, 6].map(|n| set(&n.to_string(), &format!("sub-{n}"), n * 100)).into());
    world.restart();
    move_clock(&mut world, 500);
    assert_eq!(fired(&world), ["1", "2", "3", "4", "5"]);
    move_clock(&mut world, -400);
    world.restart();
    move_clock(&mut world, 1_000_000);
    assert_eq!(fired(&world), ["1", "2", "3", "4", "5", "6"]);
}

#[test]
fn a_change_that_the_page_cannot_show_still_counts() {
    for is_read_first in [true, false] {
        let mut world = World::new();
        world.publish(vec![set("cancelled", "a", 10), set("replaced", "b", 10), set("kept", "c", 10)]);
        (world.hold_reads, world.hold_commits) = (is_read_first, !is_read_first);
        move_clock(&mut world, if is_read_first { 10 } else { 0 });
        let publisher = world.connect();
        let events = vec![cancel("cancel", "a"), set("later", "b", 500)];
        world.say(publisher, dacapo_core::wire::Publish::new(1, events));
        move_clock(&mut world, 10);
        world.release();
        assert_eq!(fired(&world), ["kept"]);
        move_clock(&mut world, 500);
        assert_eq!(fired(&world), ["kept", "later"]);
    }
}

#[test]
fn a_timer_whose_event_is_refused_says_so_and_holds_up_no_other() {
    let mut world = World::new();
    world.publish(vec![set("refused", "full", 1), set("next", "other", 2)]);
    let of_type = |n| NewEvent { event_type: EventType::of(format!("T{n}")), ..event(&format!("e-{n}"), "full") };
    world.publish((1..TYPES_PER_KEY_MAX).map(of_type).collect());
    move_clock(&mut world, 2);
    assert_eq!(fired(&world), [timer::FAILED, "next"]);
}

#[test]
fn a_request_that_could_never_fire_is_refused_with_its_reason() {
    let mut world = World::new();
    world.now.wall.0 = 1_800_000_000_000_000;
    for (data, words) in [
        (json!({ "name": "x", "type": "Due", "at": 1_900_000_000_000_u64 }), "in microseconds"),
        (json!({ "name": "x", "type": "Due" }), "either `at`"),
        (json!({ "name": "x", "type": "Due", "at": 1, "after_ms": 1 }), "either `at`"),
        (json!({ "name": "x", "type": "Due", "after": 1 }), "unknown field `after`"),
        (json!({ "name": "x", "type": "Due", "after_ms": u64::MAX }), "year 9999"),
        (json!({ "name": "x", "type": "$Parked", "at": 1 }), "reserved"),
        (json!({ "name": "", "type": "Due", "at": 1 }), "the name of a timer"),
        (json!(["x", "Due", 1]), "must be an object"),
    ] {
        let receipts = world.publish(vec![request("s", "sub", timer::SET, &data)]);
        assert!(matches!(&receipts[..], [Receipt::Refused { message, .. }] if message.contains(words)), "{receipts:?}");
    }
    for forged in [set("$timer/1", "sub", 1), set("s", "$personal", 1)] {
        assert!(matches!(world.publish(vec![forged])[..], [Receipt::Refused { reason: Refusal::Reserved, .. }]));
    }
}

#[test]
fn a_store_that_keeps_no_timers_takes_none() {
    let mut world = World::new();
    world.hold_reads = true;
    let publisher = world.connect();
    world.say(publisher, dacapo_core::wire::Publish::new(1, vec![set("s", "sub", 1)]));
    let page = dacapo_core::store::Page::Undone { events: Vec::new(), through: world.log.position(), more: false };
    world.input(Input::ReadDone { id: 1, page: Ok(page) });
    let heard = format!("{:?}", world.heard(publisher));
    assert!(heard.contains("cannot keep timers") && world.log.events().is_empty(), "{heard}");
}

#[test]
fn nobody_else_writes_the_event_of_a_timer_that_waits() {
    let mut world = World::new();
    world.publish(vec![set("s", "sub", 10)]);
    let mut copy = timer::event_of(&world.log.events()[0]).expect("is a timer");
    copy.attributes = copy.attributes.with(timer::IMPORTED, "true").expect("fits");
    assert!(matches!(world.publish(vec![copy.clone()])[..], [Receipt::Refused { .. }]));
    move_clock(&mut world, 10);
    assert!(matches!(world.publish(vec![copy])[..], [Receipt::Duplicate { .. }]));
}

#[test]
fn a_delayed_timer_waits_for_the_slower_clock_without_reading() {
    let mut world = World::new();
    world.publish(vec![set("first", "a", 100), set("second", "b", 200)]);
    world.bus.delay_timers(Duration::from_millis(500));
    let reads = world.reads;
    move_clock(&mut world, 599);
    assert_eq!((fired(&world).len(), world.reads), (0, reads));
    move_clock(&mut world, 1);
    assert_eq!(fired(&world), ["first"]);
    world.bus.delay_timers(Duration::ZERO);
    move_clock(&mut world, 0);
    assert_eq!(fired(&world), ["first", "second"]);
}
