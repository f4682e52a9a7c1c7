//! Whole campaigns in which hours pass: each mistake of a job, and its corrected twin.

#![cfg(target_os = "linux")]

use crate::support::apps::library::{CALM, KILLS, NO_FAULTS, assert_campaign};

#[test]
fn a_token_that_is_kept_for_hours_is_found_and_an_expired_login_is_no_finding() {
    let expected = ["VIOLATED works_hours_later", "after 9 hours without a request", "a token of an external service"];
    assert_campaign("token 60", NO_FAULTS, 1, &expected);
    assert_campaign("token-renewed 60", NO_FAULTS, 0, &[]);
}

#[test]
fn a_lease_of_hours_runs_out_before_a_job_is_called_stuck() {
    assert_campaign("bind 1", KILLS, 1, &["VIOLATED confirmed_is_done", "a wait of 9 hours does not mend it"]);
    assert_campaign("bind-lease 1", KILLS, 0, &["WARNING mends_late", "all is right after a wait of 9 hours"]);
}

#[test]
fn a_purge_of_old_rows_does_not_hide_a_stuck_job() {
    assert_campaign("bind-purge 1", KILLS, 1, &["VIOLATED confirmed_is_done"]);
}

#[test]
fn a_request_logs_in_again_and_comes_between_the_read_and_the_write_of_an_expiry() {
    let expected = ["VIOLATED as_if_in_turn", "while POST /return got 200", "Repeat the condition"];
    assert_campaign("expire-overdue-blindly 500", CALM, 1, &expected);
    assert_campaign("expire-overdue 500", CALM, 0, &[]);
}

#[test]
fn an_hourly_job_that_is_killed_must_be_taken_up_again() {
    assert_campaign("bind 3600", KILLS, 1, &["VIOLATED job_is_resumed", "a lease that runs out"]);
    assert_campaign("bind-lease 3600", KILLS, 0, &[]);
}

#[test]
fn a_job_must_not_repeat_the_call_of_its_request_but_a_reminder_or_a_heartbeat_may() {
    assert_campaign("tell-now 60", CALM, 1, &["VIOLATED job_runs_once", "also leaves it due"]);
    for decoy in ["tell-now-keyed 60", "tell-now-overdue 60", "heartbeat-now 600"] {
        assert_campaign(decoy, CALM, 0, &[]);
    }
}

#[test]
fn a_job_that_is_killed_between_its_claim_and_its_call_only_warns() {
    assert_campaign("claim-pair 3600", KILLS, 0, &["WARNING call_in_doubt"]);
}

#[test]
fn an_hourly_job_is_held_until_its_peer_has_run() {
    assert_campaign("tell-pair 3600", CALM, 1, &["VIOLATED job_runs_once", "two runs of a scheduled job"]);
    assert_campaign("tell-pair-keyed 3600", CALM, 0, &[]);
}
