//! What the plans of programs have, over many seeds.

use std::collections::BTreeSet;

use dacapo_core::{NodeName, ServiceName};
use dacapo_harness::{
    Settings,
    basics::cast::{self, Cast},
    entry::simulation::Faults,
    plans::fault::points::Message,
};

use super::{
    incidents::{end_us, stops},
    *,
};
use crate::{Program, ProgramScenario, executable, program};

fn two_shops() -> FaultTargets {
    let programs = Cast { services: vec![(ServiceName::of("shop"), 2)], customers: 0 };
    let (clients, inner_links, outer_links, clusters) = Default::default();
    FaultTargets {
        programs,
        has_bus: false,
        clients,
        callers: vec![cast::customer(0)],
        inner_links,
        outer_links,
        clusters,
    }
}

/// The longest of many partitions in a run that lasts so long, in seconds.
fn longest_outage(seconds: u64) -> u64 {
    let cast = two_shops();
    let settings = Settings { duration_us: seconds * 1_000 * MS, ..Settings::plain() };
    let mut drawing = Drawing { stream: Stream::new(1, "test"), cast: &cast, settings: &settings };
    let outages = (0..50).map(|id| {
        let (us, duration_us, what) = drawing.fault(Family::Partition);
        drawing
            .lengthened(Fault { id, family: Family::Partition, trigger: Trigger::At { us }, duration_us, what })
            .duration_us
    });
    outages.max().unwrap_or_default() / (1_000 * MS)
}

fn shop() -> [Program; 5] {
    [
        program("db", 1, || ()).variable("HOME", "/var/app"),
        program("cache", 1, || ()),
        program("app", 2, || ()).variable("DATABASE", "postgresql://ann@db:5432/cache"),
        program("worker", 1, || ()).variable("CACHE", "redis://cache/0").variable("DB", "db-0"),
        program("client", 1, || ()).variable("URL", "http://app").client(),
    ]
}

fn plans(programs: &[Program], profile: &Profile) -> Vec<Plan> {
    let scenario = ProgramScenario::of("test", programs, &[], None);
    let plans = (0..200).map(|seed| crate::try_draw(&scenario, programs, seed, profile).unwrap().unwrap());
    plans.inspect(|plan| assert_eq!(plan.check(&scenario), Ok(()))).collect()
}

fn named(name: &str) -> Profile {
    Profile { name: name.to_owned(), ..Profile::swarm() }
}

#[test]
fn every_kind_of_fault_that_programs_can_meet_is_drawn_and_only_one_isolates() {
    let mut drawing = Drawing { stream: Stream::new(1, "test"), cast: &two_shops(), settings: &Settings::plain() };
    for &family in FAMILIES.iter().chain(&[Family::CrashBus]) {
        let (_, _, harm) = drawing.fault(family);
        assert_eq!(matches!(harm, Harm::Isolate { .. }), family == Family::Isolate, "{family}");
    }
}

#[test]
fn a_swarm_of_another_size_has_no_disk_that_fails_and_only_a_run_without_faults_has_no_pieces() {
    let fails = |plan: &Plan| plan.mask.contains_key(&Family::ReadError);
    assert!(!plans(&shop(), &named("swarm:lasting=5000ms")).iter().any(fails));
    assert!(plans(&shop(), &named("swarm:faults=read-error")).iter().any(fails));
    let has_pieces = |plan: &Plan| plan.details.linux.as_ref().is_some_and(|linux| linux.pieces_permille > 0);
    assert!(!plans(&shop(), &Profile::calm()).iter().any(has_pieces));
    assert!(plans(&shop(), &named("calm:faults=reset")).iter().any(has_pieces));
}

#[test]
fn outages_grow_with_the_run() {
    assert!(matches!([5, 60, 300].map(longest_outage), [1..=2, 10..=15, 50..=75]));
}

