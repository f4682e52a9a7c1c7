//! Matches each response that a customer got with the log, so that the rules of its route can judge it.
//!
//! * A request is judged when its response arrives, by that response. Its record in the log may have less, or another status.
//! * Its events are those of its record, or those whose ids a client derived from its idempotency key.
//!   Its states are those just before these events.
//! * Without such events, each id may have any state that it had between the request and the response. A program may have written
//!   any events of that time that have no cause and belong to no other request. Each group of them is tried as an *alternative*.
//! * Operations with one `Idempotency-Key` are attempts of one request. If they differ, none of them is judged.
//! * The records of requests that no customer has sent are left to the evaluator, as on a real log.
//! * No rule runs for a request that is `unreadable`. With an `excuse`, a rule may fail although the service is right.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::{
    Event, Position, Timestamp, WallTime,
    bookkeeping::is_bookkeeping,
    details::is_safe,
    recorded::ExpiredRepeat,
    timer,
    trace::{Record, What},
    uri::decoded,
};
use dacapo_properties::{Known, log::Log};
use dacapo_service::invariants::{AnsweredRequest, RecordedRequest, Skip, Window, body_value};

use crate::{
    Harm, Plan,
    plans::plan::requests::INSPECTIONS_FROM,
    runs::engine::{asking, phases::SETTLE_US},
};

/// The requests of one run.
pub(super) struct Requests {
    /// The headers of the operations that have their own.
    headers: BTreeMap<u64, BTreeMap<String, String>>,
    /// By idempotency key.
    sent: BTreeMap<String, SentRequest>,
    /// What each request has written to the current log, by idempotency key.
    written: BTreeMap<String, RequestWrites>,
    /// The positions of all events in `written`.
    claimed: BTreeSet<Position>,
    has_programs: bool,
    /// In a cluster, a bus that is no longer the leader may not know that yet, and still respond to reads.
    is_cluster: bool,
    /// Whether the plan has a rolling update.
    has_update: bool,
}

struct SentRequest {
    /// The request, without its response so far.
    request: AnsweredRequest,
    at: Timestamp,
    /// The end of the log when the request was sent. `replacements` is how often the log had been replaced by then.
    log_end: Position,
    replacements: usize,
    was_sent_to_old_log: bool,
    /// Each run of its route that wrote nothing: the route, and the time that it saw.
    runs: Vec<(String, WallTime)>,
}

#[derive(Default)]
struct RequestWrites {
    first: Position,
    events: Vec<Arc<Event>>,
    record: Option<AnsweredRequest>,
    /// An operator has brought the events back, perhaps without those on which their decision was based.
    is_brought_back: bool,
}

impl Requests {
    pub(super) fn new(plan: &Plan, has_programs: bool) -> Self {
        let has_update = plan.faults.iter().any(|fault| matches!(fault.what, Harm::RollingUpdate { .. }));
        let (sent, written, claimed) = Default::default();
        let headers = plan.operations.iter().filter(|_| has_programs).map(|it| (it.id, it.details.headers.clone()));
        let headers = headers.filter(|(_, headers)| !headers.is_empty()).collect();
        Self { headers, sent, written, claimed, has_programs, is_cluster: plan.is_of_cluster(), has_update }
    }

    fn header_of(&self, operation: u64, name: &str) -> Option<String> {
        let headers = self.headers.get(&operation)?;
        headers.iter().find(|(own, _)| own.eq_ignore_ascii_case(name)).map(|(_, value)| value.clone())
    }

    fn key_of(&self, operation: u64) -> String {
        self.header_of(operation, "idempotency-key").unwrap_or_else(|| asking::idempotency_key(operation))
    }

