//! The machine that makes the calls of one service to one outside.
//!
//! To the bus it is a service of its own, which takes the requested calls. It keeps each delivery while it calls, and
//! completes it with the outcome. So lanes give calls their order, their one owner and their way through crashes, and
//! an outside that is down holds up neither the service nor its other outsides.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use dacapo_core::{
    Event, EventId, EventType, Key, Now, Position, ServiceName, Timestamp, call::CallRequest, digest::digest_of,
    personal::FORGOTTEN, trace::What, wire::FromBus,
};

use super::call::{Call, Outcome, Requested, type_of};
use crate::{
    instance::{Context, Input, Instance, InstanceConfig, Machine, Output, facts::FACT},
    service::{Interrupt, Route, Service},
};

/// The first and the longest pause between two attempts. The second half of each is jitter.
const PAUSE_FIRST: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// How long a courier that is asked to end waits for answers, so that a release seldom repeats a call.
const DRAIN_DEADLINE: Duration = Duration::from_secs(2);

/// Attempts that a call has left once its transport [hurries](Transport::hurries).
const HURRIED_ATTEMPTS_MAX: u32 = 8;

/// Outcomes that are kept for events that are delivered again: the most credit that a bus gives by default.
const OUTCOMES_MAX: usize = 1_024;

/// Why an outside cannot be called at all.
#[derive(Debug, thiserror::Error)]
#[error("the outside {name}: {why}")]
pub struct OutsideError {
    name: String,
    why: String,
}

impl OutsideError {
    pub(crate) fn new(name: &str, why: impl Into<String>) -> Self {
        Self { name: name.to_owned(), why: why.into() }
    }
}

/// The name under which the bus knows a courier: `orders.payments`.
pub fn courier_name(service: &ServiceName, outside: &ServiceName) -> Result<ServiceName, OutsideError> {
    ServiceName::new(format!("{service}.{outside}"))
        .map_err(|error| OutsideError::new(outside.as_str(), format!("with {service} before it, {error}")))
}

/// How requests reach an outside: over HTTP, or in a simulation.
pub trait Transport: Clone + Send + 'static {
    /// Begins an attempt.
    fn send(&mut self, now: Now, attempt: Attempt);
    /// The next thing that has happened by now.
    fn poll(&mut self, now: Now) -> Option<Heard>;
    /// When something happens next, if that is known.
    fn due(&self) -> Option<Timestamp> {
        None
    }
    /// Whether calls are to end soon, whatever their deadlines: a simulated run is nearly over.
    fn hurries(&self) -> bool {
        false
    }
}

/// One attempt at a call.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Attempt {
    /// Unique in the life of the courier.
    pub id: u64,
    /// Within its call, from 1.
    pub number: u32,
    /// The event that asks for the call.
    pub event: Arc<Event>,
    /// What is sent.
    pub request: CallRequest,
    /// A later answer is not wanted.
    pub timeout: Duration,
}

/// What a [`Transport`] tells.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum Heard {
    /// The attempt with this id has ended: its answer, or why there is none.
    Ended(u64, Result<Reply, String>),
    /// The attempt with this id has its status, and the pause that `Retry-After` asks for. The status counts, whatever
    /// becomes of the body.
    Status(u64, u16, Duration),
    /// That attempt has ended with this body.
    Body(u64, Body),
    /// For the trace.
    Record(What),
}

/// What came behind a status.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Body {
    /// A text.
    Text(String),
    /// No text; with the reason, if it was meant to be decoded.
    Bytes(Vec<u8>, Option<String>),
    /// Nothing that could be kept, and why.
    Missing(String),
}

/// An answer of an outside.
#[derive(Debug, Clone)]
pub struct Reply {
    /// The HTTP status.
    pub status: u16,
    /// The body.
    pub body: String,
    /// The header `Retry-After`.
    pub retry_after: Duration,
}

/// Makes the calls of one service to one outside. [`ServiceRunner`](crate::ServiceRunner) and the simulator start one
/// beside each instance.
#[derive(Clone)]
pub struct Courier<T> {
    instance: Instance<Answering>,
    transport: T,
    open: BTreeMap<Position, Open>,
    attempts: u64,
    records: Vec<What>,
    /// It was asked to end, and does so by then.
    ends_at: Option<Timestamp>,
}

/// A call that is being made.
#[derive(Debug, Clone)]
struct Open {
    event: Arc<Event>,
    call: Call,
    deadline: Timestamp,
    attempts: u32,
    hurried_attempts: u32,
    /// The attempt under way.
    attempt: Option<u64>,
    /// Its status and the pause that it asks for, once they are in.
    status: Option<(u16, Duration)>,
    /// When that is given up, or else when the next begins.
    due: Timestamp,
}

