//! The interface between the bus and its store: reads, look-ups and commits. The implementations are in `dacapo-backends`.
//!
//! A store does three things: it applies a [`Commit`] atomically and durably; it answers look-ups and reads, and names
//! the position that they were read at; and it hands out terms, so that only one bus can ever write.
//!
//! A store must enforce these rules itself, as the last line of defence: each event id, each (key, version) and each completion
//! of (service, position) occurs once; positions have no gaps; a commit of an older term is refused. A violation is an error
//! ([`StoreError::Violation`]) that stops the bus.
//!
//! A service has *ended* an event if it has completed or skipped it. Up to its *frontier*, a service has ended all events,
//! except in the *lanes behind*, which are listed separately so that a slow or parked key does not hold the frontier back.

use std::{
    collections::BTreeMap,
    fmt,
    hash::{Hash, Hasher},
    path::{Path, PathBuf},
    sync::Arc,
};

use serde::{Deserialize, Serialize};

use crate::{
    event::{Data, Event, Expectation},
    names::{CorrelationId, EventId, EventType, InstanceName, Key, Position, ServiceName, Source, Term, Version},
    personal::AffectedKeys,
    system_types::wildcard_for,
    time::WallTime,
    timer::NextTimers,
    wire::Produced,
};

/// Everything that becomes durable together.
#[derive(Debug, Clone, Default, PartialEq, Hash, Serialize, Deserialize)]
pub struct Commit {
    /// The number of this commit. Each bus counts from 1.
    pub sequence: u64,
    /// The term that the bus recovered with.
    pub term: Term,
    /// The new events, in order of position. The first follows the end of the store's log.
    pub events: Vec<Arc<Event>>,
    /// What was completed or skipped.
    pub completions: Vec<Completion>,
    /// The services that were registered or changed. Each record replaces the previous one.
    pub services: Vec<ServiceRecord>,
    /// Frontiers that moved forward. Applied after `services`.
    pub frontiers: Vec<(ServiceName, Position)>,
    /// Lanes behind that were put on the list, changed, or taken off it, in order.
    pub lanes: Vec<LaneChange>,
}

impl Commit {
    /// Whether there is nothing to make durable.
    pub fn is_empty(&self) -> bool {
        self.events.is_empty()
            && self.completions.is_empty()
            && self.services.is_empty()
            && self.frontiers.is_empty()
            && self.lanes.is_empty()
    }
}

/// How an event ended for a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ended {
    /// An instance handled it.
    Completed,
    /// An administrator skipped it for ever, or it was a system event that could not be handled.
    Skipped,
}

/// The record that a service is done with an event. At most one for each (service, position).
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Completion {
    /// The service.
    pub service: ServiceName,
    /// The event.
    pub position: Position,
    /// Its key.
    pub key: Key,
    /// Its version.
    pub version: Version,
    /// How it ended.
    pub ended: Ended,
    /// The instance that handled the event. For a skipped one: `None`, or `$move`, `$fork` or `$join` for what skipped it.
    pub instance: Option<InstanceName>,
    /// The lane's epoch at that time.
    pub epoch: u64,
    /// The number of the delivery attempt.
    pub attempt: u32,
    /// When the event ended.
    pub time: WallTime,
    /// The positions of the events that the handling produced, all in the same commit.
    pub produced: Vec<Position>,
}

/// A type that a service takes, and since when.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Taken {
    /// The type.
    pub event_type: EventType,
    /// Events of this type after this position count; 0: from the beginning.
    pub since: Position,
}

/// Among the types of a service or an instance, this stands for every type that is not listed and not the bus's own.
pub const EVERY_TYPE: &str = "$*";

impl Taken {
    /// The entry that counts for a type: its own, or that of a wildcard such as [`EVERY_TYPE`]. The entries are sorted.
    pub fn find<'a>(types: &'a [Self], event_type: &EventType) -> Option<&'a Self> {
        let index_of = |name: &str| types.binary_search_by(|taken| taken.event_type.as_str().cmp(name)).ok();
        let index = index_of(event_type.as_str()).or_else(|| index_of(wildcard_for(event_type)?))?;
        Some(&types[index])
    }
}

/// A registered service.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ServiceRecord {
    /// Its name.
    pub name: ServiceName,
    /// The types that it takes, sorted by type.
    pub types: Vec<Taken>,
    /// Every event up to this position that the service takes is done, or is in a lane on the list of lanes behind.
    pub frontier: Position,
}

