//! Requests from outside: run a route, put what it emits into the log, answer once that is durable.
//!
//! A request that emits takes effect once per idempotency key, for ever: its batch carries one `RequestAnswered` event
//! with the answer, which must be the first event of a key that is derived from service, route, caller and idempotency
//! key. Of two batches for the same request, at the same instance or at two, the bus takes one; the other one is
//! `inconsistent` (or, if it is the very same, a `duplicate`), and its sender finds the answer on that key. So nothing
//! has to be remembered here, and an answer that got lost is read from the log.
//!
//! A refusal that rests on states is kept just the same, with guards on what it rests on: a copy of the request that
//! arrives late must not take effect after its sender was told "insufficient funds", and a repeated request must not be
//! told so because its first run, whose answer was on its way meanwhile, has spent them. What the handler says of the
//! request alone (a field is missing) it says again; what it says of itself (500 and above) may be asked again.
//!
//! An answer that is not kept rests on states that were compared with the bus after the request came, and that were current
//! together (see `torn`).

mod publishing;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

pub use dacapo_core::bookkeeping::REQUEST_ANSWERED;
use dacapo_core::{
    Attributes, Key, NewEvent, Position, Timestamp, Version,
    marks::instance as marks,
    recorded::Recorded,
    underway::{self, About, Doing},
    wire::{Events, Head, Publish, Read, ReadWhat},
};
use serde::{Deserialize, Serialize};

use super::{
    AnyInstance, Output, Purpose, Waiter,
    context::HandlerRun,
    decision::Batch,
    identity::rests_on,
    ids::RequestIdentity,
    queues::{Handler, Ticket},
    states::Moment,
    torn::LastReads,
};
use crate::service::{Inconsistent, Interrupt, Method, Request, Response};

/// Look-ups asked of the bus at once; further ones wait their turn here. With the reads of states they stay below what
/// a bus lets one connection ask by default.
const LOOK_UPS_OPEN_MAX: usize = 64;

pub(crate) const NEEDS_IDEMPOTENCY_KEY: &str = "this request changes something, so it needs an Idempotency-Key header: any \
    text that you do not use for another request; repeat the request with the same one if its outcome is unknown";

/// What a `RequestAnswered` event says.
#[derive(Debug, Serialize, Deserialize)]
struct RequestAnswered {
    /// Of the request's content: another content under the same key is told apart.
    hash: String,
    status: u16,
    body: String,
    /// A repeated request is answered without it.
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    request: Option<Recorded>,
}

/// How far a request is.
#[derive(Debug, Clone, PartialEq, Hash)]
enum Phase {
    /// The log is asked whether it was answered before.
    LookUp { asked: bool },
    /// The route runs, or waits for states or the view.
    Run,
    /// Its batch is to be sent, or sent and not answered.
    Publish { batch: Batch, response: Response, sent: bool },
}

impl Phase {
    fn first(identity: Option<&RequestIdentity>) -> Self {
        if identity.is_some() { Self::LookUp { asked: false } } else { Self::Run }
    }
}

/// While a request waits for its turn, a copy of it may take effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum WaitState {
    No,
    SinceLookUp,
    AndLookedUpAgain,
}

#[derive(Debug, Clone)]
struct Open {
    request: Arc<Request>,
    /// None without an idempotency key, and for a GET until it emits something.
    identity: Option<RequestIdentity>,
    /// The trace that its events belong to.
    trace: Attributes,
    came: Moment,
    deadline: Timestamp,
    phase: Phase,
    waited: WaitState,
    /// The events that were inconsistent, if the service hears of them, and what the route has answered.
    refused: Option<(Vec<NewEvent>, Response)>,
    /// The keys whose events expect a version only because of a guard. Their service counts on no refusal, so the route runs again.
    only_guarded: Vec<Key>,
    /// A person was forgotten after it was decided. The batch may hold their values, so it is not sent any more.
    predates_forgetting: bool,
    /// The bus has once had other content under the ids of its events.
    had_taken_ids: bool,
    /// How far the states must be before the route runs again.
    heads: Vec<Head>,
    /// The states that its last run read or lacked.
    needs: BTreeSet<Key>,
    failed_on: LastReads,
    responded_on: LastReads,
    /// A response that lacks only the confirmation of its states. It is sent in the place of a 503.
    unconfirmed: Option<Response>,
}

impl Open {
    fn handler(&self) -> Handler {
        Handler::Route(self.request.method, self.request.route)
    }