impl<T: Transport> Courier<T> {
    /// A courier that has not started.
    ///
    /// # Panics
    /// When the two names make no [`courier_name`].
    pub fn new(service: &ServiceName, outside: &ServiceName, transport: T, config: InstanceConfig) -> Self {
        let name = courier_name(service, outside).unwrap_or_else(|error| panic!("{error}"));
        let answering = Answering { name, takes: type_of(service, outside), outcomes: BTreeMap::new() };
        let instance = Instance::new(answering, config);
        Self { instance, transport, open: BTreeMap::new(), attempts: 0, records: Vec::new(), ends_at: None }
    }

    /// Calls begin and end with their deliveries. An attempt under way is waited for, since its event may come again.
    fn follow_deliveries(&mut self, now: Now) {
        let deferred: BTreeMap<Position, &Arc<Event>> = self.instance.deferred().map(|it| (it.position, it)).collect();
        self.open.retain(|at, open| deferred.get(at).map_or(open.attempt.is_some(), |event| event.id == open.event.id));
        for (position, event) in deferred {
            self.open.entry(position).or_insert_with(|| Open::of(event, now));
        }
    }

    fn hear(&mut self, now: Now) {
        while let Some(heard) = self.transport.poll(now) {
            match heard {
                Heard::Record(what) => self.records.insert(0, what),
                Heard::Ended(attempt, Ok(Reply { status, body, retry_after })) => {
                    self.answered(attempt, (status, retry_after));
                    self.ended(now, attempt, Body::Text(body));
                }
                Heard::Ended(attempt, Err(why)) => self.ended(now, attempt, Body::Missing(why)),
                Heard::Status(attempt, status, retry_after) => self.answered(attempt, (status, retry_after)),
                Heard::Body(attempt, body) => self.ended(now, attempt, body),
            }
        }
        let late = self.open.values().filter(|open| open.due <= now.monotonic);
        let why = |open: &Open| {
            format!(
                "no {} within {} ms",
                if open.status.is_some() { "whole body" } else { "answer" },
                open.call.timeout_ms
            )
        };
        let late: Vec<(u64, String)> = late.filter_map(|open| Some((open.attempt?, why(open)))).collect();
        for (attempt, why) in late {
            self.ended(now, attempt, Body::Missing(why));
        }
    }

    fn answered(&mut self, attempt: u64, status: (u16, Duration)) {
        if let Some(open) = self.open.values_mut().find(|open| open.attempt == Some(attempt)) {
            open.status = Some(status);
        }
    }

    fn ended(&mut self, now: Now, attempt: u64, body: Body) {
        let Some(open) = self.open.values_mut().find(|open| open.attempt == Some(attempt)) else { return };
        let Some(outcome) = open.ended(now.monotonic, body) else { return };
        let (position, id) = (open.event.position, open.event.id.clone());
        self.open.remove(&position);
        let outcomes = &mut self.instance.service_mut().outcomes;
        if outcomes.len() >= OUTCOMES_MAX {
            outcomes.pop_first();
        }
        outcomes.insert(position, (id, outcome));
        self.instance.go_on(position);
    }

    fn begin_attempts(&mut self, now: Now) {
        let hurries = self.transport.hurries();
        for open in self.open.values_mut().filter(|it| it.attempt.is_none() && (hurries || it.due <= now.monotonic)) {
            self.attempts += 1;
            open.attempts += 1;
            open.hurried_attempts += u32::from(hurries);
            let timeout = Duration::from_millis(open.call.timeout_ms);
            (open.attempt, open.due) = (Some(self.attempts), now.monotonic + timeout);
            let (event, request) = (Arc::clone(&open.event), open.call.request.clone());
            self.transport.send(now, Attempt { id: self.attempts, number: open.attempts, event, request, timeout });
        }
    }
}

impl Open {
    fn of(event: &Arc<Event>, now: Now) -> Self {
        let Requested { mut call, .. } = event.data.to().expect("it was read before it was deferred");
        if call.request.idempotency_key.is_empty() {
            // Providers allow 45 characters or more; an id may have 256.
            let own = || format!("{:016x}{:016x}", digest_of(1, &event.id), digest_of(2, &event.id));
            call.request.idempotency_key = event.attributes.get(FACT).map_or_else(own, str::to_owned);
        }
        // The wall clock is asked once. If it is wrong, the deadline is still between now and its whole length.
        let passed = Duration::from_micros(now.wall.0.saturating_sub(event.time.0));
        let deadline = now.monotonic + Duration::from_millis(call.deadline_ms).saturating_sub(passed);
        let event = Arc::clone(event);
        Self {
            event,
            call,
            deadline,
            attempts: 0,
            hurried_attempts: 0,
            attempt: None,
            status: None,
            due: now.monotonic,
        }
    }

