//! `sim --test` counts a race only if its requests met, and finds a hold that the rival can get past.

#![cfg(target_os = "linux")]

use std::fs;

use crate::support::{
    programs::{has_redis, python},
    trial::{Trial, assert_prints, printed},
};

const SHOUT: &str = "curl -fsS -X POST app/shout && curl -fsS app/text";

/// The two routes that conflict are not adjacent, so only a hold brings them together.
const SHOUT_AND_APPEND: &str = "curl -fsS -X POST 'app/{shout,visit,append}' && curl -fsS app/text";

const NOT_RACED: &str = "not raced: app took one request at a time";

fn system(server: &str, store: &str, keys: &str) -> Option<Trial> {
    let trial = Trial::of(&format!("meetings-{server}-{store}-{}", keys.len()));
    let app = format!("command: {} -SB workers.py {server} {store}, x-dacapo: {{ {keys} }}", python()?);
    let services = if store.contains("sqlite") {
        format!("app: {{ {app} }}")
    } else {
        has_redis().then(|| format!("app: {{ {app}, depends_on: [redis] }}, redis: {{ image: redis }}"))?
    };
    trial.write("workers.py", include_str!("programs/workers.py"));
    trial.write("compose.yaml", &format!("services: {{ {services} }}"));
    Some(trial)
}

fn sim(trial: &Trial, test: &str, flags: &[&str]) -> (i32, String) {
    printed(trial, &[&["sim", "--no-shrink", "--profile", "calm", "--test", test], flags].concat())
}

#[test]
fn one_worker_is_not_raced_even_if_a_proxy_or_a_queue_reads_the_rival() {
    for server in ["one-worker", "proxy", "queue"] {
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
fn a_service_that_is_deployed_with_one_worker_passes_a_strict_campaign() {
    let Some(trial) = system("one-worker", "sqlite", "one_at_a_time: true") else { return };
    assert_prints(&sim(&trial, SHOUT, &["--strict"]), 0, &[NOT_RACED, "as it is deployed"]);
}

#[test]
fn a_rival_that_waits_for_a_mutex_has_met_the_request() {
    let Some(trial) = system("mutex", "sqlite", "") else { return };
    let (code, text) = sim(&trial, SHOUT, &["--strict"]);
    assert!(code == 0 && !text.contains("not raced"), "{text}");
}

#[test]
fn an_update_is_lost_although_all_requests_use_one_connection() {
    for store in ["locked-sqlite", "pipeline", "pool-of-one"] {
        let Some(trial) = system("threads", store, "") else { return };
        assert_prints(&sim(&trial, SHOUT_AND_APPEND, &[]), 1, &["VIOLATED as_if_in_turn"]);
    }
}

#[test]
fn a_race_is_not_fixed_by_taking_workers_away() {
    let Some(trial) = system("threads", "sqlite", "") else { return };
    assert_prints(&sim(&trial, SHOUT_AND_APPEND, &[]), 1, &["VIOLATED as_if_in_turn"]);
    trial.write("workers.py", &include_str!("programs/workers.py").replace(r#"== "one-worker""#, r#"== "threads""#));
    assert_prints(&printed(&trial, &["bugs", "rerun"]), 3, &["its route was not raced"]);
}
