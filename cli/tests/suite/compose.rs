//! Compose files run. How they are read is tested in `dacapo-programs`.

#![cfg(target_os = "linux")]

use std::fs;

use crate::support::trial::{Trial, assert_prints, printed};

const ONE_CLIENT: &str = "\nx-dacapo: { clients: { client: 'true' }, lasting: 3s }";

/// The trace of a run without faults.
fn traced(trial: &Trial, services: &str) -> (i32, String) {
    trial.write("compose.yaml", &format!("services:\n{services}{ONE_CLIENT}"));
    printed(trial, &["replay", "1", "--trace", "--profile", "calm", "--compose", "compose.yaml"])
}

#[test]
fn services_start_when_what_they_depend_on_has_started_is_healthy_or_has_ended() {
    const SERVICES: &str = r"
  app:
    command: sh -c 'echo app begins; exec sleep 999'
    depends_on: { migration: { condition: service_completed_successfully } }
  migration:
    command: sh -c 'echo migration begins; sleep 2'
    depends_on: { db: { condition: service_healthy } }
  db:
    command: sh -c 'sleep 3; echo db is warm; touch /warm; exec sleep 999'
    healthcheck: { test: [CMD, test, -e, /warm] }
  odd:
    command: printenv odd.name
    environment: [odd.name=is kept]
    healthcheck: { test: 'false' }";
    let trace = traced(&Trial::of("compose-order"), SERVICES);
    assert_prints(&trace, 0, &["odd-0 is kept"]);
    let places =
        ["db is warm", "db-0 is healthy", "migration begins", "app begins", "are ready after 10.", "client-0 starts"];
    let places = places.map(|words| trace.1.find(words));
    assert!(
        places.is_sorted() && places[0].is_some() && trace.1.matches("migration begins").count() == 1,
        "{places:?} {}",
        trace.1
    );
}

#[test]
fn a_service_that_never_becomes_healthy_or_cannot_start_is_a_usage_error() {
    let trial = Trial::of("compose-sick");
    let sick = "
  db: { command: sleep 999, healthcheck: { test: no-such-probe } }
  app: { command: sleep 999, depends_on: { db: { condition: service_healthy } } }";
    assert_prints(
        &traced(&trial, sick),
        2,
        &["app-0 never started: it depends on db-0, which never became healthy", "no-such-probe: not found"],
    );
    assert_prints(
        &traced(&trial, "  app: { command: 'false', restart: 'no' }"),
        2,
        &["app-0 cannot start", "`restart: no`"],
    );
}

#[test]
fn a_service_has_its_user_names_folder_and_volumes() {
    const SERVICES: &str = r"
  one:
    command: sh -c 'echo is $$(id -u):$$(id -g) on $$(hostname) in $$PWD with $$(cat note) and [$$(ls /usr/share)]; echo shared >/a/file'
    user: 1234:5678
    hostname: first
    container_name: Other_Name
    working_dir: /app
    volumes: [./source:/app, /usr/share, both:/a]
  two:
    command: sh -c 'echo finds $$(cat /b/file) and $$(getent hosts first other_name | wc -l) names'
    volumes: [both:/b]
    depends_on: { one: { condition: service_completed_successfully } }
  again: { command: sh -c 'echo again; sleep 4', restart: always }";
    let trial = Trial::of("compose-own");
    fs::create_dir(trial.scratch.join("source")).expect("can be made");
    trial.write("source/note", "bound");
    let trace = traced(&trial, SERVICES);
    assert_prints(&trace, 0, &["is 1234:5678 on first in /app with bound and []", "finds shared and 2 names"]);
    assert!(trace.1.matches("again-0 again").count() > 1, "{}", trace.1);
}

#[test]
fn no_drawn_fault_names_a_spared_service() {
    let trial = Trial::of("compose-spared");
    let services =
        "services:\n  kept: { command: sleep 999, x-dacapo: { spared: true } }\n  struck: { command: sleep 999 }";
    trial.write("compose.yaml", &format!("{services}{ONE_CLIENT}"));
    let trace = |seed: u32| printed(&trial, &["replay", &seed.to_string(), "--compose", "compose.yaml", "--trace"]).1;
    let traces: String = (1..9).map(trace).collect();
    assert!(traces.contains("struck-0 stops") && !traces.contains("kept-0 stops"), "{traces}");
}
