//! Of `benches/sagas`, the rules for workflows report these bugs with their causes, and spare their twins.

use std::{path::Path, process::Command};

use crate::support::{code, stdout};

const FINDINGS: [(&str, &str); 5] = [
    ("batch-sent-again", "POST /tickets of helpdesk takes effect twice"),
    ("dependent-left-behind", "RemovalAnswered (failed) is not followed by DashboardRemoved"),
    ("dirty-mark-wiped", "SyncWanted is not followed by SyncBegan"),
    ("postings-before-cutover", "EntryPosted is not followed by BalanceChanged across an update"),
    ("refund-written-off", "is not followed by RefundSettled"),
];

/// Their bugs are missed, and their twins take ways that look like mistakes.
const ONLY_TWINS: [&str; 3] = ["coupon-burnt", "duplicate-of-nothing", "fold-across-rebuild"];

/// Returns what is reported for the bug.
fn measure_and_spare_twin(bug: &str) -> String {
    let measure = Path::new(env!("CARGO_MANIFEST_DIR")).join("../benches/sagas/measure");
    let output = Command::new(measure).args([bug, "--dacapo", env!("CARGO_BIN_EXE_dacapo")]).output().expect("starts");
    let text = stdout(&output);
    assert!(code(&output) == 0 && text.contains("twin:\n  nothing"), "{output:?}");
    text
}

#[test]
fn bugs_are_found_without_an_invariant_and_their_twins_pass() {
    for (bug, finding) in FINDINGS {
        let text = measure_and_spare_twin(bug);
        assert!(text.contains(finding), "{text}");
    }
}

#[test]
fn other_ways_on_shared_keys_are_no_finding() {
    for bug in ONLY_TWINS {
        measure_and_spare_twin(bug);
    }
}
