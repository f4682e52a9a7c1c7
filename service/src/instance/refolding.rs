//! Folding single keys of the view again, after a forgetting.
//!
//! * The view's stream stops meanwhile, and whoever needs the view waits. So nobody sees it half changed.
//! * Each key is read up to the view's position. Its later events come with the stream.
//! * If the service cannot do that, or an event cannot be read any more, the whole log is followed again.

use std::collections::BTreeSet;

use dacapo_core::{
    Event, Key, Version,
    wire::{Events, Read, ReadWhat},
};

use super::{AnyInstance, Purpose};

/// Keys that are read at once.
const READS_OPEN_MAX: usize = 16;

/// The keys that are being folded again.
#[derive(Debug, Clone, Default)]
pub(super) struct Refolding {
    /// All of them, for beginning again in the next session.
    keys: BTreeSet<Key>,
    unread: Vec<Key>,
    reads_open: usize,
}

impl Refolding {
    pub(super) fn is_under_way(&self) -> bool {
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
        if !self.view.is_whole() || !self.service.begin_refolding(keys) {
            return self.forget_view();
        }
        let unread: Vec<Key> = keys.iter().cloned().collect();
        for key in &unread {
            self.view.remove(key);
        }
        (self.view.refolding.unread, self.view.refolding.reads_open) = (unread, 0);
        self.refold_next_keys();
    }

    fn refold_next_keys(&mut self) {
        while self.view.refolding.reads_open < READS_OPEN_MAX
            && let Some(key) = self.view.refolding.unread.pop()
        {
            self.view.refolding.reads_open += 1;
            self.read_for_refolding(key, Version::ZERO);
        }
        if self.view.refolding.reads_open > 0 {
            return;
        }
        if !self.service.end_refolding() {
            return self.forget_view();
        }
        self.view.refolding = Refolding::default();
        self.follow_view();
        self.view_reached(self.view.position);
    }

    fn read_for_refolding(&mut self, key: Key, after: Version) {
        let request = self.questions.ask(Purpose::Refolding, self.now.monotonic);
        self.send(Read { request, what: ReadWhat::Key { key, after, types: self.view_types.clone() } });
    }

    pub(super) fn refolding_page(&mut self, page: &Events) {
        let end = self.view.position;
        if !page.events.iter().take_while(|event| event.position <= end).all(|event| self.refold(event)) {
            return self.forget_view();
        }
        if let Some(last) = page.events.last().filter(|last| page.more && last.position < end) {
            return self.read_for_refolding(last.key.clone(), last.version);
        }
        self.view.refolding.reads_open -= 1;
        self.refold_next_keys();
    }

    /// Returns whether that has worked.
    fn refold(&mut self, stored: &Event) -> bool {
        let Ok(event) = self.formed(stored) else { return false };
        self.place_in_view(&event);
        self.view.is_whole() && self.service.refold(&event, stored)
    }
}
