//! Single pages of a delivered event's key, for a handler that continues reading from a version. A page lasts for one handling.

use std::{borrow::Cow, sync::Arc};

use dacapo_core::{
    Event, Key, Position, Version,
    wire::{Events, Read, ReadWhat},
};

use super::{AnyInstance, Purpose, Waiter};
use crate::form::Unreadable;

/// A page of events of the service's types, in their current form.
#[derive(Debug, Clone)]
#[cfg_attr(not(feature = "lua"), expect(dead_code, reason = "only scripts read pages"))]
pub(super) struct KeyPage {
    after: Version,
    last: Version,
    has_more: bool,
    events: Vec<Arc<Event>>,
    unreadable: Vec<Unreadable>,
}

#[cfg(feature = "lua")]
impl<State: Default> super::Context<'_, State> {
    /// Passes to `take` the events of the handled event's key after the version `read`, and advances `read`. The run is
    /// interrupted for each page, so the caller must keep `read` and what `take` has collected until it runs again.
    pub(crate) fn read_more(
        &mut self,
        key: &Key,
        read: &mut Version,
        take: impl FnMut(&Arc<Event>),
    ) -> Result<(), crate::Interrupt> {
        let after = *read;
        let is_new = |event: &&Arc<Event>| event.version > after;
        // A run on a recorded log has all events at hand, and needs no pages.
        if self.is_historical() {
            let events = self.events(key)?;
            events.iter().filter(is_new).for_each(take);
            *read = events.last().map_or(after, |last| last.version.max(after));
            return Ok(());
        }
        self.ran.queried.insert(key.clone());
        if let Some(entry) = self.states.get(key)
            && let Some(page) = entry.page.as_ref().filter(|page| page.after <= after)
        {
            self.check_lacking(&page.unreadable)?;
            page.events.iter().filter(is_new).for_each(take);
            *read = page.last.max(after);
            // The page may be older than the state, so the reading ends only at the state's last folded event.
            if !page.has_more && *read >= entry.folded {
                return Ok(());
            }
        }
        self.ran.lacks_page_after = Some(*read);
        Err(crate::Interrupt::Unread(key.clone()))
    }
}

impl AnyInstance {
    pub(super) fn request_page(&mut self, key: Key, after: Version, delivery: Position) {
        let purpose = Purpose::Page { key: key.clone(), after, delivery };
        if self.questions.purposes().all(|asked| *asked != purpose) {
            let request = self.questions.ask(purpose, self.now.monotonic);
            self.send(Read { request, what: ReadWhat::Key { key, after, types: self.types.clone() } });
        }
    }

    pub(super) fn on_key_page(&mut self, key: &Key, after: Version, delivery: Position, read: &Events) {
        let last = read.events.last().map_or(after, |event| event.version);
        let mut page = KeyPage { after, last, has_more: read.more, events: Vec::new(), unreadable: Vec::new() };
        for event in &read.events {
            match self.convert(event) {
                Ok(Cow::Borrowed(_)) => page.events.push(Arc::clone(event)),
                Ok(Cow::Owned(formed)) => page.events.push(Arc::new(formed)),
                Err(unreadable) => unreadable.add_to(&mut page.unreadable),
            }
        }
        if self.deliveries.get(delivery).is_some() {
            self.states.set_page(key, Some(page));
            self.runnable.push_back(Waiter::Delivery(delivery));
        }
    }
}
