//! Events in today's form, and what becomes of those that have none.
//!
//! An unreadable event is left out of the fold, and noted beside the state. A run that reads such a state fails, unless
//! an administrator has skipped the event. Skips are events on the service's own key. They are read only when a run is
//! about to fail, so a state is the same fold whenever its instance learns of them.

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

/// Events whose form is remembered: fold, view and handler take an event shortly after one another.
const REMEMBERED_MAX: u64 = 1_024;

/// The form of larger data is not remembered.
const REMEMBERED_BYTES_MAX: usize = 16 << 10;

#[derive(Debug, Clone, Default)]
pub(super) struct Forms {
    cached: Unordered<u64, CachedForm>,
    /// What administrators have skipped, as far as it was read.
    skipped: BTreeSet<Position>,
    /// How far the service's key was read.
    read: Version,
    /// The input at which the latest answered read was asked.
    asked_at: u64,
    waiters: BTreeSet<Waiter>,
}

#[derive(Debug, Clone)]
struct CachedForm {
    position: Position,
    /// It changes when a person is forgotten.
    stored: Data,
    formed: Result<Data, String>,
}

impl Forms {
    pub(super) fn forget_data(&mut self) {
        self.cached.clear();
    }

    pub(super) fn is_skipped(&self, position: Position) -> bool {
        self.skipped.contains(&position)
    }

    pub(super) fn note_skips(&mut self, events: &[Arc<Event>]) {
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
    /// This run reads something that lacks these events. It fails, whatever it returns, unless all were skipped.
    pub(crate) fn lacks<'u>(&mut self, events: impl IntoIterator<Item = &'u Unreadable>) -> Result<(), Interrupt> {
        let stops = |event: &&Unreadable| event.position.is_none_or(|at| !self.forms.skipped.contains(&at));
        let Some(event) = events.into_iter().find(stops) else { return Ok(()) };
        self.ran.stopped.get_or_insert_with(|| event.clone());
        Err(Interrupt::Failed(event.to_string()))
    }
}

impl AnyInstance {
    /// The event as the service sees it.
    pub(super) fn formed<'e>(&mut self, event: &'e Event) -> Result<Cow<'e, Event>, Unreadable> {
        if is_bookkeeping(&event.event_type) {
            return Ok(Cow::Borrowed(event));
        }
        let (position, stored) = (event.position, event.data.as_str());
        let place = position.0 % REMEMBERED_MAX;
        let known = self.forms.cached.get(&place).filter(|it| it.position == position && it.stored.as_str() == stored);
        let formed = if let Some(known) = known {
            known.formed.clone()
        } else {
            let formed = self.panics.around(|| self.service.form(event)).unwrap_or_else(Err);
            if stored.len() <= REMEMBERED_BYTES_MAX {
                let cached = CachedForm { position, stored: event.data.clone(), formed: formed.clone() };
                self.forms.cached.insert(place, cached);
            }
            formed
        };
        match formed {
            Ok(data) if data.as_str() == stored => Ok(Cow::Borrowed(event)),
            Ok(data) => Ok(Cow::Owned(Event { data, ..event.clone() })),
            Err(why) => Err(Unreadable::new(&self.name, event, &why)),
        }
    }

    /// Runs the handler, unless the event's key is stopped at it or before it.
    pub(super) fn run_handler(&mut self, event: &Event) -> (Result<(), Interrupt>, HandlerRun) {
        let formed = self.formed(event);
        let unreadable = self.states.get(&event.key).into_iter().flat_map(|entry| &entry.unreadable);
        self.run(|service, context| {
            context.lacks(unreadable.filter(|other| other.position <= Some(event.position)))?;
            let doing = || Doing::of(&self.config.name, "handles", event);
            formed.map_or(Ok(()), |event| underway::calling(doing, || service.handle(&event, context)))
        })
    }

    /// Why a delivery fails. A plain skip would pass over the delivered event, which may not be the unreadable one.
    pub(super) fn advised(&self, reason: String, delivered: Position, ran: &HandlerRun) -> String {
        match &ran.stopped {
            Some(Unreadable { key, position: Some(position), .. }) if *position != delivered => {
                format!("{reason}, or skip it on the key {key} of {} with `--unreadable {position}`", self.name)
            }
            _ => reason,
        }
    }

    /// Whether a run that an unreadable event has stopped is made again, when the skips up to now are known.
    pub(super) fn waits_for_skips(&mut self, waiter: Waiter, ran: &HandlerRun) -> bool {
        if ran.stopped.is_none() {
            return false;
        }
        let came = |waiter: Waiter| match waiter {
            Waiter::Request(id) => self.requests.came(id),
            Waiter::Delivery(position) => self.deliveries.get(position).map(|open| open.came),
        };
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

    /// A page of skips. If there are more, those who still fail ask again.
    pub(super) fn skips_read(&mut self, asked_at: u64, page: &Events) {
        self.forms.note_skips(&page.events);
        if !page.more || page.events.is_empty() {
            self.forms.asked_at = asked_at;
        }
        self.runnable.extend(std::mem::take(&mut self.forms.waiters));
    }
}