    /// Takes the end of an attempt; the outcome, unless there is to be another.
    fn ended(&mut self, now: Timestamp, body: Body) -> Option<Outcome> {
        self.attempt = None;
        let outcome = |status, body| Some(Outcome::of(status, body, self.call.about.clone()));
        let (why, at_least) = match (self.status.take(), body) {
            (Some((status, _)), body) if self.call.is_final(status) => return outcome(Some(status), body),
            (Some((status, retry_after)), _) => (format!("status {status}"), retry_after),
            (None, Body::Missing(why)) => (why, Duration::ZERO),
            (None, _) => ("a body without a status".to_owned(), Duration::ZERO),
        };
        let half = PAUSE_FIRST.saturating_mul(1 << (self.attempts - 1).min(20)).min(PAUSE_MAX) / 2;
        let jitter_ms = digest_of(0, &(&self.event.key, self.attempts)) % (half.as_millis() as u64 + 1);
        let (pause, left) = (half + Duration::from_millis(jitter_ms), self.deadline.since(now));
        let (outside, key, attempt) = (self.call.to.as_str(), self.event.key.as_str(), self.attempts);
        if left <= at_least || self.hurried_attempts >= HURRIED_ATTEMPTS_MAX {
            tracing::error!(outside, key, attempt, "a call failed, and its deadline allows no other attempt: {why}");
            return outcome(None, Body::Missing(format!("no final answer before the deadline; last: {why}")));
        }
        let pause = pause.clamp(at_least, left);
        tracing::warn!(outside, key, attempt, "a call failed, and is repeated in {} ms: {why}", pause.as_millis());
        self.due = now + pause;
        None
    }
}

impl<T: Transport> Machine for Courier<T> {
    fn handle_input(&mut self, now: Now, input: Input) {
        if let Input::Frame(FromBus::Completed(completed)) = &input {
            self.instance.service_mut().outcomes.remove(&completed.position);
        }
        if input == Input::Shutdown {
            self.ends_at.get_or_insert(now.monotonic + DRAIN_DEADLINE);
        } else {
            self.instance.handle_input(now, input);
        }
        self.hear(now);
        self.follow_deliveries(now);
        let Some(ends_at) = self.ends_at else { return self.begin_attempts(now) };
        self.open.retain(|_, open| open.attempt.is_some() && now.monotonic < ends_at);
        if self.open.is_empty() {
            self.ends_at = None;
            self.instance.handle_input(now, Input::Shutdown);
        }
    }

    fn poll_output(&mut self) -> Option<Output> {
        self.records.pop().map(Output::Record).or_else(|| self.instance.poll_output())
    }

    fn poll_timeout(&self) -> Option<Timestamp> {
        let others = [self.instance.poll_timeout(), self.transport.due(), self.ends_at];
        self.open.values().map(|open| open.due).chain(others.into_iter().flatten()).min()
    }

    fn routes(&self) -> Vec<Route> {
        Vec::new()
    }

    fn incarnation(&self) -> u64 {
        self.instance.incarnation()
    }

    fn logs_replaced(&self) -> u64 {
        self.instance.logs_replaced()
    }

    fn check_invariants(&self) {
        self.instance.check_invariants();
        let is_open = |event: &Arc<Event>| self.open.contains_key(&event.position);
        assert!(self.ends_at.is_some() || self.instance.deferred().all(is_open), "a delivery waits for no call");
    }

    fn digest(&self) -> u64 {
        let open = self.open.iter().map(|(position, open)| (position, open.attempts, open.attempt.is_some()));
        digest_of(self.instance.digest(), &open.collect::<Vec<_>>())
    }

    fn boxed_clone(&self) -> Box<dyn Machine> {
        Box::new(self.clone())
    }
}

/// The courier as the bus sees it.
#[derive(Clone)]
struct Answering {
    name: ServiceName,
    takes: EventType,
    /// With the id of the event that asked, since a replaced log has another at its position.
    outcomes: BTreeMap<Position, (EventId, Outcome)>,
}

impl Service for Answering {
    type State = ();

    fn name(&self) -> ServiceName {
        self.name.clone()
    }

    fn types(&self) -> Vec<EventType> {
        vec![self.takes.clone()]
    }

    fn apply(&self, _: &Key, (): &mut (), _: &Event) {}

    fn handle(&self, event: &Event, context: &mut Context<'_, ()>) -> Result<(), Interrupt> {
        let Requested { call, answer } = event.data.to()?;
        let known = self.outcomes.get(&event.position).filter(|(id, _)| *id == event.id);
        // What a call is about is not sent.
        let is_gone = |fields: &str| fields.split(',').any(|field| !field.starts_with("call.about"));
        let outcome = match known {
            // The event has it without what was forgotten meanwhile.
            Some((_, outcome)) => Outcome { about: call.about, ..outcome.clone() },
            None if event.attributes.get(FORGOTTEN).is_some_and(is_gone) => {
                let why =
                    "its personal values were forgotten, so it is not sent; an earlier attempt may have taken effect";
                Outcome::of(None, Body::Missing(why.to_owned()), call.about)
            }
            None => return call.check().map(|()| context.defer()).map_err(Interrupt::Failed),
        };
        context.emit(answer, event.key.clone(), &outcome);
        Ok(())
    }
}
