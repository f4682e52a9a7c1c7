//! Logs, in the service's own process, what the bus has decided about it, such as a parked key or a type without an instance.
//!
//! These *notices* are events on the service's reserved key, which is polled. A stream would cost a frame for each commit
//! of the bus.

use std::time::Duration;

use dacapo_core::{
    EventType, Key, Position, ServiceName, Timestamp, Version,
    notice::Notice,
    store::service_key,
    wire::{Events, Read, ReadWhat},
};

/// The request id of these reads. It is far above the ids of the machine, which counts from 1.
pub(super) const REQUEST: u64 = 1 << 52;

const READ_EVERY: Duration = Duration::from_secs(2);

/// How long to wait after a handler has failed, so that the commit that may park its key comes first.
const READ_AFTER_FAILURE: Duration = Duration::from_millis(250);

/// The first read of a session starts after this version, so it returns only the key's head.
const BEYOND_THE_HEAD: Version = Version(1 << 52);

/// The second read starts this many versions before the head, to find what has happened since the `hello`.
const VERSIONS_BACK: u64 = 16;

/// Polls and logs the notices during one session.
#[derive(Debug, Clone)]
pub(super) struct Notices {
    key: Key,
    /// The end of the log at the `welcome`. The last two events may be the changes that the `hello` has made.
    from: Position,
    /// The version after which the next read starts.
    after: Version,
    /// When the next read is due. `None` while a read is in flight.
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
        let new_events = page.events.iter().filter(|event| {
            event.position > from || (event.position.next() >= from && event.event_type.as_str() == "$TypesChanged")
        });
        for notice in new_events.filter_map(|event| Notice::of(event)) {
            if notice.needs_action {
                tracing::error!("{}", notice.sentence);
            } else {
                tracing::info!("{}", notice.sentence);
            }
        }
        let head = page.heads.first().map_or(Version::ZERO, |head| head.version);
        let is_first_read = self.after == BEYOND_THE_HEAD;
        let (after, due) = match page.events.last() {
            _ if is_first_read => (Version(head.0.saturating_sub(VERSIONS_BACK)), now),
            Some(last) if page.more => (last.version, now),
            _ => (head, now + READ_EVERY),
        };
        self.after = after;
        self.due = Some(due);
    }
}
