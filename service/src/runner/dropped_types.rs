//! Warns when a release lacks an event type that another release of its service subscribed to. Its states then miss those events.

use dacapo_core::{
    ServiceName,
    wire::{FromBus, Read},
};

use crate::known_types::{KnownTypes, TakenTypes, dropped_message};

/// The request id for reading the service's types.
const REQUEST: u64 = super::notices::REQUEST + 2;

/// Warns only once for each instance, since a type that is added later belongs to a newer release.
#[derive(Debug, Clone)]
pub(super) struct DroppedTypes {
    known: KnownTypes,
    taken: TakenTypes,
    must_read: bool,
    has_read_all: bool,
}

impl DroppedTypes {
    pub(super) fn new(known: KnownTypes) -> Self {
        Self { known, taken: TakenTypes::default(), must_read: false, has_read_all: false }
    }

    pub(super) fn read_if_due(&mut self, service: &ServiceName) -> Option<Read> {
        std::mem::take(&mut self.must_read).then(|| self.taken.read(service, REQUEST))
    }

    /// Handles a frame, and returns whether it answers one of this module's reads.
    pub(super) fn receive(&mut self, service: &ServiceName, frame: &FromBus) -> bool {
        match frame {
            FromBus::Welcome(_) => {
                self.must_read = !self.has_read_all;
                false
            }
            FromBus::Events(page) if page.request == REQUEST => {
                for change in &page.events {
                    self.taken.add(change);
                }
                self.must_read = page.more && !page.events.is_empty();
                self.has_read_all = !self.must_read;
                if self.has_read_all {
                    self.warn(service);
                }
                true
            }
            FromBus::Error(error) => error.request == Some(REQUEST),
            _ => false,
        }
    }

    fn warn(&self, service: &ServiceName) {
        for event_type in self.taken.types.iter().filter(|event_type| self.known.lacks(event_type)) {
            tracing::warn!("{}", dropped_message(service, event_type));
        }
    }
}
