//! `sim --test` lets hours pass: for scheduled jobs, for leases, and as a circumstance.
//!
//! `--seed` names the deciding trial. The whole campaigns are in `nightly/scheduled_jobs.rs`, and print its number if it moves.

#![cfg(target_os = "linux")]

use crate::support::apps::library::{CALM, KILLS, NO_FAULTS, assert_campaign};

#[test]
fn a_token_that_is_kept_for_hours_is_found() {
    let expected = ["VIOLATED works_hours_later", "a token of an external service"];
    assert_campaign("token 60", &format!("{NO_FAULTS} --seed=8"), 1, &expected);
}

#[test]
fn a_request_comes_between_the_read_and_the_write_of_a_job() {
    let expected = ["VIOLATED as_if_in_turn", "while POST /return got 200"];
    assert_campaign("expire-overdue-blindly 500", &format!("{CALM} --seed=12"), 1, &expected);
}

#[test]
fn a_killed_job_that_is_never_taken_up_again_is_found() {
    assert_campaign(
        "bind 3600",
        &format!("{KILLS} --seed=12"),
        1,
        &["VIOLATED job_is_resumed", "a lease that runs out"],
    );
}
