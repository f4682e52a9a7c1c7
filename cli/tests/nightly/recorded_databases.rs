//! The database is asked what a request uses: behind views and triggers, over TLS, without its counters, and for a GET.
//! No response shows any row.

#![cfg(target_os = "linux")]

use crate::support::{
    programs::python_with,
    skip,
    trial::{Trial, assert_prints, printed},
};

/// The races of these arguments of `curl`, on a server that `setup` has configured.
fn races(name: &str, setup: &str, requests: &str, flags: &[&str]) -> Option<(i32, String)> {
    let (python, trial) = (python_with(&["psycopg2"])?, Trial::of(&format!("databases-{name}")));
    trial.write("tallies.py", include_str!("../suite/programs/tallies.py"));
    trial.write("a.sql", include_str!("../suite/programs/tallies.sql"));
    trial.write("b.sh", setup);
    let volumes = "['./a.sql:/docker-entrypoint-initdb.d/a.sql', './b.sh:/docker-entrypoint-initdb.d/b.sh']";
    let db = format!("image: postgres, environment: [POSTGRES_HOST_AUTH_METHOD=trust], volumes: {volumes}");
    trial.write("compose.yaml", &format!("services: {{ app: {{ command: {python} tallies.py }}, db: {{ {db} }} }}"));
    let test = format!("curl -fsS {requests}");
    let found =
        printed(&trial, &[&["sim", "--stats", "--no-shrink", "--profile", "calm", "--test", &test], flags].concat());
    if found.1.contains("is not installed") {
        skip(&found.1);
        return None;
    }
    Some(found)
}

const WITH_TLS: &str = "cd $PGDATA; echo 'ssl = on' >> postgresql.conf
    openssl req -x509 -newkey ed25519 -nodes -subj /CN=db -keyout server.key -out server.crt; chmod 600 server.key";
const WITHOUT_COUNTERS: &str = "echo 'track_counts = off' >> $PGDATA/postgresql.conf";

#[test]
fn over_tls_two_routes_race_for_their_table_and_an_update_alone_is_no_read() {
    let Some(found) = races("tls", WITH_TLS, "-X POST app/touch app/right app/book", &[]) else { return };
    assert_prints(
        &found,
        1,
        &["VIOLATED as_if_in_turn", "`seats`", "message to db", "a refusal writes them: `visits`"],
    );
    assert!(!found.1.contains("`visits` ·"), "no other table is bookkeeping: {}", found.1);
    assert_eq!(found.1.matches("VIOLATED").count(), 1, "{}", found.1);
}

#[test]
fn without_counters_a_table_that_may_be_read_is_a_gap() {
    for (flags, code) in [(&["-n", "1"][..], 0), (&["-n", "1", "--strict"], 3)] {
        let Some(found) = races("uncounted", WITHOUT_COUNTERS, "-X POST app/view", flags) else { return };
        assert_prints(&found, code, &["no_row_differs", "is only a gap: `likes`", "has no counters"]);
    }
}

#[test]
fn a_get_that_changes_state_by_a_function_is_no_read() {
    let Some(found) = races("get", "", "app/function", &["-n", "1"]) else { return };
    assert_prints(&found, 1, &["VIOLATED as_if_in_turn"]);
}

#[test]
fn a_table_is_state_whatever_hides_its_read() {
    let routes = ["view", "function", "procedure", "trigger", "child", "partition"];
    let requests = format!("-X POST 'app/{{{}}}'", routes.join(","));
    let Some(found) = races("hidden", "", &requests, &["-n", "1"]) else { return };
    assert_prints(&found, 1, &["6 writes", "VIOLATED as_if_in_turn", "`likes`: n is 11"]);
    assert!(!found.1.contains("a difference is only a warning") && !found.1.contains("is only a gap:"), "{}", found.1);
}
