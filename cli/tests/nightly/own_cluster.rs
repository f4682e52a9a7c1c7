//! Three buses on a real PostgreSQL with a standby, all as simulated programs: `examples/cluster`.

#![cfg(target_os = "linux")]

use std::path::Path;

use crate::support::{code, dacapo, programs::python_with, scratch_for_programs, stderr, stdout, trial::assert_prints};

#[test]
fn nothing_is_lost_when_the_standby_is_promoted_and_no_bus_gives_up() {
    let Some(python) = python_with(&["dacapo.bus", "antithesis", "psycopg2"]) else { return };
    let scratch = scratch_for_programs("own-cluster");
    let folder = |file: &str| Path::new(file).parent().expect("is in a folder").display().to_string();
    let path = format!("{}:{}:/usr/bin:/bin", folder(env!("CARGO_BIN_EXE_dacapo")), folder(&python));
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/cluster/compose.yaml");
    let mut campaign = dacapo(scratch.path());
    let seeds = dacapo_testkit::repeats("1", "4");
    let output = campaign
        .args(["sim", "--compose", file, "--seeds", seeds, "--no-shrink", "--stats"])
        .env("PATH", path)
        .output();
    let printed = output.map(|output| (code(&output), stdout(&output) + &stderr(&output))).expect("starts");
    assert_prints(&printed, 0, &["the_chain_verifies", "the_standby_is_promoted"]);
    assert!(!printed.1.contains("ends with code 70"), "{}", printed.1);
}
