//! The part of a former log behind what it shares with the restored one. That part is held in memory.

use std::{collections::VecDeque, fmt, sync::Arc};

use dacapo_core::{
    Event, Position, Term,
    store::{Query, Reader, ServiceRecord, StoreError},
};

use crate::copy::Source;

/// Where lost events come from.
pub struct Former<'a> {
    /// Up to here both logs are the same, as far as it tells.
    pub(super) common: Position,
    /// Whether it has shown that by an event.
    pub(super) overlaps: bool,
    /// What follows.
    pub(super) events: Vec<Arc<Event>>,
    /// Positions behind `common` that it passes over.
    pub(super) gaps: u64,
    /// The latest that it shows.
    pub(super) term: Term,
    /// Only a store has completions, and records of services.
    pub(super) store: Option<&'a mut dyn Reader>,
    pub(super) services: Vec<ServiceRecord>,
}

impl<'a> Former<'a> {
    /// Of a store in a file or a database.
    pub fn of_source(source: &'a mut Source, restored: &mut dyn Reader) -> Result<Self, StoreError> {
        let services = source.standing().services.clone();
        Self::of_store(source.reader(), services, restored)
    }

    /// Of a store with these services. What the backup has is hardly read, so it may be damaged.
    pub fn of_store(
        store: &'a mut dyn Reader,
        services: Vec<ServiceRecord>,
        restored: &mut dyn Reader,
    ) -> Result<Self, StoreError> {
        let common = last_shared(store, restored)?;
        let (mut events, mut cursor) = (Vec::new(), Some(common));
        while cursor.is_some() {
            let page = store.query(&Query { cursor, ..Query::default() })?;
            events.extend(page.events);
            cursor = page.next;
        }
        Ok(Self { common, overlaps: true, events, gaps: 0, term: store.current_term()?, store: Some(store), services })
    }

    /// Of exported events, whose positions ascend from 1 or later.
    pub fn of_export(
        exported: impl IntoIterator<Item = Result<Arc<Event>, StoreError>>,
        restored: &mut dyn Reader,
    ) -> Result<Self, StoreError> {
        let (mut shared, mut events) = (None, Vec::new());
        let mut own = VecDeque::<Arc<Event>>::new();
        for event in exported {
            let event = event?;
            if events.is_empty() {
                own.drain(..own.partition_point(|it| it.position < event.position));
                if own.is_empty() {
                    own = restored.query(&from(event.position, 0))?.events.into();
                }
                if own.front().is_some_and(|own| is_same(own, &event)) {
                    shared = Some(event.position);
                    continue;
                }
            }
            events.push(event);
        }
        let end = end_of(restored)?;
        let common = events.first().map_or(end, |first| end.min(Position(first.position.0 - 1)));
        Ok(Self {
            common,
            overlaps: shared == Some(common),
            gaps: events.last().map_or(0, |last| last.position.0 - common.0 - events.len() as u64),
            term: events.iter().filter_map(|event| term_of(event)).max().unwrap_or_default(),
            events,
            store: None,
            services: Vec::new(),
        })
    }
}

impl fmt::Debug for Former<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Former").field("common", &self.common).finish_non_exhaustive()
    }
}

/// Goes back from the end of the shorter log, since the backup is nearly always the beginning of the former one.
fn last_shared(former: &mut dyn Reader, restored: &mut dyn Reader) -> Result<Position, StoreError> {
    let (mut shared, mut differs) = (0, end_of(former)?.min(end_of(restored)?).0 + 1);
    let mut stride = 1;
    while shared + 1 < differs {
        let middle = differs.saturating_sub(stride).max(u64::midpoint(shared, differs));
        let query = from(Position(middle), 1);
        match (former.query(&query)?.events.first(), restored.query(&query)?.events.first()) {
            (Some(one), Some(other)) if is_same(one, other) => shared = middle,
            _ => (differs, stride) = (middle, stride.saturating_mul(2)),
        }
    }
    Ok(Position(shared))
}

fn end_of(log: &mut dyn Reader) -> Result<Position, StoreError> {
    Ok(log.query(&Query { newest_first: true, limit: 1, ..Query::default() })?.read_at)
}

fn from(position: Position, limit: usize) -> Query {
    Query { cursor: Some(Position(position.0 - 1)), limit, ..Query::default() }
}

fn is_same(one: &Event, other: &Event) -> bool {
    (one.position, &one.id, one.time) == (other.position, &other.id, other.time)
}

fn term_of(event: &Event) -> Option<Term> {
    event.id.as_str().strip_prefix("$bus/")?.split('/').next()?.parse().ok().map(Term)
}
