//! Campaigns with planted bugs.

use std::{path::Path, process::Output};

use dacapo_core::planted::BUILT_IN;
use serde_json::Value;

use crate::support::{Scratch, dacapo, skip};

/// A campaign that is run like this does not try its failure without each fault.
pub(crate) fn run(directory: &Path, arguments: &[&str]) -> Output {
    dacapo(directory).args(arguments).env("DACAPO_NO_ATTRIBUTION", "1").output().expect("starts")
}

/// A folder for a test; none in a build without planted bugs.
pub(crate) fn scratch(test: &str) -> Option<Scratch> {
    if !BUILT_IN {
        skip("this build has no planted bugs");
    }
    BUILT_IN.then(|| Scratch::new(test))
}

/// The lines of this kind.
pub(crate) fn lines(stdout: &str, kind: &str) -> Vec<Value> {
    let objects = stdout.lines().map(|line| serde_json::from_str::<Value>(line).expect("each line is an object"));
    objects.filter(|object| object["kind"] == kind).collect()
}
