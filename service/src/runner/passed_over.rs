//! Warns how many events a service has skipped because it starts "now". Without that, they would be lost silently.
//!
//! Only the session that has registered the service counts them, so a restart logs nothing. That session is recognised by its
//! `welcome`, at which the registration is the last event of the log.

use dacapo_core::{
    EventType, Position, ServiceName, Version,
    store::service_key,
    wire::{Credit, Events, FromBus, Hello, Read, ReadWhat, Rebuild, ToBus},
};

/// The request ids for reading the registration, and for the stream of earlier events.
const READ: u64 = super::notices::REQUEST + 3;
const STREAM: u64 = super::notices::REQUEST + 4;

/// Counting reads the events, so it stops at this many.
const COUNTED_MAX: usize = 10_000;

/// Counts the skipped events during one session.
#[derive(Debug, Clone)]
pub(super) struct PassedOver {
    service: ServiceName,
    types: Vec<EventType>,
    welcomed_at: Position,
    count: usize,
    to_send: Option<ToBus>,
}

impl PassedOver {
    pub(super) fn new(hello: &Hello) -> Self {
        let (service, types) = (hello.service.clone(), hello.types.clone());
        Self { service, types, welcomed_at: Position::ZERO, count: 0, to_send: None }
    }

    pub(super) fn poll_frame(&mut self) -> Option<ToBus> {
        self.to_send.take()
    }

    /// Handles a frame, and returns whether it answers one of this module's requests.
    pub(super) fn receive(&mut self, frame: &FromBus) -> bool {
        match frame {
            // A stream without types would have all events.
            FromBus::Welcome(welcome) if !self.types.is_empty() => {
                self.welcomed_at = welcome.position;
                let types = vec![EventType::of("$ServiceRegistered")];
                let what = ReadWhat::Key { key: service_key(&self.service), after: Version::ZERO, types };
                self.to_send = Some(Read { request: READ, what }.into());
                false
            }
            FromBus::Events(page) if page.request == READ => {
                if page.events.first().is_some_and(|registration| registration.position == self.welcomed_at) {
                    let types = self.types.clone();
                    let stream = Rebuild { request: STREAM, after: Position::ZERO, types, follow: false, credit: 1 };
                    self.to_send = Some(stream.into());
                }
                true
            }
            FromBus::Events(page) if page.request == STREAM => {
                self.count_page(page);
                true
            }
            FromBus::Rebuilt(rebuilt) => rebuilt.request == STREAM,
            FromBus::Error(error) => matches!(error.request, Some(READ | STREAM)),
            _ => false,
        }
    }

    fn count_page(&mut self, page: &Events) {
        self.count += page.events.iter().filter(|event| event.position < self.welcomed_at).count();
        let has_more = page.more && page.position < self.welcomed_at;
        let continues = has_more && self.count < COUNTED_MAX;
        if page.more {
            // A credit of 0 ends the stream.
            self.to_send = Some(Credit { request: Some(STREAM), credit: continues.into() }.into());
        }
        if !continues && self.count > 0 {
            let Self { service, count, .. } = self;
            let at_least = if has_more { "at least " } else { "" };
            tracing::warn!(
                "{service} starts \"now\", so it has passed over {at_least}{count} of the log's events; its states have \
                 them, its handlers do not. `dacapo types {service} --from-beginning TYPE` runs those, and makes their calls"
            );
        }
    }
}