/// A lane on the list of lanes behind.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LaneRecord {
    /// The service.
    pub service: ServiceName,
    /// The key.
    pub key: Key,
    /// Every taken event of the lane before this version is done.
    pub next_version: Version,
    /// Failures of the first event that is not done.
    pub failures: u32,
    /// Why it is parked, if it is.
    pub parked: Option<String>,
}

/// A change of the list of lanes behind.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LaneChange {
    /// Put on the list, or changed.
    Put(LaneRecord),
    /// Taken off: every taken event of the lane up to the frontier is done.
    Remove {
        /// The service.
        service: ServiceName,
        /// The key.
        key: Key,
    },
}

/// The state with which a bus starts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Recovered {
    /// The bus's term, which is newer than every earlier one. It is durable before this is returned.
    pub term: Term,
    /// The end of the log.
    pub position: Position,
    /// All services, by name.
    pub services: Vec<ServiceRecord>,
    /// The heads of the services' own keys ([`service_key`]), for those that have one; then that of
    /// [`personal::key`](crate::personal::key), if it has one.
    pub service_heads: Vec<(Key, KeyHead)>,
    /// The list of lanes behind, by service and key.
    pub lanes: Vec<LaneRecord>,
    /// Whether [timers](crate::timer) may wait.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_timers: bool,
}

/// An event of the bus's own, about something that was done outside the machine, such as creating a token or a backup.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SystemEvent {
    /// A reserved key.
    pub key: Key,
    /// A reserved type.
    pub event_type: EventType,
    /// What is demanded of the key's head.
    pub expectation: Expectation,
    /// The payload.
    pub data: Data,
}

/// Returns the reserved key that holds a service's system events.
pub fn service_key(service: &ServiceName) -> Key {
    Key::of(format!("$service/{service}"))
}

/// A key's head, as a look-up returns it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct KeyHead {
    /// The latest version; 0: no event.
    pub version: Version,
    /// The event at the head.
    pub id: Option<EventId>,
    /// The last version of each type on the key, sorted by type.
    pub by_type: Arc<Vec<(EventType, Version)>>,
}

impl KeyHead {
    /// The head after one more event.
    #[must_use]
    pub fn advanced(mut self, event: &Event) -> Self {
        debug_assert_eq!(event.version, self.version.next(), "versions are gap-free");
        self.version = event.version;
        self.id = Some(event.id.clone());
        let by_type = Arc::make_mut(&mut self.by_type);
        match by_type.binary_search_by(|(event_type, _)| event_type.cmp(&event.event_type)) {
            Ok(index) => by_type[index].1 = event.version,
            Err(index) => by_type.insert(index, (event.event_type.clone(), event.version)),
        }
        self
    }

    /// The last version among these types (sorted); 0 if there is none.
    pub(crate) fn last_of(&self, types: &[Taken]) -> Version {
        let taken = |event_type: &EventType| Taken::find(types, event_type).is_some();
        self.by_type
            .iter()
            .filter(|(event_type, _)| taken(event_type))
            .map(|(_, version)| *version)
            .max()
            .unwrap_or_default()
    }
}

/// The facts that the bus needs from the store to validate messages.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LookUp {
    /// Are these in the log?
    pub ids: Vec<EventId>,
    /// What are these keys' heads?
    pub heads: Vec<Key>,
    /// Did these services end these events?
    pub completions: Vec<(ServiceName, Position)>,
}

/// The answer to a [`LookUp`].
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Found {
    /// The end of the log when it was read: at or after every commit that was durable when the look-up was asked.
    pub read_at: Position,
    /// The requested events that are in the log.
    pub ids: BTreeMap<EventId, Arc<Event>>,
    /// One for each key that was asked for; version 0 for those without events.
    pub heads: BTreeMap<Key, KeyHead>,
    /// The requested completions that exist, with the events that each produced.
    pub completions: BTreeMap<(ServiceName, Position), Vec<Produced>>,
}