    /// Forgets what was found out and decided.
    fn begin_anew(&mut self) {
        self.phase = Phase::first(self.identity.as_ref());
        (self.refused, self.unconfirmed) = (None, None);
        self.heads.clear();
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Requests {
    open: BTreeMap<u64, Open>,
    /// The bus said `throttled`: nothing is published until `resume`.
    throttled: bool,
    /// Look-ups that are asked.
    look_ups: usize,
    /// Requests whose look-up waits for its turn, each after the input at which it came. Ids say nothing of that order.
    queue: BTreeSet<(u64, u64)>,
    /// Those that have ended or begun anew since the last run: their keys are free for others.
    pub(super) released: Vec<Waiter>,
    /// The id and the trace of the request that comes next.
    pub(super) next_trace: Option<(u64, Attributes)>,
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
            self.queue.remove(&(open.came.input, id));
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

    pub(super) fn due(&self) -> Option<Timestamp> {
        self.open.values().map(|open| open.deadline).min()
    }

    pub(super) fn needs(&self) -> impl Iterator<Item = &Key> {
        self.open.values().flat_map(|open| &open.needs)
    }

    pub(super) fn came(&self, id: u64) -> Option<Moment> {
        self.open.get(&id).map(|open| open.came)
    }

    pub(super) fn note_wait(&mut self, waiter: Waiter) {
        if let Waiter::Request(id) = waiter
            && let Some(open) = self.open.get_mut(&id)
        {
            open.waited = open.waited.max(WaitState::SinceLookUp);
        }
    }

    /// When a request came, what it runs, and which states it has needed.
    pub(super) fn work_of(&self, id: u64) -> Option<(Ticket, Handler, &BTreeSet<Key>)> {
        self.open.get(&id).map(|open| ((open.came.input, Waiter::Request(id)), open.handler(), &open.needs))
    }

    /// What rests on versions that are not known any more is decided anew: whether it took effect is asked of the log.
    pub(super) fn take_back(&mut self, is_known: impl Fn(&Key, Version) -> bool) {
        for (id, open) in &mut self.open {
            let decided = match &open.phase {
                Phase::Publish { batch, .. } => rests_on(&batch.events, &batch.guards, &is_known),
                Phase::LookUp { .. } | Phase::Run => true,
            };
            if !decided || open.heads.iter().any(|head| !is_known(&head.key, head.version)) {
                open.begin_anew();
                self.released.push(Waiter::Request(*id));
            }
        }
    }

    pub(super) fn note_forgetting(&mut self) {
        for open in self.open.values_mut() {
            (open.predates_forgetting, open.refused, open.unconfirmed) = (true, None, None);
        }
    }

    /// Everything is decided anew.
    pub(super) fn begin_anew(&mut self) {
        self.open.values_mut().for_each(Open::begin_anew);
    }

    /// What is open, for a digest: numbers and absolute times are left out.
    pub(super) fn content(&self) -> Vec<impl std::hash::Hash + '_> {
        self.open.values().map(|open| (&open.request, &open.phase)).collect()
    }
}

impl AnyInstance {
    pub(super) fn requested(&mut self, id: u64, request: Request) {
        assert!(!self.requests.contains(id), "request {id} came twice");
        if self.requests_from_outside() >= self.config.requests_max {
            return self.respond(id, Response::error(503, "too many requests are open; repeat the request later"));
        }
        self.open_request(id, request);
    }

    /// Each timer has a place beside these, so that no load keeps its tick out.
    pub(super) fn requests_from_outside(&self) -> usize {
        self.requests.len() - self.timers.asked().filter(|id| self.requests.contains(*id)).count()
    }

    pub(super) fn open_request(&mut self, id: u64, request: Request) {
        // A GET has no effect to look up.
        let identity = if request.method == Method::Get { None } else { RequestIdentity::of(&self.name, &request) };
        let (phase, request) = (Phase::first(identity.as_ref()), Arc::new(request));
        let came = Moment { input: self.input, at: self.now.monotonic };
        let deadline = self.now.monotonic + self.config.request_deadline;
        let (heads, needs) = (Vec::new(), BTreeSet::new());
        let trace = self.requests.next_trace.take_if(|(of, _)| *of == id).map(|(_, trace)| trace).unwrap_or_default();
        self.requests.open.insert(
            id,
            Open {
                request,
                identity,
                trace,
                came,
                deadline,
                phase,
                waited: WaitState::No,
                refused: None,
                only_guarded: Vec::new(),
                predates_forgetting: false,
                had_taken_ids: false,
                heads,
                needs,
                failed_on: LastReads::default(),
                responded_on: LastReads::default(),
                unconfirmed: None,
            },
        );
        self.runnable.push_back(Waiter::Request(id));
    }

