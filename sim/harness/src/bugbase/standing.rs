//! The state that a saved bug had when it was last tried.

use std::{fs, path::Path};

use dacapo_core::text_file;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{PROVENANCE, replace};
use crate::finding::State;

/// How its one line begins.
const LINE: &str = "    \"standing\": ";

/// The member `standing` of a bug's `provenance`. The released struct cannot get a field for it, and passes over it.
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

    /// That in the file of a bug, if it has one.
    pub fn saved_in(file: &Path) -> Option<Self> {
        let bug: Value = serde_json::from_str(&text_of(file)?).ok()?;
        Self::deserialize(bug.pointer("/provenance/standing")?).ok()
    }

    /// Puts it into the file of a bug, which keeps its version. A file that cannot be written keeps its former state.
    pub fn save_in(&self, file: &Path) {
        let Some(text) = text_of(file).filter(|_| Self::saved_in(file).as_ref() != Some(self)) else { return };
        let others: String = text.split_inclusive('\n').filter(|line| !line.starts_with(LINE)).collect();
        let edited = self.added_to(&others);
        // Another tool may have laid the file out in its own way.
        if serde_json::from_str::<Value>(&edited).is_ok() {
            let _ = replace(file, &edited);
        }
    }

    /// Adds it to the indented JSON of a bug.
    pub(super) fn added_to(&self, bug: &str) -> String {
        let own = serde_json::to_string(self).expect("a standing is plain data");
        bug.replacen(PROVENANCE, &format!("{PROVENANCE}\n{LINE}{own},"), 1)
    }
}

fn text_of(file: &Path) -> Option<String> {
    text_file::decode(&fs::read(file).ok()?).ok()
}
