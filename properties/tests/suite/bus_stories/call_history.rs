//! What the bus tells a courier of a call's past: how long it has waited, and whether it is untried.

use std::time::Duration;

use dacapo_core::{
    Data, EventType, InstanceName, Key, NewEvent, ServiceName,
    bus::{Admin, AdminAnswer, ConnId, Input},
    call::UNTRIED,
    wire::{Bye, Capabilities, Deliver, FromBus, Hello, Nack, Notice, Ready},
};
use serde_json::{Value, json};

use super::world::{World, event};

const CALL: &str = "CallRequested.shop.bank";
const DEADLINE_SECONDS: u64 = 600;

fn name() -> ServiceName {
    ServiceName::of("shop.bank")
}

fn courier(world: &mut World) -> ConnId {
    let conn = world.connect();
    let (instance, types) = (InstanceName::of("one"), vec![EventType::of(CALL)]);
    let hello = Hello::new(name(), instance, conn.0, types, 4);
    world.say(
        conn,
        Hello { capabilities: Capabilities { pauses: true, courier: true, ..Capabilities::default() }, ..hello },
    );
    world.heard(conn);
    world.say(conn, Ready {});
    conn
}

fn call(world: &mut World) {
    call_on(world, "ann");
}

fn call_on(world: &mut World, key: &str) {
    let call = json!({ "deadline_ms": DEADLINE_SECONDS * 1_000, "timeout_ms": 5_000 });
    let data = Data::of(&json!({ "call": call, "answer": "Answered" }));
    world.publish(vec![NewEvent { event_type: EventType::of(CALL), data, ..event(key, key) }]);
}

fn seconds_added(deliver: &Deliver) -> u64 {
    let data: Value = deliver.event.data.to().expect("is JSON");
    data["call"]["deadline_ms"].as_u64().expect("is a number") / 1_000 - DEADLINE_SECONDS
}

fn pause(deliver: &Deliver, reason: &str, seconds: u64) -> Nack {
    let nack = Nack::new(deliver.event.position, deliver.token, reason);
    nack.pausing(Duration::from_secs(seconds))
}

#[test]
fn a_stop_and_a_pause_are_added_to_the_deadline_and_attempts_are_not() {
    let mut world = World::new();
    call(&mut world);
    world.pass_seconds(900, &[]);
    let conn = courier(&mut world);
    let first = world.delivered(conn).remove(0);
    assert_eq!(seconds_added(&first), 900);

    world.pass_seconds(3, &[conn]);
    world.say(conn, pause(&first, "status 503", 20));
    world.pass_seconds(20, &[conn]);
    let second = world.delivered(conn).remove(0);
    assert_eq!(seconds_added(&second), 900);

    world.say(conn, pause(&second, "status 503", 20));
    world.admin(Admin::Pause { service: name() });
    world.pass_seconds(120, &[conn]);
    world.admin(Admin::Resume { service: name() });
    assert_eq!(seconds_added(&world.delivered(conn).remove(0)), 1_000);
    assert!(world.log.events()[0].data.as_str().contains(":600000"), "the log keeps what was asked for");
}

#[test]
fn a_call_is_untried_only_if_its_last_delivery_ended_with_that_word() {
    let mut world = World::new();
    call(&mut world);
    let mut marks = Vec::new();
    for says_untried in [true, false, false] {
        let conn = courier(&mut world);
        let deliver = world.delivered(conn).remove(0);
        marks.push(deliver.event.attributes.get(UNTRIED).map(str::to_owned));
        world.credit(conn, 0);
        assert!(matches!(&world.heard(conn)[..], [FromBus::Events(it)] if it.notice() == Some(Notice::GiveBack)));
        if says_untried {
            world.say(conn, pause(&deliver, "", 0).untried());
        }
        world.say(conn, Bye {});
    }
    assert_eq!(marks, [None, Some("2".to_owned()), None]);
}

#[test]
fn a_paused_courier_is_asked_for_its_calls_which_can_then_be_skipped() {
    let mut world = World::new();
    let conn = courier(&mut world);
    call(&mut world);
    let deliver = world.delivered(conn).remove(0);
    world.admin(Admin::Pause { service: name() });
    assert!(matches!(&world.heard(conn)[..], [FromBus::Events(it)] if it.notice() == Some(Notice::GiveBack)));
    world.say(conn, pause(&deliver, "", 0).untried());
    let skipped = world.admin(Admin::Skip { service: name(), key: Key::of("ann") });
    assert!(matches!(skipped, AdminAnswer::Done(_)), "{skipped:?}");
    world.admin(Admin::Resume { service: name() });
    assert_eq!(world.delivered(conn), []);
}

/// The keys whose calls a new courier is told to be untried.
fn untried(world: &mut World) -> Vec<String> {
    let conn = courier(world);
    let untried = world.delivered(conn).into_iter().filter(|it| it.event.attributes.get(UNTRIED).is_some());
    untried.map(|it| it.event.key.to_string()).collect()
}

/// The bus ends in order. One call is under way, one is given back, and one comes after that.
fn drained() -> World {
    let mut world = World::new();
    let conn = courier(&mut world);
    call_on(&mut world, "begun");
    call_on(&mut world, "held");
    let held = world.delivered(conn).remove(1);
    world.input(Input::Drain);
    assert!(matches!(&world.heard(conn)[..], [FromBus::Events(it)] if it.notice() == Some(Notice::GiveBack)));
    world.say(conn, pause(&held, "", 0).untried());
    call_on(&mut world, "late");
    world
}

#[test]
fn calls_that_were_not_begun_stay_untried_through_an_orderly_restart() {
    let mut world = drained();
    world.restart();
    assert_eq!(untried(&mut world), ["held", "late"]);
    world.input(Input::Drain);
    world.restart();
    assert_eq!(untried(&mut world), [""; 0], "they were handed out since");
}

#[test]
fn the_record_is_void_if_another_bus_has_led_since() {
    let mut world = drained();
    world.restart();
    world.restart();
    assert_eq!(untried(&mut world), [""; 0]);
}

#[test]
fn the_calls_of_a_paused_courier_stay_untried_through_any_number_of_crashes() {
    for is_resumed_before_crash in [false, true] {
        let mut world = World::new();
        courier(&mut world);
        call_on(&mut world, "begun");
        world.admin(Admin::Pause { service: name() });
        call_on(&mut world, "paused");
        world.restart();
        world.restart();
        if is_resumed_before_crash {
            world.admin(Admin::Resume { service: name() });
        }
        world.restart();
        world.admin(Admin::Resume { service: name() });
        assert_eq!(untried(&mut world), Vec::from_iter((!is_resumed_before_crash).then_some("paused")));
    }
}