/// What the bus reads: for a service that catches up, a lane that is drained from the log, an instance.
///
/// A page holds at most `limit` events or heads, and never more than [`crate::limits::PAGE_EVENTS_MAX`], which 0 stands for.
/// It ends early, as if its limit were reached, with the event that brings it to [`crate::limits::PAGE_BYTES_MAX`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Read {
    /// Events after a position that the service takes and has not ended. Answered by [`Page::Undone`].
    Undone {
        /// The service.
        service: ServiceName,
        /// Exclusive.
        after: Position,
        /// Sorted by type.
        types: Vec<Taken>,
        /// The most events to return.
        limit: usize,
    },
    /// Events of one key that the service takes and has not ended, up to a position. Answered by [`Page::Undone`].
    Lane {
        /// The service.
        service: ServiceName,
        /// The key.
        key: Key,
        /// Exclusive.
        after: Version,
        /// Inclusive.
        through: Position,
        /// Sorted by type.
        types: Vec<Taken>,
        /// The most events to return.
        limit: usize,
    },
    /// One key's events. Answered by [`Page::Key`].
    Key {
        /// The key.
        key: Key,
        /// Exclusive.
        after: Version,
        /// Empty for all.
        types: Vec<EventType>,
        /// The most events to return.
        limit: usize,
    },
    /// The log. Answered by [`Page::Log`].
    Log {
        /// Exclusive.
        after: Position,
        /// Empty for all.
        types: Vec<EventType>,
        /// The most events to return.
        limit: usize,
    },
    /// The heads of the keys, in order. Answered by [`Page::Keys`].
    Keys {
        /// Exclusive; none for the first.
        after: Option<Key>,
        /// The most heads to return.
        limit: usize,
    },
    /// The timers that are due next. Answered by [`NextTimers::page`] or [`Page::NoTimers`].
    NextTimers(NextTimers),
}

/// The simulator draws the duration of a read from its hash. So every value here decides the runs of seeds and saved plans.
impl Hash for Read {
    fn hash<H: Hasher>(&self, state: &mut H) {
        match self {
            Self::Undone { service, after, types, limit } => (0_isize, service, after, types, limit).hash(state),
            Self::Lane { service, key, after, through, types, limit } => {
                (1_isize, service, key, after, through, types, limit).hash(state);
            }
            Self::Key { key, after, types, limit } => (2_isize, key, after, types, limit).hash(state),
            Self::Log { after, types, limit } => (3_isize, after, types, limit).hash(state),
            Self::Keys { after, limit } => (4_isize, after, limit).hash(state),
            Self::NextTimers(NextTimers { until, limit }) => {
                (0_isize, ServiceName::of("$timers"), until.0, 0_usize, limit).hash(state);
            }
        }
    }
}

/// An event that a service has not ended, with the previous version of its types on the key.
#[derive(Debug, Clone, PartialEq, Hash, Serialize, Deserialize)]
pub struct UnhandledEvent {
    /// The event.
    pub event: Arc<Event>,
    /// The last version before it, on its key, of any type that the service takes (`since` does not matter here);
    /// 0 if there is none.
    pub previous: Version,
}

/// The answer to a [`Read`].
#[derive(Debug, Clone, PartialEq, Hash, Serialize, Deserialize)]
pub enum Page {
    /// Of [`Read::Undone`] (in order of position) and [`Read::Lane`] (in order of version).
    Undone {
        /// In order.
        events: Vec<UnhandledEvent>,
        /// Everything up to this position was examined. It is that of the last event if the limit was reached, or else the end
        /// of the log (for a lane: `through` or the log's end, whichever is less).
        through: Position,
        /// The limit was reached: there may be more.
        more: bool,
    },
    /// Of [`Read::Key`].
    Key {
        /// In order of version.
        events: Vec<Arc<Event>>,
        /// The key's head when it was read.
        head: Version,
        /// Where the log ended when it was read.
        read_at: Position,
        /// The limit was reached: there may be more.
        more: bool,
    },
    /// Of [`Read::Log`].
    Log {
        /// In order of position.
        events: Vec<Arc<Event>>,
        /// As for `Undone`.
        through: Position,
        /// The limit was reached: there may be more.
        more: bool,
    },
    /// Of [`Read::Keys`].
    Keys {
        /// In order of key.
        heads: Vec<(Key, Version)>,
        /// Where the log ended when it was read.
        read_at: Position,
        /// The limit was reached: there may be more.
        more: bool,
    },
    /// Of [`Read::NextTimers`], from a store that keeps no timers.
    NoTimers,
}

