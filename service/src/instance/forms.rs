//! Converts events to their current form, and handles those that cannot be read.
//!
//! An unreadable event is left out of the fold, and recorded beside the state. A run that reads such a state fails, unless
//! an administrator has skipped the event. Skips are events on the service's own key. They are read only when a run is
//! about to fail, so a state does not depend on when its instance learns of them.

use std::{borrow::Cow, collections::BTreeSet, sync::Arc};

use dacapo_core::{
    Data, Event, EventType, Position, Version,
    bookkeeping::{SKIPS, is_bookkeeping},
    store::service_key,
    underway::{self, Doing},
    unordered::Unordered,
    wire::{Events, Read, ReadWhat},
};
use serde::Deserialize;

use super::{AnyInstance, Context, Purpose, Waiter, context::HandlerRun};
use crate::{form::Unreadable, service::Interrupt};

/// The size of the cache of converted events. The fold, the view and the handler take an event shortly after one another.
const CACHED_MAX: u64 = 1_024;

/// Events with more data than this are not cached.
const CACHED_BYTES_MAX: usize = 16 << 10;

#[derive(Debug, Clone, Default)]
pub(super) struct Forms {
    cached: Unordered<u64, CachedForm>,
    /// The events that administrators have skipped, as far as the skips were read.
    skipped: BTreeSet<Position>,
    /// The version up to which the service's key was read.
    read: Version,
    /// The number of the input at which the latest completed read of skips was sent.
    asked_at: u64,
    waiters: BTreeSet<Waiter>,
}

#[derive(Debug, Clone)]
struct CachedForm {
    position: Position,
    /// The data that was converted. It is compared, because it changes when a person is forgotten.
    stored: Data,
    formed: Result<Data, String>,
}

impl Forms {
    pub(super) fn clear_cache(&mut self) {
        self.cached.clear();
    }

    pub(super) fn is_skipped(&self, position: Position) -> bool {
        self.skipped.contains(&position)
    }

    pub(super) fn add_skips(&mut self, events: &[Arc<Event>]) {
        #[derive(Deserialize)]
        struct Skip {
            position: Position,
        }
        for event in events {
            self.read = self.read.max(event.version);
            self.skipped.extend(event.data.to().ok().map(|Skip { position }| position));
        }
    }
}

impl<State: Default> Context<'_, State> {
    /// Records that this run reads something that lacks `events`. Unless all were skipped, the run fails, whatever it returns.
    pub(crate) fn check_lacking<'u>(
        &mut self,
        events: impl IntoIterator<Item = &'u Unreadable>,
    ) -> Result<(), Interrupt> {
        let stops = |event: &&Unreadable| event.position.is_none_or(|at| !self.forms.skipped.contains(&at));
        let Some(event) = events.into_iter().find(stops) else { return Ok(()) };
        self.ran.stopped.get_or_insert_with(|| event.clone());
        Err(Interrupt::Failed(event.to_string()))
    }
}

impl AnyInstance {
    /// Returns the event in its current form, as the service sees it.
    pub(super) fn convert<'e>(&mut self, event: &'e Event) -> Result<Cow<'e, Event>, Unreadable> {
        if is_bookkeeping(&event.event_type) {
            return Ok(Cow::Borrowed(event));
        }
        let (position, stored) = (event.position, event.data.as_str());
        let slot = position.0 % CACHED_MAX;
        let known = self.forms.cached.get(&slot).filter(|it| it.position == position && it.stored.as_str() == stored);
        let formed = if let Some(known) = known {
            known.formed.clone()
        } else {
            let formed = self.panics.guard(|| self.service.form(event)).unwrap_or_else(Err);
            if stored.len() <= CACHED_BYTES_MAX {
                let cached = CachedForm { position, stored: event.data.clone(), formed: formed.clone() };
                self.forms.cached.insert(slot, cached);
            }
            formed
        };
        match formed {
            Ok(data) if data.as_str() == stored => Ok(Cow::Borrowed(event)),
            Ok(data) => Ok(Cow::Owned(Event { data, ..event.clone() })),
            Err(why) => Err(Unreadable::new(&self.name, event, &why)),
        }
    }

    /// Runs the handler, unless this event or an earlier one of its key is unreadable.
    pub(super) fn run_handler(&mut self, event: &Event) -> (Result<(), Interrupt>, HandlerRun) {
        let formed = self.convert(event);
        let unreadable = self.states.get(&event.key).into_iter().flat_map(|entry| &entry.unreadable);
        self.run_code(|service, context| {
            // An entry without a position, which says that too many events are unreadable, always counts: `None` sorts first.
            context.check_lacking(unreadable.filter(|other| other.position <= Some(event.position)))?;
            let doing = || Doing::of(&self.config.name, "handles", event);
            formed.map_or(Ok(()), |event| underway::calling(doing, || service.handle(&event, context)))
        })
    }

    /// Adds advice to a delivery's failure. A plain skip would skip the delivered event, which may not be the unreadable one.
    pub(super) fn with_skip_advice(&self, reason: String, delivered: Position, ran: &HandlerRun) -> String {
        match &ran.stopped {
            Some(Unreadable { key, position: Some(position), .. }) if *position != delivered => {
                format!("{reason}, or skip it on the key {key} of {} with `--unreadable {position}`", self.name)
            }
            _ => reason,
        }
    }

    /// For a run that an unreadable event has stopped, reads the latest skips first. Returns whether the run waits for them.
    pub(super) fn waits_for_skips(&mut self, waiter: Waiter, ran: &HandlerRun) -> bool {
        if ran.stopped.is_none() {
            return false;
        }
        let came = |waiter: Waiter| match waiter {
            Waiter::Request(id) => self.requests.arrival(id),
            Waiter::Delivery(position) => self.deliveries.get(position).map(|open| open.arrived),
        };
        // The skips are fresh enough if their last read was sent after the work arrived.
        if came(waiter).is_none_or(|came| came.input <= self.forms.asked_at) {
            return false;
        }
        self.forms.waiters.retain(|other| came(*other).is_some());
        self.forms.waiters.insert(waiter);
        self.ask_for_skips();
        true
    }

    pub(super) fn ask_for_skips(&mut self) {
        if self.connection.is_up() && !self.questions.purposes().any(|purpose| matches!(purpose, Purpose::Skips(_))) {
            let request = self.questions.ask(Purpose::Skips(self.input), self.now.monotonic);
            let (key, types) = (service_key(&self.name), SKIPS.map(EventType::of).to_vec());
            self.send(Read { request, what: ReadWhat::Key { key, after: self.forms.read, types } });
        }
    }

    /// Handles a page of skips. If there are more pages, the runs that still fail request them.
    pub(super) fn on_skips_page(&mut self, asked_at: u64, page: &Events) {
        self.forms.add_skips(&page.events);
        if !page.more || page.events.is_empty() {
            self.forms.asked_at = asked_at;
        }
        self.runnable.extend(std::mem::take(&mut self.forms.waiters));
    }
}
