//! The JSON Schema of `x-dacapo`, against the reader and the manual. The validator is Python's `jsonschema`, so the checks are in
//! `check.py`. That prints a compose file as a JSON string, and gets back the reader's error, or null.

use std::{
    env, fs,
    io::{BufRead as _, BufReader, Write as _},
    process::{Command, Stdio},
};

use dacapo_programs::{Compose, ComposeOptions};
use dacapo_testkit::{Scratch, skip};
use serde_json::json;

#[test]
fn the_schema_and_the_reader_know_the_same_keys() {
    check("keys");
}

#[test]
fn the_schema_and_the_reader_accept_the_same_values() {
    check("values");
}

#[test]
fn the_compose_files_of_the_repository_and_the_manual_are_valid() {
    check("files");
}

#[test]
fn the_reference_has_every_key_with_an_example_that_is_accepted() {
    check("reference");
}

fn check(name: &str) {
    let python = || Command::new(env::var_os("DACAPO_PYTHON").unwrap_or_else(|| "python3".into()));
    if !python().args(["-c", "import jsonschema, yaml"]).output().is_ok_and(|output| output.status.success()) {
        return skip("DACAPO_PYTHON names no Python with jsonschema and PyYAML");
    }
    let scratch = Scratch::new(&format!("schema-{name}"));
    let file = scratch.path().join("compose.yaml");
    let mut options = ComposeOptions::default();
    options.is_outline = true;

    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/suite/schema/check.py");
    let mut child =
        python().args(["-B", script, name]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("starts");
    let mut answers = child.stdin.take().expect("is piped");
    for line in BufReader::new(child.stdout.take().expect("is piped")).lines() {
        let text: String = serde_json::from_str(&line.expect("is text")).expect("is a JSON string");
        fs::write(&file, text).expect("can be written");
        let error = Compose::read_as([&file], &[("DACAPO_CONTAINER_TOOL", "none")], &options).err();
        // Some file systems flush a file that is overwritten, which is slow.
        fs::remove_file(&file).expect("can be removed");
        let answer = format!("{}\n", json!(error.map(|error| error.to_string())));
        answers.write_all(answer.as_bytes()).expect("the script waits for it");
    }
    assert!(child.wait().expect("ends").success(), "check.py has printed what is wrong");
}
