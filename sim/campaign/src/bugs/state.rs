//! The state of a finding, which the terminal, `bugs list`, the page and JUnit all show.

use dacapo_harness::findings::finding::Identity;
pub(crate) use dacapo_harness::findings::finding::State;

/// A finding that does not fail a campaign: it is accepted, fixed or undecided.
#[derive(Debug, Clone)]
pub(crate) struct QuietFinding {
    pub(crate) identity: Identity,
    pub(crate) state: State,
    /// The id of its saved bug.
    pub(crate) bug: Option<String>,
    /// Why it has this state.
    pub(crate) reason: String,
}
