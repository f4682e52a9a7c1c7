//! What a failure was found with besides its plan: digests of variables, files and executables, and none of their values.

use std::{collections::BTreeMap, fs, path::Path};

use dacapo_core::{digest::digest_of, text_file, trace::Fingerprint};
use dacapo_harness::Plan;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::PROVENANCE;

/// Digests by name; `None` for an input that did not exist.
pub type Digests = BTreeMap<String, Option<String>>;

/// The member `inputs` of a bug's `provenance`. The published struct cannot gain a field, and ignores it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Inputs {
    /// The variables of the environment that compose files read.
    pub variables: Digests,
    /// Scripts, sources and settings, by path.
    pub files: Digests,
    /// Installed programs, by the name of their file.
    pub executables: Digests,
    /// Container images, by the name of their service.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub images: Digests,
    /// The fingerprints that failing plans had with these inputs, by the digest of each plan.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    runs: BTreeMap<String, String>,
}

impl Inputs {
    /// Notes the fingerprint of a plan's run.
    pub fn note_run(&mut self, plan: &Plan, fingerprint: u64) {
        self.runs.insert(digest_of_plan(plan), Fingerprint(fingerprint).to_string());
    }

    /// The fingerprint that was noted for a plan.
    pub fn fingerprint_of(&self, plan: &Plan) -> Option<&str> {
        self.runs.get(&digest_of_plan(plan)).map(String::as_str)
    }

    /// Reads the inputs from a bug's file, if it has any.
    pub(crate) fn saved_in(file: &Path) -> Option<Self> {
        let bug: Value = serde_json::from_str(&text_file::decode(&fs::read(file).ok()?).ok()?).ok()?;
        Self::deserialize(bug.pointer("/provenance/inputs")?).ok()
    }

    /// Inserts the inputs into the indented JSON of a bug, as text. Going through [`Value`] would sort all its members.
    pub(super) fn added_to(&self, bug: &str) -> String {
        let inputs = serde_json::to_string_pretty(self).expect("inputs are plain data").replace('\n', "\n    ");
        bug.replacen(PROVENANCE, &format!("{PROVENANCE}\n    \"inputs\": {inputs},"), 1)
    }
}

/// The scenario does not count, since a report's copy of a plan names other paths.
fn digest_of_plan(plan: &Plan) -> String {
    format!("{:016x}", digest_of(0, &Plan { scenario: String::new(), ..plan.clone() }.to_json()))
}
