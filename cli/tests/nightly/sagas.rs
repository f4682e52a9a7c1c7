//! The first set of `benches/sagas`: the rules for workflows report these bugs with their causes, and none of their twins.

use std::{path::Path, process::Command};

use crate::support::{code, stdout};

/// Each bug, the seeds that it needs, and its finding.
const FOUND: [(&str, u32, &str); 6] = [
    ("batch-sent-again", 20, "POST /tickets of helpdesk takes effect twice"),
    ("jobs-of-former-release", 20, "ExportOrdered is not followed by ExportReady across an update"),
    ("postings-before-cutover", 20, "EntryPosted is not followed by BalanceChanged across an update"),
    ("refund-written-off", 20, "RefundAnswered is not followed by RefundSettled"),
    ("release-lost", 20, "POST /release of warehouse takes no effect, and its failure is taken for a success"),
    ("tombstone-expired", 20, "the final read /rooms/* of search differs"),
];

#[test]
fn bugs_are_found_without_an_invariant_and_their_twins_pass() {
    let measure = Path::new(env!("CARGO_MANIFEST_DIR")).join("../benches/sagas/measure");
    for (bug, seeds, finding) in FOUND {
        let arguments = [bug, "--dacapo", env!("CARGO_BIN_EXE_dacapo"), "--seeds", &seeds.to_string()];
        let output = Command::new(&measure).args(arguments).output().expect("starts");
        let text = stdout(&output);
        assert!(code(&output) == 0 && text.contains(finding) && text.contains("twin:\n  nothing"), "{output:?}");
    }
}
