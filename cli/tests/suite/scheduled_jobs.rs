//! `sim --test` lets hours pass: for scheduled jobs, for leases, and as a circumstance.

#![cfg(target_os = "linux")]

use crate::support::{
    programs::python,
    trial::{Trial, assert_prints, printed},
};

const CALM: &str = "--profile=calm";
const NO_FAULTS: &str = "--without=crash-instance,reset,power-cut";
const KILLS: &str = "--faults=crash-instance";

/// Runs a strict campaign on the library with this job and period. Its test has a login that lasts for 15 minutes.
fn assert_campaign(job: &str, faults: &str, code: i32, told: &[&str]) {
    let Some(python) = python() else { return };
    let trial = Trial::of(&job.replace(' ', "-"));
    trial.write("library.py", include_str!("programs/library.py"));
    let compose = format!(
        "services:\n  app: {{ command: {python} -S library.py app {job} }}\n  \
         provider: {{ command: {python} -S library.py provider {job}, x-dacapo: {{ stands_in_for: [example.com] }} }}\n"
    );
    trial.write("compose.yaml", &compose);
    let changes = if job.contains("expire") { "app/loans app/return" } else { "app/loans" };
    let test = format!(
        r#"login="Authorization: Bearer $(curl -s app/token)"
        curl -s -H "$login" -X POST {changes}; sleep 3; curl -s -H "$login" app/loans"#
    );
    trial.write("test.sh", &test);
    assert_prints(&printed(&trial, &["sim", "--strict", "--no-shrink", faults, "--test", "sh test.sh"]), code, told);
}

#[test]
fn a_token_that_is_kept_for_hours_is_found_and_an_expired_login_is_no_finding() {
    let told = ["VIOLATED works_hours_later", "after 9 hours without a request", "a token of an external service"];
    assert_campaign("token 60", NO_FAULTS, 1, &told);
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
fn an_hourly_job_is_held_until_its_peer_has_run() {
    assert_campaign("tell-pair 3600", CALM, 1, &["VIOLATED job_runs_once", "two runs of a scheduled job"]);
    assert_campaign("tell-pair-keyed 3600", CALM, 0, &[]);
    assert_campaign("claim-pair 3600", KILLS, 0, &["WARNING call_in_doubt"]);
}

#[test]
fn a_request_logs_in_again_and_comes_between_the_read_and_the_write_of_an_expiry() {
    let told = ["VIOLATED as_if_in_turn", "while POST /return got 200", "Repeat the condition"];
    assert_campaign("expire-overdue-blindly 500", CALM, 1, &told);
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
