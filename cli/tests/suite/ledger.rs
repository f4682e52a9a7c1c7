//! `sim --test` accounts for each request and rival.

#![cfg(target_os = "linux")]

use std::fs;

use serde_json::{Value, json};

use crate::support::{
    programs::python,
    trial::{Trial, assert_prints, printed},
};

fn jar(name: &str) -> Option<Trial> {
    let (trial, python) = (Trial::of(name), python()?);
    trial.write("jar.py", include_str!("programs/jar.py"));
    trial.write(
        "compose.yaml",
        &format!("services: {{ app: {{ command: {python} -S jar.py, ports: ['8080:8000'] }} }}"),
    );
    Some(trial)
}

fn sim(trial: &Trial, test: &str, flags: &[&str]) -> (i32, String) {
    printed(trial, &[&["sim", "--profile", "calm", "--no-shrink", "--test", test], flags].concat())
}

#[test]
fn a_request_that_needs_an_earlier_one_meets_its_repetition() {
    let Some(trial) = jar("ledger-repetition") else { return };
    let test = "curl -fd '' app:8000/fill app:8000/take && curl app:8000/jar";
    assert_prints(&sim(&trial, test, &[]), 1, &["POST /take (as_if_in_turn)", "3 in all: 2 tried, 1 only reads"]);
}

#[test]
fn a_request_to_a_server_of_the_test_that_is_not_the_service_is_named_in_the_last_line() {
    let Some((trial, python)) = jar("ledger-own-server").zip(python()) else { return };
    let test = format!(
        "{python} -S -m http.server & sleep 5; curl -d '' localhost:8000/own app:8000/fill && curl app:8000/jar"
    );
    assert_prints(&sim(&trial, &test, &["-n", "1"]), 0, &["has started itself", "1 trial; not tested: POST /own"]);
}

#[test]
fn terminal_page_and_json_count_alike_and_an_upload_without_its_body_is_a_gap() {
    let Some(trial) = jar("ledger-counts") else { return };
    let entry = |(method, path, length): (&str, &str, &str)| {
        let (url, headers) =
            (format!("http://localhost:8080{path}"), json!([{ "name": "content-length", "value": length }]));
        json!({ "request": { "method": method, "url": url, "headers": headers }, "response": { "status": 200 } })
    };
    let fill = ("POST", "/fill", "0");
    let entries = [fill, fill, ("POST", "/photo", "99"), ("GET", "/a.css", "0"), ("GET", "/jar", "0")].map(entry);
    trial.write("a.har", &json!({ "log": { "entries": entries } }).to_string());
    let sums = "5 in all: 1 tried, 1 like a tried one, 1 only reads, 2 left out";
    let strict = sim(&trial, "a.har", &["-n", "2", "--strict", "--report", "report"]);
    assert_prints(&strict, 3, &[sums, "POST /photo: the HAR file lacks its body", "was not tested: POST /photo"]);
    assert!(fs::read_to_string(trial.scratch.join("report/index.html")).expect("is written").contains(sums));

    let (code, lines) = sim(&trial, "a.har", &["-n", "1", "--json"]);
    let (_, rest) = lines.split_once(r#""ledger":"#).expect("the summary has one");
    let ledger: Value = serde_json::Deserializer::from_str(rest).into_iter().next().expect("follows").expect("is JSON");
    let counts = ["all", "tried", "stood_for", "only_reads", "left_out"].map(|key| &ledger["requests"][key]);
    assert_eq!((code, json!(counts)), (0, json!([5, 1, 1, 1, 2])));
}

#[test]
fn a_request_whose_own_calm_run_fails_is_left_out_and_its_seed_goes_to_another() {
    let Some(trial) = jar("ledger-calm-failure") else { return };
    let test = "curl -fd '' app:8000/light app:8000/douse && curl app:8000/jar";
    let named = ["untested: a baseline run of it has failed", "2 trials; not tested: POST /light"];
    assert_prints(&sim(&trial, test, &["-n", "2"]), 0, &named);
}

#[test]
fn headers_keep_their_spelling_also_in_the_saved_recording() {
    let Some(trial) = jar("ledger-spelling") else { return };
    for test in ["curl -fd '' -H 'X-StampID: 1' app:8000/stamp && curl app:8000/jar", ".dacapo/test.har"] {
        assert_prints(&sim(&trial, test, &["-n", "1"]), 0, &["2 in all: 1 tried, 1 only reads"]);
    }
}

#[test]
fn gets_that_change_a_table_are_no_housekeeping_however_many_they_are() {
    let Some(trial) = jar("ledger-writing-gets") else { return };
    let test = "curl -f app:8000/fill app:8000/take app:8000/fill app:8000/jar";
    assert_prints(&sim(&trial, test, &["-n", "2"]), 0, &["4 in all: 2 tried, 1 like a tried one, 1 only reads"]);
}
