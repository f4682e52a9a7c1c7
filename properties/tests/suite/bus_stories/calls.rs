//! Calls that pause, are handed back, or are given up.

use std::{collections::VecDeque, time::Duration};

use dacapo_core::{
    Data, EventType, InstanceName, Key, Limits, NewEvent, ServiceName,
    bus::{Admin, AdminAnswer, ConnId, Input},
    limits::TYPES_PER_KEY_MAX,
    wire::{Bye, Capabilities, Deliver, FromBus, Hello, Nack, Notice, Ready},
};
use serde_json::{Value, json};

use super::world::{World, event, produced};

const COURIER: &str = "shop.bank";
const CALL: &str = "CallRequested.shop.bank";
const PAUSE: Duration = Duration::from_millis(50);

fn courier(world: &mut World, credit: u32) -> ConnId {
    let conn = world.connect();
    let (service, instance, types) = (ServiceName::of(COURIER), InstanceName::of("one"), vec![EventType::of(CALL)]);
    let hello = Hello::new(service, instance, conn.0, types, credit);
    world.say(conn, Hello { capabilities: Capabilities { pauses: true, ..Capabilities::default() }, ..hello });
    assert!(
        matches!(&world.heard(conn)[..], [FromBus::Welcome(_), FromBus::Events(it)] if it.notice() == Some(Notice::PausesGranted))
    );
    world.say(conn, Ready {});
    conn
}

fn call(id: &str, key: &str) -> NewEvent {
    let data = Data::of(&json!({ "call": { "about": id }, "answer": "Answered" }));
    NewEvent { event_type: EventType::of(CALL), data, ..event(id, key) }
}

#[track_caller]
fn only(world: &mut World, conn: ConnId, id: &str) -> Deliver {
    let mut delivered = world.delivered(conn);
    assert_eq!(delivered.iter().map(|it| it.event.id.as_str()).collect::<Vec<_>>(), [id]);
    delivered.remove(0)
}

fn pause(world: &mut World, conn: ConnId, deliver: &Deliver) {
    let nack = Nack::new(deliver.event.position, deliver.token, "status 503");
    world.say(conn, nack.pausing(PAUSE));
}

#[test]
fn a_paused_call_takes_no_place_keeps_its_order_and_is_never_parked() {
    let mut world = World::with(|limits| (limits.failures_max, limits.service_pending_max) = (2, 2));
    let conn = courier(&mut world, 2);
    world.publish(vec![call("failing", "ann"), call("behind", "ann")]);
    for attempt in 1..=5 {
        let failing = only(&mut world, conn, "failing");
        assert_eq!(failing.token.attempt, attempt);
        pause(&mut world, conn, &failing);
        world.publish(["bob", "cy"].map(|key| call(&format!("{key}-{attempt}"), key)).into());
        let others = world.delivered(conn);
        assert_eq!(others.len(), 2);
        for other in &others {
            world.complete(conn, other, Vec::new());
        }
        assert_eq!(world.delivered(conn), []);
        world.pass(PAUSE);
    }
    let last = only(&mut world, conn, "failing");
    world.complete(conn, &last, Vec::new());
    only(&mut world, conn, "behind");
}

#[test]
fn a_courier_that_does_not_say_so_gets_a_late_call_as_the_log_has_it() {
    let mut world = World::new();
    let data = Data::of(&json!({ "call": { "deadline_ms": 1_000 }, "answer": "Answered" }));
    world.publish(vec![NewEvent { data, ..call("late", "ann") }]);
    world.pass_seconds(60, &[]);
    let conn = courier(&mut world, 1);
    assert_eq!(only(&mut world, conn, "late").event, world.log.events()[0]);
}

#[test]
fn orderly_restarts_of_a_courier_park_nothing() {
    let mut world = World::with(|limits| limits.disconnects_max = 2);
    world.publish(vec![call("slow", "ann")]);
    for _ in 0..5 {
        let conn = courier(&mut world, 1);
        only(&mut world, conn, "slow");
        world.say(conn, Bye {});
    }
}