#[test]
fn links_are_those_that_variables_name_and_a_path_names_none() {
    let (programs, profile) = (shop(), Profile::calm());
    let hosts: Vec<HostSpec> = programs.iter().flat_map(Program::hosts).collect();
    let cast =
        FaultTargets::of(&plans(&programs, &profile)[0], &ProgramScenario::of("test", &programs, &[], None), &hosts);
    let links = cast.inner_links.iter().chain(&cast.outer_links).map(|it| format!("{}>{}", it.caller, it.server));
    assert_eq!(
        links.collect::<Vec<_>>(),
        ["app-0>db-0", "app-1>db-0", "worker-0>db-0", "worker-0>cache-0", "client-0>app-0", "client-0>app-1"]
    );
}

#[test]
fn default_runs_have_few_faults_or_many_and_some_have_an_outage_of_up_to_two_minutes() {
    let plans = plans(&shop(), &Profile::swarm());
    let count = |is: &dyn Fn(&Plan) -> bool| plans.iter().filter(|plan| is(plan)).count();
    assert!(count(&|plan| plan.faults.is_empty()) == 0 && count(&|plan| plan.faults.len() <= 3) >= 80);
    assert!(count(&|plan| plan.faults.len() > 10) >= 20);
    assert!(count(&|plan| plan.settings.duration_us > 60_000 * MS) >= 10);
    for plan in plans.iter().filter(|plan| plan.settings.duration_us > USUAL_RUN_US) {
        let long: Vec<_> = plan.faults.iter().filter(|it| it.duration_us >= 6_000 * MS).collect();
        assert!(long.iter().filter(|it| is_outage(&it.what)).count() >= 2, "{long:?}");
        for outage in long.iter().filter(|it| !matches!(it.family, Family::Refuse | Family::Lookup | Family::Hold)) {
            assert!(outage.duration_us <= 120_000 * MS && end_us(outage) + 3_000 * MS <= plan.settings.duration_us);
        }
    }
}

#[test]
fn a_server_that_calls_no_other_is_restarted_in_most_runs() {
    let restarts = |plan: &&Plan| plan.faults.iter().any(|it| it.what.takes_down(&NodeName::of("db-0")));
    assert!(plans(&shop()[..1], &Profile::swarm()).iter().filter(restarts).count() >= 140);
}

#[test]
fn in_a_tenth_of_the_runs_a_clock_is_set_back_and_no_restart_follows() {
    let db = NodeName::of("db-0");
    let is_left_behind = |plan: &&Plan| {
        let back_us = plan.faults.iter().filter(|it| stops(it, &db)).map(end_us).max().unwrap_or_default();
        plan.faults.iter().any(|it| matches!(it.what, Harm::ClockStep { wall_us: ..0, .. }) && end_us(it) >= back_us)
    };
    assert!(plans(&shop()[..1], &Profile::swarm()).iter().filter(is_left_behind).count() >= 20);
}

#[test]
fn a_length_or_kinds_that_a_user_sets_are_obeyed() {
    let lengths = |profile| plans(&shop(), &profile).iter().map(|it| it.settings.duration_us).collect::<BTreeSet<_>>();
    assert_eq!(lengths(named("swarm:lasting=12000ms")), [USUAL_RUN_US].into());
    assert_eq!(lengths(Profile { duration_us: 1_000 * MS, ..Profile::swarm() }), [1_000 * MS].into());
    let resets = Faults::only([Family::Reset]).in_profile(named("swarm"));
    for plan in plans(&shop(), &Profile { name: "swarm:faults=reset".to_owned(), ..resets }) {
        assert!(plan.mask.keys().eq([&Family::Reset]) && plan.settings.duration_us == USUAL_RUN_US);
    }
}

#[test]
fn a_kind_that_is_left_out_changes_no_other_fault() {
    let without = Faults::swarm().without([Family::Hold]).in_profile(Profile::swarm());
    for (mut all, rest) in plans(&shop(), &Profile::swarm()).into_iter().zip(plans(&shop(), &without)) {
        all.faults.retain(|fault| fault.family != Family::Hold);
        if all.faults.iter().any(|fault| is_outage(&fault.what)) {
            assert_eq!(all.faults, rest.faults);
        }
    }
}

#[test]
fn a_run_that_was_to_have_only_what_is_left_out_gets_other_faults() {
    let restarts = [Family::CrashInstance, Family::PowerCut, Family::GracefulRestart];
    let plans = plans(&[program("db", 1, || ()).without(restarts)], &Profile::swarm());
    let interrupts = |fault: &Fault| is_outage(&fault.what) || fault.family == Family::Reset;
    assert!(plans.iter().filter(|plan| plan.faults.iter().any(interrupts)).count() >= 195);
}

