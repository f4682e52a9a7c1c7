//! The calls for two versions of an event, whose emitters are called `orders` and `orders-v2`.

use dacapo_core::{
    Attributes, Data, EventType, InstanceName, NewEvent, ServiceName,
    bus::ConnId,
    call::{FACT, PLACE},
    wire::{Deliver, Hello, Ready},
};
use dacapo_properties::calls::requested_by;
use serde_json::json;

use super::world::{World, produced};

fn emit(world: &mut World, emitter: &str, version: &str) {
    let conn = world.instance(emitter, "one", 1);
    let placed = ["ann", "bob"].map(|customer| NewEvent {
        event_type: EventType::of(format!("orders.{version}.Placed")),
        attributes: Attributes::default().with(FACT, customer).expect("is valid"),
        ..produced(&format!("{version}/{customer}"), &format!("{version}/{customer}"))
    });
    let cause = world.delivered(conn).remove(0);
    world.complete(conn, &cause, placed.into());
}

fn billing(world: &mut World) -> ConnId {
    let (conn, service, instance) = (world.connect(), ServiceName::of("billing"), InstanceName::of("one"));
    let types = ["orders.v1.Placed", "orders.v2.Placed"].map(EventType::of).into();
    world.say(conn, Hello::new(service, instance, 1, types, 9));
    world.say(conn, Ready {});
    conn
}

/// Its default key is the handled event's id and the path.
fn call(cause: &Deliver, path: &str, in_request: bool) -> NewEvent {
    let key = format!("{}{path}", cause.event.id);
    let (mut request, mut attributes) =
        (json!({ "method": "POST", "path": path }), Attributes::default().with(PLACE, "0").expect("is valid"));
    if in_request {
        request["idempotency_key"] = json!(key);
    } else {
        attributes = attributes.with(FACT, &key).expect("is valid");
    }
    let data = Data::of(&json!({ "call": { "to": "pay", "request": request } }));
    NewEvent {
        event_type: EventType::of("CallRequested.billing.pay"),
        data,
        attributes,
        ..produced(&key, cause.event.key.as_str())
    }
}

fn handle_all(world: &mut World, conn: ConnId, paths: &[&str], in_request: bool) {
    for deliver in world.delivered(conn) {
        world.complete(conn, &deliver, paths.iter().map(|path| call(&deliver, path, in_request)).collect());
    }
}

fn keys(world: &World) -> Vec<String> {
    world.log.events().iter().filter_map(|event| Some(requested_by(event)?.1.idempotency_key)).collect()
}

#[test]
fn the_same_call_for_a_later_emitter_gets_its_key_from_the_store() {
    for (first_in_request, second_in_request) in [(false, false), (false, true), (true, true)] {
        let mut world = World::new();
        world.note("checkout", "cart");
        emit(&mut world, "orders", "v1");
        let conn = billing(&mut world);
        handle_all(&mut world, conn, &["/charge"], first_in_request);
        world.restart();
        emit(&mut world, "orders-v2", "v2");
        let conn = billing(&mut world);
        handle_all(&mut world, conn, &["/tip", "/charge"], second_in_request);
        assert_eq!(keys(&world)[2..], ["v2/ann/tip", "v1/ann/charge", "v2/bob/tip", "v1/bob/charge"]);
    }
}

#[test]
fn calls_that_wait_for_one_commit_share_the_key_of_the_first() {
    let mut world = World::with(|limits| limits.recent_events_max = 1);
    world.note("checkout", "cart");
    emit(&mut world, "orders-v2", "v2");
    emit(&mut world, "orders", "v1");
    let conn = billing(&mut world);
    world.hold_commits = true;
    handle_all(&mut world, conn, &["/charge"], false);
    world.release();
    assert_eq!(keys(&world), ["v2/ann/charge", "v2/bob/charge", "v2/ann/charge", "v2/bob/charge"]);
}
