//! Calls for old events, which a new service makes only if it is asked to.

use dacapo_core::{
    Data, EventType, InstanceName, Key, NewEvent, ServiceName,
    bus::{Admin, AdminAnswer, ConnId},
    wire::{Bye, Hello, Ready},
};
use serde_json::json;

use super::world::{World, produced};

const CALL: &str = "CallRequested.shop.bank";

fn instance(world: &mut World, service: &str, takes: &str, is_start_stated: bool) -> ConnId {
    let conn = world.connect();
    let hello = Hello::new(
        ServiceName::of(service.to_owned()),
        InstanceName::of("one"),
        conn.0,
        vec![EventType::of(takes.to_owned())],
        8,
    );
    world.say(conn, Hello { is_start_stated, ..hello });
    world.say(conn, Ready {});
    conn
}

/// Completes each delivery with a call.
fn call_for_all(world: &mut World, conn: ConnId) {
    for deliver in world.delivered(conn) {
        let data = Data::of(&json!({ "call": {}, "answer": "Charged" }));
        let call = produced(&format!("call-{}", deliver.event.id), deliver.event.key.as_str());
        world.complete(conn, &deliver, vec![NewEvent { event_type: EventType::of(CALL), data, ..call }]);
    }
}

fn keys_called_for(world: &World) -> Vec<String> {
    let calls = world.log.events().iter().filter(|event| event.event_type.as_str() == CALL);
    calls.map(|event| event.key.to_string()).collect()
}

fn reasons(world: &mut World) -> Vec<String> {
    let parked = Admin::Lanes { service: ServiceName::of("shop"), parked: true, after: None, limit: 9 };
    let AdminAnswer::Lanes(lanes) = world.admin(parked) else { panic!("lanes are listed") };
    lanes.into_iter().filter_map(|lane| lane.parked).collect()
}

/// The events of `a` and `b` are two hours old, and that of `young` is new.
fn with_old_events() -> World {
    let mut world = World::new();
    world.note("a", "a");
    world.note("b", "b");
    world.now.wall.0 += 7_200_000_000;
    world.note("young", "young");
    world
}

#[test]
fn a_call_for_an_old_event_waits_for_an_operator_also_after_a_restart() {
    let mut world = with_old_events();
    instance(&mut world, "shop", "Noted", false);
    world.restart();
    let conn = instance(&mut world, "shop", "Noted", false);
    call_for_all(&mut world, conn);
    assert_eq!(keys_called_for(&world), ["young"]);
    assert!(matches!(&reasons(&mut world)[..], [why, _] if why.contains("over an hour before shop first ran")));

    world.admin(Admin::Retry { service: ServiceName::of("shop"), key: Key::of("a") });
    world.admin(Admin::Skip { service: ServiceName::of("shop"), key: Key::of("b") });
    world.note("later", "b");
    call_for_all(&mut world, conn);
    assert_eq!(keys_called_for(&world), ["young", "a", "b"]);
    assert!(reasons(&mut world).is_empty());
}

#[test]
fn skipping_what_a_former_service_has_done_keeps_what_it_has_left() {
    let mut world = World::new();
    let former = instance(&mut world, "till", "Noted", true);
    world.note("charged", "ann");
    let deliver = world.delivered(former).remove(0);
    let call = NewEvent { event_type: EventType::of("CallRequested.till.bank"), ..produced("former", "ann") };
    world.complete(former, &deliver, vec![call]);
    world.say(former, Bye {});
    world.note("left", "ann");
    world.now.wall.0 += 7_200_000_000;
    let conn = instance(&mut world, "shop", "Noted", false);
    call_for_all(&mut world, conn);
    assert!(reasons(&mut world)[0].contains("till, which is gone"));
    world.admin(Admin::Skip { service: ServiceName::of("shop"), key: Key::of("ann") });
    call_for_all(&mut world, conn);
    assert!(reasons(&mut world)[0].contains("over an hour"));
    world.admin(Admin::Retry { service: ServiceName::of("shop"), key: Key::of("ann") });
    call_for_all(&mut world, conn);
    assert_eq!(keys_called_for(&world), ["ann"]);
}

#[test]
fn a_service_that_states_its_start_makes_those_calls() {
    let mut world = with_old_events();
    let conn = instance(&mut world, "shop", "Noted", true);
    call_for_all(&mut world, conn);
    assert_eq!(keys_called_for(&world), ["a", "b", "young"]);
}

#[test]
fn a_service_makes_no_call_for_the_replay_of_another() {
    let mut world = with_old_events();
    let shop = instance(&mut world, "shop", "Answered", true);
    let orders = instance(&mut world, "orders", "Noted", false);
    for deliver in world.delivered(orders) {
        let key = deliver.event.key.as_str();
        world.complete(orders, &deliver, vec![produced(&format!("approved-{key}"), key)]);
    }
    call_for_all(&mut world, shop);
    assert_eq!(keys_called_for(&world), ["young"]);
    assert!(matches!(&reasons(&mut world)[..], [why, _] if why.contains("orders has handled")));
}
