//! What a simulation takes from a store: the log up to a moment, and the requests after it.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::{
    Event, EventType, Position, ServiceName,
    bookkeeping::REQUEST_ANSWERED,
    moment::Moment,
    personal::{Book, FORGOTTEN, LeaveOut},
    recorded::{Answered, Recorded},
    store::{Commit, Query, Reader, StoreError},
};
use dacapo_harness::simulation::INSPECTIONS_FROM;
use dacapo_properties::{Operation, Scenario};
use dacapo_service::{Route, driver::routing::find, past::PastError};
use serde::{Deserialize, Serialize};

use super::beginning;

/// Events that a run may begin with: every run commits and judges them anew, in memory.
const PAST_EVENTS_MAX: u64 = 200_000;

/// Which part of a log is wanted.
#[derive(Debug, Clone)]
pub struct Wanted {
    /// Where runs begin; none: just before the last requests.
    pub at: Option<Moment>,
    /// At most so many are sent.
    pub requests: usize,
    /// Whether personal values are kept.
    pub personal: bool,
}

/// A log up to a moment, and the requests after it.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Excerpt {
    /// What the store of a run begins with.
    pub past: Arc<Commit>,
    /// In their recorded order.
    pub requests: Vec<Operation>,
    /// Requests among them that cannot be sent: without a route, without a record or a body, or forgotten.
    pub passed_over: u64,
}

type Routes = BTreeMap<ServiceName, Vec<Route>>;

impl Excerpt {
    /// Takes it, for the services of a scenario.
    pub fn of(log: &mut dyn Reader, scenario: &dyn Scenario, wanted: &Wanted) -> Result<Self, PastError> {
        let services = scenario.services();
        let routes: Routes = services.iter().map(|spec| (spec.name.clone(), spec.sample().routes())).collect();
        let at = match &wanted.at {
            Some(moment) => moment.position(log, None)?,
            None => before_the_last(log, &routes, wanted.requests)?,
        };
        if at.0 > PAST_EVENTS_MAX {
            let why =
                format!("runs would begin with {at} events, the limit is {PAST_EVENTS_MAX}; name an earlier moment");
            return Err(PastError::Asked(why));
        }
        let (mut past, mut requests, mut passed_over) = (Vec::<Event>::new(), Vec::new(), 0);
        let mut leave_out = LeaveOut::new(Book::read(log)?);
        walk(log, Query::default(), |stored| {
            let event = if wanted.personal { stored.clone() } else { leave_out.event(stored) };
            if event.position <= at || past.last().is_some_and(|last| is_one_batch(last, &event)) {
                past.push(event);
            } else if event.event_type.as_str() == REQUEST_ANSWERED {
                let asked = asked(&event);
                match asked.as_ref().and_then(|asked| operation(stored, asked, &routes)) {
                    Some(operation) => requests.push(operation),
                    // Instances send their own requests again by themselves.
                    None => passed_over += u64::from(asked.is_none_or(|asked| asked.route.starts_with('/'))),
                }
            }
            requests.len() < wanted.requests
        })?;
        if requests.is_empty() {
            return Err(PastError::Asked(format!(
                "the log has no request on record for these services after position {at}; name an earlier moment, or \
                 check the services"
            )));
        }
        // The log of a simulated run has answers under the idempotency keys that operations get.
        let used = past.iter().filter_map(|event| asked(event)?.key.strip_prefix("op-")?.parse::<u64>().ok());
        let first = used.filter(|id| *id < INSPECTIONS_FROM / 2).max().unwrap_or(0) + 1;
        let requests = requests.into_iter().zip(first..).map(|(request, id)| request.numbered(id)).collect();
        Ok(Self { past: Arc::new(beginning::of(past, log, &services)?), requests, passed_over })
    }
}

/// Whether two events were decided together. No run begins between a debit and its credit.
pub(super) fn is_one_batch(one: &Event, next: &Event) -> bool {
    one.position.next() == next.position
        && one.event_type.as_str() != REQUEST_ANSWERED
        && (one.time, &one.source, &one.causation) == (next.time, &next.source, &next.causation)
}

fn asked(event: &Event) -> Option<Recorded> {
    Answered::of(event)?.request
}

fn operation(answer: &Event, asked: &Recorded, routes: &Routes) -> Option<Operation> {
    if answer.attributes.get(FORGOTTEN).is_some() || asked.left_out.iter().any(|what| what == Recorded::BODY) {
        return None;
    }
    let (service, path) = (answer.source.as_str(), asked.path());
    find(routes.get(service).filter(|_| path.starts_with('/'))?, &asked.method, path.split('?').next()?, "").ok()?;
    Some(Operation { body: asked.body_text(), ..Operation::request(&asked.method, service, path) })
}

fn before_the_last(log: &mut dyn Reader, routes: &Routes, requests: usize) -> Result<Position, StoreError> {
    let (mut at, mut found) = (Position::ZERO, 0);
    let query = Query { types: vec![EventType::of(REQUEST_ANSWERED)], newest_first: true, ..Query::default() };
    walk(log, query, |event| {
        if let Some(asked) = asked(event).filter(|asked| operation(event, asked, routes).is_some()) {
            (at, found) = (Position((event.position.0 - 1).saturating_sub(asked.emitted)), found + 1);
        }
        found < requests
    })?;
    Ok(at)
}

fn walk(log: &mut dyn Reader, mut query: Query, mut goes_on: impl FnMut(&Event) -> bool) -> Result<(), StoreError> {
    loop {
        let page = log.query(&query)?;
        query.cursor = page.next;
        if !page.events.iter().all(|event| goes_on(event)) || query.cursor.is_none() {
            return Ok(());
        }
    }
}
