//! Compose files run. How they are read is tested in `dacapo-programs`.

#![cfg(target_os = "linux")]

use std::fs;

use crate::support::{
    code, dacapo,
    programs::with_drivers,
    stderr,
    trial::{Trial, assert_prints, printed},
};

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

#[test]
fn a_file_of_the_usual_kind_says_what_to_add_and_then_runs() {
    const USUAL: &str = r#"version: "3.9"
services:
  app:
    build: .
    command: python3 app.py
    ports: ["8000:8000"]
    env_file: .env
    depends_on:
      db: { condition: service_healthy }
      cache: { condition: service_started }
  db:
    image: postgres:9-alpine
    environment: { POSTGRES_USER: shop, POSTGRES_PASSWORD: "${PASSWORD}", POSTGRES_DB: my shop }
    volumes: ["data:/var/lib/postgresql/data", "./init:/docker-entrypoint-initdb.d:ro"]
    healthcheck: { test: [CMD-SHELL, "pg_isready -U $$POSTGRES_USER"], interval: 10s }
  cache:
    image: redis
volumes:
  data:
"#;
    const APP: &str = r#"
import os, psycopg2, redis, time
def connect(password): return psycopg2.connect(host="db", user="shop", password=password, dbname="my shop")
try: connect("wrong")
except psycopg2.OperationalError: print("needs its password", flush=True)
rows = connect(os.environ["PASSWORD"]).cursor()
rows.execute("select word from words order by 1")
print("finds", rows.fetchall(), redis.Redis("cache").incr("visits"), flush=True)
time.sleep(999)"#;
    let trial = Trial::of("compose-usual");
    fs::create_dir(trial.scratch.join("init")).expect("can be made");
    trial.write("init/1.sql", "create table words (word text); insert into words values ('a');");
    trial.write("init/2.sh", "psql -U \"$POSTGRES_USER\" -d \"$POSTGRES_DB\" -c \"insert into words values ('b')\"");
    for (file, text) in [("compose.yaml", USUAL), ("app.py", APP), (".env", "PASSWORD='it is $ecret'\r\n")] {
        trial.write(file, text);
    }
    let mut words =
        vec!["replay", "1", "--trace", "--profile", "calm", "--client", "c=/bin/true", "--compose", "compose.yaml"];
    let output = dacapo(trial.scratch.path()).args(&words).output().expect("starts");
    let error = stderr(&output);
    if error.contains("is not installed") {
        return dacapo_testkit::skip(&error);
    }
    assert!(code(&output) == 2 && error.contains("compose.yaml:3: `services.app` is built as the image"), "{error}");
    trial.write("more.yaml", error.split("\n\n").nth(1).expect("it shows the lines to add"));
    words.extend(["--compose", "more.yaml"]);
    let Some(trace) = with_drivers(trial.scratch.path(), &words, &[]) else { return };
    let notes = ["runs in place of the image postgres:9-alpine"];
    assert_prints(&trace, 0, &[&notes[..], &["needs its password", "finds [('a',), ('b',)] 1"]].concat());
}