#[test]
fn a_call_that_is_given_up_has_one_response_and_the_next_one_follows() {
    for is_paused in [true, false] {
        let mut world = World::new();
        let conn = courier(&mut world, 4);
        world.publish(vec![call("hopeless", "ann"), call("next", "ann")]);
        let mut hopeless = only(&mut world, conn, "hopeless");
        pause(&mut world, conn, &hopeless);
        if !is_paused {
            world.pass(PAUSE);
            hopeless = only(&mut world, conn, "hopeless");
        }
        let answers =
            [(); 2].map(|()| world.admin(Admin::Skip { service: ServiceName::of(COURIER), key: Key::of("ann") }));
        assert!(matches!(answers, [AdminAnswer::Done(_), AdminAnswer::Error(_)]), "the next is spared: {answers:?}");
        only(&mut world, conn, "next");
        world.complete(conn, &hopeless, vec![produced("too late", "ann")]);

        let responses: Vec<_> = world.log.events().iter().filter(|it| it.event_type.as_str() == "Answered").collect();
        let [response] = responses[..] else { panic!("{responses:?}") };
        let data: Value = response.data.to().expect("is JSON");
        assert_eq!((&data["about"], &data["status"]), (&json!("hopeless"), &Value::Null));
        assert_eq!((response.source.as_str(), response.causation.as_ref()), (COURIER, Some(&hopeless.event.id)));
    }
}

#[test]
fn more_paused_calls_than_the_window_holds_starve_no_new_one() {
    let mut world = World::with(|limits| limits.service_pending_max = 4);
    let conn = courier(&mut world, 4);
    world.publish((0..30).map(|n| call(&format!("call-{n}"), &format!("key-{n}"))).collect());
    let (mut open, mut first_attempts) = (VecDeque::new(), 0);
    for _ in 0..600 {
        open.extend(world.delivered(conn));
        let next = open.pop_front().expect("calls wait");
        first_attempts += usize::from(next.token.attempt == 1);
        pause(&mut world, conn, &next);
        world.pass(PAUSE);
    }
    assert_eq!(first_attempts, 30);
}

fn skip(world: &mut World, key: &str) -> AdminAnswer {
    world.admin(Admin::Skip { service: ServiceName::of(COURIER), key: Key::of(key) })
}

#[test]
fn the_next_call_follows_after_a_skip_of_one_that_is_suspected_of_crashes() {
    let mut world = World::new();
    world.publish(vec![call("suspect", "ann"), call("next", "ann")]);
    for _ in 0..4 {
        let conn = courier(&mut world, 4);
        only(&mut world, conn, "suspect");
        world.input(Input::Disconnected { conn });
        world.pass(Limits::default().grace);
    }
    world.admin(Admin::Pause { service: ServiceName::of(COURIER) });
    let conn = courier(&mut world, 4);
    assert!(matches!(skip(&mut world, "ann"), AdminAnswer::Done(_)));
    world.admin(Admin::Resume { service: ServiceName::of(COURIER) });
    only(&mut world, conn, "next");
}

#[test]
fn a_skip_says_that_the_log_has_refused_the_response() {
    let mut world = World::new();
    let conn = courier(&mut world, 4);
    let of_type = |n| NewEvent { event_type: EventType::of(format!("T{n}")), ..event(&format!("e-{n}"), "full") };
    world
        .publish((1..TYPES_PER_KEY_MAX).map(of_type).chain([call("hopeless", "full"), call("next", "full")]).collect());
    let hopeless = only(&mut world, conn, "hopeless");
    pause(&mut world, conn, &hopeless);
    let answer = skip(&mut world, "full");
    assert!(
        matches!(&answer, AdminAnswer::SkippedWithoutResponse { reason, .. } if reason.contains("64 types")),
        "{answer:?}"
    );
    only(&mut world, conn, "next");
}

#[test]
fn without_a_courier_any_call_can_be_given_up_and_no_other_is_lost() {
    for restarts in [false, true] {
        let mut world = World::new();
        let conn = courier(&mut world, 64);
        world.say(conn, Bye {});
        world.publish((0..40).map(|n| call(&format!("call-{n}"), &format!("key-{n}"))).collect());
        world.publish(vec![call("second", "key-39")]);
        for key in ["key-39", "key-30", "key-0"] {
            assert!(matches!(skip(&mut world, key), AdminAnswer::Done(_)), "{key}");
        }
        for key in ["key-30", "key-0", "unknown"] {
            assert!(matches!(skip(&mut world, key), AdminAnswer::Error(_)), "{key} has no call");
        }
        assert_eq!(world.log.events().iter().filter(|it| it.event_type.as_str() == "Answered").count(), 3);
        if restarts {
            world.restart();
        }
        let conn = courier(&mut world, 64);
        let mut made: Vec<String> = world.delivered(conn).iter().map(|it| it.event.id.to_string()).collect();
        let mut left: Vec<String> = (1..30).chain(31..39).map(|n| format!("call-{n}")).collect();
        left.push("second".to_owned());
        made.sort();
        left.sort();
        assert_eq!(made, left);
    }
}
