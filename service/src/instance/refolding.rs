//! Rebuilds the view's data for single keys, after a person's data was erased from their events (a *forgetting*).
//!
//! * Meanwhile the view's stream stops, and handlers that need the view wait, so none sees it half changed.
//! * Each key is read up to the view's position. Its later events come with the stream.
//! * If the service cannot refold single keys, or an event is unreadable, the view is rebuilt from the whole log.

use std::collections::BTreeSet;

use dacapo_core::{
    Event, Key, Version,
    wire::{Events, Read, ReadWhat},
};

use super::{AnyInstance, Purpose};

/// At most this many keys are read at once.
const READS_IN_FLIGHT_MAX: usize = 16;

/// The keys that are being folded again.
#[derive(Debug, Clone, Default)]
pub(super) struct Refolding {
    /// Includes the keys that are done, so that the next session can start over.
    keys: BTreeSet<Key>,
    unread_keys: Vec<Key>,
    reads_in_flight: usize,
}

impl Refolding {
    pub(super) fn is_in_progress(&self) -> bool {
        !self.keys.is_empty()
    }
}

impl AnyInstance {
    pub(super) fn refold_view(&mut self, keys: &BTreeSet<Key>) {
        if keys.is_empty() {
            return;
        }
        self.view.refolding.keys.extend(keys.iter().cloned());
        self.stop_following();
        if self.connection.is_up() {
            self.begin_refolding();
        }
    }

    pub(super) fn begin_refolding(&mut self) {
        let keys = &self.view.refolding.keys;
        if !self.view.is_complete() || !self.service.begin_refolding(keys) {
            return self.rebuild_view();
        }
        let unread_keys: Vec<Key> = keys.iter().cloned().collect();
        for key in &unread_keys {
            self.view.remove(key);
        }
        self.view.refolding.unread_keys = unread_keys;
        self.view.refolding.reads_in_flight = 0;
        self.refold_next_keys();
    }

    fn refold_next_keys(&mut self) {
        while self.view.refolding.reads_in_flight < READS_IN_FLIGHT_MAX
            && let Some(key) = self.view.refolding.unread_keys.pop()
        {
            self.view.refolding.reads_in_flight += 1;
            self.read_for_refolding(key, Version::ZERO);
        }
        if self.view.refolding.reads_in_flight > 0 {
            return;
        }
        if !self.service.end_refolding() {
            return self.rebuild_view();
        }
        self.view.refolding = Refolding::default();
        self.follow_view();
        self.advance_view(self.view.position);
    }

    fn read_for_refolding(&mut self, key: Key, after: Version) {
        let request = self.questions.ask(Purpose::Refolding, self.now.monotonic);
        self.send(Read { request, what: ReadWhat::Key { key, after, types: self.view_types.clone() } });
    }

    pub(super) fn on_refolding_page(&mut self, page: &Events) {
        let view_end = self.view.position;
        let mut events_in_view = page.events.iter().take_while(|event| event.position <= view_end);
        if !events_in_view.all(|event| self.refold_event(event)) {
            return self.rebuild_view();
        }
        if let Some(last) = page.events.last().filter(|last| page.more && last.position < view_end) {
            return self.read_for_refolding(last.key.clone(), last.version);
        }
        self.view.refolding.reads_in_flight -= 1;
        self.refold_next_keys();
    }

    /// Folds one event into the view again. Returns whether that succeeded.
    fn refold_event(&mut self, stored: &Event) -> bool {
        let Ok(event) = self.convert(stored) else { return false };
        self.place_in_view(&event);
        self.view.is_complete() && self.service.refold(&event, stored)
    }
}
