//! Which route a short campaign tries first.

#![cfg(target_os = "linux")]

use crate::support::{
    apps::lending_desk::{LIBRARY, library, sim},
    trial::assert_prints,
};

#[test]
fn the_shortest_campaign_tests_something_although_its_first_route_is_untestable() {
    let Some(trial) = library("changed-untestable") else { return };
    trial.write("library.py", &LIBRARY.replace(r#"ask("update shelf set n = n + 1")"#, "pass"));
    assert_prints(&sim(&trial, &["-n", "1"]), 0, &["POST /returns 1 0"]);
    assert_prints(&sim(&trial, &["--seed", "1"]), 3, &["no request could be tested so far"]);
}

#[test]
fn an_edited_route_comes_first() {
    let Some(trial) = library("changed-first") else { return };
    assert_prints(&sim(&trial, &["-n", "1"]), 0, &["POST /loans 1 0"]);
    trial.write("library.py", &LIBRARY.replace("n + 3", "n + 4"));
    assert_prints(&sim(&trial, &["-n", "1"]), 0, &["first POST /fines: new or changed", "POST /fines 1 0"]);
}
