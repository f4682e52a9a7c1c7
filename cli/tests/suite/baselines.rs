//! `sim --test`: baselines are calm, and true to the test.

#![cfg(target_os = "linux")]

use crate::support::{apps::kiosk::race, trial::assert_prints};

#[test]
fn a_job_is_awaited_and_an_expiry_is_not_and_neither_elapsed_time_nor_a_fixture_misleads() {
    const SCRIPT: &str = "post visit; curl -s app/rooms/1; post export; post hold; post buy";
    let Some(passed) = race("calm-time", SCRIPT, "1") else { return };
    assert_prints(&passed, 0, &["POST /export gets 6 s", "cannot wait for the background work of POST /hold"]);
    assert!(!passed.1.contains(" flows "), "{}", passed.1);
}
