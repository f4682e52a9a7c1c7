//! A suite logs in by writing a session, fills special tables, and marks its requests as secure.

#![cfg(target_os = "linux")]

use crate::support::{
    programs::python_with,
    skip,
    trial::{Trial, assert_prints, printed},
};

const COMPOSE: &str = "
services:
  db:
    image: postgres
    environment: { POSTGRES_HOST_AUTH_METHOD: trust, POSTGRES_INITDB_ARGS: -N }
    volumes: ['./a.sql:/docker-entrypoint-initdb.d/a.sql']
  cache: { image: redis }
  app: { command: PYTHON tenant_jars.py, ports: ['8000:8000'], environment: [CACHE=redis://cache/1] }";

#[test]
fn a_session_in_redis_repeats_under_another_number_and_one_in_memory_is_named() {
    let Some(python) = python_with(&["django", "psycopg2", "redis"]) else { return };
    let trial = Trial::of("fixtures");
    trial.write("tenant_jars.py", include_str!("../suite/programs/tenant_jars.py"));
    trial.write("a.sql", include_str!("../suite/programs/tenant_jars.sql"));
    trial.write("compose.yaml", &COMPOSE.replace("PYTHON", &python));
    let with_cache = |url: &str| {
        let test = format!("CACHE={url} {python} -m unittest tenant_jars");
        printed(&trial, &["sim", "--stats", "--no-shrink", "--profile", "calm", "-n", "1", "--test", &test])
    };
    let found = with_cache("redis://cache/7");
    if found.1.contains("is not installed") {
        return skip(&found.1);
    }
    assert_prints(&found, 1, &["and reach 4 routes", "VIOLATED as_if_in_turn"]);
    if dacapo_testkit::repeats(false, true) {
        assert_prints(&with_cache(""), 2, &["has put its session or token into Django's LocMemCache"]);
    }
}
