//! Writes the new store of a fork or join: first its events, then what the services have done with them.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::{
    Event, EventId, InstanceName, Key, NewEvent, Position, ServiceName, Source, Term, TokenName, Version,
    access::{self, TokenBook},
    bus::hide_reason,
    limits::{BATCH_EVENTS_MAX, PAGE_BYTES_MAX, PAGE_EVENTS_MAX},
    origin::Origin,
    personal::{AffectedKeys, Book, Change, Salts},
    store::{Commit, Completion, Ended, LaneChange, LaneRecord, ServiceRecord, Store as _, StoreError, SystemEvent},
};

use super::{Made, Target};
use crate::{
    SqliteStore, location,
    sqlite::{ChainHead, UnnamedStore},
};

pub(super) struct Writer<'a> {
    target: &'a Target<'a>,
    file: UnnamedStore,
    /// The commit that is being collected. `bytes` is the size of its events' data.
    commit: Commit,
    bytes: usize,
    pub(super) end: Position,
    /// The heads of the bus's own keys.
    reserved_heads: BTreeMap<Key, Version>,
    tokens: TokenBook,
    /// Set if personal fields are to be moved out of the events.
    separator: Option<(Book, Salts)>,
    /// Whether a forgetting in the log lists the keys that it affects. Separating may remove values from other keys too.
    names_keys: bool,
    /// The first event of each lane that is left open.
    open_lanes: BTreeMap<ServiceName, BTreeMap<Key, (Position, Version)>>,
    /// The numbers of open deliveries and of copied completions, and the revoked tokens, for [`Made`].
    open: u64,
    completions: u64,
    voided: Vec<TokenName>,
}

impl<'a> Writer<'a> {
    pub(super) fn begin(
        target: &'a Target<'a>,
        last_term: Term,
        personal: Option<Book>,
        mode: u32,
    ) -> Result<Self, StoreError> {
        if location::is_address(target.path) {
            let message = "the new store must be a file; `dacapo copy` brings it into a database afterwards";
            return Err(StoreError::NotAStore(message.to_owned()));
        }
        // The new store needs a new term, since the ids of the bus's own events contain their term.
        let file = UnnamedStore::begin(target.path, &target.options, last_term.next(), mode)?;
        Ok(Self {
            target,
            commit: Commit { sequence: 1, term: file.term, ..Commit::default() },
            file,
            bytes: 0,
            end: Position::ZERO,
            reserved_heads: BTreeMap::new(),
            tokens: TokenBook::default(),
            separator: personal.map(|book| (book, crate::personal::salts())),
            names_keys: false,
            open_lanes: BTreeMap::new(),
            open: 0,
            completions: 0,
            voided: Vec::new(),
        })
    }

    /// Appends an event at the next position. On one of the bus's own keys, it also gets the next version.
    pub(super) fn append(&mut self, event: Arc<Event>) -> Result<Position, StoreError> {
        // Whether a stored response is personal depends on the events before it, so a batch stays in one commit.
        let mut event = Arc::unwrap_or_clone(event);
        let waiting = &self.commit.events;
        let is_full = waiting.len() >= PAGE_EVENTS_MAX || self.bytes >= PAGE_BYTES_MAX;
        let is_same_batch =
            waiting.last().is_some_and(|last| (last.time, &last.correlation) == (event.time, &event.correlation));
        let is_too_long_for_a_batch = waiting.len() >= PAGE_EVENTS_MAX + BATCH_EVENTS_MAX;
        let may_cut_here = !is_same_batch || is_too_long_for_a_batch;
        if is_full && may_cut_here {
            self.flush()?;
        }
        self.end = self.end.next();
        event.position = self.end;
        if event.key.is_reserved() {
            let head = self.reserved_heads.entry(event.key.clone()).or_default();
            *head = head.next();
            event.version = *head;
            self.tokens.apply(&event);
            self.names_keys |= AffectedKeys::named_in(&event).is_some();
        }
        self.bytes += event.data.as_str().len();
        self.commit.events.push(Arc::new(event));
        Ok(self.end)
    }

    /// Appends an event of the bus's own.
    pub(super) fn emit(&mut self, SystemEvent { key, event_type, data, .. }: SystemEvent) -> Result<(), StoreError> {
        let id = EventId::of(format!("$bus/{}/{}", self.commit.term, self.end.next()));
        let event = NewEvent::new(id, event_type, key, data).with_source(Source::of("$bus"));
        self.append(Arc::new(event.accepted(Position::ZERO, Version::ZERO, self.target.now))).map(drop)
    }

