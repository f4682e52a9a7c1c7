//! What a program has done to data. Trials and stories both work from these events, and never from their words.

use dacapo_picture::detail::meaning::Cell;
pub(crate) use dacapo_picture::detail::meaning::Operation;

pub(crate) use super::protocols::message::Outcome;
use crate::script::{Resource, databases::Clarity};

/// The place of an event in the journal of a trial.
pub(crate) type EventId = usize;

/// A statement, a command, a request of HTTP, a call on a file, or the change of a row in SQLite.
#[derive(Debug, Clone, Default)]
pub(crate) struct Event {
    /// None unless a journal keeps it.
    pub(crate) id: Option<EventId>,
    pub(crate) operation: Operation,
    /// The protocol's own word for it in capitals, such as `UPDATE`.
    pub(crate) verb: String,
    /// What it only changes is not among its reads.
    pub(crate) reads: Vec<Resource>,
    /// What it changes if it succeeds.
    pub(crate) writes: Vec<Resource>,
    pub(crate) clarity: Clarity,
    /// The names in a statement that only the catalogue can explain.
    pub(crate) names: Vec<String>,
    /// A digest of the words of a statement, without its values.
    pub(crate) shape: u64,
    pub(crate) outcome: Outcome,
    pub(crate) if_empty: IfEmpty,
    /// Its changes last only if its transaction commits.
    pub(crate) is_pending: bool,
    /// The first event of its transaction, if that is another.
    pub(crate) transaction: Option<EventId>,
    /// All writes of the transaction that it commits.
    pub(crate) committed: Vec<Resource>,
    /// Only stories ask for them.
    pub(crate) values: Option<Values>,
}

/// What an empty outcome says of the writes of an event.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum IfEmpty {
    #[default]
    Unchanged,
    Unknown,
    /// A counter may reach 0, and a field of a hash may have been there.
    Changed,
}

/// The rows that an event chooses, and what it writes. They have secrets, and so are only compared.
#[derive(Debug, Clone, Default)]
pub(crate) struct Values {
    pub(crate) conditions: Vec<Cell>,
    /// The values that the program has written out, as opposed to those that the store computes.
    pub(crate) written: Vec<Cell>,
    /// All columns that it changes, with their old values where those are known.
    pub(crate) replaced: Vec<Cell>,
}

impl Event {
    /// An event that uses one resource.
    pub(crate) fn on(resource: Resource, operation: Operation, outcome: Outcome) -> Self {
        let mut event = Self { operation, outcome, ..Self::default() };
        let is_read = matches!(operation, Operation::Read | Operation::Open);
        if is_read { &mut event.reads } else { &mut event.writes }.push(resource);
        event
    }

    /// What it writes, or else what it reads.
    pub(crate) fn objects(&self) -> &[Resource] {
        if self.writes.is_empty() { &self.reads } else { &self.writes }
    }

    /// Whether its writes may have happened, at least within its transaction.
    pub(crate) fn has_written(&self) -> bool {
        match self.outcome {
            _ if self.writes.is_empty() => false,
            Outcome::Unknown | Outcome::Failed => false,
            Outcome::Empty | Outcome::Nil => self.if_empty != IfEmpty::Unchanged,
            Outcome::Done => true,
        }
    }
}
