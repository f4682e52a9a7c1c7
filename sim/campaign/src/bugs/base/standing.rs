//! The state that a saved bug had when it was last tried.

use std::{fs, path::Path};

use dacapo_core::text_file;
use dacapo_harness::findings::finding::State;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{PROVENANCE, write_atomically};

/// The start of the single line that holds the standing in a bug's file.
const LINE_PREFIX: &str = "    \"standing\": ";

/// The member `standing` of a bug's `provenance`. The published struct cannot gain a field, and ignores it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Standing {
    /// The state.
    pub state: State,
    /// Why it has that state; empty if it fails.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

impl Standing {
    /// A state with its reason.
    pub fn new(state: State, reason: impl Into<String>) -> Self {
        Self { state, reason: reason.into() }
    }

    /// Reads the standing from a bug's file, if it has one.
    pub fn saved_in(file: &Path) -> Option<Self> {
        let bug: Value = serde_json::from_str(&text_of(file)?).ok()?;
        Self::deserialize(bug.pointer("/provenance/standing")?).ok()
    }

    /// Writes the standing into a bug's file, which keeps its version. A file that cannot be written keeps its previous state.
    pub(crate) fn save_in(&self, file: &Path) {
        let Some(text) = text_of(file).filter(|_| Self::saved_in(file).as_ref() != Some(self)) else { return };
        let others: String = text.split_inclusive('\n').filter(|line| !line.starts_with(LINE_PREFIX)).collect();
        let edited = self.added_to(&others);
        // Another tool may have reformatted the file, in which case editing its lines may break the JSON.
        if serde_json::from_str::<Value>(&edited).is_ok() {
            let _ = write_atomically(file, &edited);
        }
    }

    /// Adds it to the indented JSON of a bug.
    pub(super) fn added_to(&self, bug: &str) -> String {
        let own = serde_json::to_string(self).expect("a standing is plain data");
        bug.replacen(PROVENANCE, &format!("{PROVENANCE}\n{LINE_PREFIX}{own},"), 1)
    }
}

fn text_of(file: &Path) -> Option<String> {
    text_file::decode(&fs::read(file).ok()?).ok()
}
