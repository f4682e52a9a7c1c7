//! Warns when a service that makes calls gets an event from before it first registered. To the bus, a renamed service is a new
//! one, so it would repeat all calls that it made under its previous name.

use std::time::Duration;

use dacapo_core::{
    Event, EventType, Position, ServiceName, Version, WallTime, duration,
    store::service_key,
    wire::{FromBus, Read, ReadWhat},
};

/// The request id for reading the service's registration.
const REQUEST: u64 = super::notices::REQUEST + 1;

/// Warns only once for each instance.
#[derive(Debug, Clone, Default)]
pub(super) struct OldEvents {
    has_warned: bool,
    must_read: bool,
    registration: Option<EventSummary>,
    /// The earliest event that was delivered in this session. It may arrive before the registration is read.
    earliest: Option<EventSummary>,
}

/// An event without its data, since the data may have to be forgotten.
#[derive(Debug, Clone)]
struct EventSummary {
    event_type: EventType,
    position: Position,
    time: WallTime,
}

impl EventSummary {
    fn of(event: &Event) -> Self {
        Self { event_type: event.event_type.clone(), position: event.position, time: event.time }
    }
}

impl OldEvents {
    pub(super) fn read_if_due(&mut self, service: &ServiceName) -> Option<Read> {
        std::mem::take(&mut self.must_read).then(|| {
            let types = vec![EventType::of("$ServiceRegistered")];
            Read { request: REQUEST, what: ReadWhat::Key { key: service_key(service), after: Version::ZERO, types } }
        })
    }

    /// Handles a frame, and returns whether it answers the read of the registration.
    pub(super) fn receive(&mut self, service: &ServiceName, frame: &FromBus) -> bool {
        match frame {
            // A new session may be with another log, so everything is read again.
            FromBus::Welcome(_) if !self.has_warned => *self = Self { must_read: true, ..Self::default() },
            FromBus::Deliver(deliver)
                if self.earliest.as_ref().is_none_or(|it| deliver.event.position < it.position) =>
            {
                self.earliest = Some(EventSummary::of(&deliver.event));
                self.warn_if_old(service);
            }
            FromBus::Events(page) if page.request == REQUEST => {
                self.registration = page.events.first().map(|event| EventSummary::of(event));
                self.warn_if_old(service);
                return true;
            }
            FromBus::Error(error) if error.request == Some(REQUEST) => return true,
            _ => {}
        }
        false
    }

    fn warn_if_old(&mut self, service: &ServiceName) {
        let (Some(event), Some(registration)) = (&self.earliest, &self.registration) else { return };
        if self.has_warned || event.position >= registration.position {
            return;
        }
        self.has_warned = true;
        let age = duration::show(Duration::from_micros(registration.time.0.saturating_sub(event.time.0)));
        tracing::warn!(
            "{service} may make calls for old events: it gets {} at position {}, from {age} before it first registered; if \
             it was renamed, they may take effect twice, so stop it, and see `dacapo why`; a new service passes old events \
             over if its start is \"now\"",
            event.event_type,
            event.position
        );
    }
}
