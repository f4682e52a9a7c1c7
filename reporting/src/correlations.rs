//! Lists the correlations of a log, at a cost that does not grow with the log.
//!
//! A *match* is an event that puts its correlation on a list. Correlations are ordered by their newest match.
//!
//! * Every event matches the list of all, except those that the bus records without a cause, such as an instance leaving.
//! * An event has *failed* if a service is parked at it or retries it now, if it records a skip or a refused timer, or if it
//!   has broken a declared rule.
//! * An event is *unfinished* if a service takes it and is not done with it, or if it has set a timer that waits.
//!
//! The last two are found however old they are: from the lanes that are behind, the services' frontiers, and the indexes
//! of types and of timers.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_backends::Standing;
use dacapo_core::{
    Event, EventType, Position, Version,
    bookkeeping::SKIPS,
    limits::{PAGE_EVENTS_MAX, TIMER_TIME_MAX},
    store::{Page, Query, Read, StoreError},
    timer::{self, NextTimers},
};

use crate::{
    log::Log,
    progress::{Obstacle, Obstacles, Progress, is_failing},
};

/// The number of correlations on a page.
const ROWS: usize = 50;
/// At most this many events are read at each end of a correlation, or from one lane. Few requests cause more.
const EVENTS_MAX: usize = 200;
/// At most this many lanes are read for a page, the failing ones first. Each needs a read of its own.
const LANES_MAX: usize = 1_000;
/// At most this many events are read from all lanes together, besides the first of each.
const LANE_EVENTS_MAX: usize = 10_000;

/// Which correlations are listed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ListKind {
    All,
    Failed,
    Unfinished,
}

/// A row of the list.
pub(crate) struct Summary {
    /// The first and the last events of the correlation. There is at least one.
    pub(crate) events: Vec<Arc<Event>>,
    /// Events between the first and the last ones were left out.
    pub(crate) has_more: bool,
    /// The worst thing that holds up one of its events.
    pub(crate) obstacle: Option<Obstacle>,
    pub(crate) progress: Progress,
}

/// A page of the list.
pub(crate) struct Listing {
    pub(crate) rows: Vec<Summary>,
    /// The next page has the matches before this position.
    pub(crate) older: Option<Position>,
    /// Not all waiting timers, or events of lanes that are behind, were read.
    pub(crate) is_partial: bool,
}

/// The correlations whose newest match lies before a position, newest first. `breaking` are the events that have broken a rule.
pub(crate) fn list(
    log: &mut Log,
    standing: &Standing,
    which: ListKind,
    before: Option<Position>,
    breaking: BTreeSet<Position>,
) -> Result<Listing, StoreError> {
    let before = before.filter(|before| *before <= standing.end);
    Search {
        log,
        standing,
        which,
        before,
        breaking,
        timers: BTreeSet::new(),
        candidates: BTreeMap::new(),
        horizon: None,
        is_partial: false,
    }
    .page()
}

struct Search<'a> {
    log: &'a mut Log,
    standing: &'a Standing,
    which: ListKind,
    before: Option<Position>,
    breaking: BTreeSet<Position>,
    /// The positions of the events that set the timers that are waiting.
    timers: BTreeSet<Position>,
    candidates: BTreeMap<Position, Arc<Event>>,
    /// Before this position, not all candidates were read.
    horizon: Option<Position>,
    is_partial: bool,
}

