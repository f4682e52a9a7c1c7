//! `dacapo bench`, as somebody types it: a bus is started, loaded, checked, and gone afterwards.

use std::{process::Command, thread, time::Duration};

use dacapo_backends::sqlite::SqliteReader;
use dacapo_core::{
    Position,
    store::{Query, Reader as _},
};

use crate::support::{Running, Scratch};

fn bench(scratch: &Scratch, time: &str, arguments: &[&str]) -> (Option<i32>, String, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_dacapo"))
        .arg("bench")
        .args(["--time", time, "--warm-up", "100ms", "--directory"])
        .arg(scratch.path())
        .args(arguments)
        .output()
        .expect("the program starts");
    let text = |bytes| String::from_utf8(bytes).expect("is text");
    (output.status.code(), text(output.stdout), text(output.stderr))
}

fn number(report: &serde_json::Value, path: &str) -> u64 {
    report.pointer(path).and_then(serde_json::Value::as_u64).unwrap_or_else(|| panic!("{path} is in {report}"))
}

/// The numbers of events and of completions in the store of a running load; none until it can be read.
fn work_done(scratch: &Scratch) -> Option<(usize, usize)> {
    let store = std::fs::read_dir(scratch.path())
        .ok()?
        .flatten()
        .map(|it| it.path().join("bench.db"))
        .find(|it| it.exists())?;
    let mut reader = SqliteReader::open_read_only(store).ok()?;
    let all: Vec<Position> = (1..=reader.query(&Query::default()).ok()?.read_at.0).map(Position).collect();
    Some((all.len(), reader.completions(&all).ok()?.len()))
}

#[test]
#[expect(clippy::disallowed_methods, reason = "it polls a real process")]
fn a_load_is_carried_out_measured_and_checked() {
    let scratch = Scratch::new("bench-checked");
    let chart = scratch.path().join("chart.svg");
    let chart = chart.to_str().expect("is text");
    let load = ["--publishers", "4", "--window", "8", "--batch", "2", "--keys", "3", "--hot", "500"];
    let more = ["--conflicts", "200", "--services", "2", "--instances", "2", "--chart", chart];
    // The load goes on until the store shows enough work. With so little credit, instances have then had answers, too.
    let endless = ["bench", "--time", "1h", "--warm-up", "0s", "--credit", "4", "--directory", "."];
    let mut running = Running::start(scratch.path(), &[&endless[..], &load, &more].concat());
    while work_done(&scratch).is_none_or(|(events, completions)| completions < 400 && events < 20_000) {
        assert!(running.runs(), "the load has ended by itself");
        thread::sleep(Duration::from_millis(20));
    }
    assert_eq!(running.end(), Some(130));
    let report = running.line();
    assert!(number(&report, "/accepted") > 50, "{report}");
    assert!(number(&report, "/stale") > 0, "some were meant to be stale, and were: {report}");
    assert!(number(&report, "/completed") > 0, "{report}");
    assert!(number(&report, "/publish_to_receipt/p50_us") <= number(&report, "/publish_to_receipt/p99_us"));
    assert!(number(&report, "/sync_before/count") > 0);
    assert_eq!(report.pointer("/faults"), Some(&serde_json::json!([])));
    assert!(std::fs::read_to_string(chart).expect("there is a chart").contains("publish to completed"));
    let left: Vec<_> = std::fs::read_dir(scratch.path()).expect("lists").filter_map(Result::ok).collect();
    assert_eq!(left.len(), 1, "the chart alone is left: {left:?}");
}

#[test]
fn a_store_that_is_kept_holds_the_load() {
    let scratch = Scratch::new("bench-kept");
    let (code, stdout, stderr) = bench(&scratch, "1ms", &["--keep", "--publishers", "1", "--window", "8"]);
    assert_eq!(code, Some(0), "{stdout}{stderr}");
    let kept = std::fs::read_dir(scratch.path()).expect("lists").flatten().next().expect("something is left");
    let store = kept.path().join("bench.db");
    assert!(format!("{stdout}{stderr}").contains(&*store.to_string_lossy()), "{stdout}{stderr}");
    let mut reader = SqliteReader::open_read_only(store).expect("is a store");
    let events = reader.query(&Query::default()).expect("is read").events;
    assert!(
        events.iter().filter(|it| it.event_type.as_str() == "BenchPublished").count() >= 8,
        "one window is always sent"
    );
}

#[test]
fn a_bus_that_is_not_there_is_reported_in_a_sentence() {
    let scratch = Scratch::new("bench-nobody");
    let output = Command::new(env!("CARGO_BIN_EXE_dacapo"))
        .args(["bench", "--bus", "127.0.0.1:1"])
        .current_dir(scratch.path())
        .output()
        .expect("the program starts");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(stderr.contains("there is no bus at 127.0.0.1:1; start one with `dacapo serve`"), "{stderr}");
    assert_eq!(output.status.code(), Some(70));
    let (code, _, stderr) = bench(&scratch, "1s", &["--expect", "any", "--conflicts", "5"]);
    assert_eq!(code, Some(2), "{stderr}");
    assert!(stderr.contains("--conflicts needs --expect version"), "{stderr}");
}
