//! Reads from the log which timers are waiting, are overdue or have failed.

use std::{cmp::Reverse, collections::BTreeSet, sync::Arc};

use dacapo_core::{
    Event, EventType, Key, ServiceName, Source, WallTime,
    limits::{PAGE_BYTES_MAX, PAGE_EVENTS_MAX},
    origin::Origin,
    store::{KeyHead, LookUp, Query, StoreError},
    tick::{self, TickFailed},
    timer::{self, Change, NextTimers, SetTimer},
    why::ServiceFacts,
};
use serde::{Deserialize, Serialize};

use super::{Log, Sightings};

/// A timer that is later than this is overdue. Less is normal while many fire together, or a standby takes over.
const OVERDUE_AFTER_US: u64 = 5_000_000;

/// The latest time that a store can hold.
const END_OF_TIME: WallTime = WallTime(i64::MAX as u64);

/// How long a failure is shown: long enough that a daily timer which keeps failing never looks healthy.
const FAILURES_SHOWN_US: u64 = 2 * 24 * 60 * 60 * 1_000_000;

/// Pages of failed ticks that are read for one service. They hold one report a minute for all of `FAILURES_SHOWN_US`.
const TICK_PAGES_MAX: usize = 3;

/// Pages of a key's requests that are searched for its timers. A key may move one timer with each of its events.
const KEY_PAGES_MAX: usize = 100;

/// A timer for a key that has not fired.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WaitingTimer {
    /// Its key.
    pub key: Key,
    /// Who has set it.
    pub source: Source,
    /// Its name.
    pub name: String,
    /// The type of its event.
    #[serde(rename = "type")]
    pub event_type: EventType,
    /// When it is due.
    pub due: WallTime,
}

/// A timer for a key whose event the log has refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FailedTimer {
    /// Its key.
    pub key: Key,
    /// Who has set it.
    pub source: Source,
    /// Its name.
    pub name: String,
    /// Why its event was refused.
    pub reason: String,
    /// When it failed.
    pub time: WallTime,
}

/// The last reported failure of a periodic job. Later ticks may have succeeded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FailedTick {
    /// Its service.
    pub service: ServiceName,
    /// The timer's name.
    pub timer: String,
    /// Why the tick failed.
    pub cause: tick::Cause,
    /// When it failed.
    pub time: WallTime,
}

impl WaitingTimer {
    fn set_by(request: &Event) -> Option<Self> {
        let set = SetTimer::read(&request.event_type, &request.data)?;
        let (key, source) = (request.key.clone(), request.source.clone());
        Some(Self { key, source, due: set.due(request.time), name: set.name, event_type: set.event_type })
    }
}

/// The waiting timers of a key. The flag says that older requests were left unread.
pub(crate) async fn timers_of_key(
    log: &mut Log<'_>,
    key: &Key,
    head: &KeyHead,
) -> Result<(Vec<WaitingTimer>, bool), StoreError> {
    if !head.by_type.iter().any(|(event_type, _)| timer::is_request(event_type)) {
        return Ok((Vec::new(), false));
    }
    let types = [timer::CANCELLED, timer::FAILED, timer::SET].map(EventType::of).into();
    let mut query = Query { key: Some(key.clone()), types, newest_first: true, ..Query::default() };
    let (mut seen, mut timers) = (BTreeSet::new(), Vec::new());
    for _ in 0..KEY_PAGES_MAX {
        let requests = log.query(query.clone()).await?;
        let (mut ids, mut set) = (Vec::new(), Vec::new());
        // The latest request for a timer decides. A timer that it sets still waits unless the log has the timer's event.
        for request in &requests.events {
            let is_latest = Change::of(request).is_some_and(|change| seen.insert(change.timer));
            if is_latest && let Some(event) = timer::event_of(request) {
                ids.push(event.id.clone());
                set.push((event.id, request));
            }
        }
        let fired = log.look_up(LookUp { ids, ..LookUp::default() }).await?.ids;
        set.retain(|(id, _)| !fired.contains_key(id));
        timers.extend(set.iter().filter_map(|(_, request)| WaitingTimer::set_by(request)));
        query.cursor = requests.next;
        if query.cursor.is_none() {
            break;
        }
    }
    timers.sort_by_key(|timer| timer.due);
    Ok((timers, query.cursor.is_some()))
}

pub(super) async fn are_held(log: &mut Log<'_>) -> Result<bool, StoreError> {
    let latest = log.query(Origin::query()).await?.events.pop();
    Ok(latest.as_deref().and_then(Origin::of).is_some_and(|origin| origin.holds_timers))
}

