//! In each runtime whose stacks are read, an action names the line that has caused it.

#![cfg(target_os = "linux")]

use std::{collections::BTreeSet, fs, process::Command};

use serde_json::Value;

use crate::support::{
    programs::{python, python_with},
    trial::{Trial, assert_prints, printed},
};

const PYTHON: &str = include_str!("programs/callers.py");
const GO: &str = include_str!("programs/callers.go");

/// Finds the lost update. Returns the text and the line of all that the application has done for the two racers.
fn actions(trial: &Trial, command: &str) -> Option<Vec<(String, Option<u64>)>> {
    let peer = format!("peer: {{ command: {} -SB callers.py peer }}", python()?);
    trial.write("callers.py", PYTHON);
    trial.write("compose.yaml", &format!("services: {{ app: {{ command: {command}, depends_on: [peer] }}, {peer} }}"));
    let test = "curl -fsS -X POST app/count && curl -fsS app/count";
    let words = ["sim", "--no-shrink", "--profile", "calm", "--seeds", "2", "--test", test];
    assert_prints(&printed(trial, &words), 1, &["VIOLATED as_if_in_turn"]);
    let mut runs = fs::read_dir(trial.scratch.join(".dacapo/runs")).expect("is written").flatten();
    let detail = runs.find_map(|run| fs::read_to_string(run.path().join("detail.jsonl")).ok()).expect("is written");
    let mut all: Vec<Value> = detail.lines().map(|line| serde_json::from_str(line).expect("is JSON")).collect();
    let racers: Vec<Value> = all
        .iter()
        .filter(|it| it["text"].to_string().contains("POST /count"))
        .map(|it| it["request"].clone())
        .collect();
    all.retain(|action| action["host"] == "app-0" && racers.contains(&action["request"]));
    Some(all.iter().map(|action| (action["text"].to_string(), action["source"]["line"].as_u64())).collect())
}

/// Each of these words occurs, and always with the line whose comment has them. Without such a comment, it has no line.
#[track_caller]
fn assert_lines(actions: &[(String, Option<u64>)], program: &str, all_words: &[&str]) {
    for words in all_words {
        let marked = (1..).zip(program.lines()).find(|(_, text)| text.ends_with(&format!("told: {words}")));
        let named: BTreeSet<_> =
            actions.iter().filter(|(text, _)| text.contains(words)).map(|(_, line)| *line).collect();
        assert_eq!(named, BTreeSet::from([marked.map(|(line, _)| line)]), "{words}: {actions:#?}");
    }
}

fn check_python(mode: &str, module: &str, words: &[&str]) {
    let Some(python) = python_with(&["sqlite3", module]) else { return };
    let trial = Trial::of(&format!("stacks-{mode}"));
    let Some(actions) = actions(&trial, &format!("{python} -B callers.py {mode}")) else { return };
    assert_lines(&actions, PYTHON, &[words, &["updates counts", "counted"]].concat());
}

#[test]
fn threads_of_python_name_their_lines() {
    check_python("threads", "threading", &["GET /thread", "users (id 1)"]);
}

#[test]
fn greenlets_name_their_lines() {
    check_python("gevent", "gevent", &["GET /thread"]);
}

#[test]
fn asyncio_names_the_line_of_a_task_and_never_that_which_started_the_loop() {
    check_python("asyncio", "asyncio", &["GET /task", "GET /nobody"]);
}

#[test]
fn uvloop_names_the_line_that_has_written_although_it_sends_later() {
    check_python("uvloop", "uvloop", &["GET /task", "GET /nobody"]);
}

#[test]
fn stripped_go_names_inlined_lines_and_the_callers_of_its_http_client() {
    let trial = Trial::of("stacks-go");
    trial.write("callers.go", GO);
    let mut go = Command::new("go");
    go.args(["build", "-ldflags=-s -w", "callers.go"]).current_dir(trial.scratch.path());
    let Ok(built) = go.output() else { return dacapo_testkit::skip("go is not installed") };
    assert!(built.status.success(), "{built:?}");
    let Some(actions) = actions(&trial, "./callers") else { return };
    assert_lines(&actions, GO, &["reads", "writes", "GET /first", "GET /second"]);
}
