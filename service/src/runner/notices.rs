//! Brings what the bus has decided about a service into the service's own log: a parked key, a type without an instance.
//!
//! They are events on the service's reserved key, which is read now and then. A stream would cost a frame for each
//! commit of the bus.

use std::time::Duration;

use dacapo_core::{
    EventType, Key, Position, ServiceName, Timestamp, Version,
    notice::Notice,
    store::service_key,
    wire::{Events, Read, ReadWhat},
};

/// The number of these reads. A machine counts its own from 1.
pub(super) const REQUEST: u64 = 1 << 52;

const READ_EVERY: Duration = Duration::from_secs(2);

/// Time for the commit that may park a key.
const READ_AFTER_FAILURE: Duration = Duration::from_millis(250);

/// The first read of a session asks for the head alone.
const BEYOND_THE_HEAD: Version = Version(1 << 52);

/// The second begins so far before it, for what has happened since the `hello`.
const VERSIONS_BACK: u64 = 16;

/// Of one session.
#[derive(Debug, Clone)]
pub(super) struct Notices {
    key: Key,
    /// The end of the log at the `welcome`. The event there may be the change that the `hello` has made.
    from: Position,
    after: Version,
    /// None while a read is open.
    pub(super) due: Option<Timestamp>,
}

impl Notices {
    pub(super) fn new(service: &ServiceName, from: Position, now: Timestamp) -> Self {
        Self { key: service_key(service), from, after: BEYOND_THE_HEAD, due: Some(now) }
    }

    pub(super) fn read_if_due(&mut self, now: Timestamp) -> Option<Read> {
        self.due.take_if(|due| *due <= now)?;
        let types = Notice::TYPES.iter().map(|name| EventType::of(*name)).collect();
        Some(Read { request: REQUEST, what: ReadWhat::Key { key: self.key.clone(), after: self.after, types } })
    }

    pub(super) fn handler_failed(&mut self, now: Timestamp) {
        self.due = self.due.map(|due| due.min(now + READ_AFTER_FAILURE));
    }

    pub(super) fn read_failed(&mut self, now: Timestamp) {
        self.due = Some(now + READ_EVERY);
    }

    pub(super) fn log(&mut self, page: &Events, now: Timestamp) {
        let from = self.from;
        let news = page.events.iter().filter(|event| {
            event.position > from || (event.position == from && event.event_type.as_str() == "$TypesChanged")
        });
        for notice in news.filter_map(|event| Notice::of(event)) {
            if notice.needs_action {
                tracing::error!("{}", notice.sentence);
            } else {
                tracing::info!("{}", notice.sentence);
            }
        }
        let head = page.heads.first().map_or(Version::ZERO, |head| head.version);
        (self.after, self.due) = match page.events.last() {
            _ if self.after == BEYOND_THE_HEAD => (Version(head.0.saturating_sub(VERSIONS_BACK)), Some(now)),
            Some(last) if page.more => (last.version, Some(now)),
            _ => (head, Some(now + READ_EVERY)),
        };
    }
}
