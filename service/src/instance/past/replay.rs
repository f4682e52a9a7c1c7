//! Feeds an instance with states and a view from a recorded log, as of any version.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use dacapo_core::{
    Event, EventType, InstanceName, Key, Position, Version,
    bookkeeping::SKIPS,
    personal::FORGOTTEN,
    store::{Page, Query, Read, Reader, StoreError, service_key},
    trace::How,
};

use crate::instance::{
    AnyInstance, InstanceConfig,
    erased::AnyService,
    states::{Entry, Moment},
};

/// At most this many copies of states are cached. Beyond that all are dropped, and keys are folded again.
const COPIES_MAX: usize = 65_536;

/// Besides a key's latest state, a copy is cached at every multiple of this version: a decision may have read an older one.
const COPY_EVERY: u64 = 64;

/// The bytes that copies may hold of large events. Beyond that the oldest copies are dropped.
const COPY_BYTES_MAX: usize = 128 << 20;

/// A copy is taken to hold the events that it has folded, up to this many bytes. A script's state keeps that much for undoing.
const BYTES_PER_COPY_MAX: usize = 4 << 20;

/// Events up to this size are bounded by the number of copies alone.
const SMALL_EVENT_BYTES_MAX: usize = 2 << 10;

/// Whether personal values of an event were replaced by placeholders.
pub(super) fn is_forgotten(event: &Event) -> bool {
    event.attributes.get(FORGOTTEN).is_some()
}

#[derive(Default)]
struct History {
    /// The position of each version of the key, as far as they were read.
    positions: Vec<Position>,
    /// The key has no other events up to here.
    known_through: Position,
    /// Cached copies of the key's state, by version.
    copies: BTreeMap<Version, StateCopy>,
    has_forgotten: bool,
}

struct StateCopy {
    entry: Entry,
    /// What it counts for in [`COPY_BYTES_MAX`].
    bytes: usize,
    /// Its place in [`Replay::large_copies`].
    number: u64,
}

pub(super) struct Replay<'a> {
    pub(super) instance: AnyInstance,
    pub(super) log: &'a mut dyn Reader,
    histories: BTreeMap<Key, History>,
    copy_count: usize,
    copies_made: u64,
    /// The copies that have folded large events, the oldest first, and the sum of their bytes.
    large_copies: BTreeMap<u64, (Key, Version)>,
    copy_bytes: usize,
    /// The events for the view that were read ahead, and the position up to which the log was read for them.
    ahead: VecDeque<Arc<Event>>,
    ahead_through: Position,
    /// The position of the last event in the view.
    pub(super) followed: Position,
    /// Whether the view holds an event whose personal values were forgotten.
    pub(super) followed_forgotten: bool,
}

impl<'a> Replay<'a> {
    /// Events that are marked as skipped by now are skipped at every moment, just as the current code is used at every moment.
    pub(super) fn new(service: Box<dyn AnyService>, log: &'a mut dyn Reader) -> Result<Self, StoreError> {
        let mut instance = AnyInstance::new(service, InstanceConfig::new(InstanceName::of("past"), 1));
        instance.view.is_historical = true;
        let (key, types) = (Some(service_key(&instance.name)), SKIPS.map(EventType::of).to_vec());
        let mut query = Query { key, types, cursor: Some(Position::ZERO), ..Query::default() };
        while query.cursor.is_some() {
            let page = log.query(&query)?;
            instance.forms.add_skips(&page.events);
            query.cursor = page.next;
        }
        Ok(Self {
            instance,
            log,
            histories: BTreeMap::new(),
            copy_count: 0,
            copies_made: 0,
            large_copies: BTreeMap::new(),
            copy_bytes: 0,
            ahead: VecDeque::new(),
            ahead_through: Position::ZERO,
            followed: Position::ZERO,
            followed_forgotten: false,
        })
    }

    pub(super) fn takes(&self, event: &Event) -> bool {
        self.instance.types.contains(&event.event_type)
    }

    pub(super) fn event(&mut self, position: Position) -> Result<Arc<Event>, StoreError> {
        let query = Query { cursor: Some(Position(position.0 - 1)), limit: 1, ..Query::default() };
        self.log.query(&query)?.events.pop().ok_or_else(log_shrunk)
    }

    /// Reads the next page of a key's events. The key must have events between these versions.
    pub(super) fn page(&mut self, key: &Key, after: Version, through: Version) -> Result<Vec<Arc<Event>>, StoreError> {
        let limit = (through.0 - after.0) as usize;
        match self.log.read(&Read::Key { key: key.clone(), after, types: Vec::new(), limit })? {
            Page::Key { events, .. } if !events.is_empty() => Ok(events),
            _ => Err(log_shrunk()),
        }
    }

    /// Adds the next event to the view and returns it, if there is one up to this position.
    pub(super) fn follow_next(&mut self, through: Position) -> Result<Option<Arc<Event>>, StoreError> {
        let next = self.next_for_view(through)?;
        if let Some(event) = &next {
            self.follow(event);
        }
        Ok(next)
    }

