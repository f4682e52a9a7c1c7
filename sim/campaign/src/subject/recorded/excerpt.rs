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
use dacapo_harness::plans::plan::requests::INSPECTIONS_FROM;
use dacapo_properties::{Operation, Scenario};
use dacapo_service::{Route, driver::routing::find, past::PastError};
use serde::{Deserialize, Serialize};

use super::beginning;

/// The most events that a run may begin with, since every run commits and judges them again, in memory.
const PAST_EVENTS_MAX: u64 = 200_000;

/// Which part of a log is wanted.
#[derive(Debug, Clone)]
pub struct Wanted {
    /// Where runs begin. `None` means just before the last requests.
    pub at: Option<Moment>,
    /// At most this many requests are sent.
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
    /// The requests, in their recorded order.
    pub requests: Vec<Operation>,
    /// How many requests were skipped, since they have no route, no record or no body, or were forgotten.
    pub passed_over: u64,
}

type Routes = BTreeMap<ServiceName, Vec<Route>>;

impl Excerpt {
    /// Takes an excerpt from a log, for the services of a scenario.
    pub fn of(log: &mut dyn Reader, scenario: &dyn Scenario, wanted: &Wanted) -> Result<Self, PastError> {
        let services = scenario.services();
        let routes: Routes = services.iter().map(|spec| (spec.name.clone(), spec.sample().routes())).collect();
        let at = match &wanted.at {
            Some(moment) => moment.position(log, None)?,
            None => start_position(log, &routes, wanted.requests)?,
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
                let recorded = request_of(&event);
                if let Some(operation) = recorded.as_ref().and_then(|recorded| to_operation(stored, recorded, &routes))
                {
                    requests.push(operation);
                } else {
                    // A route without a slash is an instance's own request, which that sends again by itself.
                    let is_of_customer = recorded.is_none_or(|recorded| recorded.route.starts_with('/'));
                    passed_over += u64::from(is_of_customer);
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
        // A log from a simulated run already has responses under the idempotency keys `op-N`, so the new ids start after those.
        let used = past.iter().filter_map(|event| request_of(event)?.key.strip_prefix("op-")?.parse::<u64>().ok());
        // The ids of final reads begin at `INSPECTIONS_FROM`. They are ignored, with a wide margin.
        let first = used.filter(|id| *id < INSPECTIONS_FROM / 2).max().unwrap_or(0) + 1;
        let requests = requests.into_iter().zip(first..).map(|(request, id)| request.numbered(id)).collect();
        Ok(Self { past: Arc::new(beginning::build(past, log, &services)?), requests, passed_over })
    }
}

/// Whether two events were decided together. No run begins between a debit and its credit.
pub(super) fn is_one_batch(one: &Event, next: &Event) -> bool {
    one.position.next() == next.position
        && one.event_type.as_str() != REQUEST_ANSWERED
        && (one.time, &one.source, &one.causation) == (next.time, &next.source, &next.causation)
}

fn request_of(event: &Event) -> Option<Recorded> {
    Answered::of(event)?.request
}

/// The recorded request as an operation. `None` if it was forgotten, lacks its body, or matches no route of the scenario.
fn to_operation(answer: &Event, recorded: &Recorded, routes: &Routes) -> Option<Operation> {
    if answer.attributes.get(FORGOTTEN).is_some() || recorded.left_out.iter().any(|what| what == Recorded::BODY) {
        return None;
    }
    let (service, path) = (answer.source.as_str(), recorded.path());
    let routes = routes.get(service).filter(|_| path.starts_with('/'))?;
    let without_query = path.split('?').next()?;
    find(routes, &recorded.method, without_query, "").ok()?;
    Some(Operation { body: recorded.body_text(), ..Operation::request(&recorded.method, service, path) })
}

/// The position just before the last `requests` requests that can be sent.
fn start_position(log: &mut dyn Reader, routes: &Routes, requests: usize) -> Result<Position, StoreError> {
    let (mut at, mut found) = (Position::ZERO, 0);
    let query = Query { types: vec![EventType::of(REQUEST_ANSWERED)], newest_first: true, ..Query::default() };
    walk(log, query, |event| {
        if let Some(sent) = request_of(event).filter(|sent| to_operation(event, sent, routes).is_some()) {
            // The events that the request has emitted come just before the record of its response.
            at = Position((event.position.0 - 1).saturating_sub(sent.emitted));
            found += 1;
        }
        found < requests
    })?;
    Ok(at)
}

/// Visits the events of a query, page by page, until `visit` returns false.
fn walk(log: &mut dyn Reader, mut query: Query, mut visit: impl FnMut(&Event) -> bool) -> Result<(), StoreError> {
    loop {
        let page = log.query(&query)?;
        query.cursor = page.next;
        if !page.events.iter().all(|event| visit(event)) || query.cursor.is_none() {
            return Ok(());
        }
    }
}
