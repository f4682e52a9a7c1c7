//! The data that a plan stores when it was found by comparing workflows with baselines.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::EventType;
use serde::{Deserialize, Serialize};

/// The deviation that a plan shows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sought {
    pub(crate) what: String,
    /// Whether finding the deviation needs the rules for shared keys and the final state.
    pub(crate) thorough: bool,
    /// What the campaign's first baselines have shown. They are not run again.
    pub(crate) usual: UsualBehaviour,
}

/// What baselines have shown, as names and digests.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UsualBehaviour {
    /// The shape of each workflow that has ended.
    pub(crate) shapes: BTreeSet<String>,
    /// The types that one workflow has had together.
    pub(crate) together: BTreeSet<BTreeSet<EventType>>,
    /// The types that a key has had more than once.
    pub(crate) repeated: BTreeSet<EventType>,
    /// The fields that all events of a type have had.
    pub(crate) fields: BTreeMap<EventType, BTreeSet<String>>,
    /// The reactions to refused calls.
    #[serde(default)]
    pub(crate) refusals: BTreeSet<String>,
}
