//! Handles HTTP requests: runs the route, publishes the events that it emits, and responds once they are durable.
//!
//! A request that emits events takes effect once per idempotency key, for ever. Its batch carries a `RequestAnswered`
//! event with the response. That must be the first event of a key derived from service, route, caller and idempotency key.
//! Of two batches for the same request, even from two instances, the bus accepts one. The other is `inconsistent` (or a
//! `duplicate`, if identical), and its sender reads the response from that key. So the instance need remember nothing,
//! and a lost response is read from the log. Once its record has expired, any request under that key gets 409.
//!
//! A refusal that depends on states is stored too, with guards on those states. Otherwise a late copy of the request could
//! take effect after the client was told "insufficient funds". Or a retry could be refused because its own first attempt,
//! whose response was still in transit, has spent the funds. Two kinds of response are not stored: one that depends only on
//! the request (a field is missing), as it will be the same again, and a server error (500 and above), which may be retried.
//!
//! A response that is not stored must be based on states that were compared with the bus after the request arrived, and
//! that all hold at one position of the log (see `snapshots`).

mod publishing;
mod repeats;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

pub use dacapo_core::bookkeeping::REQUEST_ANSWERED;
use dacapo_core::{
    Key, NewEvent, Position, Timestamp, Version,
    underway::{self, About, Doing},
    wire::{Events, Head, Publish, Read, ReadWhat},
};

pub use self::repeats::RequestHeaders;
use super::{
    AnyInstance, Output, Purpose, Waiter,
    context::{HandlerRun, Step},
    decision::Batch,
    identity::demands_known,
    ids::RequestIdentity,
    queues::{Handler, Ticket},
    snapshots::BusCheck,
    states::Moment,
};
use crate::service::{Inconsistent, Interrupt, Method, Request, Response};

/// At most this many look-ups of stored responses are sent to the bus at once; the others are queued. Together with the
/// reads of states, this stays below the bus's default limit for one connection.
const LOOK_UPS_OPEN_MAX: usize = 64;

pub(crate) const NEEDS_IDEMPOTENCY_KEY: &str = "this request changes something, so it needs an Idempotency-Key header: any \
    text that you do not use for another request; repeat the request with the same one if its outcome is unknown";

/// How far the handling of a request has got.
#[derive(Debug, Clone, PartialEq, Hash)]
enum Phase {
    /// The log is searched for a stored response to the request.
    LookUp { sent: bool },
    /// The route runs, or waits for states or the view.
    Run,
    /// The request's batch waits to be sent, or for the bus's answer.
    Publish { batch: Batch, response: Response, sent: bool },
}

impl Phase {
    fn initial(identity: Option<&RequestIdentity>) -> Self {
        if identity.is_some() { Self::LookUp { sent: false } } else { Self::Run }
    }
}

/// Whether a request has waited for its turn. Meanwhile a copy of it may take effect, so the look-up may be repeated, once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum WaitState {
    NeverWaited,
    WaitedSinceLookUp,
    LookedUpAgain,
}

#[derive(Debug, Clone)]
struct OpenRequest {
    request: Arc<Request>,
    /// None without an idempotency key, and for a GET until it emits something.
    identity: Option<RequestIdentity>,
    headers: RequestHeaders,
    arrival: Moment,
    deadline: Timestamp,
    phase: Phase,
    waited: WaitState,
    /// The events that the bus refused as inconsistent, with the route's response. Set only if the service handles that.
    refused: Option<(Vec<NewEvent>, Response)>,
    /// The keys whose events expect a version only because of a guard. The service expects no refusal, so the route reruns.
    only_guarded: Vec<Key>,
    /// A person was forgotten after the route ran. The batch may hold that person's values, so it is not sent any more.
    predates_forgetting: bool,
    /// The bus has reported once that the ids of this request's events are taken by events with other content.
    had_taken_ids: bool,
    /// The versions that the states must reach before the route runs again.
    awaited_heads: Vec<Head>,
    /// The keys of the states that its last run read or lacked.
    needed_keys: BTreeSet<Key>,
    /// How often a key has changed before its batch arrived, and the latest such key.
    conflicts: Option<(u32, Key)>,
}