    pub(super) fn request_gone(&mut self, id: u64) {
        self.requests.end(id);
    }

    fn respond(&mut self, id: u64, response: Response) {
        self.requests.end(id);
        if !self.timer_takes(id, &response) {
            self.outputs.push_back(Output::Respond { id, response });
        }
    }

    pub(super) fn answer_error(&mut self, id: u64, status: u16, sentence: &str) {
        let Some(open) = self.requests.open.get_mut(&id) else { return };
        let unconfirmed = open.unconfirmed.take().filter(|_| status == 503);
        self.respond(id, unconfirmed.unwrap_or_else(|| Response::error(status, sentence)));
    }

    /// Answers a request whose events cannot enter the log.
    pub(super) fn answer_refusal(&mut self, id: u64, sentence: &str) {
        self.timers.note_refusal(id);
        self.answer_error(id, 500, sentence);
    }

    /// Refuses a request that came before this input and wants what is beyond the log's end.
    pub(super) fn refuse_position(&mut self, id: u64, end: Position, input: u64) {
        let Some(open) = self.requests.open.get(&id).filter(|open| open.came.input < input) else { return };
        let Some(wanted) = open.request.at_least.filter(|wanted| *wanted > end) else { return };
        let sentence = format!(
            "Dacapo-Position is {wanted}, but the log ends at {end}: the position is of another log, such as the one before \
             a restore; repeat the request without it"
        );
        self.answer_error(id, 412, &sentence);
    }

    pub(super) fn refuse_requests(&mut self, sentence: &str) {
        let ids: Vec<u64> = self.requests.open.keys().copied().collect();
        for id in ids {
            self.answer_error(id, 503, sentence);
        }
    }

    /// Refuses the requests that have no events on their way to the log.
    pub(super) fn refuse_undecided_requests(&mut self, sentence: &str) {
        let undecided = self.requests.open.iter().filter(|(_, open)| !matches!(open.phase, Phase::Publish { .. }));
        for id in undecided.map(|(id, _)| *id).collect::<Vec<u64>>() {
            self.answer_error(id, 503, sentence);
        }
    }

    /// Does what can be done for a request now; else something will wake it.
    pub(super) fn step_request(&mut self, id: u64) {
        if self.connection.is_identifying() {
            return; // It is woken when that is known.
        }
        let up = self.connection.is_up();
        let Some(open) = self.requests.open.get_mut(&id) else { return };
        match (&mut open.phase, &open.identity) {
            (Phase::LookUp { asked: false }, _) if self.requests.look_ups >= LOOK_UPS_OPEN_MAX => {
                self.requests.queue.insert((open.came.input, id));
            }
            (Phase::LookUp { asked }, Some(identity)) if up && !*asked => {
                *asked = true;
                self.requests.look_ups += 1;
                let key = identity.key.clone();
                let request = self.questions.ask(Purpose::Answer(id), self.now.monotonic);
                self.send(Read { request, what: ReadWhat::Key { key, after: Version::ZERO, types: Vec::new() } });
            }
            (Phase::Publish { sent: false, .. }, _) if open.predates_forgetting => {
                open.begin_anew();
                self.queues.release(Waiter::Request(id));
                self.runnable.push_back(Waiter::Request(id));
            }
            (Phase::Publish { batch, sent, .. }, _) if up && !*sent && !self.requests.throttled => {
                *sent = true;
                let Batch { events, guards } = batch.clone();
                let request = self.questions.ask(Purpose::Publish(id), self.now.monotonic);
                self.send(Publish { request, events, guards });
            }
            (Phase::Run, _) => self.run_route(id),
            // It waits for an answer, for a session, or for `resume`.
            (Phase::LookUp { .. } | Phase::Publish { .. }, _) => {}
        }
    }

