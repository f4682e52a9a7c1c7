//! Whole campaigns with restarts, outages and replicas: each mistake, and what only looks like one.

#![cfg(target_os = "linux")]

use crate::support::apps::paper::{JOIN, NO_FAULTS, SPARED, TWO, campaign, expect};

const KILLS: [&str; 2] = ["--faults", "crash-instance"];

#[test]
fn a_restart_must_not_repeat_a_mail_add_to_a_read_or_break_a_route() {
    for (mistake, what, pattern) in [
        ("greets", "POST /mail/ann", "work that each start does again"),
        ("seeds", "GET /plans", "data that each start adds again"),
        ("breaks", "the upgrade has failed", "a start that works only once"),
    ] {
        let found = campaign(mistake, SPARED, &format!("{JOIN}; curl -s app/readers app/plans"), KILLS);
        expect(found.as_ref(), 1, &["VIOLATED restart_is_harmless", what, pattern], &["forgets_at_restart"]);
        // No strike repeats what the restart does without any request.
        expect(found.as_ref().filter(|_| mistake == "seeds"), 1, &["passed, 1 failed"], &[]);
    }
}

#[test]
fn a_restart_may_migrate_do_due_work_send_a_heartbeat_fetch_a_token_and_lose_state() {
    let test = format!("{JOIN}; curl -s app/readers app/plans");
    let passed = campaign("migrates greets-once heartbeat token", SPARED, &test, KILLS);
    expect(passed.as_ref(), 0, &[], &["forgets_at_restart"]);
    expect(campaign("", SPARED, &format!("{test} app/last"), KILLS).as_ref(), 0, &["forgets_at_restart"], &[]);
}

#[test]
fn a_connection_a_worker_and_a_program_must_come_back_with_their_store() {
    for (mistake, pattern) in [
        ("cards keeps-connection", "a broken connection or a failure that is kept"),
        ("cards loop-ends", "is not renewed after an error"),
        ("cards exits, restart: 'no'", "a program that ends with its connection"),
    ] {
        let found = campaign(&format!("{mistake}{SPARED}"), "", &format!("{JOIN}; sleep 3; curl -s app/cards"), KILLS);
        expect(found.as_ref(), 1, &["VIOLATED recovers_from_outage", "store was away for 45 s", pattern], &[]);
    }
}

#[test]
fn in_an_outage_requests_may_fail_a_program_may_restart_and_the_store_may_forget() {
    let test = format!("{JOIN}; sleep 3; curl -s app/cards");
    expect(campaign(&format!("cards exits{SPARED}"), "", &test, KILLS).as_ref(), 0, &[], &["outage is not tested"]);
    // Each life of this store has files of its own.
    let forgetful = campaign(SPARED, "own-secret", &format!("curl -s app/readers; {JOIN}; curl -s app/readers"), KILLS);
    expect(forgetful.as_ref(), 0, &["forgets_at_restart"], &[]);
}

#[test]
fn a_secret_of_one_replica_fails_only_if_the_project_has_several() {
    let test = format!(
        r#"{JOIN}; curl -s app/me app/readers -H "Authorization: Bearer $(curl -s app/login | cut -d'"' -f4)""#
    );
    for (deploy, code, verdict) in [
        (", deploy: { update_config: { order: start-first } }", 1, "secret that only one replica has"),
        ("", 0, "replicas_differ"),
    ] {
        let found = campaign(&format!("own-secret{deploy}"), "", &test, NO_FAULTS);
        expect(found.as_ref(), code, &[verdict, "GET /me answers 401"], &[]);
    }
    // The response names its replica.
    expect(campaign("", "", &test, NO_FAULTS).as_ref(), 0, &[], &["replicas_differ", "step_is_missed"]);
}

#[test]
fn each_replica_may_send_heartbeats_but_only_one_the_mails_of_a_job() {
    let test = format!("{JOIN}; curl -s app/readers");
    let found = campaign(&format!("digests heartbeat nightly{TWO}"), "", &test, NO_FAULTS);
    expect(found.as_ref(), 1, &["VIOLATED replicas_agree", "POST /mail/ann", "a job that each replica runs"], &[]);
    expect(campaign(&format!("digests heartbeat claims{TWO}"), "", &test, NO_FAULTS).as_ref(), 0, &[], &[]);
}

#[test]
fn a_second_replica_that_cannot_start_is_not_tested() {
    let output = campaign("single", "", &format!("{JOIN}; curl -s app/readers"), NO_FAULTS);
    expect(
        output.as_ref(),
        0,
        &["two replicas of app are not tested", "another instance runs", "a circumstance of app"],
        &[],
    );
}
