//! Events: what a program has done to data. Trials and stories both work from these, and never from their descriptions.

use dacapo_picture::detail::meaning::Cell;
pub(crate) use dacapo_picture::detail::meaning::Operation;

pub(crate) use super::protocols::message::Outcome;
use crate::script::{Resource, databases::Clarity};

/// The index of an event in the journal of a trial.
pub(crate) type EventId = usize;

/// An SQL statement, a Redis command, an HTTP request, a file call, or the change of a row in SQLite.
#[derive(Debug, Clone, Default)]
pub(crate) struct Event {
    /// `None` unless the event is stored in a journal.
    pub(crate) id: Option<EventId>,
    pub(crate) operation: Operation,
    /// The protocol's own name for the operation, in capitals, such as `UPDATE`.
    pub(crate) verb: String,
    /// The resources that it reads. One that it only changes is not listed.
    pub(crate) reads: Vec<Resource>,
    /// The resources that it changes if it succeeds.
    pub(crate) writes: Vec<Resource>,
    pub(crate) clarity: Clarity,
    /// The names in a statement that can only be resolved with the database's catalogue.
    pub(crate) names: Vec<String>,
    /// A digest of the words of a statement, without its values.
    pub(crate) shape: u64,
    pub(crate) outcome: Outcome,
    pub(crate) if_empty: IfEmpty,
    /// Whether its changes last only if its transaction commits.
    pub(crate) is_pending: bool,
    /// The first event of its transaction, unless that is this event.
    pub(crate) transaction: Option<EventId>,
    /// If the event commits a transaction, all writes of that transaction.
    pub(crate) committed: Vec<Resource>,
    /// Only collected for stories.
    pub(crate) values: Option<Values>,
}

/// Whether an event has written anything if its outcome is empty, such as 0 or nil.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum IfEmpty {
    #[default]
    Unchanged,
    Unknown,
    /// It has written anyway: a counter may reach 0, and a field of a hash may have existed before.
    Changed,
}

/// The rows that an event selects, and the values that it writes. They may hold secrets, so they are only compared.
#[derive(Debug, Clone, Default)]
pub(crate) struct Values {
    pub(crate) conditions: Vec<Cell>,
    /// The values that the program has given explicitly, as opposed to those that the database computes.
    pub(crate) written: Vec<Cell>,
    /// All columns that it changes, with their old values where those are known.
    pub(crate) replaced: Vec<Cell>,
}

impl Event {
    /// Creates an event that accesses one resource.
    pub(crate) fn on(resource: Resource, operation: Operation, outcome: Outcome) -> Self {
        let mut event = Self { operation, outcome, ..Self::default() };
        let is_read = matches!(operation, Operation::Read | Operation::Open);
        let accesses = if is_read { &mut event.reads } else { &mut event.writes };
        accesses.push(resource);
        event
    }

    /// Returns the resources that it writes or, if there are none, those that it reads.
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
