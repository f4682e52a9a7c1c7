//! Parked lanes that heal by themselves.

use dacapo_core::{
    EventType, InstanceName, Key, ServiceName,
    bus::{Admin, AdminAnswer, ConnId},
    wire::{Capabilities, Deliver, Hello, Ready},
};

use super::world::World;

const ACCOUNTS: &str = "accounts";

fn instance(world: &mut World, retries_parked: bool) -> ConnId {
    let conn = world.connect();
    let (service, instance, types) = (ServiceName::of(ACCOUNTS), InstanceName::of("one"), vec![EventType::of("Noted")]);
    let hello = Hello::new(service, instance, conn.0, types, 8);
    world.say(
        conn,
        Hello { capabilities: Capabilities { retry_parked: retries_parked, ..Capabilities::default() }, ..hello },
    );
    world.say(conn, Ready {});
    conn
}

/// Each of these keys is parked at its first event, in this order.
fn parked(keys: &[&str], retries_parked: bool) -> (World, ConnId) {
    let mut world = World::with(|limits| limits.failures_max = 1);
    let conn = instance(&mut world, retries_parked);
    for key in keys {
        world.note(key, key);
        let deliver = world.delivered(conn).remove(0);
        world.nack(conn, &deliver);
    }
    assert_eq!(parked_count(&mut world), keys.len());
    (world, conn)
}

fn parked_count(world: &mut World) -> usize {
    let AdminAnswer::Services(services) = world.admin(Admin::Services) else { panic!("services are listed") };
    services[0].lanes_parked
}

#[track_caller]
fn next_probe(world: &mut World, conn: ConnId) -> Deliver {
    for _ in 0..=300 {
        world.pass_seconds(1, &[conn]);
        match world.delivered(conn).as_slice() {
            [] => {}
            [probe] => return probe.clone(),
            several => panic!("one lane is probed at a time: {several:?}"),
        }
    }
    panic!("no probe comes within five minutes")
}

/// Completes all that is delivered, but fails the events of one key. Returns the ids of the completed ones.
fn work(world: &mut World, conn: ConnId, poison: &str) -> Vec<String> {
    let mut completed = Vec::new();
    loop {
        let delivered = world.delivered(conn);
        if delivered.is_empty() {
            return completed;
        }
        for deliver in delivered {
            if deliver.event.key.as_str() == poison {
                world.nack(conn, &deliver);
            } else {
                world.complete(conn, &deliver, Vec::new());
                completed.push(deliver.event.id.to_string());
            }
        }
    }
}

#[test]
fn without_the_setting_a_parked_key_waits_for_a_person() {
    let (mut world, conn) = parked(&["ann"], false);
    world.pass_seconds(600, &[conn]);
    assert_eq!(world.delivered(conn), []);
}

#[test]
fn probes_take_turns_become_rare_and_write_nothing() {
    let (mut world, conn) = parked(&["ann", "bob", "cy"], true);
    let (events, began) = (world.log.events().len(), world.now.monotonic);
    let mut probed = Vec::new();
    while world.now.monotonic.since(began).as_secs() < 3_600 {
        let probe = next_probe(&mut world, conn);
        assert_eq!(parked_count(&mut world), 3, "its alert goes on");
        world.nack(conn, &probe);
        probed.push(probe.event.key.to_string());
    }
    assert_eq!(probed[..4], ["cy", "bob", "ann", "cy"]);
    assert!(probed.len() < 60, "{} probes in an hour", probed.len());
    assert_eq!(world.log.events().len(), events);
}

#[test]
fn one_success_releases_all_but_poison_which_is_not_parked_twice() {
    let (mut world, conn) = parked(&["poison", "ann", "bob"], true);
    world.note("ann-2", "ann");
    world.note("poison-2", "poison");
    let probe = next_probe(&mut world, conn);
    world.complete(conn, &probe, Vec::new());
    assert_eq!(work(&mut world, conn, "poison"), ["ann", "ann-2"]);
    assert_eq!(parked_count(&mut world), 1);
    assert_eq!(world.system_events()[1..], ["$ProbesBegun", "$Parked", "$Parked", "$Parked", "$Retried", "$Retried"]);
}

#[test]
fn a_key_can_be_skipped_while_it_is_probed() {
    let (mut world, conn) = parked(&["ann"], true);
    world.note("ann-2", "ann");
    let probe = next_probe(&mut world, conn);
    let skipped = world.admin(Admin::Skip { service: ServiceName::of(ACCOUNTS), key: Key::of("ann") });
    assert!(matches!(skipped, AdminAnswer::Done(_)), "{skipped:?}");
    world.complete(conn, &probe, vec![super::world::produced("too late", "ann")]);
    assert_eq!(work(&mut world, conn, ""), ["ann-2"]);
    assert!(world.log.events().iter().all(|event| event.id.as_str() != "too late"));
}

#[test]
fn another_bus_goes_on_probing_but_not_while_the_service_is_paused() {
    let (mut world, _) = parked(&["ann", "bob"], true);
    world.admin(Admin::Pause { service: ServiceName::of(ACCOUNTS) });
    world.restart();
    let conn = instance(&mut world, true);
    world.pass_seconds(60, &[conn]);
    assert_eq!(world.delivered(conn), []);
    world.admin(Admin::Resume { service: ServiceName::of(ACCOUNTS) });
    let probe = next_probe(&mut world, conn);
    world.complete(conn, &probe, Vec::new());
    assert_eq!(work(&mut world, conn, "").len(), 1);
    assert_eq!(parked_count(&mut world), 0);
}

#[test]
fn an_ordinary_success_frees_a_good_key_among_poison_and_probes_stay_rare() {
    let poison: Vec<String> = (0..30).map(|n| format!("poison-{n}")).collect();
    let keys: Vec<&str> = ["good"].into_iter().chain(poison.iter().map(String::as_str)).collect();
    let (mut world, conn) = parked(&keys, true);
    let (mut healed_at, mut probes) = (None, 0);
    for second in 0..600 {
        world.note(&format!("new-{second}"), "new");
        world.pass_seconds(1, &[conn]);
        let mut open = world.delivered(conn);
        while let Some(deliver) = open.pop() {
            healed_at = healed_at.or((deliver.event.key.as_str() == "good").then_some(second));
            if deliver.event.key.as_str().starts_with("poison") {
                probes += 1;
                world.nack(conn, &deliver);
            } else {
                world.complete(conn, &deliver, Vec::new());
            }
            open.extend(world.delivered(conn));
        }
    }
    assert!(healed_at.is_some_and(|second| second < 15), "{healed_at:?}");
    assert!(probes < 1_200, "{probes} probes in ten minutes");
}
