//! A failure of clients is shrunk.

#![cfg(target_os = "linux")]

use std::fs;

use serde_json::Value;

use crate::support::{
    clients::with_store,
    trial::{Trial, assert_prints, printed},
};

#[test]
fn a_lost_write_is_shrunk_to_one_client_with_one_operation_and_its_history_is_saved() {
    let trial = Trial::of("client-lost");
    let flags = ["--faults", "power-cut", "--variable", "store:CARELESS=1"];
    let Some(found) = with_store(&trial, &["sim"], "{}", &flags) else { return };
    assert_prints(
        &found,
        1,
        &["VIOLATED set", "which was added (lost: 1 of 1)", "1 operation of 1 client, 1 fault; minimal"],
    );
    let file = found.1.split(' ').find(|word| word.ends_with(".history.json")).expect("it names the history");
    let history: Vec<Value> =
        serde_json::from_slice(&fs::read(trial.scratch.join(file)).expect("is there")).expect("is JSON");
    assert_eq!(
        (&history[1]["type"], &history[1]["f"], &history[1]["process"]),
        (&"ok".into(), &"add".into(), &0.into())
    );
    let bug = found.1.split(' ').find(|word| word.starts_with("bug-") && !word.ends_with(',')).expect("it is saved");
    assert_prints(&printed(&trial, &["replay", bug]), 1, &["VIOLATED set"]);
}