    fn run_route(&mut self, id: u64) {
        let Some(open) = self.requests.open.get(&id) else { return };
        let (request, came, heads) = (Arc::clone(&open.request), open.came, open.heads.clone());
        let behind = heads.iter().filter(|head| self.states.version(&head.key).is_some_and(|v| v < head.version));
        let behind: Vec<Key> = behind.map(|head| head.key.clone()).collect();
        if !behind.is_empty() {
            return behind.iter().for_each(|key| self.want(key, id));
        }
        if self.waits_to_run(Waiter::Request(id)) {
            return;
        }
        let refused = self.requests.open.get(&id).and_then(|open| open.refused.clone());
        let hears = refused.is_some();
        self.read_models.step_came = came.input;
        let about = About::Route(request.route);
        let doing = || Doing { host: self.config.name.clone(), verb: "answers", about };
        self.begin_invocation_of(&request);
        let (result, ran) = self.run(|service, context| match refused {
            Some((events, response)) => {
                let inconsistent = Inconsistent { request: &request, events: &events };
                service.inconsistent(&inconsistent, context).map(|()| response)
            }
            None => underway::calling(doing, || match self.timers.tick(id, &request) {
                Some(tick) => service.tick(&tick, context).map(|()| Response::json(200, &())),
                None => service.request(&request, context),
            }),
        });
        self.end_invocation(&ran, None);
        ran.reads.keys().for_each(|key| self.states.touch(key));
        if let Some(open) = self.requests.open.get_mut(&id) {
            open.needs = ran.reads.keys().chain(&ran.all_missing).cloned().collect();
            open.only_guarded = super::decision::only_guarded(&ran);
        }
        self.fetches.want_all(&ran.all_missing, Waiter::Request(id));
        self.end_turn(Waiter::Request(id), result.as_ref().err());
        let response = match (ran.missing.clone(), result) {
            (Some(key), _) | (None, Err(Interrupt::Missing(key))) => return self.want(&key, id),
            _ if self.waits_for_read_model(Waiter::Request(id), &ran) => return,
            _ if self.waits_for_skips(Waiter::Request(id), &ran) => return,
            _ if self.waits_its_turn(Waiter::Request(id), &ran, false) => return,
            (None, Err(Interrupt::Unread(key))) => return self.query(&key, Waiter::Request(id)),
            (None, Err(Interrupt::Behind)) => return self.view_moves(Waiter::Request(id)),
            (None, Err(Interrupt::Failed(reason))) => Response::error(500, &reason),
            (None, Ok(response)) => response,
        };
        self.queries.forget(&ran.queried);
        let at_least = ran.at_least.max(request.at_least.unwrap_or_default());
        if ran.viewed && !self.view_suffices(Waiter::Request(id), at_least) {
            return;
        }
        if (response.status < 400 || ran.despite_the_status) && !ran.emitted.is_empty() {
            return self.publish(id, ran, response);
        }
        // What was answered of events that were refused stands, even if nothing came in their place.
        if response.status < 500 && (hears || !ran.reads.is_empty()) && self.may_have_an_effect(id) {
            return self.publish(id, HandlerRun { emitted: Vec::new(), unguarded: false, ..ran }, response);
        }
        // The bus does not judge an answer that is not kept, and this one may come of what a copy did meanwhile.
        if self.may_have_an_effect(id)
            && let Some(open) = self.requests.open.get_mut(&id)
            && open.waited == WaitState::SinceLookUp
        {
            open.waited = WaitState::AndLookedUpAgain;
            return self.set_phase(id, Phase::LookUp { asked: false });
        }
        self.respond_if_current(id, came, ran, Response { position: None, ..response });
    }

    /// Sends a response that is not kept, unless the bus must first be asked about its states.
    fn respond_if_current(&mut self, id: u64, came: Moment, mut ran: HandlerRun, response: Response) {
        let mut stale: BTreeSet<Key> = ran.reads.keys().filter(|key| !self.is_fresh(key, came)).cloned().collect();
        if stale.is_empty() {
            // A run that is doubted below may still give the response.
            self.trace_unrecorded(id);
        }
        let Some(open) = self.requests.open.get_mut(&id) else { return };
        let records = std::mem::take(&mut ran.records);
        // Whoever lets states stay fresh for a time has chosen not to ask the bus.
        let confirms_responses = !self.trusts_responses && self.config.state_fresh_for.is_zero();
        if response.status == 500 && !self.trusts_failures {
            stale.extend(open.failed_on.unconfirmed(ran.reads, self.input, &self.states));
        } else if response.status < 500 && confirms_responses {
            let doubted = open.responded_on.unconfirmed_for_response(ran.guarded_reads(), self.input, &self.states);
            if stale.is_empty() && !doubted.is_empty() {
                open.unconfirmed = Some(response.clone());
            }
            stale.extend(doubted);
        }
        if stale.is_empty() {
            self.record_all(records);
            self.respond(id, response);
        }
        self.fetches.want_all(&stale, Waiter::Request(id));
    }