/// The timers that are due by `until`, the earliest first, and whether the page may have been too small for all.
async fn due_by(log: &mut Log<'_>, until: WallTime) -> Result<(Vec<WaitingTimer>, bool), StoreError> {
    let requests = NextTimers::answered_by(log.read(NextTimers::read(until, 0)).await?).unwrap_or_default();
    // The names of its events count towards the size of a page too, and take less than half of it.
    let bytes: usize = requests.iter().map(|request| request.data.as_str().len() + request.attributes.bytes()).sum();
    let is_capped = requests.len() == PAGE_EVENTS_MAX || 2 * bytes > PAGE_BYTES_MAX;
    let all = requests.iter().filter_map(|request| WaitingTimer::set_by(request));
    Ok((all.filter(|timer| timer.due <= until).collect(), is_capped))
}

pub(super) async fn overdue(log: &mut Log<'_>, now: WallTime) -> Result<Vec<WaitingTimer>, StoreError> {
    Ok(due_by(log, overdue_until(now)).await?.0)
}

/// The timers that are not overdue, and whether there may be more.
pub(super) async fn next(log: &mut Log<'_>, now: WallTime) -> Result<(Vec<WaitingTimer>, bool), StoreError> {
    let (mut all, is_capped) = due_by(log, END_OF_TIME).await?;
    all.retain(|timer| timer.due > overdue_until(now));
    Ok((all, is_capped))
}

const fn overdue_until(now: WallTime) -> WallTime {
    WallTime(now.0.saturating_sub(OVERDUE_AFTER_US))
}

/// The latest page of failed timers, and whether there may be more.
pub(super) async fn failed(log: &mut Log<'_>, now: WallTime) -> Result<(Vec<FailedTimer>, bool), StoreError> {
    #[derive(Deserialize)]
    struct Failure {
        name: String,
        reason: String,
    }
    let mut timers = Vec::new();
    let (failures, is_capped) = recent(log, latest_first(timer::FAILED), 1, now).await?;
    for event in failures {
        if let Ok(Failure { name, reason }) = event.data.to() {
            timers.push(FailedTimer {
                key: event.key.clone(),
                source: event.source.clone(),
                name,
                reason,
                time: event.time,
            });
        }
    }
    Ok((timers, is_capped))
}

/// The latest failure of each periodic job, and whether reports were left unread. If one page does not hold all, this
/// reads each service's key and adds the server's sightings, so that no service or job can hide another's failure.
pub(super) async fn failed_ticks(
    log: &mut Log<'_>,
    services: &[ServiceFacts],
    sightings: &Sightings,
    now: WallTime,
) -> Result<(Vec<FailedTick>, bool), StoreError> {
    let mut is_capped = false;
    let (mut reports, has_more) = recent(log, latest_first(tick::FAILED), 1, now).await?;
    if has_more {
        for service in services {
            let own = Query { key: Some(tick::key(&service.name)), ..latest_first(tick::FAILED) };
            let (own, has_more) = recent(log, own, TICK_PAGES_MAX, now).await?;
            is_capped |= has_more;
            reports.extend(own);
        }
        reports.extend(sightings.failed_ticks.values().filter(|report| report.time >= shown_from(now)).cloned());
        reports.sort_by_key(|report| Reverse(report.position));
    }
    let (mut seen, mut ticks) = (BTreeSet::new(), Vec::new());
    for event in reports {
        if let Ok(TickFailed { timer, cause, .. }) = event.data.to()
            && let Some((_, service)) = event.key.as_str().split_once('/')
            && let Ok(service) = ServiceName::new(service)
            && seen.insert((service.clone(), timer.clone()))
        {
            ticks.push(FailedTick { service, timer, cause, time: event.time });
        }
    }
    Ok((ticks, is_capped))
}

const fn shown_from(now: WallTime) -> WallTime {
    WallTime(now.0.saturating_sub(FAILURES_SHOWN_US))
}

pub(super) fn latest_first(event_type: &str) -> Query {
    Query { types: vec![EventType::of(event_type)], newest_first: true, ..Query::default() }
}

/// The events of `query` that are recent enough to be shown, up to `pages_max` pages, and whether there may be more.
/// It filters by time itself, because a query by time would scan all older events.
pub(super) async fn recent(
    log: &mut Log<'_>,
    mut query: Query,
    pages_max: usize,
    now: WallTime,
) -> Result<(Vec<Arc<Event>>, bool), StoreError> {
    let from = shown_from(now);
    let ends_too_old = |events: &[Arc<Event>]| events.last().is_none_or(|event| event.time < from);
    // One event shows cheaply whether any is recent.
    if ends_too_old(&log.query(Query { limit: 1, ..query.clone() }).await?.events) {
        return Ok((Vec::new(), false));
    }
    let (mut events, mut has_more) = (Vec::new(), true);
    for _ in 0..pages_max {
        let page = log.query(query.clone()).await?;
        events.extend(page.events);
        if page.next.is_none() || ends_too_old(&events) {
            has_more = false;
            break;
        }
        query.cursor = page.next;
    }
    events.retain(|event| event.time >= from);
    Ok((events, has_more))
}
