//! Compose files with real servers: a known behaviour, and a file of the usual kind.

#![cfg(target_os = "linux")]

use std::{fs, path::Path};

use crate::support::{
    code, dacapo,
    programs::with_drivers,
    stderr,
    trial::{Trial, assert_prints},
};

/// The README's test has another row; `tools/nightly` runs all.
#[test]
fn redis_loses_what_it_has_not_synced_and_its_control_passes() {
    let trial = Trial::of("compose-redis");
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/known/redis-everysec.yaml");
    let words = ["sim", "--seeds", "2", "--no-shrink", "--keep-going", "--compose", file.to_str().expect("is a text")];
    let Some(found) = with_drivers(trial.scratch.path(), &words, &[]) else { return };
    assert_prints(&found, 1, &["VIOLATED set", "it was not synced"]);
    assert_prints(
        &with_drivers(trial.scratch.path(), &words, &[("CONTROL", "1")]).expect("it is installed"),
        0,
        &["invariants set"],
    );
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
