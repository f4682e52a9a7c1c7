//! Campaigns with planted bugs.

use dacapo_core::planted::BUILT_IN;
use serde_json::Value;

use crate::support::{Scratch, skip};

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
