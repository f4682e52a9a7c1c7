//! Which route a short campaign tries first.

#![cfg(target_os = "linux")]

use crate::support::{
    apps::lending_desk::{LIBRARY, library, sim},
    trial::assert_prints,
};

#[test]
fn an_edited_route_comes_first() {
    let Some(trial) = library("changed-first") else { return };
    assert_prints(&sim(&trial, &["-n", "1"]), 0, &["POST /loans 1 0"]);
    trial.write("library.py", &LIBRARY.replace("n + 3", "n + 4"));
    assert_prints(&sim(&trial, &["-n", "1"]), 0, &["first POST /fines: new or changed", "POST /fines 1 0"]);
}
