//! Reconciliation: periodically walks the heads of all keys, to find events that no delivery has brought, even a lost last one.
//!
//! A state that is behind on one walk may only be waiting for its delivery. It is hydrated if, on the next walk, it
//! still lacks what the first walk saw.

use std::collections::BTreeMap;

use dacapo_core::{
    Key, Timestamp, Version,
    marks::instance as marks,
    planted::Bug,
    wire::{Events, Head, Read, ReadWhat},
};

use super::{AnyInstance, Purpose};

#[derive(Debug, Clone, Default)]
pub(super) struct Reconcile {
    /// When the next walk begins. It is `None` during a walk, or if there will be none.
    walk_at: Option<Timestamp>,
    /// The keys in memory that were behind on the previous walk, each with the head that it saw.
    suspects: BTreeMap<Key, Version>,
    /// The keys in memory that are behind on the current walk.
    found: BTreeMap<Key, Version>,
}

impl Reconcile {
    pub(super) fn lose_session(&mut self) {
        // A walk that was cut short starts again. One that is due is not postponed.
        self.found.clear();
    }

    pub(super) fn due(&self) -> Option<Timestamp> {
        self.walk_at
    }

    pub(super) fn suspects(&self) -> usize {
        self.suspects.len()
    }
}

impl AnyInstance {
    /// Sets the time of the next walk, if it is not set.
    pub(super) fn schedule_reconcile(&mut self) {
        let every = self.config.reconcile_every.filter(|_| !self.config.planted.is(Bug::LastEventLost));
        let walk_at = every.map(|every| self.now.monotonic + every);
        self.reconcile.walk_at = self.reconcile.walk_at.or(walk_at);
    }

    pub(super) fn tick_reconcile(&mut self) {
        if self.connection.is_up() && self.reconcile.walk_at.is_some_and(|at| at <= self.now.monotonic) {
            self.reconcile.walk_at = None;
            self.request_heads(None);
        }
    }

    fn request_heads(&mut self, after: Option<Key>) {
        let request = self.questions.ask(Purpose::Heads, self.now.monotonic);
        self.send(Read { request, what: ReadWhat::Keys { after } });
    }

    pub(super) fn on_heads_page(&mut self, page: Events) {
        let last = page.heads.last().map(|head| head.key.clone());
        for Head { key, version: head } in page.heads {
            let Some(version) = self.states.version(&key).filter(|version| *version < head) else { continue };
            let was_behind_before =
                self.reconcile.suspects.get(&key).is_some_and(|earlier_head| version < *earlier_head);
            if was_behind_before {
                self.mark(marks::RECONCILED);
                self.fetches.want(&key, None);
            } else {
                self.reconcile.found.insert(key, head);
            }
        }
        if let Some(last) = last.filter(|_| page.more) {
            return self.request_heads(Some(last));
        }
        self.reconcile.suspects = std::mem::take(&mut self.reconcile.found);
        self.schedule_reconcile();
    }
}
