//! `sim --test` counts a race only if its requests met, and finds a hold that the rival can get past.

#![cfg(target_os = "linux")]

use std::fs;

use dacapo_testkit::repeats;

use crate::support::{
    apps::workers::{NOT_RACED, SHOUT, SHOUT_AND_APPEND, sim, system},
    trial::assert_prints,
};

#[test]
fn one_worker_is_not_raced_even_if_a_proxy_or_a_queue_reads_the_rival() {
    for server in repeats(&["proxy"][..], &["one-worker", "proxy", "queue"]) {
        let Some(trial) = system(server, "sqlite", "") else { return };
        assert_prints(&sim(&trial, SHOUT, &["--strict"]), 3, &[NOT_RACED, "--workers 2", "one_at_a_time: true"]);
    }
}

#[test]
fn a_lenient_campaign_with_one_worker_passes_and_says_so_in_json_and_on_its_page() {
    let Some(trial) = system("one-worker", "locked-sqlite", "") else { return };
    assert_prints(&sim(&trial, SHOUT, &["--json"]), 0, &["app took one request at a time"]);
    let page = fs::read_to_string(trial.scratch.join(".dacapo/runs/index.html")).expect("is written");
    assert!(page.contains("app took one request at a time"), "{page}");
}

#[test]
fn a_rival_that_waits_for_a_mutex_has_met_the_request() {
    let Some(trial) = system("mutex", "sqlite", "") else { return };
    let (code, text) = sim(&trial, SHOUT, &["--strict"]);
    assert!(code == 0 && !text.contains("not raced"), "{text}");
}

#[test]
fn an_update_is_lost_although_all_requests_use_one_connection() {
    let trials = repeats(&["--seed", "7"][..], &[]);
    for store in repeats(&["locked-sqlite"][..], &["locked-sqlite", "pipeline", "pool-of-one"]) {
        let Some(trial) = system("threads", store, "") else { return };
        assert_prints(&sim(&trial, SHOUT_AND_APPEND, trials), 1, &["VIOLATED as_if_in_turn"]);
    }
}
