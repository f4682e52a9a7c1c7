//! `dacapo publish`, against a real bus.

mod exports;
mod history;
mod recipes;

use std::fs;

use serde_json::Value;

use crate::support::{
    Scratch, code,
    process::{Bus, bus},
    run, stderr, stdout,
};

fn publish(scratch: &Scratch, bus: &Bus, words: &[&str]) -> (i32, String) {
    let output = run(scratch.path(), &[&["publish", "--bus", &bus.url], words].concat());
    (code(&output), (stdout(&output) + &stderr(&output)).split_whitespace().collect::<Vec<_>>().join(" "))
}

fn publish_lines(scratch: &Scratch, bus: &Bus, lines: &str) -> (i32, String) {
    fs::write(scratch.join("events.jsonl"), lines).expect("can be written");
    publish(scratch, bus, &["events.jsonl"])
}

#[track_caller]
fn assert_says((code, text): &(i32, String), expected: i32, parts: &[&str]) {
    assert!(*code == expected && parts.iter().all(|part| text.contains(part)), "{code}, {parts:?}: {text}");
}

#[test]
fn a_file_that_is_fixed_and_published_again_doubles_nothing() {
    let scratch = Scratch::new("publish-again");
    let bus = bus(scratch.path());
    let same = r#"{"type":"Ticked","key":"clock"}"#;
    let lines = |count: usize, end: &str| format!("{same}{end}").repeat(count);
    let broken = publish_lines(&scratch, &bus, &format!("{}{{\"type\":\n{same}", lines(733, "\n")));
    assert_says(&broken, 2, &["733 new events", "line 734:"]);
    let fixed = publish_lines(&scratch, &bus, &format!("\u{feff}\r\n{}", lines(900, "\r\n")));
    assert_says(&fixed, 0, &["167 new events, 733 in the log already"]);
}

#[test]
fn a_file_that_shares_lines_with_another_is_not_published_in_part() {
    let scratch = Scratch::new("publish-overlap");
    let bus = bus(scratch.path());
    let day = |count: u32, special: &dyn Fn(u32) -> u32| {
        (0..count)
            .map(|n| format!(r#"{{"type":"Added","key":"shelf-{n}","data":{}}}"#, special(n)))
            .collect::<Vec<_>>()
            .join("\n")
    };
    assert_says(&publish_lines(&scratch, &bus, &day(40, &|_| 12)), 0, &["40 new events"]);
    let tuesday = day(40, &|n| if n % 4 == 0 { 5 } else { 12 });
    assert_says(&publish_lines(&scratch, &bus, &tuesday), 2, &["nothing is published: line 2 has no id", "--source"]);
    assert_eq!(bus.events("shelf-0").len(), 1);
    assert_says(&publish(&scratch, &bus, &["events.jsonl", "--source", "tuesday"]), 0, &["40 new events"]);

    // No sample of this file has its one known line.
    let wednesday = day(2_000, &|n| if n == 1 { 12 } else { 7 });
    assert_says(
        &publish_lines(&scratch, &bus, &wednesday),
        2,
        &["1 new event", "line 2 has no id", "before it are in the log"],
    );
    assert_says(&publish_lines(&scratch, &bus, &wednesday), 2, &["0 new events", "line 2 has no id"]);
}

#[test]
fn the_line_whose_expectation_fails_is_named_and_those_before_it_are_published() {
    let scratch = Scratch::new("publish-expects");
    let bus = bus(scratch.path());
    let lines = [0, 1, 1, 3].map(|head| format!(r#"{{"type":"T","key":"k","expectation":{head}}}"#)).join("\n");
    let refusal = "line 3: the expectation does not hold: k is at version 2";
    assert_says(&publish_lines(&scratch, &bus, &lines), 2, &["2 new events", refusal]);
    assert_eq!(bus.events("k").len(), 2);
}

#[test]
fn an_event_from_flags_keeps_its_own_time_also_in_a_second_log() {
    let (scratch, second) = (Scratch::new("publish-flags"), Scratch::new("publish-second"));
    let (first, other) = (bus(scratch.path()), bus(second.path()));
    let event = ["--type", "Born", "--key", "zoë", "--data", "-1.5", "--time", "1961-08-04T19:24:00-10:00"];
    assert_says(&publish(&scratch, &first, &event), 0, &["1 new event"]);
    assert_says(&publish(&scratch, &first, &event), 0, &["1 new event"]);
    assert_says(&publish(&scratch, &first, &[&event[..], &["--expect", "0"]].concat()), 2, &["zoë is at version 2"]);

    let events = |bus: &Bus| stdout(&run(scratch.path(), &["events", "--json", "--bus", &bus.url, "type:Born"]));
    assert_says(&publish_lines(&second, &other, &events(&first)), 0, &["2 new events"]);
    let copied: Value = serde_json::from_str(events(&other).lines().next().expect("is there")).expect("is JSON");
    assert_eq!((&copied["data"], &copied["attributes"]["time"]), (&(-1.5).into(), &event[7].into()));
}

#[test]
fn a_line_that_does_not_enter_the_log_as_it_is_written_gets_a_warning() {
    let scratch = Scratch::new("publish-warns");
    let bus = bus(scratch.path());
    let versions =
        |key: &str, all: [u64; 3]| all.map(|n| format!(r#"{{"type":"T","key":"{key}","version":{n}}}"#)).join("\n");
    let own = "{\"type\":\"T\",\"key\":\"k\",\"position\":7,\"kind\":\"event\",\"v\":1e999}\n".repeat(5);
    for (lines, parts) in [
        (own.as_str(), ["line 3: the event is published without `position`, `kind`, `v`", "2 more warnings"]),
        (r#"{"type":"$pageview","key":"k","version":1}"#, ["line 1: it is left out", "left out 1 line"]),
        (&versions("row", [2, 3, 1]), ["line 3: version 1 of row comes after version 3", "3 new"]),
        (&versions("gap", [1, 2, 4]), ["line 3: its `version` is 4, but it is version 3", "3 new"]),
        (r#"{"type":"T","key":"k","time":16145568000000000}"#, ["ticks", "2021-03-01T00:00:00"]),
        (
            r#"{"type":"T","key":"k","time":"2021-03-01","attributes":{"time":"2022-03-01T00:00:00Z"}}"#,
            ["`time` is left out", "1 new"],
        ),
    ] {
        assert_says(&publish_lines(&scratch, &bus, lines), 0, &parts);
    }
    assert_is_quiet(&publish_lines(&scratch, &bus, &versions("sorted", [1, 2, 3])));
}

#[track_caller]
fn assert_is_quiet((code, text): &(i32, String)) {
    assert!(*code == 0 && !text.contains("warning"), "{code}: {text}");
}