impl OpenRequest {
    fn handler(&self) -> Handler {
        Handler::Route(self.request.method, self.request.route)
    }

    /// Discards what was looked up and decided, and returns to the first phase.
    fn restart(&mut self) {
        self.phase = Phase::initial(self.identity.as_ref());
        self.refused = None;
        self.awaited_heads.clear();
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Requests {
    open: BTreeMap<u64, OpenRequest>,
    /// The bus said `throttled`: nothing is published until `resume`.
    throttled: bool,
    /// The number of look-ups that the bus has not answered yet.
    look_ups: usize,
    /// The requests that wait to send their look-up, as (number of the input that brought it, id). Ids are not in that order.
    queue: BTreeSet<(u64, u64)>,
    /// The requests that have ended or restarted since the last run. Their keys are free for others.
    pub(super) released: Vec<Waiter>,
    /// The id and the headers of the request that comes next.
    pub(super) next_headers: Option<(u64, RequestHeaders)>,
    has_warned_of_replacement: bool,
    has_warned_of_bus: bool,
}

impl Requests {
    pub(super) fn len(&self) -> usize {
        self.open.len()
    }

    pub(super) fn contains(&self, id: u64) -> bool {
        self.open.contains_key(&id)
    }

    fn waits_to_publish(&self, id: u64) -> bool {
        self.open.get(&id).is_some_and(|open| matches!(open.phase, Phase::Publish { sent: false, .. }))
    }

    fn end(&mut self, id: u64) {
        if let Some(open) = self.open.remove(&id) {
            self.queue.remove(&(open.arrival.input, id));
        }
        self.released.push(Waiter::Request(id));
    }

    pub(super) fn check_invariants(&self) {
        assert!(self.look_ups <= LOOK_UPS_OPEN_MAX, "{} look-ups are open", self.look_ups);
        assert!(self.queue.iter().all(|(_, id)| self.open.contains_key(id)), "a request that has ended waits its turn");
        assert!(
            self.queue.is_empty() || self.look_ups > 0,
            "look-ups wait, and none is open whose end would wake them"
        );
    }

    pub(super) fn next_deadline(&self) -> Option<Timestamp> {
        self.open.values().map(|open| open.deadline).min()
    }

    pub(super) fn needed_keys(&self) -> impl Iterator<Item = &Key> {
        self.open.values().flat_map(|open| &open.needed_keys)
    }

    pub(super) fn arrival(&self, id: u64) -> Option<Moment> {
        self.open.get(&id).map(|open| open.arrival)
    }

    pub(super) fn record_wait(&mut self, waiter: Waiter) {
        if let Waiter::Request(id) = waiter
            && let Some(open) = self.open.get_mut(&id)
            && open.waited == WaitState::NeverWaited
        {
            open.waited = WaitState::WaitedSinceLookUp;
        }
    }

    /// Returns a request's ticket (its position in the order of arrival), its handler, and the keys that it has needed.
    pub(super) fn work_of(&self, id: u64) -> Option<(Ticket, Handler, &BTreeSet<Key>)> {
        self.open.get(&id).map(|open| ((open.arrival.input, Waiter::Request(id)), open.handler(), &open.needed_keys))
    }

    /// Restarts the requests that depend on versions which are no longer known. The log then shows whether they took effect.
    pub(super) fn restart_invalidated(&mut self, is_known: impl Fn(&Key, Version) -> bool) {
        for (id, open) in &mut self.open {
            let is_valid = match &open.phase {
                Phase::Publish { batch, .. } => demands_known(&batch.events, &batch.guards, &is_known),
                Phase::LookUp { .. } | Phase::Run => true,
            };
            if !is_valid || open.awaited_heads.iter().any(|head| !is_known(&head.key, head.version)) {
                open.restart();
                self.released.push(Waiter::Request(*id));
            }
        }
    }

    pub(super) fn record_forgetting(&mut self) {
        for open in self.open.values_mut() {
            open.predates_forgetting = true;
            open.refused = None;
        }
    }

    pub(super) fn restart_all(&mut self) {
        self.open.values_mut().for_each(OpenRequest::restart);
    }

    /// Returns the open requests for a digest, without ids and absolute times.
    pub(super) fn digest_content(&self) -> Vec<impl std::hash::Hash + '_> {
        self.open.values().map(|open| (&open.request, &open.phase)).collect()
    }
}

impl AnyInstance {
    pub(super) fn on_request(&mut self, id: u64, request: Request) {
        assert!(!self.requests.contains(id), "request {id} came twice");
        if self.external_request_count() >= self.config.requests_max {
            return self.respond(id, Response::error(503, "too many requests are open; repeat the request later"));
        }
        self.open_request(id, request);
    }

