//! Of `benches/sagas`, the invariants report these bugs, and spare their twins.

use std::{path::Path, process::Command};

use crate::support::{code, stdout};

const BUGS: [&str; 5] =
    ["batch-sent-again", "dependent-left-behind", "dirty-mark-wiped", "postings-before-cutover", "refund-written-off"];

#[test]
fn bugs_are_found_and_their_twins_pass() {
    let measure = Path::new(env!("CARGO_MANIFEST_DIR")).join("../benches/sagas/measure");
    for bug in BUGS {
        let output =
            Command::new(&measure).args([bug, "--dacapo", env!("CARGO_BIN_EXE_dacapo")]).output().expect("starts");
        let text = stdout(&output);
        assert!(code(&output) == 0 && text.contains("twin:\n  nothing"), "{output:?}");
        assert!(text.contains("bug:\n") && !text.contains("bug:\n  nothing"), "{text}");
    }
}
