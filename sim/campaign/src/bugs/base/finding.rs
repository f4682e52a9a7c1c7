//! Reads and writes the member `finding` of a bug's `provenance`. The published struct cannot gain a field, and ignores it.

use std::{fs, path::Path};

use dacapo_core::{finding::Finding, text_file};
use serde::Deserialize;

use super::PROVENANCE;

#[derive(Deserialize)]
struct Bug {
    provenance: Provenance,
}

#[derive(Deserialize)]
struct Provenance {
    finding: Finding,
}

/// The finding in the file of a bug, if it has one.
pub(super) fn saved_in(file: &Path) -> Option<Finding> {
    let bug: Bug = serde_json::from_str(&text_file::decode(&fs::read(file).ok()?).ok()?).ok()?;
    Some(bug.provenance.finding)
}

/// Adds a finding to the indented JSON of a bug. Its story is left out, since each replay produces that again.
pub(super) fn added_to(bug: &str, finding: &Finding) -> String {
    let mut finding = finding.clone();
    finding.story.clear();
    let member = serde_json::to_string(&finding).expect("a finding is plain data");
    bug.replacen(PROVENANCE, &format!("{PROVENANCE}\n    \"finding\": {member},"), 1)
}