    /// Counts the open requests without the ticks of timers. Ticks are exempt from the limit, so load cannot keep them out.
    pub(super) fn external_request_count(&self) -> usize {
        self.requests.len() - self.timers.asked().filter(|id| self.requests.contains(*id)).count()
    }

    pub(super) fn open_request(&mut self, id: u64, request: Request) {
        // A GET has no effect to look up.
        let identity = if request.method == Method::Get { None } else { RequestIdentity::of(&self.name, &request) };
        let phase = Phase::initial(identity.as_ref());
        let request = Arc::new(request);
        let arrival = Moment { input: self.input, at: self.now.monotonic };
        let deadline = self.now.monotonic + self.config.request_deadline;
        let (awaited_heads, needed_keys) = (Vec::new(), BTreeSet::new());
        let own_headers = self.requests.next_headers.take_if(|(next_id, _)| *next_id == id);
        let headers = own_headers.map_or_default(|(_, headers)| headers);
        self.warn_if_users_are_not_kept(&headers);
        self.requests.open.insert(
            id,
            OpenRequest {
                request,
                identity,
                headers,
                arrival,
                deadline,
                phase,
                waited: WaitState::NeverWaited,
                refused: None,
                only_guarded: Vec::new(),
                predates_forgetting: false,
                had_taken_ids: false,
                awaited_heads,
                needed_keys,
                conflicts: None,
            },
        );
        self.runnable.push_back(Waiter::Request(id));
    }

    pub(super) fn on_request_gone(&mut self, id: u64) {
        self.requests.end(id);
    }

    fn respond(&mut self, id: u64, response: Response) {
        self.respond_as(id, response, false);
    }

    fn respond_as(&mut self, id: u64, response: Response, is_repeat: bool) {
        self.requests.end(id);
        if !self.take_tick_response(id, &response) {
            self.outputs.push_back(Output::Respond { id, response, is_repeat });
        }
    }

    pub(super) fn respond_error(&mut self, id: u64, status: u16, message: &str) {
        if self.requests.contains(id) {
            self.respond(id, Response::error(status, message));
        }
    }

    /// Responds to a request whose events cannot enter the log.
    pub(super) fn answer_refusal(&mut self, id: u64, message: &str) {
        self.timers.record_refusal(id);
        self.respond_error(id, 500, message);
    }

    /// Refuses a request that arrived before `input` and demands a position beyond the `end` of the log.
    pub(super) fn refuse_position(&mut self, id: u64, end: Position, input: u64) {
        let Some(open) = self.requests.open.get(&id).filter(|open| open.arrival.input < input) else { return };
        let Some(wanted) = open.request.at_least.filter(|wanted| *wanted > end) else { return };
        let message = format!(
            "Dacapo-Position is {wanted}, but the log ends at {end}: the position is of another log, such as the one before \
             a restore; repeat the request without it"
        );
        self.respond_error(id, 412, &message);
    }

    pub(super) fn refuse_requests(&mut self, message: &str) {
        let ids: Vec<u64> = self.requests.open.keys().copied().collect();
        for id in ids {
            self.respond_error(id, 503, message);
        }
    }

