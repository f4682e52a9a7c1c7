//! What a report says of the size of a shrunk plan.

/// Whether a shrunk plan could be smaller.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Minimality {
    /// Without any one of its operations or faults it passes, or fails in another way: each was tried.
    Minimal,
    /// The time or the runs for shrinking ran out before that was known.
    TimeRanOut,
}
