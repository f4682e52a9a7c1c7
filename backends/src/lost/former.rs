//! The part of a former log after what it shares with the restored log. That part is held in memory, without its
//! large [payloads](super::payloads).

use std::{collections::VecDeque, fmt, sync::Arc};

use dacapo_core::{
    Event, Position, Term,
    store::{Query, Reader, ServiceRecord, StoreError},
};

use super::payloads::DroppedPayloads;
use crate::copy::Source;

/// Where lost events come from.
pub struct Former<'a> {
    /// Both logs are the same up to this position, as far as the former log shows.
    pub(super) common: Position,
    /// Whether a shared event confirms `common`. An export may start later.
    pub(super) overlaps: bool,
    /// The events after `common`.
    pub(super) events: Vec<Arc<Event>>,
    pub(super) payloads: DroppedPayloads<'a>,
    /// The number of positions after `common` that an export lacks.
    pub(super) gaps: u64,
    /// The latest term that the former log shows.
    pub(super) term: Term,
    /// `None` for an export. Only a store has completions, and records of services.
    pub(super) store: Option<&'a mut dyn Reader>,
    pub(super) services: Vec<ServiceRecord>,
}

impl<'a> Former<'a> {
    /// Reads from a store in a file or a database.
    pub fn of_source(source: &'a mut Source, restored: &mut dyn Reader) -> Result<Self, StoreError> {
        let services = source.standing().services.clone();
        Self::of_store(source.reader(), services, restored)
    }

    /// Reads from a store with these services. The part that the backup has is hardly read, so that part may be damaged.
    pub fn of_store(
        store: &'a mut dyn Reader,
        services: Vec<ServiceRecord>,
        restored: &mut dyn Reader,
    ) -> Result<Self, StoreError> {
        let common = last_shared(store, restored)?;
        let (mut events, mut cursor) = (Vec::new(), Some(common));
        let mut payloads = DroppedPayloads::default();
        while cursor.is_some() {
            let page = store.query(&Query { cursor, ..Query::default() })?;
            events.extend(page.events.into_iter().map(|event| payloads.drop_from(event)));
            cursor = page.next;
        }
        Ok(Self {
            common,
            overlaps: true,
            events,
            payloads,
            gaps: 0,
            term: store.current_term()?,
            store: Some(store),
            services,
        })
    }

    /// Reads from exported events, whose positions ascend from 1 or later. `again` yields the same events once more.
    /// Without it, as for a pipe, all payloads stay in memory.
    pub fn of_export<Events: Iterator<Item = Result<Arc<Event>, StoreError>> + 'a>(
        exported: Events,
        again: Option<Events>,
        restored: &mut dyn Reader,
    ) -> Result<Self, StoreError> {
        let mut payloads = DroppedPayloads::default();
        payloads.export = again.map(|again| Box::new(again) as _);
        let (mut shared, mut events) = (None, Vec::new());
        let mut restored_page = VecDeque::<Arc<Event>>::new();
        for event in exported {
            let event = event?;
            // Up to the first difference, each event is compared with the restored log's. From there on, all are kept.
            if events.is_empty() {
                restored_page.drain(..restored_page.partition_point(|it| it.position < event.position));
                if restored_page.is_empty() {
                    restored_page = restored.query(&query_from(event.position, 0))?.events.into();
                }
                if restored_page.front().is_some_and(|own| is_same(own, &event)) {
                    shared = Some(event.position);
                    continue;
                }
            }
            events.push(if payloads.export.is_some() { payloads.drop_from(event) } else { event });
        }
        let end = end_of(restored)?;
        let common = events.first().map_or(end, |first| end.min(Position(first.position.0 - 1)));
        Ok(Self {
            common,
            overlaps: shared == Some(common),
            gaps: events.last().map_or(0, |last| last.position.0 - common.0 - events.len() as u64),
            term: events.iter().filter_map(|event| term_of(event)).max().unwrap_or_default(),
            events,
            payloads,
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

/// Finds the last shared position. It searches from the end of the shorter log, as a backup is nearly always a prefix.
fn last_shared(former: &mut dyn Reader, restored: &mut dyn Reader) -> Result<Position, StoreError> {
    let (mut shared, mut differs) = (0, end_of(former)?.min(end_of(restored)?).0 + 1);
    let mut stride = 1;
    while shared + 1 < differs {
        // Step back by a stride that doubles, but never beyond the middle, so that it ends as a binary search.
        let middle = differs.saturating_sub(stride).max(u64::midpoint(shared, differs));
        let query = query_from(Position(middle), 1);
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

pub(super) fn query_from(position: Position, limit: usize) -> Query {
    Query { cursor: Some(Position(position.0 - 1)), limit, ..Query::default() }
}

fn is_same(one: &Event, other: &Event) -> bool {
    (one.position, &one.id, one.time) == (other.position, &other.id, other.time)
}

fn term_of(event: &Event) -> Option<Term> {
    event.id.as_str().strip_prefix("$bus/")?.split('/').next()?.parse().ok().map(Term)
}
