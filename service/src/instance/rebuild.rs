//! Replays the whole past at the start, for a service that wants its states in memory before its first delivery.
//!
//! A key may be added only at its first event, and only a state that has had every event replayed so far may get the next.
//! So once a state was left out or evicted for lack of room, no new key is added. A state that a request hydrates
//! meanwhile is left to its hydration. All other states are hydrated when they are needed.

use std::collections::BTreeSet;

use dacapo_core::{
    Key, Position,
    marks::instance as marks,
    trace::{How, What},
    wire::{Credit, Events, Rebuild as RebuildFrame},
};

use super::{AnyInstance, Purpose, views::PAGES_AHEAD};

#[derive(Debug, Clone, Default)]
pub(super) struct Rebuild {
    /// The request number of the stream in flight.
    request: Option<u64>,
    /// The position up to which the past is replayed.
    pub(super) position: Position,
    pub(super) done: bool,
    /// The keys whose states have had every event replayed so far.
    replayed: BTreeSet<Key>,
    /// Whether there was no room for a state, so that no new keys are added.
    is_full: bool,
}

impl Rebuild {
    pub(super) fn lose_session(&mut self) {
        self.request = None;
    }

    /// Leaves a state to its hydration, because it lacks events that were replayed.
    pub(super) fn leave_out(&mut self, key: &Key) {
        self.replayed.remove(key);
    }

    /// Called when a state was evicted for lack of room.
    pub(super) fn on_evicted(&mut self, key: &Key) {
        self.is_full = true;
        self.replayed.remove(key);
    }
}

impl AnyInstance {
    /// Starts or resumes the rebuild if one is needed. Returns whether it did, so that `ready` must wait.
    pub(super) fn start_rebuild(&mut self) -> bool {
        // A rebuild reads only the types that the service takes, so it would miss the events of types that it has dropped.
        let is_wanted = self.config.rebuild_at_start && !self.dropped.needs_whole_keys();
        if !is_wanted || self.rebuild.done || !self.connection.is_up() {
            return false;
        }
        let after = self.rebuild.position;
        if after > Position::ZERO {
            self.mark(marks::REBUILD_WENT_ON);
        }
        let request = self.questions.ask(Purpose::Rebuild, self.now.monotonic);
        self.rebuild.request = Some(request);
        self.record(What::RebuildBegun { instance: self.config.name.clone(), request, after });
        self.send(RebuildFrame { request, after, types: self.types.clone(), follow: false, credit: PAGES_AHEAD });
        true
    }

    pub(super) fn on_rebuild_page(&mut self, request: u64, page: &Events) {
        for event in &page.events {
            if event.position <= self.rebuild.position {
                continue;
            }
            self.rebuild.position = event.position;
            match self.states.version(&event.key) {
                None if self.rebuild.is_full || self.states.len() >= self.config.states_max => {
                    self.rebuild.is_full = true;
                }
                None => {
                    self.rebuild.replayed.insert(event.key.clone());
                    self.apply(event, How::Rebuilt);
                }
                Some(version) if version < event.version && self.rebuild.replayed.contains(&event.key) => {
                    self.apply(event, How::Rebuilt);
                }
                // The state has this event already, or is left to its hydration.
                Some(_) => {}
            }
        }
        self.rebuild.position = self.rebuild.position.max(page.position);
        self.send(Credit { request: Some(request), credit: 1 });
    }

    pub(super) fn on_rebuild_end(&mut self, request: u64, position: Position) {
        self.questions.end(request);
        self.rebuild.request = None;
        self.rebuild.done = true;
        self.rebuild.replayed.clear();
        self.record(What::RebuildEnded { instance: self.config.name.clone(), request, position });
        self.send_ready();
    }
}