    /// Refuses the requests that have no events on their way to the log.
    pub(super) fn refuse_undecided_requests(&mut self, message: &str) {
        let undecided = self.requests.open.iter().filter(|(_, open)| !matches!(open.phase, Phase::Publish { .. }));
        for id in undecided.map(|(id, _)| *id).collect::<Vec<u64>>() {
            self.respond_error(id, 503, message);
        }
    }

    /// Advances a request as far as is possible now. If it must wait, it is woken later.
    pub(super) fn step_request(&mut self, id: u64) {
        // Nothing happens until it is known which log the session has. The request is woken then.
        if self.connection.is_identifying() {
            return;
        }
        let is_up = self.connection.is_up();
        let Some(open) = self.requests.open.get_mut(&id) else { return };
        match (&mut open.phase, &open.identity) {
            (Phase::LookUp { sent: false }, _) if self.requests.look_ups >= LOOK_UPS_OPEN_MAX => {
                self.requests.queue.insert((open.arrival.input, id));
            }
            (Phase::LookUp { sent }, Some(identity)) if is_up && !*sent => {
                *sent = true;
                self.requests.look_ups += 1;
                let key = identity.key.clone();
                let request = self.questions.ask(Purpose::Answer(id), self.now.monotonic);
                self.send(Read { request, what: ReadWhat::Key { key, after: Version::ZERO, types: Vec::new() } });
            }
            (Phase::Publish { sent: false, .. }, _) if open.predates_forgetting => {
                open.restart();
                self.queues.release(Waiter::Request(id));
                self.runnable.push_back(Waiter::Request(id));
            }
            (Phase::Publish { batch, sent, .. }, _) if is_up && !*sent && !self.requests.throttled => {
                *sent = true;
                let Batch { events, guards, only } = batch.clone();
                let request = self.questions.ask(Purpose::Publish(id), self.now.monotonic);
                self.send(Publish { request, events, guards, only });
            }
            (Phase::Run, _) => self.run_route(id),
            // It waits for an answer, for a session, or for `resume`.
            (Phase::LookUp { .. } | Phase::Publish { .. }, _) => {}
        }
    }