    /// Processes a record of a customer or a route. For a response, returns the alternatives for what its request may have done.
    pub(super) fn observe(&mut self, known: &Known, record: &Record) -> Vec<Arc<AnsweredRequest>> {
        match &record.what {
            What::OperationSent { operation, service, method, path, body, .. } => {
                let mut request = AnsweredRequest::default();
                // A program gets only the headers of the workload.
                let customer = (!self.has_programs).then(|| record.node.to_string());
                request.service = service.to_string();
                request.caller = self.header_of(*operation, "caller").or(customer);
                (request.method, request.target, request.body) = (method.clone(), path.clone(), body_value(body));
                // The trace does not contain the value that a reference in a header resolved to.
                request.excuse = request.caller.as_ref().filter(|it| it.contains("${")).map(|_| Skip::LeftOut);
                self.record_sent(self.key_of(*operation), request, known, record.at);
            }
            What::RouteRan { idempotency_key, route, time } => {
                if let Some(sent) = self.sent.get_mut(idempotency_key) {
                    sent.runs.push((route.clone(), *time));
                }
            }
            // A timeout, throttling or a server error leaves the outcome unknown, so such a response is not judged.
            What::OperationAnswered { operation, status, body, .. } if asking::is_known(*status) => {
                // This response is not the route's.
                if ExpiredRepeat::read(*status, body).is_some() {
                    return Vec::new();
                }
                let key = self.key_of(*operation);
                // A reference to a field that no response had is sent unresolved.
                let Some(sent) = self.sent.get(&key).filter(|it| !it.request.target.contains("${")) else {
                    return Vec::new();
                };
                let mut request = sent.request.clone();
                (request.status, request.response) = (*status, body_value(body));
                if sent.replacements != known.replacements() {
                    request.unreadable = Some(Skip::Restore);
                }
                let is_final_read = *operation >= INSPECTIONS_FROM;
                let options = match self.written.get(&key) {
                    Some(writing) => self.with_events(request, sent, writing, known.log()),
                    None => self.without_events(request, sent, known, is_final_read),
                };
                return options.into_iter().map(Arc::new).collect();
            }
            _ => {}
        }
        Vec::new()
    }

    /// Records a sent request. A retry keeps the window of the first attempt, unless the log was replaced in between.
    fn record_sent(&mut self, key: String, request: AnsweredRequest, known: &Known, at: Timestamp) {
        let (replacements, was_sent_to_old_log) = (known.replacements(), self.sent.contains_key(&key));
        if let Some(earlier) = self.sent.get_mut(&key).filter(|former| former.replacements == replacements) {
            let first = &mut earlier.request;
            let is_of_other_caller = self.has_programs && first.caller != request.caller;
            let is_to_other_route =
                (&first.service, &first.method, &first.target) != (&request.service, &request.method, &request.target);
            if is_of_other_caller || is_to_other_route || first.body != request.body {
                first.unreadable = Some(Skip::SharedKey);
            }
            return;
        }
        let log_end = known.log().end();
        self.sent
            .insert(key, SentRequest { request, at, log_end, replacements, was_sent_to_old_log, runs: Vec::new() });
    }

    /// Forgets the events of all requests, because the log is about to be folded again.
    pub(super) fn forget_log(&mut self) {
        (self.written, self.claimed) = Default::default();
    }

    /// Attributes events to customers' requests, by event id or by record. Takes those requests out of `records`.
    pub(super) fn claim(&mut self, events: &[Arc<Event>], records: &mut [RecordedRequest], is_brought_back: bool) {
        for event in events.iter().filter(|event| is_by_request(event)) {
            // The clients for Python and TypeScript give each event of a decision the id `SERVICE/ID/NUMBER`.
            if let Some(key) = event.id.as_str().rsplit('/').nth(1).filter(|key| self.sent.contains_key(*key)) {
                let new = || RequestWrites { first: event.position, is_brought_back, ..RequestWrites::default() };
                self.written.entry(key.to_owned()).or_insert_with(new).events.push(Arc::clone(event));
                self.claimed.insert(event.position);
            }
        }
        for record in records {
            let Some(sent) = self.sent.get(&record.idempotency_key) else { continue };
            let Some(recorded) = record.request.take_if(|recorded| sent.is_recorded_as(recorded)) else { continue };
            self.claimed.extend(recorded.events.iter().map(|event| event.position));
            let (first, events) = (record.first, recorded.events.clone());
            let writing = RequestWrites { first, events, record: Some(recorded), is_brought_back };
            self.written.insert(record.idempotency_key.clone(), writing);
        }
    }

    /// The alternatives for a request with known events. A program may make further decisions for it, under other ids.
    fn with_events(
        &self,
        mut request: AnsweredRequest,
        sent: &SentRequest,
        writing: &RequestWrites,
        log: &Log,
    ) -> Vec<AnsweredRequest> {
        (request.events, request.window) = (writing.events.clone(), Window::before(writing.first));
        // An earlier excuse is for an unknown caller, so it lapses if the record names the caller.
        let has_caller = writing.record.as_ref().is_some_and(|recorded| recorded.caller.is_some());
        request.excuse =
            if writing.is_brought_back { Some(Skip::Restore) } else { request.excuse.filter(|_| !has_caller) };
        if let Some(recorded) = &writing.record {
            (request.time, request.record) = (recorded.time, recorded.record.clone());
            request.caller = recorded.caller.clone().or(request.caller);
            request.route = recorded.route.clone().filter(|_| !self.has_programs);
        }
        let further = if self.has_programs { self.unclaimed_since(sent.log_end, log) } else { Vec::new() };
        if further.is_empty() {
            return vec![request];
        }
        let mut with_further = request.clone();
        with_further.events.extend(further);
        with_further.has_foreign_events = true;
        vec![request, with_further]
    }

