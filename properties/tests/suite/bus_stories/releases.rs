//! Releases of a service that take other types, side by side and one after the other.

use dacapo_core::{
    EventType, InstanceName, NewEvent, ServiceName, Version,
    bus::{Admin, AdminAnswer, ConnId, TypesEdit},
    limits::TYPES_PER_SERVICE_MAX,
    wire::{Bye, ErrorCode, Hello, Ready, Start},
};

use super::world::{World, event};

fn types(names: &str) -> Vec<EventType> {
    names.split_whitespace().map(EventType::of).collect()
}

fn join(world: &mut World, instance: &str, takes: &str) -> ConnId {
    let (conn, service, instance) = (world.connect(), ServiceName::of("mails"), InstanceName::of(instance));
    let (types, start) = (types(takes), Start::Beginning);
    world.say(conn, Hello { start, ..Hello::new(service, instance, 1, types, 8) });
    world.say(conn, Ready {});
    conn
}

/// The first letter of an id is the type of its event.
fn publish(world: &mut World, key: &str, ids: &str) {
    for id in ids.split_whitespace() {
        world.publish(vec![NewEvent { event_type: EventType::of(&id[..1]), ..event(id, key) }]);
    }
}

/// Completes all that an instance gets, and tells the ids.
fn work(world: &mut World, conn: ConnId) -> String {
    let mut ids = Vec::new();
    loop {
        let delivered = world.delivered(conn);
        if delivered.is_empty() {
            return ids.join(" ");
        }
        for deliver in delivered {
            ids.push(deliver.event.id.to_string());
            world.complete(conn, &deliver, vec![]);
        }
    }
}

fn edit(world: &mut World, add: &str, give_up: &str, from_beginning: &str) -> Result<(), ErrorCode> {
    let edit = TypesEdit { add: types(add), give_up: types(give_up), from_beginning: types(from_beginning) };
    match world.admin(Admin::EditTypes { service: ServiceName::of("mails"), edit }) {
        AdminAnswer::Error(error) => Err(error.code),
        _ => Ok(()),
    }
}

#[test]
fn a_lane_moves_between_releases_and_keeps_its_order() {
    let mut world = World::with(|limits| limits.lane_open_max = 4);
    let old = join(&mut world, "old", "A O");
    publish(&mut world, "k", "A1");
    let new = join(&mut world, "new", "A N");
    publish(&mut world, "k", "A2 N3 A4 O5");
    assert_eq!(work(&mut world, new), "", "earlier events are open with the old release");
    assert_eq!(work(&mut world, old), "A1 A2");
    assert_eq!(work(&mut world, new), "N3 A4");
    assert_eq!(work(&mut world, old), "O5");
    assert_eq!(world.closed, [], "no instance was interrupted");
}

#[test]
fn a_type_without_an_instance_holds_up_only_its_own_lanes_also_after_a_restart() {
    let mut world = World::with(|limits| limits.service_pending_max = 2);
    join(&mut world, "old", "A");
    join(&mut world, "new", "A N");
    world.restart();
    let old = join(&mut world, "old", "A");
    for n in 1..=3 {
        publish(&mut world, &format!("k{n}"), &format!("N{n}"));
    }
    publish(&mut world, "k3", "A4");
    publish(&mut world, "free", "A5");
    assert_eq!(work(&mut world, old), "A5");
    assert_eq!(world.system_events().iter().filter(|it| *it == "$TypeNotTaken").count(), 1);
    world.restart();
    let new = join(&mut world, "new", "A N");
    assert_eq!(work(&mut world, new), "N1 N2 N3 A4");
}

#[test]
fn a_type_that_was_given_up_stays_so_until_an_administrator_adds_it() {
    let mut world = World::new();
    let old = join(&mut world, "old", "A O");
    let new = join(&mut world, "new", "A");
    assert_eq!(edit(&mut world, "", "O", ""), Err(ErrorCode::TypesDiffer));
    assert_eq!(edit(&mut world, "", "Misspelled", ""), Err(ErrorCode::NotFound));
    world.say(old, Bye {});
    publish(&mut world, "k", "O1 A2");
    assert_eq!(work(&mut world, new), "");
    assert_eq!(edit(&mut world, "", "O", ""), Ok(()));
    let new = join(&mut world, "new", "A N");
    assert_eq!(work(&mut world, new), "A2");
    world.hold_reads = true;
    world.restart();
    let old = join(&mut world, "old", "A O");
    assert_eq!(world.errors(old), [ErrorCode::Unavailable]);
    world.release();
    let old = join(&mut world, "old", "A O");
    assert_eq!(world.errors(old), [ErrorCode::TypesDiffer]);
    assert_eq!(edit(&mut world, "O", "", ""), Ok(()));
    let old = join(&mut world, "old", "A O");
    publish(&mut world, "other", "O3");
    assert_eq!(work(&mut world, old), "O3");
}

#[test]
fn the_past_of_an_added_type_is_delivered_when_asked_for_and_once() {
    let service = ServiceName::of("mails");
    let edit = TypesEdit { from_beginning: types("A N"), ..TypesEdit::default() };
    for again in [
        Admin::EditTypes { service: service.clone(), edit },
        Admin::ChangeTypes { service, types: types("A N"), start: Start::Beginning },
    ] {
        let mut world = World::new();
        join(&mut world, "one", "A");
        publish(&mut world, "k", "N1 A2");
        let new = join(&mut world, "one", "A N");
        publish(&mut world, "k", "N3");
        assert_eq!(work(&mut world, new), "A2 N3");
        for expected in ["N1", ""] {
            world.admin(again.clone());
            let new = join(&mut world, "one", "A N");
            assert_eq!(work(&mut world, new), expected);
        }
    }
}

#[test]
fn a_new_release_is_shown_the_gap_before_an_event_that_was_in_memory() {
    let mut world = World::new();
    let old = join(&mut world, "old", "A");
    publish(&mut world, "k", "N1 A2");
    assert_eq!(world.delivered(old)[0].previous, Version(0));
    let new = join(&mut world, "new", "A N");
    world.say(old, Bye {});
    assert_eq!(world.delivered(new)[0].previous, Version(1));
}

#[test]
fn the_types_of_all_releases_together_have_a_limit() {
    let mut world = World::new();
    let many: Vec<String> = (0..TYPES_PER_SERVICE_MAX).map(|n| format!("T{n}")).collect();
    join(&mut world, "old", &many.join(" "));
    let new = join(&mut world, "new", "N");
    assert_eq!(world.errors(new), [ErrorCode::TypesDiffer]);
}
