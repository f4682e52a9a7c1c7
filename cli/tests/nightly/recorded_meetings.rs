//! What follows from one worker for a strict campaign, and for a saved race.

#![cfg(target_os = "linux")]

use crate::support::{
    apps::workers::{NOT_RACED, SHOUT, SHOUT_AND_APPEND, sim, system},
    trial::{assert_prints, printed},
};

#[test]
fn a_service_that_is_deployed_with_one_worker_passes_a_strict_campaign() {
    let Some(trial) = system("one-worker", "sqlite", "one_at_a_time: true") else { return };
    assert_prints(&sim(&trial, SHOUT, &["--strict"]), 0, &[NOT_RACED, "as it is deployed"]);
}

#[test]
fn a_race_is_not_fixed_by_taking_workers_away() {
    let Some(trial) = system("threads", "sqlite", "") else { return };
    assert_prints(&sim(&trial, SHOUT_AND_APPEND, &[]), 1, &["VIOLATED as_if_in_turn"]);
    trial.write(
        "workers.py",
        &include_str!("../suite/programs/workers.py").replace(r#"== "one-worker""#, r#"== "threads""#),
    );
    assert_prints(&printed(&trial, &["bugs", "rerun"]), 3, &["its route was not raced"]);
}
