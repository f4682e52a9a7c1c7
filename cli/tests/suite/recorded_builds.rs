//! A test that compiles newer code than its service has does not pass.

#![cfg(target_os = "linux")]

use crate::support::{
    apps::compiled::{project, sim},
    trial::assert_prints,
};

#[test]
fn an_old_executable_is_refused_if_the_test_compiles_its_newer_source() {
    for (compiler, build) in [("gcc -MD", "gcc -c source.c"), ("gcc", "gcc -o start source.c")] {
        let Some(trial) = project("builds-old", compiler, "./start", 60) else { return };
        assert_prints(&sim(&trial, build), 2, &["app would be tested with old code: start is older than source.c"]);
    }
}

#[test]
fn a_test_may_build_the_same_source_in_another_way() {
    let Some(trial) = project("builds-same", "gcc", "./start", -60) else { return };
    let found = sim(&trial, "gcc -g -o start source.c");
    assert_prints(&found, 0, &[]);
    assert!(!found.1.contains("compiles at each start"), "{}", found.1);
}
