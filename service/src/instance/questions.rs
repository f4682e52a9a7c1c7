//! Tracks *questions*: the numbered requests to the bus that have no reply yet, and what each number stands for.
//!
//! An incarnation never uses a number twice, so a reply that comes too late matches nothing. When a connection ends, all its
//! questions end, and whoever asked them asks again on the next connection.

use std::collections::BTreeMap;

use dacapo_core::{Key, Position, Timestamp, Version};

/// What a question is for.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Purpose {
    /// Whether the log is still the one that is known.
    Identity,
    /// The event at the position that a stream has reached, as a new witness of the log.
    Proof,
    /// Hydration of this key.
    State(Key),
    /// Every event of this key, for a handler.
    Query(Key),
    /// One page of a key, for the handler of this delivery.
    Page { key: Key, after: Version, delivery: Position },
    /// Whether this request was answered before.
    Answer(u64),
    /// This request's batch.
    Publish(u64),
    /// What administrators have skipped, asked at this input.
    Skips(u64),
    /// A declaration of the service's personal fields, by the index of its rule.
    Declaration(usize),
    /// A page of the forgettings that were missed.
    Forgettings { is_first: bool },
    /// A page of a key that the view folds again.
    Refolding,
    /// The report of a failed tick, by the index of its timer.
    TickReport(usize),
    /// A page of `reconcile`.
    Heads,
    /// The stream that feeds the view.
    View,
    /// The stream that asks how far the log is, for a request that wants to read its own writes.
    Probe,
    /// The stream that replays the past at the start.
    Rebuild,
    /// The stream that feeds the read model with this index.
    ReadModel(usize),
    /// The event at the checkpoint of the read model with this index.
    Checkpoint(usize),
    /// Where the log ends, asked at this input.
    EndOfLog(u64),
}

impl Purpose {
    /// A stream has no single reply that could be overdue.
    fn is_stream(&self) -> bool {
        matches!(self, Self::Proof | Self::View | Self::Probe | Self::Rebuild | Self::ReadModel(_))
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Questions {
    open: BTreeMap<u64, (Purpose, Timestamp)>,
    last: u64,
}

impl Questions {
    pub(super) fn ask(&mut self, purpose: Purpose, now: Timestamp) -> u64 {
        self.last += 1;
        self.open.insert(self.last, (purpose, now));
        self.last
    }

    /// Returns a number for a frame whose reply is of no interest.
    pub(super) fn untracked_number(&mut self) -> u64 {
        self.last += 1;
        self.last
    }

    pub(super) fn purpose(&self, number: u64) -> Option<&Purpose> {
        self.open.get(&number).map(|(purpose, _)| purpose)
    }

    pub(super) fn end(&mut self, number: u64) {
        self.open.remove(&number);
    }

    pub(super) fn numbers_of(&self, wanted: &[Purpose]) -> Vec<u64> {
        self.open.iter().filter(|(_, (purpose, _))| wanted.contains(purpose)).map(|(number, _)| *number).collect()
    }

    pub(super) fn clear(&mut self) {
        self.open.clear();
    }

    /// Returns when the oldest open question that is not a stream was asked.
    pub(super) fn oldest(&self) -> Option<Timestamp> {
        self.open.values().find(|(purpose, _)| !purpose.is_stream()).map(|(_, asked_at)| *asked_at)
    }

    pub(super) fn purposes(&self) -> impl Iterator<Item = &Purpose> {
        self.open.values().map(|(purpose, _)| purpose)
    }
}
