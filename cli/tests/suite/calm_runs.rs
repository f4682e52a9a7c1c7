//! `sim --test`: calm runs are calm, and true to the test.

#![cfg(target_os = "linux")]

use crate::support::{
    programs::python,
    trial::{Trial, assert_prints, printed},
};

/// Makes so many races of a test of the kiosk.
fn race(name: &str, script: &str, seeds: &str) -> Option<(i32, String)> {
    let (trial, python) = (Trial::of(name), python()?);
    trial.write("kiosk.py", include_str!("programs/kiosk.py"));
    trial.write("compose.yaml", &format!("services: {{ app: {{ command: {python} -S kiosk.py }} }}"));
    trial.write("test.sh", &format!("set -e; post() {{ curl -fsS -X POST app/$1; }}; {script}"));
    Some(printed(&trial, &["sim", "--test", "sh test.sh", "--profile", "calm", "--no-shrink", "-n", seeds]))
}

#[test]
fn neither_a_signature_nor_a_cache_nor_a_refused_file_hides_a_lost_update() {
    const SCRIPT: &str = r#"id=$(post uploads | cut -d'"' -f4); post uploads/$id/$(echo $id | tr a-f A-F)
        curl -s app/parts; post like; curl -s app/likes"#;
    let Some(found) = race("calm-hidden", SCRIPT, "3") else { return };
    assert_prints(&found, 1, &["GET /parts: parts is 1, expected 2", "GET /likes: likes is 1, expected 2"]);
}

#[test]
fn a_job_is_awaited_and_an_expiry_is_not_and_neither_elapsed_time_nor_a_fixture_misleads() {
    const SCRIPT: &str = "post visit; curl -s app/rooms/1; post export; post hold; post buy";
    let Some(passed) = race("calm-time", SCRIPT, "1") else { return };
    assert_prints(&passed, 0, &["POST /export gets 6 s", "cannot wait for the background work of POST /hold"]);
    assert!(!passed.1.contains(" flows "), "{}", passed.1);
}