#[test]
fn no_fault_names_a_spared_host_or_waits_for_a_message_to_it() {
    let mut programs = shop();
    programs[0] = programs[0].clone().spared();
    let db = NodeName::of("db-0");
    for fault in plans(&programs, &Profile::swarm()).iter().flat_map(|plan| &plan.faults) {
        assert!(!fault.what.hosts().contains(&&db), "{fault:?}");
        if let Trigger::On { point, .. } = &fault.trigger {
            assert!(Message::read(point).is_none_or(|message| message.to != db), "{fault:?}");
        }
    }
}

/// Servers, from a text such as `db=postgres, app:2=serve db`.
fn servers(text: &str) -> Vec<Program> {
    let mut programs = Vec::new();
    for entry in text.split(", ") {
        let (name, command) = entry.split_once('=').unwrap();
        let (name, count) = name.split_once(':').unwrap_or((name, "1"));
        let server = executable(name, count.parse().unwrap(), "/usr/bin/env");
        programs.push(command.split(' ').fold(server, Program::argument));
    }
    programs
}

fn members(programs: &[Program]) -> String {
    let hosts: Vec<HostSpec> = programs.iter().flat_map(Program::hosts).collect();
    peers::clusters(&hosts).iter().flatten().map(NodeName::as_str).collect::<Vec<_>>().join(" ")
}

fn five_peers() -> Vec<Program> {
    [servers("m:5=raft"), vec![program("client", 2, || ()).client()]].concat()
}

#[test]
fn peers_are_found_in_the_usual_forms_of_clusters() {
    for (text, expected) in [
        ("m:2=raft m-0 m-1", "m-0 m-1"),
        ("m:2=raft --join m", "m-0 m-1"),
        ("m:3=raft", "m-0 m-1 m-2"),
        ("a=python3 raft.py b, b=python3 raft.py a, app=python3 app.py a b", "a-0 b-0"),
        ("a=redis, b=redis --replicaof a 6379, sentinel=watch a", "a-0 b-0 sentinel-0"),
        ("a=front b:70, b=back a:70", "a-0 b-0"),
        ("zk=zk, a=kafka zk --advertise a, b=kafka zk --advertise b", "a-0 b-0"),
        ("m:3=mongod --replSet r, cache=redis, app=serve m cache", "m-0 m-1 m-2"),
    ] {
        assert_eq!(members(&servers(text)), expected, "{text}");
    }
    let mut by_file = servers("a=nats, b=nats");
    by_file[1] = by_file[1].clone().file("/nats.conf", "routes = [nats://a:6222]");
    assert_eq!(members(&by_file), "a-0 b-0");
}

#[test]
fn an_application_with_its_stores_is_no_cluster() {
    for text in [
        "db=postgres, app:3=serve",
        "db=postgres --user app, app:3=gunicorn app:app db:5432",
        "db=postgres, app=shop serve db, worker:2=shop work db http://app",
        "db=postgres db:5432 http://app, app=serve db:5432 http://app",
        "db=postgres, app=serve db http://proxy, proxy=nginx http://app",
        "db=postgres, app=serve --primary db, app-replica=serve --primary db",
        "cache=redis, queue=redis, app=serve cache queue",
        "a=postgres, b=postgres, c=postgres, x=one a, y=two b, z=three c",
    ] {
        assert_eq!(members(&servers(text)), "", "{text}");
    }
}

#[test]
fn a_variable_joins_any_servers_or_takes_one_out() {
    let mut unlike = servers("a=front, b:2=back, db=postgres");
    unlike[0] = unlike[0].clone().variable(PEERS, "a, b");
    assert_eq!(members(&unlike), "a-0 b-0 b-1");
    assert_eq!(members(&[servers("m:3=raft").remove(0).variable(PEERS, "")]), "");
}

