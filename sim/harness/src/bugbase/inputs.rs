//! What a failure was found with besides its plan: digests of variables, files and executables, and none of their values.

use std::{collections::BTreeMap, fs, path::Path};

use dacapo_core::text_file;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::PROVENANCE;

/// Digests by name; none for what was not there.
pub type Digests = BTreeMap<String, Option<String>>;

/// The member `inputs` of a bug's `provenance`. The released struct cannot get a field for it, and passes over it.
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
}

impl Inputs {
    /// Those in the file of a bug, if it has any.
    pub fn saved_in(file: &Path) -> Option<Self> {
        let bug: Value = serde_json::from_str(&text_file::decode(&fs::read(file).ok()?).ok()?).ok()?;
        Self::deserialize(bug.pointer("/provenance/inputs")?).ok()
    }

    /// Adds them to the indented JSON of a bug. A detour through [`Value`] would sort all its members.
    pub(super) fn added_to(&self, bug: &str) -> String {
        let inputs = serde_json::to_string_pretty(self).expect("inputs are plain data").replace('\n', "\n    ");
        bug.replacen(PROVENANCE, &format!("{PROVENANCE}\n    \"inputs\": {inputs},"), 1)
    }
}
