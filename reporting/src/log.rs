//! Reading a store: pages of the table, an event with its neighbours, a correlation, a key.
//!
//! Every result is limited in size, and says what it leaves out. Reads are short, so that they do not block a bus that
//! writes to the same file.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::Arc,
};

use dacapo_backends::location::Requests;
use dacapo_backends::{Standing, StoreReader};
use dacapo_check::{
    Monitor, Problem,
    history::{LogReader as _, standing_of},
};
use dacapo_core::{
    CorrelationId, Event, EventId, EventType, Key, Position, Version, WallTime,
    bookkeeping::REQUEST_ANSWERED,
    limits::PAGE_EVENTS_MAX,
    recorded::Answered,
    store::{Completion, LaneRecord, Query, QueryPage, Reader as _, StoreError, Taken},
};
use dacapo_picture::{
    causes::wrote,
    run::{Run, conflicts},
};

use crate::{
    filter::{Filter, NoFilter},
    forgery::Scan,
    outcomes::{Handling, Outcomes},
};

/// At most this many events are scanned for one page when a filter matches few. That takes about a tenth of a second.
pub const LOOKED_AT_MAX: usize = 10_000;

/// At most this many events of one correlation are shown at once. That is far more than a sensible request causes.
pub(crate) const CORRELATION_EVENTS_MAX: usize = 20_000;

/// Bytes of payloads after which a page reads no further events. A payload may have a megabyte.
pub(crate) const PAYLOAD_BYTES_MAX: usize = 64 << 20;

/// At most this many refused requests are shown for an id, the newest.
const REFUSALS_MAX: usize = 20;

/// Whether the event records a request that was refused, wrote nothing, and has `id` as a parameter or a key that it read.
fn is_refusal_of(event: &Event, id: &str) -> bool {
    let Some(Answered { status: 400.., request: Some(asked), .. }) = Answered::of(event) else { return false };
    let mut names = asked.read.keys().map(Key::as_str).chain(asked.parameters.values().map(String::as_str));
    asked.emitted == 0 && names.any(|name| name == id)
}

pub(crate) fn payload_bytes(events: &[Arc<Event>]) -> usize {
    events.iter().map(|event| event.data.as_str().len()).sum()
}

/// Why something cannot be shown.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// The store cannot be read.
    #[error("{0}")]
    Store(#[from] StoreError),
    /// The filter is not valid.
    #[error("{0}")]
    Filter(#[from] NoFilter),
}

impl From<dacapo_check::Error> for LogError {
    fn from(error: dacapo_check::Error) -> Self {
        Self::Store(match error {
            dacapo_check::Error::Store(error) => error,
            // This variant adds no words of its own.
            error => StoreError::NotAStore(error.to_string()),
        })
    }
}

/// A filter asks for the events after a position that the log never had.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "the log ends at position {end}, so it never had position {after}: it may be new, or restored from a backup; check \
     that this is the right store, and keep your earlier exports"
)]
pub struct BeyondEnd {
    after: Position,
    end: Position,
}

impl BeyondEnd {
    /// Creates the error for a log that ends at `end`.
    pub fn new(after: Position, end: Position) -> Self {
        Self { after, end }
    }
}

/// Where a page of the table begins.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Anchor {
    /// With the newest event.
    #[default]
    Newest,
    /// With the oldest event.
    Oldest,
    /// With what is older than this.
    Before(Position),
    /// With what is newer than this.
    After(Position),
}

/// A page of the table.
#[derive(Debug, Clone, PartialEq)]
pub struct Found {
    /// Newest first.
    pub events: Vec<Arc<Event>>,
    /// How services processed these events.
    pub outcomes: Outcomes,
    /// There may be older ones than this position.
    pub older: Option<Position>,
    /// There may be newer ones than this position.
    pub newer: Option<Position>,
    /// How many events were scanned.
    pub looked_at: usize,
    /// The page is not full because the scan reached its limit. There may be more matches beyond.
    pub gave_up: bool,
    /// Where the log ended.
    pub end: Position,
}