    /// Revokes the valid tokens that `matches` selects.
    pub(super) fn revoke(&mut self, by: &str, matches: impl Fn(&TokenName) -> bool) -> Result<(), StoreError> {
        let tokens: Vec<_> = self.tokens.tokens().filter(|it| !it.revoked && matches(&it.name)).cloned().collect();
        self.voided.extend(tokens.iter().map(|token| token.name.clone()));
        tokens.iter().try_for_each(|token| self.emit(access::revoked(token, Some(by.to_owned()))))
    }

    pub(super) fn complete(&mut self, completion: Completion) {
        self.completions += 1;
        self.commit.completions.push(completion);
    }

    /// Marks an event as skipped, so that the service never gets it.
    pub(super) fn skip(&mut self, service: &ServiceName, event: &Event, by: &str) {
        self.commit.completions.push(Completion {
            service: service.clone(),
            position: event.position,
            key: event.key.clone(),
            version: event.version,
            ended: Ended::Skipped,
            instance: Some(InstanceName::of(by)),
            epoch: 0,
            attempt: 0,
            time: self.target.now,
            produced: Vec::new(),
        });
    }

    /// Records that a bus will still deliver this event. Must be called in the order of the log.
    pub(super) fn leave_open(&mut self, service: &ServiceName, event: &Event) {
        self.open += 1;
        let lanes = self.open_lanes.entry(service.clone()).or_default();
        lanes.entry(event.key.clone()).or_insert((event.position, event.version));
    }

    /// The version of the first event of a lane that was left open.
    pub(super) fn first_open(&self, service: &ServiceName, key: &Key) -> Option<Version> {
        Some(self.open_lanes.get(service)?.get(key)?.1)
    }

    /// Writes the pending commit, and returns the store.
    pub(super) fn flush(&mut self) -> Result<&mut SqliteStore, StoreError> {
        if !(self.target.go_on)() {
            return Err(StoreError::NotAStore("it was stopped, and nothing was written".to_owned()));
        }
        let next = Commit { sequence: self.commit.sequence + 1, term: self.commit.term, ..Commit::default() };
        let mut commit = std::mem::replace(&mut self.commit, next);
        if let Some((book, salts)) = &mut self.separator {
            book.separate_all(&mut commit.events, salts);
        }
        self.bytes = 0;
        self.file.store.commit(&commit)?;
        Ok(&mut self.file.store)
    }

    /// Registers services whose events up to `end` are all ended or left open. Lanes stay parked at the same event.
    pub(super) fn register(&mut self, services: Vec<ServiceRecord>, lanes: Vec<LaneRecord>, end: Position) {
        for service in services {
            let open = self.open_lanes.get(&service.name).into_iter().flat_map(BTreeMap::values);
            // The frontier is the position up to which nothing is open.
            let frontier = open.map(|(first, _)| Position(first.0 - 1)).min().unwrap_or(end);
            self.commit.services.push(ServiceRecord { frontier, ..service });
        }
        for mut lane in lanes {
            if lane.parked.is_some() && self.first_open(&lane.service, &lane.key) == Some(lane.next_version) {
                if self.separator.is_some() {
                    lane.parked.iter_mut().for_each(hide_reason);
                }
                self.commit.lanes.push(LaneChange::Put(lane));
            }
        }
    }

    /// Writes the origin, verifies the store, and gives it its name. The events up to `last_copied` are from the sources.
    pub(super) fn finish(
        mut self,
        origin: Origin,
        last_copied: Position,
        expected_head: Option<ChainHead>,
    ) -> Result<Made, StoreError> {
        if self.names_keys && self.separator.is_some() {
            self.emit(Change::NewLog.event(None))?;
        }
        self.emit(origin.event())?;
        self.flush()?;
        let Self { file, completions, open, voided, .. } = self;
        let head = file.publish(|mut written| {
            written.check()?;
            let chain = written.verify_chain(expected_head)?;
            chain.altered.map_or(Ok(chain.head), |it| {
                Err(StoreError::Damaged(format!("position {} of the new store: {}", it.position, it.why)))
            })
        })?;
        Ok(Made { events: last_copied.0, head, origin, completions, open, voided })
    }
}
