//! A known behaviour of a real server, from its compose file.

#![cfg(target_os = "linux")]

use std::path::Path;

use crate::support::{
    programs::with_drivers,
    trial::{Trial, assert_prints},
};

/// The README's test has another row; `tools/nightly` runs all.
#[test]
fn redis_loses_what_it_has_not_synced_and_its_control_passes() {
    let trial = Trial::of("compose-redis");
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/known/redis-everysec.yaml");
    let words = ["sim", "--seeds", "2", "--no-shrink", "--keep-going", "--compose", file.to_str().expect("is a text")];
    let Some(found) = with_drivers(trial.scratch.path(), &words, &[]) else { return };
    assert_prints(&found, 1, &["VIOLATED set", "it was not synced"]);
    assert_prints(
        &with_drivers(trial.scratch.path(), &words, &[("CONTROL", "1")]).expect("it is installed"),
        0,
        &["among them set"],
    );
}