    /// Runs the request's code. Then the request waits for what the run has lacked, publishes, or responds.
    fn run_route(&mut self, id: u64) {
        let Some(open) = self.requests.open.get(&id) else { return };
        let (request, arrival, heads) = (Arc::clone(&open.request), open.arrival, open.awaited_heads.clone());
        let behind = heads.iter().filter(|head| self.states.version(&head.key).is_some_and(|v| v < head.version));
        let behind: Vec<Key> = behind.map(|head| head.key.clone()).collect();
        if !behind.is_empty() {
            return behind.iter().for_each(|key| self.await_state(key, id));
        }
        if self.must_wait_to_run(Waiter::Request(id)) {
            return;
        }
        // After a refusal, the service's `inconsistent` runs instead of the route, and the route's response is kept.
        let refused = self.requests.open.get(&id).and_then(|open| open.refused.clone());
        self.step = Step { waiter: Some(Waiter::Request(id)), arrival };
        let about = About::Route(request.route);
        let activity = || Doing { host: self.config.name.clone(), verb: "answers", about };
        self.begin_route_invocation(&request);
        let (result, mut ran) = self.run_code(|service, context| match &refused {
            Some((events, response)) => {
                let inconsistent = Inconsistent { request: &request, events };
                service.inconsistent(&inconsistent, context).map(|()| response.clone())
            }
            None => underway::calling(activity, || match self.timers.tick(id, &request) {
                Some(tick) => service.tick(&tick, context).map(|()| Response::json(200, &())),
                None => service.request(&request, context),
            }),
        });
        self.end_invocation(&ran, None);
        let is_stored = result.as_ref().is_ok_and(|response| self.is_stored(id, &ran, response));
        self.confirm_route(&result, is_stored, &mut ran);
        self.close_snapshot_unless_needed(&ran.missing);
        ran.reads.keys().for_each(|key| self.states.touch(key));
        if let Some(open) = self.requests.open.get_mut(&id) {
            open.needed_keys = ran.reads.keys().chain(&ran.missing).cloned().collect();
            open.only_guarded = super::decision::only_guarded(&ran);
        }
        self.fetches.want_all(&ran.missing, Waiter::Request(id));
        self.end_turn(Waiter::Request(id), &ran, result.as_ref().err());
        let is_unreplaced = result.is_ok() && refused.is_some_and(|(events, _)| !emits_again(&ran, &events));
        let at_least = ran.at_least.max(request.at_least.unwrap_or_default());
        // A run that has lacked something is void. Each `waits_` function that returns `true` sees to it that the request is woken.
        let response = match result {
            Err(Interrupt::Missing(_)) => return,
            _ if !ran.missing.is_empty() => return,
            _ if self.waits_for_read_model(Waiter::Request(id), &ran) => return,
            _ if self.waits_for_skips(Waiter::Request(id), &ran) => return,
            _ if self.waits_its_turn(Waiter::Request(id), &ran, false) => return,
            Err(Interrupt::Unread(key)) => return self.want_events(&key, Waiter::Request(id)),
            Err(Interrupt::Behind) if ran.awaits_probe && self.waits_for_view(Waiter::Request(id), &ran, at_least) => {
                return;
            }
            Err(Interrupt::Behind) => return self.await_view_advance(Waiter::Request(id)),
            Err(Interrupt::Failed(reason)) if ran.needs_dropped_type() => {
                self.queries.forget(&ran.queried);
                return self.respond(id, Response::error(503, &reason));
            }
            Err(Interrupt::Failed(reason)) => Response::error(500, &reason),
            Ok(response) => response,
        };
        self.queries.forget(&ran.queried);
        // Without the refused events, the route's response would report what has not happened.
        if is_unreplaced {
            if !ran.emitted.is_empty() && !std::mem::replace(&mut self.requests.has_warned_of_replacement, true) {
                tracing::warn!(
                    route = request.route,
                    "what was sent in place of a route's refused events is dropped, since it lacks them, and the route runs \
                     again; let the route decide what a conflict leads to"
                );
            }
            self.requests.open.entry(id).and_modify(|open| open.refused = None);
            return self.runnable.push_back(Waiter::Request(id));
        }
        if self.waits_for_view(Waiter::Request(id), &ran, at_least) {
            return;
        }
        if keeps_events(&ran, &response) {
            return self.publish(id, ran, response);
        }
        if is_stored {
            return self.publish(id, HandlerRun { emitted: Vec::new(), unguarded: false, ..ran }, response);
        }
        // The bus does not check a response that is not stored. It may result from a copy's effect, so look up once more.
        if self.may_have_an_effect(id)
            && let Some(open) = self.requests.open.get_mut(&id)
            && open.waited == WaitState::WaitedSinceLookUp
        {
            open.waited = WaitState::LookedUpAgain;
            return self.set_phase(id, Phase::LookUp { sent: false });
        }
        self.trace_unrecorded(id);
        self.record_all(ran.records);
        self.respond(id, Response { position: None, ..response });
    }

    /// Whether a response enters the log: with its events, or without any because it depends on states.
    fn is_stored(&self, id: u64, ran: &HandlerRun, response: &Response) -> bool {
        keeps_events(ran, response) || (response.status < 500 && !ran.reads.is_empty() && self.may_have_an_effect(id))
    }

    /// Makes a finished run void if the bus must first confirm states that no guard will check.
    fn confirm_route(&mut self, result: &Result<Response, Interrupt>, is_stored: bool, ran: &mut HandlerRun) {
        let has_failed = matches!(result, Err(Interrupt::Failed(_))) && !ran.needs_dropped_type();
        if ran.missing.is_empty() && (result.is_ok() || has_failed) {
            ran.missing = self.unconfirmed(ran, if is_stored { BusCheck::Guards } else { BusCheck::Nothing }, None);
        }
    }