impl Search<'_> {
    fn page(mut self) -> Result<Listing, StoreError> {
        let mut listing = Listing { rows: Vec::new(), older: None, is_partial: false };
        let mut seen = BTreeSet::new();
        for event in self.matches()? {
            if !seen.insert(event.correlation.clone()) || self.is_on_newer_page(&event)? {
                continue;
            }
            if listing.rows.len() == ROWS {
                listing.older = Some(Position(event.position.0 + 1));
                break;
            }
            listing.rows.push(self.summary(event)?);
        }
        Ok(Listing { older: listing.older.or(self.horizon), is_partial: self.is_partial, ..listing })
    }

    /// Returns the matches, newest first.
    fn matches(&mut self) -> Result<Vec<Arc<Event>>, StoreError> {
        match self.which {
            ListKind::All => self.read_log(Vec::new(), Position::ZERO)?,
            ListKind::Failed => {
                self.read_log(SKIPS.into_iter().chain([timer::FAILED]).map(EventType::of).collect(), Position::ZERO)?;
                self.read_lanes()?;
                self.read_breaking()?;
            }
            ListKind::Unfinished => {
                for service in self.standing.services.iter().filter(|service| !service.types.is_empty()) {
                    self.read_log(
                        service.types.iter().map(|taken| taken.event_type.clone()).collect(),
                        service.frontier,
                    )?;
                }
                self.read_lanes()?;
                self.read_timers()?;
            }
        }
        let mut candidates = self.candidates.split_off(&self.horizon.unwrap_or(Position::ZERO));
        candidates.retain(|position, _| self.before.is_none_or(|before| *position < before));
        self.matching(candidates.into_values().rev().collect())
    }

    /// Adds as candidates the newest events of these types after a position.
    fn read_log(&mut self, types: Vec<EventType>, after: Position) -> Result<(), StoreError> {
        let page = self.log.ask(&Query { types, cursor: self.before, newest_first: true, ..Query::default() })?;
        self.horizon = self.horizon.max(page.next.filter(|next| *next > after));
        let events = page.events.into_iter().filter(|event| event.position > after);
        self.candidates.extend(events.map(|event| (event.position, event)));
        Ok(())
    }

    /// Adds as candidates the events that wait in lanes. Only a lane's first event can have failed.
    fn read_lanes(&mut self) -> Result<(), StoreError> {
        let (standing, only_failed) = (self.standing, self.which == ListKind::Failed);
        let mut lanes: Vec<_> = standing.lanes.iter().filter(|lane| is_failing(lane) || !only_failed).collect();
        lanes.sort_by_key(|lane| !is_failing(lane));
        self.is_partial = lanes.len() > LANES_MAX;
        let mut budget = if only_failed { 0 } else { LANE_EVENTS_MAX };
        for lane in lanes.into_iter().take(LANES_MAX) {
            let Some(service) = standing.services.iter().find(|service| service.name == lane.service) else { continue };
            let read = Read::Lane {
                service: lane.service.clone(),
                key: lane.key.clone(),
                after: Version(lane.next_version.0.saturating_sub(1)),
                through: standing.end,
                types: service.types.clone(),
                limit: budget.clamp(1, EVENTS_MAX),
            };
            let page = self.log.reader().read(&read)?;
            let Page::Undone { events, more, .. } = page else {
                panic!("the read of a lane was answered with {page:?}")
            };
            budget = budget.saturating_sub(events.len());
            self.is_partial |= more && !only_failed;
            self.candidates.extend(events.into_iter().map(|undone| (undone.event.position, undone.event)));
        }
        Ok(())
    }

    /// Adds as candidates the newest events that have broken a rule.
    fn read_breaking(&mut self) -> Result<(), StoreError> {
        let mut newest_first = self.breaking.range(..self.before.unwrap_or(Position(u64::MAX))).rev();
        for position in newest_first.by_ref().take(EVENTS_MAX) {
            self.candidates.extend(self.log.at(*position)?.map(|event| (*position, event)));
        }
        self.horizon = self.horizon.max(newest_first.next().map(|unread| unread.next()));
        Ok(())
    }

    /// Adds as candidates the events that set the timers that are due first.
    fn read_timers(&mut self) -> Result<(), StoreError> {
        let page = self.log.reader().read(&NextTimers::read(TIMER_TIME_MAX, PAGE_EVENTS_MAX))?;
        let requests = NextTimers::answered_by(page).unwrap_or_default();
        self.is_partial |= requests.len() == PAGE_EVENTS_MAX;
        for request in requests {
            self.timers.insert(request.position);
            self.candidates.insert(request.position, request);
        }
        Ok(())
    }

    /// Keeps the events that are matches.
    fn matching(&mut self, mut events: Vec<Arc<Event>>) -> Result<Vec<Arc<Event>>, StoreError> {
        if self.which == ListKind::All {
            events.retain(|event| event.causation.is_some() || event.source.as_str() != "$bus");
        } else {
            let obstacles = Obstacles::of_services(self.log.store(), self.standing, &events)?;
            events.retain(|event| match obstacles.at(event) {
                _ if self.breaking.contains(&event.position) => true,
                Some(obstacle) if self.which == ListKind::Failed => obstacle.progress.has_failed(),
                Some(obstacle) => obstacle.progress.is_open(),
                None => self.timers.contains(&event.position),
            });
        }
        Ok(events)
    }

    /// Whether the correlation of a match has a newer one, which has put it on an earlier page of the list.
    fn is_on_newer_page(&mut self, event: &Event) -> Result<bool, StoreError> {
        if self.before.is_none() {
            return Ok(false);
        }
        let limit = if self.which == ListKind::All { 1 } else { EVENTS_MAX };
        let correlation = Some(event.correlation.clone());
        let later = self.log.ask(&Query { correlation, cursor: Some(event.position), limit, ..Query::default() })?;
        Ok(!self.matching(later.events)?.is_empty())
    }

    fn summary(&mut self, newest_match: Arc<Event>) -> Result<Summary, StoreError> {
        let correlation = Some(newest_match.correlation.clone());
        let query = Query { correlation, limit: EVENTS_MAX, ..Query::default() };
        let first = self.log.ask(&query)?;
        let (mut events, mut has_more) = (first.events, false);
        if let Some(reached) = first.next {
            let last = self.log.ask(&Query { newest_first: true, ..query })?;
            // If the two ends do not overlap, events may lie between them.
            has_more = last.events.iter().all(|event| event.position > reached);
            events.extend(last.events);
        }
        events.push(newest_match);
        events.sort_by_key(|event| event.position);
        events.dedup_by_key(|event| event.position);
        let obstacle = Obstacles::among(self.log.store(), self.standing, &events)?.worst_of(&events).cloned();
        let fallback = if has_more { Progress::Unknown } else { Progress::Completed };
        let progress = obstacle.as_ref().map_or(fallback, |obstacle| obstacle.progress);
        Ok(Summary { events, has_more, obstacle, progress })
    }
}