/// A correlation's events.
#[derive(Debug, Clone, PartialEq)]
pub struct Correlation {
    /// In order of position.
    pub events: Vec<Arc<Event>>,
    /// There are more than `CORRELATION_EVENTS_MAX`, or their payloads are too large.
    pub more: bool,
}

/// A store that is open for reading.
#[derive(Debug)]
pub struct Log {
    reader: StoreReader,
    path: PathBuf,
    scan: Scan,
    monitor: Option<Arc<Monitor>>,
    violation: Option<Problem>,
    /// The time of the log's first event, once it has been read.
    start_time: Option<WallTime>,
    /// The number of conflicts that the handling of each event met, by position. `None` without a trace.
    conflicts: Option<BTreeMap<Position, u64>>,
}

impl Log {
    /// Opens a store without ever writing to it, whether a bus runs on it or not. The path may be a `postgres://`
    /// address.
    pub fn open(path: &Path) -> Result<Self, StoreError> {
        let mut reader = StoreReader::open(path)?;
        reader.show(Requests::Masked);
        let (scan, monitor, violation, start_time, conflicts) = Default::default();
        Ok(Self { reader, path: path.to_owned(), scan, monitor, violation, start_time, conflicts })
    }

    /// Shares the search for forged payments with another reader of this store.
    pub(crate) fn with_scan(self, scan: Scan) -> Self {
        Self { scan, ..self }
    }

    /// Sets the monitor that judges this store.
    #[must_use]
    pub fn with_monitor(self, monitor: Option<Arc<Monitor>>) -> Self {
        Self { monitor, ..self }
    }

    pub(crate) fn with_violation(self, violation: Option<Problem>) -> Self {
        Self { violation, ..self }
    }

    /// The id that has failed in its run. The log alone may not show that, as when a response breaks a rule.
    pub(crate) fn violation(&self) -> Option<&Problem> {
        self.violation.as_ref()
    }

    /// The store's reader, from which histories are built.
    pub(crate) fn store(&mut self) -> &mut StoreReader {
        &mut self.reader
    }

    /// The monitor answers one query at a time, so it must not be queried from within [`Monitor::look`].
    pub(crate) fn monitor(&self) -> Option<Arc<Monitor>> {
        self.monitor.clone()
    }