    /// Returns the next event of the view's types, if there is one up to this position.
    pub(super) fn next_for_view(&mut self, through: Position) -> Result<Option<Arc<Event>>, StoreError> {
        let types = &self.instance.view_types;
        if self.ahead.is_empty() && self.ahead_through < through && !types.is_empty() {
            let read = Read::Log { after: self.ahead_through, types: types.clone(), limit: 0 };
            let Page::Log { events, through, .. } = self.log.read(&read)? else { unreachable!("the log was read") };
            self.ahead = events.into();
            self.ahead_through = through;
        }
        self.instance.view.position = through;
        let is_due = self.ahead.front().is_some_and(|next| next.position <= through);
        Ok(if is_due { self.ahead.pop_front() } else { None })
    }

    /// Adds an event to the view.
    pub(super) fn follow(&mut self, event: &Event) {
        self.instance.contribute(event);
        self.followed = event.position;
        self.followed_forgotten |= is_forgotten(event);
    }

    /// The positions of a key's events up to this one.
    pub(super) fn positions(&mut self, key: &Key, through: Position) -> Result<&[Position], StoreError> {
        let history = self.histories.entry(key.clone()).or_default();
        while history.known_through < through {
            let after = Version(history.positions.len() as u64);
            let read = Read::Key { key: key.clone(), after, types: Vec::new(), limit: 0 };
            let Page::Key { events, more, read_at, .. } = self.log.read(&read)? else { unreachable!("a key was read") };
            history.positions.extend(events.iter().map(|event| event.position));
            history.has_forgotten |= events.iter().any(|event| is_forgotten(event));
            history.known_through = events.last().filter(|_| more).map_or(read_at.max(through), |last| last.position);
        }
        Ok(&history.positions[..history.positions.partition_point(|position| *position <= through)])
    }

    pub(super) fn version_at(&mut self, key: &Key, position: Position) -> Result<Version, StoreError> {
        Ok(Version(self.positions(key, position)?.len() as u64))
    }

    pub(super) fn has_forgotten(&self, key: &Key) -> bool {
        self.histories.get(key).is_some_and(|history| history.has_forgotten)
    }

    /// Drops the cached histories if there are too many. Call it between two decisions.
    pub(super) fn trim_cache(&mut self) {
        if self.copy_count + self.histories.len() > COPIES_MAX {
            (self.copy_count, self.histories, self.large_copies, self.copy_bytes) = Default::default();
        }
    }

    /// Loads the state of a key as of a version into the instance, which must not have that state yet.
    pub(super) fn load_state(&mut self, key: &Key, version: Version) -> Result<(), StoreError> {
        let (mut after, mut bytes) = (Version::ZERO, 0);
        if let Some((copied, copy)) = self.histories.get(key).and_then(|it| it.copies.range(..=version).next_back()) {
            self.instance.states.restore(key, copy.entry.clone());
            (after, bytes) = (*copied, copy.bytes);
        }
        // A copy that was kept only for being the latest is replaced by the one that is made below.
        if after < version && !after.0.is_multiple_of(COPY_EVERY) {
            self.drop_copy(key, after);
        }
        while after < version {
            for event in self.page(key, after, version)? {
                after = event.version;
                if self.takes(&event) {
                    self.instance.apply(&event, How::Hydrated);
                    bytes = BYTES_PER_COPY_MAX.min(bytes + event.bytes().saturating_sub(SMALL_EVENT_BYTES_MAX));
                }
                if after == version || after.0.is_multiple_of(COPY_EVERY) {
                    self.keep_copy(key, after, bytes);
                }
            }
        }
        self.instance.states.record_head(key, version, self.instance.view.position, Moment::default());
        Ok(())
    }

    /// Caches the instance's state of a key, which has no copy at this version.
    fn keep_copy(&mut self, key: &Key, version: Version, bytes: usize) {
        self.copies_made += 1;
        let copy =
            StateCopy { entry: self.instance.states.get_or_create(key).clone(), bytes, number: self.copies_made };
        self.histories.entry(key.clone()).or_default().copies.insert(version, copy);
        self.copy_count += 1;
        if bytes > 0 {
            self.large_copies.insert(self.copies_made, (key.clone(), version));
            self.copy_bytes += bytes;
        }
        while self.copy_bytes > COPY_BYTES_MAX
            && let Some((_, (key, version))) = self.large_copies.pop_first()
        {
            self.drop_copy(&key, version);
        }
    }

    fn drop_copy(&mut self, key: &Key, version: Version) {
        let Some(copy) = self.histories.get_mut(key).and_then(|history| history.copies.remove(&version)) else {
            return;
        };
        self.copy_count -= 1;
        self.copy_bytes -= copy.bytes;
        self.large_copies.remove(&copy.number);
    }

    /// Gives the instance the events of a key up to a version.
    pub(super) fn load_events(&mut self, key: &Key, version: Version) -> Result<(), StoreError> {
        let mut after = Version::ZERO;
        while after < version {
            let events = self.page(key, after, version)?;
            let listed = self.instance.append_to_query(key, &events);
            if listed.is_too_long() {
                break;
            }
            after = listed.version;
        }
        self.instance.append_to_query(key, &[]).done = true;
        Ok(())
    }
}

fn log_shrunk() -> StoreError {
    StoreError::NotAStore("the log was replaced by a shorter one while it was read; try again".to_owned())
}
