//! An instance that is given states and a view from a recorded log, as of any version.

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

/// Copies of states that are kept. Beyond it all are dropped, and keys are folded again.
const COPIES_MAX: usize = 65_536;

/// Beside its latest state, one of so many versions is kept of a key: a decision may have read an older one.
const COPY_EVERY: u64 = 64;

/// Whether personal values of an event were replaced by stand-ins.
pub(super) fn is_forgotten(event: &Event) -> bool {
    event.attributes.get(FORGOTTEN).is_some()
}

#[derive(Default)]
struct History {
    /// Of each version, as far as they were read.
    positions: Vec<Position>,
    /// The key has no other events up to here.
    known_through: Position,
    copies: BTreeMap<Version, Entry>,
    has_forgotten: bool,
}

pub(super) struct Replay<'a> {
    pub(super) instance: AnyInstance,
    log: &'a mut dyn Reader,
    histories: BTreeMap<Key, History>,
    copies: usize,
    /// Events for the view that were read ahead, and how far the log was read for them.
    ahead: (VecDeque<Arc<Event>>, Position),
    /// The last event in the view.
    pub(super) followed: Position,
    pub(super) followed_forgotten: bool,
}

impl<'a> Replay<'a> {
    /// What is skipped today counts at every moment, as today's code does.
    pub(super) fn new(service: Box<dyn AnyService>, log: &'a mut dyn Reader) -> Result<Self, StoreError> {
        let mut instance = AnyInstance::new(service, InstanceConfig::new(InstanceName::of("past"), 1));
        instance.view.is_of_the_past = true;
        let (key, types) = (Some(service_key(&instance.name)), SKIPS.map(EventType::of).to_vec());
        let mut query = Query { key, types, cursor: Some(Position::ZERO), ..Query::default() };
        while query.cursor.is_some() {
            let page = log.query(&query)?;
            instance.forms.note_skips(&page.events);
            query.cursor = page.next;
        }
        let (histories, ahead) = Default::default();
        Ok(Self { instance, log, histories, copies: 0, ahead, followed: Position::ZERO, followed_forgotten: false })
    }

    pub(super) fn takes(&self, event: &Event) -> bool {
        self.instance.types.contains(&event.event_type)
    }

    pub(super) fn event(&mut self, position: Position) -> Result<Arc<Event>, StoreError> {
        let query = Query { cursor: Some(Position(position.0 - 1)), limit: 1, ..Query::default() };
        self.log.query(&query)?.events.pop().ok_or_else(shrunk)
    }

    /// The next events of a key, which has some between these versions.
    pub(super) fn page(&mut self, key: &Key, after: Version, through: Version) -> Result<Vec<Arc<Event>>, StoreError> {
        let limit = (through.0 - after.0) as usize;
        match self.log.read(&Read::Key { key: key.clone(), after, types: Vec::new(), limit })? {
            Page::Key { events, .. } if !events.is_empty() => Ok(events),
            _ => Err(shrunk()),
        }
    }

    /// Takes the next event into the view, if there is one up to this position.
    pub(super) fn follow(&mut self, through: Position) -> Result<Option<Arc<Event>>, StoreError> {
        let types = &self.instance.view_types;
        if self.ahead.0.is_empty() && self.ahead.1 < through && !types.is_empty() {
            let read = Read::Log { after: self.ahead.1, types: types.clone(), limit: 0 };
            let Page::Log { events, through, .. } = self.log.read(&read)? else { unreachable!("the log was read") };
            self.ahead = (events.into(), through);
        }
        self.instance.view.position = through;
        let is_due = self.ahead.0.front().is_some_and(|next| next.position <= through);
        Ok(is_due.then(|| self.ahead.0.pop_front()).flatten().inspect(|event| {
            self.instance.contribute(event);
            self.followed = event.position;
            self.followed_forgotten |= is_forgotten(event);
        }))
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

    /// Between two decisions: drops what is kept, if it is too much.
    pub(super) fn make_room(&mut self) {
        if self.copies + self.histories.len() > COPIES_MAX {
            (self.copies, self.histories) = Default::default();
        }
    }

    /// Gives the instance the state of a key, which it does not have, as of a version.
    pub(super) fn load_state(&mut self, key: &Key, version: Version) -> Result<(), StoreError> {
        let mut history = self.histories.remove(key).unwrap_or_default();
        self.copies -= history.copies.len();
        let mut after = Version::ZERO;
        if let Some((copied, copy)) = history.copies.range(..=version).next_back() {
            self.instance.states.put(key, copy.clone());
            after = *copied;
        }
        if after < version && !after.0.is_multiple_of(COPY_EVERY) {
            history.copies.remove(&after);
        }
        while after < version {
            for event in self.page(key, after, version)? {
                after = event.version;
                if self.takes(&event) {
                    self.instance.apply(&event, How::Hydrated);
                }
                if after == version || after.0.is_multiple_of(COPY_EVERY) {
                    history.copies.insert(after, self.instance.states.ensure(key).clone());
                }
            }
        }
        self.instance.states.compared(key, version, self.instance.view.position, Moment::default());
        self.copies += history.copies.len();
        self.histories.insert(key.clone(), history);
        Ok(())
    }

    /// Gives the instance the events of a key up to a version.
    pub(super) fn load_events(&mut self, key: &Key, version: Version) -> Result<(), StoreError> {
        let mut after = Version::ZERO;
        while after < version {
            let events = self.page(key, after, version)?;
            let listed = self.instance.list(key, &events);
            if listed.is_too_long() {
                break;
            }
            after = listed.version;
        }
        self.instance.list(key, &[]).done = true;
        Ok(())
    }
}

fn shrunk() -> StoreError {
    StoreError::NotAStore("the log was replaced by a shorter one while it was read; try again".to_owned())
}
