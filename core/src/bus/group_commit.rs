//! Group commit: while one commit is in flight, the next one collects decisions.
//!
//! A decision depends on all earlier decisions, committed or not. That is correct because no output leaves before the
//! commits that it depends on ([`GroupCommit::barrier`], [`Outbox`]), and because a failed commit stops this bus and
//! discards everything that was collected behind it.

use std::{collections::VecDeque, sync::Arc};

use super::{Output, early::CommitImpact};
use crate::{
    limits::{COMMIT_BYTES_MAX, Limits},
    names::{EventType, Position, Term, Version},
    store::Commit,
    wire::{FromBus, Token},
};

/// The last version of each type on a key before an event.
pub(super) type ByType = Arc<Vec<(EventType, Version)>>;

#[derive(Debug, Clone)]
pub(super) struct GroupCommit {
    /// What goes into the next commit.
    pub(super) commit: Commit,
    /// For each event in `commit`, the versions that its key had before.
    pub(super) before: Vec<ByType>,
    /// The bytes of the events in `commit`.
    pub(super) event_bytes: usize,
    /// The bytes of the events that `commit` completes or skips.
    pub(super) ended_bytes: usize,
    /// The commit that the store is writing, with its own `before`.
    pub(super) in_flight: Option<(Arc<Commit>, Vec<ByType>)>,
    /// The impact of the next commit, and that of the commit in flight.
    pub(super) impacts: [CommitImpact; 2],
}

impl GroupCommit {
    pub(super) fn new(term: Term) -> Self {
        let commit = Commit { sequence: 1, term, ..Commit::default() };
        Self {
            commit,
            before: Vec::new(),
            event_bytes: 0,
            ended_bytes: 0,
            in_flight: None,
            impacts: Default::default(),
        }
    }

    /// The latest commit that the decisions so far depend on; `None` if all of them are durable.
    pub(super) fn barrier(&self) -> Option<u64> {
        if self.commit.is_empty() {
            self.in_flight.as_ref().map(|(commit, _)| commit.sequence)
        } else {
            Some(self.commit.sequence)
        }
    }

    /// The commits that are not durable, each with its impact: first the next one, then the one in flight, if any.
    pub(super) fn undurable(&mut self) -> impl Iterator<Item = (&Commit, &mut CommitImpact)> {
        [&self.commit].into_iter().chain(self.in_flight.as_ref().map(|(commit, _)| &**commit)).zip(&mut self.impacts)
    }

    /// Takes the next commit for writing, if it is not empty and none is in flight.
    pub(super) fn submit(&mut self) -> Option<Arc<Commit>> {
        if self.in_flight.is_some() || self.commit.is_empty() {
            return None;
        }
        let completions = Vec::with_capacity(self.commit.completions.len());
        let next =
            Commit { sequence: self.commit.sequence + 1, term: self.commit.term, completions, ..Commit::default() };
        let commit = Arc::new(std::mem::replace(&mut self.commit, next));
        self.in_flight = Some((Arc::clone(&commit), std::mem::take(&mut self.before)));
        (self.event_bytes, self.ended_bytes) = (0, 0);
        // The submitted commit keeps its impact, and the new next commit reuses the other one.
        self.impacts.swap(0, 1);
        self.impacts[0].clear();
        Some(commit)
    }

    /// Takes the commit in flight, which has become durable.
    pub(super) fn take_committed(&mut self, sequence: u64) -> (Arc<Commit>, Vec<ByType>) {
        match self.in_flight.take() {
            Some(in_flight) if in_flight.0.sequence == sequence => in_flight,
            other => panic!("commit {sequence} was answered, but under way is {:?}", other.map(|it| it.0.sequence)),
        }
    }

    /// Drops the commit in flight and the next one.
    pub(super) fn drop_all(&mut self) {
        let sequence = self.commit.sequence + 1;
        *self = Self::new(self.commit.term);
        self.commit.sequence = sequence;
    }

    /// Whether the next commit takes no further publish or completion.
    pub(super) fn is_full(&self, limits: &Limits) -> bool {
        self.commit.events.len() >= limits.commit_events_max || self.event_bytes >= COMMIT_BYTES_MAX
    }

    pub(super) fn is_in_flight(&self) -> bool {
        self.in_flight.is_some()
    }
}

/// The queue of the bus's outputs. An output that depends on a commit is held until that commit is durable.
#[derive(Debug, Clone, Default)]
pub(super) struct Outbox {
    pub(super) ready: VecDeque<Output>,
    /// Each held output, with the sequence number of the commit that it waits for.
    pub(super) held: VecDeque<(u64, Output)>,
}

impl Outbox {
    /// Emits the output once the commit `barrier` is durable.
    pub(super) fn push(&mut self, barrier: Option<u64>, output: Output) {
        match barrier {
            None => {
                debug_assert!(self.held.is_empty(), "nothing is held when all is durable");
                self.ready.push_back(output);
            }
            Some(sequence) => {
                debug_assert!(self.held.back().is_none_or(|(last, _)| *last <= sequence), "barriers only grow");
                self.held.push_back((sequence, output));
            }
        }
    }

    /// Emits the output at once. This is for outputs that depend on nothing that could be lost.
    pub(super) fn push_now(&mut self, output: Output) {
        self.ready.push_back(output);
    }

    /// Releases the outputs that waited for commits up to `sequence`, except those that have become void meanwhile.
    pub(super) fn release(&mut self, sequence: u64, is_void: impl Fn(&Output) -> bool) {
        while self.held.front().is_some_and(|(barrier, _)| *barrier <= sequence) {
            if let Some((_, output)) = self.held.pop_front()
                && !is_void(&output)
            {
                self.ready.push_back(output);
            }
        }
    }

    /// Forgets a delivery that is held: it was never sent, so its token may be used again.
    pub(super) fn remove_held_delivery(&mut self, position: Position, token: Token) {
        self.held.retain(|(_, output)| {
            !matches!(output, Output::Send { frame: FromBus::Deliver(deliver), .. }
                if deliver.event.position == position && deliver.token == token)
        });
    }

    /// Replaces all outputs with this one, because the bus stops.
    pub(super) fn end_with(&mut self, output: Output) {
        self.held.clear();
        self.ready.clear();
        self.ready.push_back(output);
    }

    /// Drops what is held.
    pub(super) fn drop_held(&mut self) {
        self.held.clear();
    }

    pub(super) fn pop(&mut self) -> Option<Output> {
        self.ready.pop_front()
    }
}