#[test]
fn traffic_shows_the_peers_that_settings_do_not() {
    const CUSTOMER: usize = 9;
    for (text, calls, expected) in [
        ("m:2=raft, db=postgres", vec![[0, 1], [0, 2]], vec![0, 1]),
        ("a=kafka 1, b=kafka 2, zk=zk", vec![[0, 1], [1, 0], [0, 2]], vec![0, 1]),
        ("a=front, b=back", vec![[0, 1], [1, 0]], vec![0, 1]),
        ("a=redis, b=redis --port 7", vec![[1, 0], [CUSTOMER, 1]], vec![0, 1]),
        ("a=raft b, b=raft a, c=arbiter", vec![[0, 1], [1, 0], [0, 2], [2, 0]], vec![0, 1, 2]),
        ("m:3=raft", vec![[0, 1], [1, 2]], vec![]),
        ("app:2=serve, db=postgres", vec![[0, 0], [0, 2], [1, 2], [CUSTOMER, 0]], vec![]),
        ("app=serve, worker=work, db=postgres", vec![[0, 1], [1, 0], [0, 2]], vec![]),
        ("a=shop front, b=shop back", vec![[0, 1], [CUSTOMER, 0]], vec![]),
    ] {
        let hosts: Vec<HostSpec> = servers(text).iter().flat_map(Program::hosts).collect();
        let groups = unsplit::groups(&hosts, &calls.into_iter().collect());
        assert_eq!(groups.into_iter().flatten().collect::<Vec<_>>(), expected, "{text}");
    }
}

#[test]
fn a_cluster_is_split_in_each_shape_for_up_to_a_minute_while_its_clients_reach_it_and_work() {
    let (mut shapes, mut lengths_ms) = (BTreeSet::new(), BTreeSet::new());
    for plan in plans(&five_peers(), &Profile::swarm()) {
        for fault in plan.faults.iter().filter(|fault| splits::is_split(fault)) {
            shapes.insert(match &fault.what {
                Harm::Partition { a, b } if a.len() == 1 => format!("{}|{}", a[0], b.len()),
                Harm::Partition { a, b } => format!("{}|{}", a.len(), b.len()),
                Harm::PartitionOneWay { from, to } => format!("{}>{}", from.len(), to.len()),
                pause => pause.hosts()[0].as_str()[..1].to_owned(),
            });
            lengths_ms.insert(fault.duration_us / MS);
            let names_client = fault.what.hosts().iter().any(|host| host.as_str().starts_with("client"));
            assert!(fault.family == Family::Pause || !names_client, "{fault:?}");
            assert!(end_us(fault) + 8_000 * MS <= plan.settings.duration_us);
            assert!(plan.settings.duration_us < 48_000 * MS || plan.operation_count() == 320);
        }
    }
    assert_eq!(Vec::from_iter(shapes).join(" "), "1>4 2|2 2|3 4>1 c m m-0|4 m-1|4 m-2|4 m-3|4 m-4|4");
    assert!(matches!((lengths_ms.first(), lengths_ms.last()), (Some(..1_000), Some(55_000..=60_000))));
}

#[test]
fn splits_obey_the_length_the_operations_and_the_kinds_that_a_user_sets() {
    let has_split = |plan: &Plan| plan.faults.iter().any(splits::is_split);
    let short = plans(&five_peers(), &named("swarm:lasting=12000ms"));
    assert!(short.iter().any(has_split));
    assert!(short.iter().all(|plan| plan.settings.duration_us == USUAL_RUN_US && plan.operation_count() == 80));
    for counted in [named("swarm:operations=80"), Profile { operations: 30, ..Profile::swarm() }] {
        assert!(plans(&five_peers(), &counted).iter().all(|plan| plan.operation_count() == counted.operations as u64));
    }
    let kinds = BTreeSet::from([Family::Partition, Family::Reset]);
    let chosen = plans(&five_peers(), &Faults::only(kinds.clone()).in_profile(Profile::swarm()));
    assert!(chosen.iter().any(|plan| has_split(plan) && plan.settings.duration_us > 60_000 * MS));
    assert!(chosen.iter().all(|plan| plan.mask.keys().eq(&kinds)));
    assert!(plans(&five_peers(), &Profile::calm()).iter().all(|plan| plan.faults.is_empty()));
}
