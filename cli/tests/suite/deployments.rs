//! The circumstances that are about hosts: a restart, an outage, and a second replica.
//!
//! `--seed` names the deciding trial. The whole campaigns are in `nightly/deployments.rs`, and print its number if it moves.

#![cfg(target_os = "linux")]

use crate::support::apps::paper::{JOIN, NO_FAULTS, SPARED, TWO, campaign, expect};

#[test]
fn the_cache_of_a_replica_may_lag_only_for_seconds() {
    let test = format!("curl -s app/cached; {JOIN}; curl -s app/cached");
    expect(
        campaign(TWO, "", &test, NO_FAULTS).as_ref(),
        1,
        &["VIOLATED replicas_agree", "each replica keeps for itself"],
        &[],
    );
    expect(campaign(&format!("brief-cache{TWO}"), "", &test, NO_FAULTS).as_ref(), 0, &[], &[]);
}

#[test]
fn a_restart_may_send_a_mail_that_is_due_but_not_each_time() {
    let test = format!("{JOIN}; curl -s app/readers app/plans");
    let restart = |app| campaign(app, SPARED, &test, ["--faults=crash-instance", "--seed=2", "--stats"]);
    let expected = ["VIOLATED restart_is_harmless", "POST /mail/ann", "work that each start does again"];
    expect(restart("greets").as_ref(), 1, &expected, &["forgets_at_restart"]);
    let passed = restart("migrates greets-once heartbeat token");
    expect(passed.as_ref(), 0, &["restart_is_harmless", "every property held in 1 trial"], &["forgets_at_restart"]);
}

#[test]
fn a_connection_that_stays_broken_after_an_outage_is_found() {
    let (app, test) = (format!("cards keeps-connection{SPARED}"), format!("{JOIN}; sleep 3; curl -s app/cards"));
    let found = campaign(&app, "", &test, ["--faults=crash-instance", "--seed=13"]);
    expect(
        found.as_ref(),
        1,
        &["VIOLATED recovers_from_outage", "store was away for 45 s", "a broken connection"],
        &[],
    );
}