/// A query from outside the bus (HTTP, terminal, viewer). Every given condition must hold.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Query {
    /// Only events after this position, or before it with `newest_first`. `None` starts at the oldest or the newest event.
    pub cursor: Option<Position>,
    /// Only this key.
    pub key: Option<Key>,
    /// Only these types; empty for all.
    pub types: Vec<EventType>,
    /// Only this correlation.
    pub correlation: Option<CorrelationId>,
    /// Only what this event caused. A store may look for it within this event's correlation alone, since cause and
    /// effect share theirs.
    pub causation: Option<EventId>,
    /// Only what this source published.
    pub source: Option<Source>,
    /// Only this event.
    pub id: Option<EventId>,
    /// Accepted at or after this.
    pub from: Option<WallTime>,
    /// Accepted before this.
    pub until: Option<WallTime>,
    /// From the end of the log backwards.
    pub newest_first: bool,
    /// The most events to return. It is capped at [`crate::limits::PAGE_EVENTS_MAX`], which 0 stands for.
    pub limit: usize,
}

/// The answer to a [`Query`].
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct QueryPage {
    /// In order of position.
    pub events: Vec<Arc<Event>>,
    /// The cursor for the next page; none when this was the last.
    pub next: Option<Position>,
    /// Where the log ended when it was read.
    pub read_at: Position,
}

/// A backup that was made and checked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackedUp {
    /// Where it is.
    pub path: PathBuf,
    /// Where its log ends: it is the store's log up to here.
    pub position: Position,
    /// How many completions it holds.
    pub completions: u64,
    /// How many keys.
    pub keys: u64,
    /// How many services.
    pub services: u64,
    /// How many lanes behind.
    pub lanes: u64,
    /// Its size.
    pub bytes: u64,
}

/// How far [`Store::clean`] has come.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cleaning {
    /// Cleaning is done. The strings describe places that are out of the store's reach, and may still hold values.
    Done(Vec<String>),
    /// A reader holds an older state of the store; try again later.
    Waits,
}

impl Cleaning {
    /// The error of a store that cannot forget.
    pub fn unsupported() -> StoreError {
        StoreError::NotAStore("this kind of store cannot forget personal values; use SQLite or PostgreSQL".to_owned())
    }
}

/// Why an operation of a store has failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// The medium failed; whether a commit happened is unknown.
    #[error("the store failed: {0}; the bus stops and recovers from what is durable")]
    Io(String),
    /// There is no space left; nothing was applied. Where it ran out at the very end of a commit, a crash before the
    /// next recovery may bring the commit back.
    #[error("the disk is full: {0}; free some space")]
    Full(String),
    /// A newer bus took over.
    #[error(
        "this bus has term {mine}, the store has handed out term {current}: a newer bus has taken over; stop this one"
    )]
    Fenced {
        /// The term of the commit.
        mine: Term,
        /// The newest term of the store.
        current: Term,
    },
    /// A commit would break what must always hold.
    #[error("the commit breaks an invariant of the log: {0}; this is a bug of the bus, nothing was written")]
    Violation(String),
    /// What is stored is not what was written.
    #[error("the store is damaged: {0}; restore it from a backup")]
    Damaged(String),
    /// The file or database is not a store, or is one of a newer version.
    #[error("{0}")]
    NotAStore(String),
}

impl StoreError {
    /// The error of a store that no backup can follow.
    #[doc(hidden)]
    pub fn cannot_be_followed() -> Self {
        Self::NotAStore("a backup can follow only a bus whose store is a SQLite file".to_owned())
    }
}

/// Returns whether a long operation should continue. The thread that runs the operation calls it often.
pub type GoOn = Arc<dyn Fn() -> bool + Send + Sync>;

