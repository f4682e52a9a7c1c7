//! Of `benches/sagas`, the invariants report these bugs, and spare their twins.

use std::{path::Path, process::Command};

use crate::support::{code, stdout};

const FINDINGS: [(&str, &str); 5] = [
    ("batch-sent-again", "one_ticket_per_alert"),
    ("dependent-left-behind", "no_dashboard_left_behind"),
    ("dirty-mark-wiped", "index_ends_as_folder"),
    ("postings-before-cutover", "balance_is_sum_of_entries"),
    ("refund-written-off", "books_agree_with_gateway"),
];

#[test]
fn bugs_are_found_and_their_twins_pass() {
    let measure = Path::new(env!("CARGO_MANIFEST_DIR")).join("../benches/sagas/measure");
    for (bug, invariant) in FINDINGS {
        let output =
            Command::new(&measure).args([bug, "--dacapo", env!("CARGO_BIN_EXE_dacapo")]).output().expect("starts");
        let text = stdout(&output);
        assert!(code(&output) == 0 && text.contains("twin:\n  nothing"), "{output:?}");
        assert!(text.contains(&format!("  {invariant}: ")), "{text}");
    }
}