    /// The alternatives for a request to which no events are attributed. `is_final` says whether it is a final read.
    fn without_events(
        &self,
        mut request: AnsweredRequest,
        sent: &SentRequest,
        known: &Known,
        is_final: bool,
    ) -> Vec<AnsweredRequest> {
        let (log, is_write) = (known.log(), !is_safe(&request.method));
        request.window = self.window_of(sent, known, is_final);
        request.route = sent.runs.first().map(|(route, _)| route.clone());
        let has_no_route = sent.runs.is_empty() && matches!(request.status, 404 | 405);
        if sent.was_sent_to_old_log && is_write && self.has_programs {
            request.excuse = Some(Skip::Restore);
        } else if self.has_update && has_no_route && !is_final {
            request.excuse = Some(Skip::FormerRelease);
        }
        let mut options = Vec::new();
        // A write that has succeeded may have made any unclaimed events, unless its route is known to have written nothing.
        if is_write && request.status < 400 && sent.runs.is_empty() {
            options = with_any_of(&request, &self.unclaimed_since(sent.log_end, log));
        }
        for (_, time) in sent.runs.iter().rev() {
            request.time = Some(*time);
            options.push(request.clone());
        }
        options.extend(sent.runs.is_empty().then_some(request));
        options
    }

    /// The positions in the log whose states the request may have seen.
    fn window_of(&self, sent: &SentRequest, known: &Known, is_final: bool) -> Window {
        let log = known.log();
        let first = if self.is_cluster && !is_final { Position::ZERO } else { sent.log_end.min(log.end()) };
        let mut window = Window::between(first, log.end());
        if is_final {
            // A periodic job may still write, and a view gets the time to follow that.
            let settled = log.entries().partition_point(|entry| entry.durable.at.0 + SETTLE_US <= sent.at.0);
            window.first_if_lagging = Some(Position(settled as u64));
        } else if known.replacements() > 0 {
            // After a restore, a view may stem from the previous log.
            window.first_if_lagging = None;
        }
        window
    }

    fn unclaimed_since(&self, start: Position, log: &Log) -> Vec<Arc<Event>> {
        let events = log.entries().iter().skip(start.0 as usize).map(|entry| &entry.event);
        events.filter(|event| is_by_request(event) && !self.claimed.contains(&event.position)).cloned().collect()
    }
}

impl SentRequest {
    /// Whether `recorded` is this request. A gateway may pass the idempotency key on to another route, and a plain `decide`
    /// records no route.
    fn is_recorded_as(&self, recorded: &AnsweredRequest) -> bool {
        let path_of = |request: &AnsweredRequest| decoded(request.path().trim_end_matches('/'));
        let is_same = recorded.method == self.request.method && path_of(recorded) == path_of(&self.request);
        is_same || recorded.unreadable.is_some() || !recorded.target.starts_with('/')
    }
}

/// Alternatives in which the request wrote all of these events, or just one group that a writer committed together.
fn with_any_of(request: &AnsweredRequest, events: &[Arc<Event>]) -> Vec<AnsweredRequest> {
    let are_together = |one: &Arc<Event>, next: &Arc<Event>| {
        let stem = |event: &Event| event.id.as_str().rsplit_once('/').map(|(stem, _)| stem.to_owned());
        (one.time, &one.source, stem(one)) == (next.time, &next.source, stem(next))
    };
    let mut options = Vec::new();
    if !events.is_empty() {
        let mut with_all = request.clone();
        (with_all.events, with_all.has_foreign_events) = (events.to_vec(), true);
        options.push(with_all);
    }
    for group in events.chunk_by(are_together) {
        let mut with_group = request.clone();
        (with_group.events, with_group.window) = (group.to_vec(), Window::before(group[0].position));
        options.push(with_group);
    }
    options
}

/// Whether a request may have written the event.
fn is_by_request(event: &Event) -> bool {
    event.causation.is_none() && !is_bookkeeping(&event.event_type) && !event.id.as_str().starts_with(timer::ID_PREFIX)
}