    pub(super) fn request_of(&self, id: u64) -> Option<&Request> {
        self.requests.open.get(&id).map(|open| &*open.request)
    }

    fn may_have_an_effect(&self, id: u64) -> bool {
        self.requests.open.get(&id).is_some_and(|open| open.identity.is_some() && open.request.method != Method::Get)
    }

    fn await_state(&mut self, key: &Key, id: u64) {
        if let Some(open) = self.requests.open.get_mut(&id) {
            open.needed_keys.insert(key.clone());
        }
        self.fetches.want(key, Some(Waiter::Request(id)));
    }

    fn set_phase(&mut self, id: u64, phase: Phase) {
        if let Some(open) = self.requests.open.get_mut(&id) {
            open.phase = phase;
            self.runnable.push_back(Waiter::Request(id));
        }
    }

    /// Handles the result of a look-up. The page holds the stored response, if the request was handled before.
    pub(super) fn on_look_up_result(&mut self, id: u64, page: &Events) {
        self.requests.look_ups -= 1;
        self.runnable.extend(self.requests.queue.pop_first().map(|(_, id)| Waiter::Request(id)));
        let Some(open) = self.requests.open.get(&id) else { return };
        match (&open.phase, page.events.first()) {
            (Phase::LookUp { .. }, Some(record)) => self.respond_from_log(id, record),
            (Phase::LookUp { .. }, None) => self.set_phase(id, Phase::Run),
            _ => {}
        }
    }

    pub(super) fn on_throttle_lifted(&mut self) {
        self.requests.throttled = false;
        // Ticks go first: the bus may accept only a few batches, and the order of ids would always put ticks last.
        self.runnable.extend(self.timers.asked().filter(|id| self.requests.waits_to_publish(*id)).map(Waiter::Request));
        self.resume_requests();
    }

    /// Wakes all open requests in the order of their arrival, so that they send what has been waiting.
    pub(super) fn resume_requests(&mut self) {
        self.runnable.extend(self.requests.open.keys().copied().map(Waiter::Request));
    }

    pub(super) fn lose_requests_session(&mut self) {
        self.requests.throttled = false;
        self.requests.look_ups = 0;
        self.requests.queue.clear();
        for open in self.requests.open.values_mut() {
            match &mut open.phase {
                Phase::LookUp { sent } | Phase::Publish { sent, .. } => *sent = false,
                Phase::Run => {}
            }
        }
    }

    pub(super) fn expire_requests(&mut self) {
        let now = self.now.monotonic;
        let late = self.requests.open.iter().filter(|(_, open)| open.deadline <= now);
        let late: Vec<(u64, String)> = late.map(|(id, open)| (*id, self.why_late(*id, open))).collect();
        for (id, message) in late {
            self.respond_error(id, 503, &message);
        }
    }

    fn why_late(&self, id: u64, open: &OpenRequest) -> String {
        let conflicts = open.conflicts.as_ref().map_or_default(|(count, key)| {
            format!("; it has run again {count} times since keys that it guards have changed, last {key}")
        });
        if matches!(open.phase, Phase::Publish { .. }) {
            return format!(
                "the bus did not answer in time{conflicts}: the outcome is unknown; repeat the request with the same \
                 Idempotency-Key"
            );
        }
        format!("the request has waited too long for {}{conflicts}; repeat it", self.awaited_by(Waiter::Request(id)))
    }
}

/// Whether a run has emitted each of these events, in their order, and perhaps others.
fn emits_again(ran: &HandlerRun, refused: &[NewEvent]) -> bool {
    let mut emitted = ran.emitted.iter();
    refused.iter().all(|event| {
        emitted.any(|it| it.event_type == event.event_type && it.key == event.key && it.data == event.data)
    })
}

/// A refusal drops the events of its run, unless the run says otherwise.
fn keeps_events(ran: &HandlerRun, response: &Response) -> bool {
    (response.status < 400 || ran.emits_on_refusal) && !ran.emitted.is_empty()
}
