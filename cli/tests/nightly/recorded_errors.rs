//! Server errors that only a race causes are told with their patterns.

#![cfg(target_os = "linux")]

use crate::support::{
    programs::python_with,
    trial::{Trial, assert_prints, printed},
};

#[test]
fn a_deadlock_and_a_lost_race_for_an_index_are_named() {
    const TEST: &str = "curl -s -X POST app/move/a/b app/move/b/a app/label/a/red app/label/b/red";
    let Some(python) = python_with(&["psycopg2"]) else { return };
    let trial = Trial::of("race-errors");
    trial.write("depot.py", include_str!("../suite/programs/depot.py"));
    let db = "db: { image: postgres, environment: { POSTGRES_HOST_AUTH_METHOD: trust } }";
    trial.write("compose.yaml", &format!("services: {{ app: {{ command: {python} depot.py }}, {db} }}"));
    let found = printed(&trial, &["sim", "--profile", "calm", "--bugs", "found", "--test", TEST]);
    if found.1.contains("is not installed") {
        return dacapo_testkit::skip(&found.1);
    }
    let patterns = ["Pattern: deadlock", "Pattern: a lost race for a unique index of bays"];
    assert_prints(&found, 1, &[&patterns[..], &["deadlock detected", "VIOLATED no_error_in_race"]].concat());

    trial.write("compose.yaml", &format!("services: {{ app: {{ command: {python} depot.py advised }}, {db} }}"));
    let moves = "curl -s -X POST app/move/a/b app/move/b/a app/label/a/red";
    let advised = printed(&trial, &["sim", "--profile", "calm", "--test", moves]);
    assert!(advised.0 == 0 && !advised.1.contains("deadlock"), "{}", advised.1);
}
