//! `sim --test` accounts for each request and rival.

#![cfg(target_os = "linux")]

use std::fs;

use serde_json::{Value, json};

use crate::support::{
    apps::jar::{jar, sim},
    trial::assert_prints,
};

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
