//! A campaign that runs until it has reached every coverage mark.

use serde_json::Value;

use crate::support::{Scratch, code, run, stdout};

#[test]
fn a_campaign_says_that_coverage_ended_it() {
    let scratch = Scratch::new("covered");
    let output = run(
        scratch.path(),
        &["sim", "bank", "--profile", "calm", "--engine", "event", "--json", "--until-covered", "5"],
    );
    let summary: Value = serde_json::from_str(stdout(&output).lines().last().expect("is there")).expect("is JSON");
    assert_eq!((code(&output), summary["ended"].as_str()), (0, Some("covered")));
}