    /// The search for forged payments.
    pub(crate) fn scan(&self) -> Scan {
        self.scan.clone()
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Opens the log of a recorded run, whose trace also shows conflicts.
    pub fn of_run(run: &Run) -> Result<Self, StoreError> {
        Ok(Self { conflicts: Some(conflicts(&run.records)), ..Self::open(&run.log())? })
    }

    /// The number of conflicts that the handling of each event met, by position. `None` without a trace.
    pub(crate) fn conflicts(&self) -> Option<&BTreeMap<Position, u64>> {
        self.conflicts.as_ref()
    }

    /// Returns the filter with its times resolved. Fails if it asks for conflicts, and there is no trace.
    pub fn ready(&mut self, filter: &Filter) -> Result<Filter, LogError> {
        if filter.needs_trace() && self.conflicts.is_none() {
            return Err(NoFilter::Conflict.into());
        }
        let mut filter = filter.clone();
        if filter.needs_first() {
            filter.resolve(self.at(Position(1))?.map_or_default(|first| first.happened()));
        }
        Ok(filter)
    }

    /// Returns the error to show if the filter's `after:` names a position that this log never had.
    pub fn beyond_end(&mut self, filter: &Filter) -> Result<Option<BeyondEnd>, StoreError> {
        let (after, _) = filter.between();
        if after == Position::ZERO {
            return Ok(None);
        }
        Ok(self.reader.end_before(after)?.map(|end| BeyondEnd::new(after, end)))
    }

    /// Reads the current state of the services and their lanes.
    pub fn standing(&mut self) -> Result<Standing, StoreError> {
        standing_of(&mut self.reader)
    }

    /// When the log begins.
    pub fn first(&mut self) -> Result<WallTime, StoreError> {
        if self.start_time.is_none() {
            let answer = self.ask(&Query { limit: 1, ..Query::default() })?;
            self.start_time = answer.events.first().map(|event| event.time);
        }
        Ok(self.start_time.unwrap_or_default())
    }

    /// Sets what it shows of recorded requests. By default their secrets are masked.
    #[must_use]
    pub const fn showing(mut self, requests: Requests) -> Self {
        self.reader.show(requests);
        self
    }

    /// Calls `replay` with a reader that masks no secret. It must show none.
    pub(crate) fn unmasked<T>(&mut self, replay: impl FnOnce(&mut StoreReader) -> T) -> T {
        self.reader.show(Requests::Whole);
        let result = replay(&mut self.reader);
        self.reader.show(Requests::Masked);
        result
    }

    /// The store itself.
    pub fn reader(&mut self) -> &mut dyn dacapo_core::store::Reader {
        &mut self.reader
    }

    /// Answers a query for a page. The secrets in recorded responses are masked.
    pub fn ask(&mut self, query: &Query) -> Result<QueryPage, StoreError> {
        self.reader.query(query)
    }

    /// Returns the events that match a filter, which must come from [`Log::ready`].
    pub fn wanted(&mut self, filter: &Filter, events: Vec<Arc<Event>>) -> Result<Vec<Arc<Event>>, StoreError> {
        let outcomes = if filter.needs_outcomes() {
            let standing = self.standing()?;
            self.outcomes(&events, &standing)?
        } else {
            Outcomes::default()
        };
        Ok(events.into_iter().filter(|event| filter.matches(event, &outcomes.for_filter(event.position))).collect())
    }

    /// Returns a page of the events that match a filter, newest first.
    pub fn page(&mut self, filter: &Filter, anchor: Anchor, limit: usize) -> Result<Found, LogError> {
        let filter = self.ready(filter)?;
        let standing = self.standing()?;
        let (after, before) = filter.between();
        let forwards = matches!(anchor, Anchor::Oldest | Anchor::After(_));
        let mut query = Query { newest_first: !forwards, ..filter.query(Some(&standing.types))? };
        query.cursor = match anchor {
            Anchor::Newest => Some(before).filter(|before| before.0 <= standing.end.0),
            Anchor::Before(position) => Some(position.min(before)),
            Anchor::Oldest => Some(after),
            Anchor::After(position) => Some(position.max(after)),
        };
        // One match more than the page holds shows that there is a next page.
        let wanted = limit + 1;
        let mut events = Vec::new();
        let (mut scanned, mut bytes) = (0, 0);
        let mut last = None;
        let mut exhausted = false;
        while !exhausted && events.len() < wanted && scanned < LOOKED_AT_MAX && bytes < PAYLOAD_BYTES_MAX {
            query.limit = if filter.terms.is_empty() { wanted } else { PAGE_EVENTS_MAX };
            let answer = self.ask(&query)?;
            scanned += answer.events.len();
            last = answer.events.last().map(|event| event.position).or(last);
            exhausted = answer.next.is_none();
            query.cursor = answer.next.or(query.cursor);
            let within = |event: &&Arc<Event>| after < event.position && event.position < before;
            let outcomes =
                if filter.needs_outcomes() { self.outcomes(&answer.events, &standing)? } else { Outcomes::default() };
            exhausted |= answer.events.last().is_some_and(|event| !within(&event));
            let is_match =
                |event: &&Arc<Event>| within(event) && filter.matches(event, &outcomes.for_filter(event.position));
            let earlier = events.len();
            events.extend(answer.events.iter().filter(is_match).cloned());
            bytes += payload_bytes(&events[earlier..]);
        }
        let full = events.len() > limit;
        events.truncate(limit);
        let gave_up = !full && !exhausted;
        // The next page in the direction of reading begins after the last event that is shown, or else that was scanned.
        let reached = if full { events.last().map(|event| event.position) } else { last };
        let beyond = reached.filter(|_| full || gave_up);
        if forwards {
            events.reverse();
        }
        let first_shown = events.first().map(|event| event.position);
        let last_shown = events.last().map(|event| event.position);
        // The way back begins at the page's nearest event. If the page is empty, it begins so that it includes the anchor.
        let (older, newer) = match anchor {
            Anchor::Newest => (beyond, None),
            Anchor::Before(position) => (beyond, first_shown.or(Some(Position(position.0.saturating_sub(1))))),
            Anchor::Oldest => (None, beyond),
            Anchor::After(position) => (last_shown.or(Some(Position(position.0.saturating_add(1)))), beyond),
        };
        let outcomes = self.outcomes(&events, &standing)?;
        Ok(Found { events, outcomes, older, newer, looked_at: scanned, gave_up, end: standing.end })
    }

    /// An event by its id.
    pub fn event(&mut self, id: &EventId) -> Result<Option<Arc<Event>>, StoreError> {
        Ok(self.ask(&Query { id: Some(id.clone()), limit: 1, ..Query::default() })?.events.pop())
    }

    /// Events by their ids.
    pub fn events(
        &mut self,
        ids: impl IntoIterator<Item = EventId>,
    ) -> Result<BTreeMap<EventId, Arc<Event>>, StoreError> {
        self.reader.by_ids(ids.into_iter().collect())
    }

    /// The event at a position.
    pub fn at(&mut self, position: Position) -> Result<Option<Arc<Event>>, StoreError> {
        self.reader.at(position)
    }

    /// Returns at most `limit` direct effects of an event, in order, and whether there are more.
    pub fn effects(&mut self, id: &EventId, limit: usize) -> Result<(Vec<Arc<Event>>, bool), StoreError> {
        let answer = self.ask(&Query { causation: Some(id.clone()), limit, ..Query::default() })?;
        Ok((answer.events, answer.next.is_some()))
    }

    /// The record of the request that wrote an event.
    pub(crate) fn request_of(&mut self, event: &Event) -> Result<Option<Arc<Event>>, StoreError> {
        let query = Query {
            cursor: Some(event.position),
            correlation: Some(event.correlation.clone()),
            types: vec![EventType::of(REQUEST_ANSWERED)],
            limit: 1,
            ..Query::default()
        };
        Ok(self.ask(&query)?.events.pop().filter(|answer| wrote(answer)(event)))
    }

    /// The cause of an event, or else the request that wrote it.
    pub(crate) fn parent(&mut self, event: &Event) -> Result<Option<Arc<Event>>, StoreError> {
        match &event.causation {
            Some(cause) => self.event(cause),
            None => self.request_of(event),
        }
    }

    /// The effects of an event, or what it wrote if it is the record of a request; and whether there are more.
    pub(crate) fn children(&mut self, event: &Event, limit: usize) -> Result<(Vec<Arc<Event>>, bool), StoreError> {
        let (effects, more) = self.effects(&event.id, limit)?;
        if event.event_type.as_str() != REQUEST_ANSWERED {
            return Ok((effects, more));
        }
        // A request's events lie just before its record.
        let before = Query { cursor: Some(event.position), newest_first: true, limit: limit + 1, ..Query::default() };
        let is_written = wrote(event);
        let before = self.ask(&before)?.events.into_iter().rev();
        let all: Vec<_> = before.filter(|one| is_written(one)).chain(effects).collect();
        Ok((all.iter().take(limit).cloned().collect(), more || all.len() > limit))
    }

    /// A correlation's events, in order.
    pub fn correlation(&mut self, id: &CorrelationId) -> Result<Correlation, StoreError> {
        let mut query = Query { correlation: Some(id.clone()), ..Query::default() };
        let (mut events, mut bytes) = (Vec::new(), 0);
        loop {
            let answer = self.ask(&query)?;
            bytes += payload_bytes(&answer.events);
            events.extend(answer.events);
            let more = answer.next.is_some();
            if !more || events.len() >= CORRELATION_EVENTS_MAX || bytes >= PAYLOAD_BYTES_MAX {
                return Ok(Correlation { events, more });
            }
            query.cursor = answer.next;
        }
    }

    /// A key's events after a version, in order, and the key's head.
    pub fn key(&mut self, key: &Key, after: Version, limit: usize) -> Result<(Vec<Arc<Event>>, Version), StoreError> {
        self.reader.of_key(key, after, limit)
    }

    /// The first event of a lane that is not done.
    pub(crate) fn first_open(&mut self, lane: &LaneRecord) -> Result<Option<Arc<Event>>, StoreError> {
        self.reader.first_open(lane)
    }

    /// Returns the refused requests that name an id, in order. They have no index, so this finds only those that came shortly
    /// before or after the event at `first`, and the most recent ones.
    pub(crate) fn refusals(&mut self, id: &str, first: Position) -> Result<Vec<Arc<Event>>, StoreError> {
        let requests = Query { types: vec![EventType::of(REQUEST_ANSWERED)], cursor: Some(first), ..Query::default() };
        let mut page = self.ask(&requests)?;
        let before = Query { newest_first: true, limit: PAGE_EVENTS_MAX / 10, ..requests.clone() };
        page.events.extend(self.ask(&before)?.events);
        if page.next.is_some() {
            page.events.extend(self.ask(&Query { cursor: None, newest_first: true, ..requests })?.events);
        }
        let mut events = page.events;
        events.retain(|event| event.data.as_str().contains(id) && is_refusal_of(event, id));
        events.sort_by_key(|event| event.position);
        events.dedup_by_key(|event| event.position);
        Ok(events.split_off(events.len().saturating_sub(REFUSALS_MAX)))
    }

    /// Returns a key's events after a position (before it, if `backwards`), and whether there are more.
    pub(crate) fn on_key(
        &mut self,
        key: &Key,
        at: Position,
        backwards: bool,
        limit: usize,
    ) -> Result<(Vec<Arc<Event>>, bool), StoreError> {
        let query =
            Query { key: Some(key.clone()), cursor: Some(at), newest_first: backwards, limit, ..Query::default() };
        let answer = self.ask(&query)?;
        Ok((answer.events, answer.next.is_some()))
    }

    /// How services ended events.
    pub fn completions(&mut self, events: &[Arc<Event>]) -> Result<Vec<Completion>, StoreError> {
        self.reader.completions_of(events)
    }

    /// How services processed these events.
    pub fn outcomes(&mut self, events: &[Arc<Event>], standing: &Standing) -> Result<Outcomes, StoreError> {
        let completions = self.completions(events)?;
        let mut ended: BTreeMap<(Position, String), Completion> = completions
            .into_iter()
            .map(|completion| ((completion.position, completion.service.to_string()), completion))
            .collect();
        let lanes: BTreeMap<(&str, &str), &LaneRecord> =
            standing.lanes.iter().map(|lane| ((lane.service.as_str(), lane.key.as_str()), lane)).collect();
        let mut outcomes = Outcomes::default();
        for event in events {
            let mut handlings = Vec::new();
            for service in &standing.services {
                let completion = ended.remove(&(event.position, service.name.to_string()));
                let takes =
                    Taken::find(&service.types, &event.event_type).is_some_and(|taken| taken.since < event.position);
                if completion.is_some() || takes {
                    handlings.push(Handling::of(
                        service,
                        event,
                        completion,
                        lanes.get(&(service.name.as_str(), event.key.as_str())).copied(),
                    ));
                }
            }
            outcomes.put(event.position, handlings);
            let times = self.conflicts.as_ref().and_then(|conflicts| conflicts.get(&event.position));
            outcomes.put_conflicts(event.position, times.copied().unwrap_or(0));
        }
        Ok(outcomes)
    }

    /// The newest events, in order; fewer if their payloads are large.
    pub fn newest(&mut self, limit: usize) -> Result<Vec<Arc<Event>>, StoreError> {
        let mut query = Query { newest_first: true, ..Query::default() };
        let mut events: Vec<Arc<Event>> = Vec::new();
        let mut bytes = 0;
        loop {
            query.limit = (limit - events.len()).min(PAGE_EVENTS_MAX);
            let answer = self.ask(&query)?;
            bytes += payload_bytes(&answer.events);
            events.extend(answer.events);
            query.cursor = answer.next;
            if query.cursor.is_none() || events.len() >= limit || bytes >= PAYLOAD_BYTES_MAX {
                events.reverse();
                return Ok(events);
            }
        }
    }

    /// Returns those of the ids that are in the log, and so can be linked to.
    pub fn known(&mut self, ids: impl IntoIterator<Item = EventId>) -> Result<BTreeSet<EventId>, StoreError> {
        Ok(self.events(ids)?.into_keys().collect())
    }
}
