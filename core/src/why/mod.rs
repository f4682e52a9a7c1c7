//! Explains why a lane is not making progress: one paragraph with the reason and what to do, for the person on call.
//!
//! A running bus supplies what only it knows ([`LaneFacts`]: owner, back-off, open delivery, instances). A store supplies what
//! is durable ([`Ground`]: the key's head, the events that are not done). [`explain`] puts both into words. Given only a store's
//! file, it also says what cannot be known. Nothing is decided here: causes are checked in the order in which the bus meets them.

mod service;
mod words;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{
    bus::InstanceStatus,
    event::Event,
    names::{InstanceName, Key, Position, ServiceName, Version},
    store::{KeyHead, LaneRecord, Page, Read, Reader, ServiceRecord, StoreError, Taken},
    wire::Head,
};

pub use service::{OpenCall, ServiceFacts, SpilledLane, WaitingEvent};
pub use words::{explain, explain_call, explain_outlook, explain_with_types};

/// At most this many waiting events of a lane are read. That is enough to tell a few from many.
pub const WAITING_EVENTS_MAX: usize = 100;

/// How far back one read reaches in a lane without a record. This keeps a question about a hot key cheap, unless much waits.
pub const VERSIONS_LOOKED_AT_MAX: u64 = 10_000;

/// What is known of a lane apart from the log.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize)]
pub struct LaneFacts {
    /// The service.
    pub service: ServiceName,
    /// The key.
    pub key: Key,
    /// What the service takes, sorted by type.
    pub types: Vec<Taken>,
    /// Everything that it takes up to here is done, or in a lane behind.
    pub frontier: Position,
    /// The first version that is not done; `None` if the lane has nothing to do, as far as the source of these facts knows.
    pub next_version: Option<Version>,
    /// Failures of that event.
    pub failures: u32,
    /// Why the lane is parked, if it is.
    pub parked: Option<String>,
    /// What only a running bus knows.
    pub live: Option<Live>,
}

/// What only a running bus knows of a lane.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize)]
pub struct Live {
    /// The lane's owner.
    pub owner: Option<InstanceName>,
    /// How often that has changed.
    pub epoch: u64,
    /// Milliseconds until its back-off ends.
    pub backoff_ms: Option<u64>,
    /// Failures after which it is parked.
    pub failures_max: u32,
    /// Its first open delivery.
    pub open: Option<OpenFacts>,
    /// Set if its first event may be what crashes the service's instances.
    pub suspect: Option<SuspectFacts>,
    /// The service has scanned the log up to here.
    pub loaded: Position,
    /// The service's instances.
    pub instances: Vec<InstanceStatus>,
}

/// A *suspect*: an event that was open at several disconnects in a row. An instance gets only one suspect at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize)]
pub struct SuspectFacts {
    /// The number of disconnects in a row.
    pub disconnects: u32,
    /// After this many, its lane is parked.
    pub disconnects_max: u32,
}

/// A delivery that is open.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize)]
pub struct OpenFacts {
    /// Counts the deliveries of the event.
    pub attempt: u32,
    /// Milliseconds since it was sent.
    pub since_ms: u64,
    /// Milliseconds until its deadline, if one counts.
    pub deadline_ms: Option<u64>,
    /// Open deliveries of the lane, this one included.
    pub count: usize,
    /// Its completion has come and is being judged, or it is held back behind a commit.
    pub in_the_bus: bool,
    /// The heads that the last conflict reported; empty if there was none.
    pub conflict: Vec<Head>,
}

/// Whether a lane will continue by itself.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize)]
#[non_exhaustive]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct Outlook {
    /// An operator has paused its service.
    pub is_paused: bool,
    /// An instance of its service has asked the bus to retry parked keys.
    pub retries_parked: bool,
    /// It is parked, and the bus does retry it.
    pub is_probed: bool,
    /// Milliseconds until the bus tries one of the service's parked keys.
    pub next_probe_ms: Option<u64>,
    /// The bus has paused its couriers, since the log may have been restored.
    #[serde(skip)]
    pub(crate) suspects_restore: bool,
}

/// The durable facts about a lane, as read from a store.
#[derive(Debug, Clone, PartialEq)]
pub struct Ground {
    /// The key's head.
    pub head: KeyHead,
    /// Where the log ended.
    pub end: Position,
    /// The first events of the lane that are not done, in order.
    pub waiting: Vec<Arc<Event>>,
    /// Whether more events wait than were read.
    pub more: bool,
}

