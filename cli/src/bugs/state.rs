//! The state of a finding, which the terminal, `bugs list`, the page and JUnit all show.

use dacapo_harness::finding::Identity;
use serde::{Deserialize, Serialize};

/// Those that need attention come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum State {
    /// It fails, and was not saved before.
    New,
    /// It fails, and was saved or promoted before.
    Known,
    /// It does not fail, but nothing shows that it is fixed.
    Undecided,
    Accepted,
    Fixed,
}

/// A finding that does not fail a campaign: it is accepted, fixed or undecided.
#[derive(Debug, Clone)]
pub(crate) struct QuietFinding {
    pub(crate) identity: Identity,
    pub(crate) state: State,
    /// The id of its saved bug, or the file of its promoted one.
    pub(crate) bug: Option<String>,
    /// Why it has this state.
    pub(crate) reason: String,
}

impl State {
    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::New => "new",
            Self::Known => "known",
            Self::Undecided => "undecided",
            Self::Accepted => "accepted",
            Self::Fixed => "fixed",
        }
    }
}