    pub(super) fn request_of(&self, id: u64) -> Option<&Request> {
        self.requests.open.get(&id).map(|open| &*open.request)
    }

    fn may_have_an_effect(&self, id: u64) -> bool {
        self.requests.open.get(&id).is_some_and(|open| open.identity.is_some() && open.request.method != Method::Get)
    }

    fn want(&mut self, key: &Key, id: u64) {
        if let Some(open) = self.requests.open.get_mut(&id) {
            open.needs.insert(key.clone());
        }
        self.fetches.want(key, Some(Waiter::Request(id)));
    }

    /// Whether a state was compared with the bus recently enough for a request that came then.
    pub(super) fn is_fresh(&self, key: &Key, came: Moment) -> bool {
        let window = self.config.state_fresh_for;
        self.states.get(key).and_then(|entry| entry.compared).is_some_and(|compared| {
            compared.input >= came.input || (!window.is_zero() && compared.at + window >= came.at)
        })
    }

    fn set_phase(&mut self, id: u64, phase: Phase) {
        if let Some(open) = self.requests.open.get_mut(&id) {
            open.phase = phase;
            self.runnable.push_back(Waiter::Request(id));
        }
    }

    /// What stands on a request's key: its answer, if it was answered before.
    pub(super) fn looked_up(&mut self, id: u64, page: &Events) {
        self.requests.look_ups -= 1;
        self.runnable.extend(self.requests.queue.pop_first().map(|(_, id)| Waiter::Request(id)));
        let Some(open) = self.requests.open.get(&id) else { return };
        let (Some(identity), Phase::LookUp { .. }) = (&open.identity, &open.phase) else { return };
        let Some(event) = page.events.first() else { return self.set_phase(id, Phase::Run) };
        if let Some(response) = super::forgetting::forgotten_answer(event) {
            return self.respond(id, response);
        }
        let is_same = |hash: &str| hash == identity.hash || self.is_digest_of(&open.request, hash);
        let response = match event.data.to::<RequestAnswered>() {
            Ok(answered) if event.event_type.as_str() == REQUEST_ANSWERED && is_same(&answered.hash) => {
                self.mark(marks::REQUEST_FROM_LOG);
                Response { status: answered.status, body: answered.body, position: Some(event.position) }
            }
            Ok(_) if event.event_type.as_str() == REQUEST_ANSWERED => Response::error(
                422,
                "this Idempotency-Key was used with another request; use a new one for each different request",
            ),
            _ => Response::error(500, "a foreign event stands where the answer belongs; use another Idempotency-Key"),
        };
        self.respond(id, response);
    }

    pub(super) fn resumed(&mut self) {
        self.requests.throttled = false;
        // The bus may take only the first few, and the ids of ticks would always put them last.
        self.runnable.extend(self.timers.asked().filter(|id| self.requests.waits_to_publish(*id)).map(Waiter::Request));
        self.resume_requests();
    }

    /// Everything that waits to be sent may be sent now, in the order in which it came.
    pub(super) fn resume_requests(&mut self) {
        self.runnable.extend(self.requests.open.keys().copied().map(Waiter::Request));
    }

    pub(super) fn lose_requests_session(&mut self) {
        self.requests.throttled = false;
        self.requests.look_ups = 0;
        self.requests.queue.clear();
        for open in self.requests.open.values_mut() {
            match &mut open.phase {
                Phase::LookUp { asked } => *asked = false,
                Phase::Publish { sent, .. } => *sent = false,
                Phase::Run => {}
            }
        }
    }

    pub(super) fn tick_requests(&mut self) {
        let now = self.now.monotonic;
        let late = self.requests.open.iter().filter(|(_, open)| open.deadline <= now);
        let late: Vec<(u64, bool)> =
            late.map(|(id, open)| (*id, matches!(open.phase, Phase::Publish { .. }))).collect();
        for (id, published) in late {
            let sentence = if published {
                "the bus did not answer in time: the outcome is unknown; repeat the request with the same Idempotency-Key"
            } else {
                "the bus did not answer in time; repeat the request"
            };
            self.answer_error(id, 503, sentence);
        }
    }
}