/// The reason for a lane's current state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// The key has no event.
    NoEvents,
    /// The service takes no type that the key has events of.
    NotSubscribed,
    /// Everything that it takes is done.
    Idle,
    /// Its first event failed too often.
    Parked,
    /// Its first event failed, was paused, or may be crashing the service's instances, and is delivered again after a while.
    /// Or an operator has paused the service.
    BackingOff,
    /// An instance has its first event, and has not answered.
    Delivered,
    /// An instance has its first event, and its last completion met another version than it expected.
    Conflict,
    /// The delivery or its completion is inside the bus, and waits for a commit.
    Committing,
    /// No instance of the service is connected, or none that takes the type of the lane's first event.
    NoInstance,
    /// Instances are connected, and none has said that it is ready: they rebuild.
    Rebuilding,
    /// The instance that would get it has as many open deliveries as its credit allows.
    NoCredit,
    /// The service has not read this far in the log yet.
    CatchingUp,
    /// Nothing stands in its way: it is delivered as soon as it is read.
    OnItsWay,
    /// The store's file alone does not show the cause.
    NotInTheFile,
}

/// The explanation of a lane's state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Why {
    /// The service.
    pub service: ServiceName,
    /// The key.
    pub key: Key,
    /// In one word.
    pub cause: Cause,
    /// In one paragraph.
    pub why: String,
    /// What to do.
    pub help: String,
    /// The first version that is not done.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_version: Option<Version>,
    /// The number of events that are not done, among those that were read.
    pub waiting: usize,
    /// There are more of them.
    pub more: bool,
    /// Failures of the first one.
    pub failures: u32,
}

impl LaneFacts {
    /// The facts from a store's records. `lane` is the lane's record, if it is on the list of lanes that are behind.
    pub fn of_records(service: ServiceRecord, key: Key, lane: Option<LaneRecord>) -> Self {
        Self {
            service: service.name,
            key,
            types: service.types,
            frontier: service.frontier,
            next_version: lane.as_ref().map(|lane| lane.next_version),
            failures: lane.as_ref().map_or(0, |lane| lane.failures),
            parked: lane.and_then(|lane| lane.parked),
            live: None,
        }
    }

    /// The read that finds what is not done, given the key's head.
    pub fn read(&self, head: &KeyHead) -> Read {
        match self.next_version {
            Some(next) => self.read_after(next.0.saturating_sub(1)),
            None => self.read_after(head.last_of(&self.types).0.saturating_sub(VERSIONS_LOOKED_AT_MAX)),
        }
    }

    /// The read to make instead, if the lane's first waiting event may lie before the range that `read` has covered.
    #[doc(hidden)]
    pub fn read_earlier(&self, read: &Read, page: &Page) -> Option<Read> {
        let (Read::Lane { after, .. }, Page::Undone { events, .. }) = (read, page) else { return None };
        let previous = events.first()?.previous;
        // Nothing earlier can wait if the lane's start is known, or if the event has no predecessor or the read covered it.
        if self.next_version.is_some() || previous == Version::ZERO || previous > *after {
            return None;
        }
        Some(self.read_after(previous.0.saturating_sub(VERSIONS_LOOKED_AT_MAX)))
    }

    fn read_after(&self, version: u64) -> Read {
        Read::Lane {
            service: self.service.clone(),
            key: self.key.clone(),
            after: Version(version),
            // No limit: the largest position that a store's signed integers hold.
            through: Position(u64::MAX >> 1),
            types: self.types.clone(),
            limit: WAITING_EVENTS_MAX,
        }
    }

    /// Reads the durable facts about the lane from a store.
    pub fn ground(&self, store: &mut dyn Reader) -> Result<Ground, StoreError> {
        let look_up = crate::store::LookUp { heads: vec![self.key.clone()], ..Default::default() };
        let mut found = store.look_up(&look_up)?;
        let head = found.heads.remove(&self.key).unwrap_or_default();
        let mut read = self.read(&head);
        let mut page = store.read(&read)?;
        while let Some(earlier) = self.read_earlier(&read, &page) {
            page = store.read(&earlier)?;
            read = earlier;
        }
        Ok(Ground::of(head, found.read_at, page))
    }
}

impl Ground {
    /// From the answers to a look-up of the head and to [`LaneFacts::read`].
    ///
    /// # Panics
    /// When the page answers another read.
    pub fn of(head: KeyHead, end: Position, page: Page) -> Self {
        let Page::Undone { events, more, .. } = page else { panic!("a lane read was answered with {page:?}") };
        Self { head, end, waiting: events.into_iter().map(|undone| undone.event).collect(), more }
    }
}
