//! The id that has failed in a run of services, as its invariant saw it.

use std::collections::BTreeMap;

use dacapo_core::Position;
use serde::{Deserialize, Serialize};

/// What only the simulator knows of a violation. The records have the rest.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Breach {
    /// The id, or else the key that the violation is about.
    pub id: String,
    /// What is wrong with it.
    pub message: String,
    /// The source line that raised the objection. Only a declaration has one.
    pub line: String,
    /// The events that count for the violation, in order.
    pub positions: Vec<Position>,
    /// How the last of those events relates to the violation.
    pub ending: Ending,
    /// The newest events of their correlations, each with the instance that wrote it and its source line, where known.
    pub writers: BTreeMap<Position, (Option<String>, Option<String>)>,
    /// The operations that are about the id, and have written no event.
    pub requests: Vec<u64>,
    /// The steps at which the clocks have jumped.
    pub jumps: Vec<u64>,
    /// The ids that a violated rule has read, each with its state.
    pub read: Vec<(String, String)>,
}

/// How the last event of an id relates to its violation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Ending {
    /// It breaks the rule.
    Violates,
    /// The id is stuck: a further step should have followed the event.
    Stuck,
    /// The violation was seen later, as in a response.
    #[default]
    Precedes,
}

impl Breach {
    /// The event that breaks the rule, if one does.
    pub(crate) fn violating(&self) -> Option<Position> {
        self.positions.last().copied().filter(|_| self.ending == Ending::Violates)
    }
}
