//! A handler that reads a key which others keep writing.

use std::time::Duration;

use dacapo_core::{
    EventType, Expectation, NewEvent, Version,
    bus::ConnId,
    wire::{Complete, Deliver, FromBus},
};

use super::world::{World, event, guard, produced, with_one_delivery};

fn complete_having_read(world: &mut World, conn: ConnId, deliver: &Deliver, version: u64) -> Vec<FromBus> {
    let complete = Complete::new(deliver.event.position, deliver.token, vec![produced("decided", "k")]);
    world.say(conn, Complete { guards: vec![guard("hot", version)], ..complete });
    world.heard(conn)
}

/// The delivery has met four conflicts, and `hot` is at version 4.
fn after_conflicts() -> (World, ConnId, Deliver) {
    let (mut world, conn, deliver) = with_one_delivery();
    for version in 0..4 {
        world.publish(vec![sale(version)]);
        assert!(matches!(complete_having_read(&mut world, conn, &deliver, version)[..], [FromBus::Conflict(_)]));
    }
    (world, conn, deliver)
}

/// An event of `hot` that the service does not take.
fn sale(number: u64) -> NewEvent {
    NewEvent { event_type: EventType::of("Sold"), ..event(&format!("hot-{number}"), "hot") }
}

fn last_ids(world: &World) -> Vec<&str> {
    world.log.events().iter().rev().take(2).map(|event| event.id.as_str()).collect()
}

#[test]
fn after_four_conflicts_a_handler_goes_before_the_writers() {
    let (mut world, conn, deliver) = after_conflicts();
    assert!(world.publish(vec![sale(4)]).is_empty());
    assert!(matches!(complete_having_read(&mut world, conn, &deliver, 4)[..], [FromBus::Completed(_)]));
    assert_eq!(last_ids(&world), ["hot-4", "decided"]);
}

#[test]
fn so_does_a_handler_that_writes_the_key_of_its_event() {
    let (mut world, conn, deliver) = with_one_delivery();
    let sale = |number| NewEvent { key: deliver.event.key.clone(), ..sale(number) };
    let complete_at = |world: &mut World, version| {
        let decided = produced("decided", deliver.event.key.as_str());
        let events = vec![NewEvent { expectation: Expectation::Version(Version(version)), ..decided }];
        world.say(conn, Complete::new(deliver.event.position, deliver.token, events));
        world.heard(conn)
    };
    for version in 1..5 {
        world.publish(vec![sale(version)]);
        assert!(matches!(complete_at(&mut world, version)[..], [FromBus::Conflict(_)]));
    }
    assert!(world.publish(vec![sale(5)]).is_empty());
    complete_at(&mut world, 5);
    assert_eq!(last_ids(&world), ["hot-5", "decided"]);
}

#[test]
fn so_does_a_route() {
    let mut world = World::new();
    let conn = world.instance("accounts", "one", 8);
    let commit = || vec![NewEvent { event_type: EventType::of("RequestAnswered"), ..produced("decided", "request-1") }];
    for version in 0..4 {
        world.publish(vec![sale(version)]);
        world.publish_on(conn, commit(), vec![guard("hot", version)]);
    }
    assert!(world.publish(vec![sale(4)]).is_empty());
    world.publish_on(conn, commit(), vec![guard("hot", 4)]);
    assert_eq!(last_ids(&world), ["hot-4", "decided"]);
}

#[test]
fn a_slow_handler_holds_the_writers_up_once_and_briefly() {
    let (mut world, conn, deliver) = after_conflicts();
    assert!(world.publish(vec![sale(4)]).is_empty());
    world.pass(Duration::from_millis(100));
    assert_eq!(last_ids(&world), ["hot-4", "hot-3"]);
    assert!(matches!(complete_having_read(&mut world, conn, &deliver, 4)[..], [FromBus::Conflict(_)]));
    assert_eq!(world.publish(vec![sale(5)]).len(), 1);
}