/// Answers questions about what is durable.
pub trait Reader: Send {
    /// Answers a look-up.
    fn look_up(&mut self, look_up: &LookUp) -> Result<Found, StoreError>;
    /// Reads a page.
    fn read(&mut self, read: &Read) -> Result<Page, StoreError>;
    /// Runs a query.
    fn query(&mut self, query: &Query) -> Result<QueryPage, StoreError>;
    /// Returns the completions of the events at these positions, by service.
    fn completions(&mut self, positions: &[Position]) -> Result<Vec<Completion>, StoreError>;
    /// Returns the newest term that was handed out. A bus calls this at every heartbeat.
    fn current_term(&mut self) -> Result<Term, StoreError>;
    /// Warms the store's caches, which may take long, until `go_on` returns false. This is only an optimisation.
    fn warm_up(&mut self, go_on: &dyn Fn() -> bool) -> Result<(), StoreError> {
        let _ = go_on;
        Ok(())
    }
    /// Makes a consistent copy while the store is in use, checks it, and only then gives it its name: `to`, or one beside the
    /// store. It overwrites nothing. `bytes_per_second` limits how fast it is written.
    fn back_up(&mut self, to: Option<&Path>, bytes_per_second: Option<u64>) -> Result<BackedUp, StoreError> {
        let _ = (to, bytes_per_second);
        Err(StoreError::NotAStore("this kind of store cannot be backed up while it is in use".to_owned()))
    }
    /// Makes a backup, and stops if `go_on` returns false. A stopped backup leaves no file, and returns an error that says so.
    /// A store that cannot stop midway finishes the backup.
    fn back_up_while(
        &mut self,
        to: Option<&Path>,
        bytes_per_second: Option<u64>,
        go_on: &GoOn,
    ) -> Result<BackedUp, StoreError> {
        let _ = go_on;
        self.back_up(to, bytes_per_second)
    }
    /// Returns the keys whose events have values of these persons, or `None` if the store cannot know.
    #[doc(hidden)]
    fn keys_about(&mut self, persons: &[Key]) -> Result<Option<AffectedKeys>, StoreError> {
        let _ = persons;
        Ok(None)
    }
    /// Answers the request of a following backup. Request and reply have formats of the store's own.
    #[doc(hidden)]
    fn changes(&mut self, request: &str) -> Result<Vec<u8>, StoreError> {
        let _ = request;
        Err(StoreError::cannot_be_followed())
    }
}

/// A store: what a bus writes to.
pub trait Store: Reader {
    /// Hands out a new term, durably, and returns the state with which a bus starts. All that was read is durable by then.
    fn recover(&mut self) -> Result<Recovered, StoreError>;
    /// Applies a commit, durably and whole; on an error other than [`StoreError::Io`] nothing of it was applied.
    fn commit(&mut self, commit: &Commit) -> Result<(), StoreError>;
    /// A reader on a connection of its own; it sees every commit that has returned.
    fn reader(&self) -> Result<Box<dyn Reader>, StoreError>;
    /// Removes what is left of [forgotten](crate::personal) values, if that is due. The default refuses, since such a
    /// store keeps personal values inside of its events.
    fn clean(&mut self) -> Result<Cleaning, StoreError> {
        Err(Cleaning::unsupported())
    }

    /// Starts recording what each commit changes, which [`Reader::changes`] needs.
    #[doc(hidden)]
    fn note_changes(&mut self) -> Result<(), StoreError> {
        Err(StoreError::cannot_be_followed())
    }

    /// Returns an object that answers look-ups without reading the disk, or `None` if the store has none.
    fn glance(&self) -> Option<Arc<dyn QuickLookUp>> {
        None
    }
}

/// Look-ups that a store answers from memory.
pub trait QuickLookUp: fmt::Debug + Send + Sync {
    /// Returns the same answer as [`Reader::look_up`] would, or `None` if that requires reading the disk.
    fn look_up(&self, look_up: &LookUp) -> Option<Found>;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::digest::digest_of;

    #[test]
    fn reads_keep_the_hashes_from_which_their_durations_are_drawn() {
        let (service, key, event_type) = (ServiceName::of("s"), Key::of("k"), EventType::of("T"));
        let (types, limit) = (vec![Taken { event_type: event_type.clone(), since: Position(1) }], 9);
        let reads = [
            Read::Undone { service: service.clone(), after: Position(2), types: types.clone(), limit },
            Read::Lane { service, key: key.clone(), after: Version(3), through: Position(4), types, limit },
            Read::Key { key: key.clone(), after: Version(5), types: vec![event_type.clone()], limit },
            Read::Log { after: Position(6), types: vec![event_type], limit },
            Read::Keys { after: Some(key), limit },
            NextTimers::read(WallTime(7), 0),
        ];
        let hashes = [
            1_773_921_884_269_325_207,
            10_767_735_973_764_206_003,
            11_533_113_328_538_192_759,
            481_006_972_163_913_516,
            8_161_307_634_473_825_905,
            14_664_811_328_548_496_572,
        ];
        assert_eq!(reads.map(|read| digest_of(0, &read)), hashes);
    }
}
