//! The courier: the state machine that makes the calls of one service to one external service (an *outside*).
//!
//! To the bus it is a service of its own, which consumes the events that request calls. It keeps each delivery open while it
//! calls, and completes it with the outcome. So lanes give calls their order, a single owner, and recovery from crashes.
//! An outside that is down holds up neither the service nor its other outsides.
//!
//! Between two attempts it gives the delivery back to the bus as a *pause*, so that a waiting call takes no credit from
//! other keys.
//!
//! A refusal of a repeat does not prove that nothing happened; [`doubt`](super::doubt) has those rules. [`lateness`] says
//! when a call is too old to be sent, [`broken`](super::broken) when a 2xx is requested again, [`leaving`] how calls are
//! given back, and [`notes`] how attempts are written down.

mod lateness;
mod leaving;
mod notes;

use std::{
    collections::{BTreeMap, btree_map::Entry},
    sync::Arc,
    time::Duration,
};

use dacapo_core::{
    Event, EventId, EventType, Key, Now, Position, ServiceName, Timestamp, Version,
    call::FOR_EVER,
    digest::digest_of,
    personal::FORGOTTEN,
    planted::Bug,
    trace::What,
    wire::{Credit, Events, FromBus, Notice, Read, ReadWhat},
};

use self::{leaving::Leaving, notes::NotedAttempt};
use super::{
    Body, HeaderNames, Reply, Transport, TransportEvent,
    broken::BrokenResponses,
    bus_clock::{BusClock, lacks_bus_time},
    call::{Outcome, RequestedCall, request_type},
    doubt::Doubts,
    earlier_calls::Histories,
    open::{Next, Open, Progress, Retry},
    pace::Pace,
    used_keys::UsedKeys,
};
use crate::{
    instance::{Context, Input, Instance, InstanceConfig, Machine, Output},
    service::{Interrupt, Route, Service},
};

/// A read of earlier calls has the request number `READS_FROM` plus the number of its attempt. The instance counts from 1.
const READS_FROM: u64 = 1 << 51;

/// If the earlier calls of a key are not read by then, a refusal is in doubt.
const READ_DEADLINE: Duration = Duration::from_secs(5);

/// The most paused calls whose progress is remembered. Others continue from the wall clock and their count of deliveries.
const PAUSED_MAX: usize = 16_384;

/// The most outcomes that are cached for redelivered events. It is the most credit that a bus gives by default.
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

/// A courier has ended, since its bus lacks what makes calls safe.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "the courier {courier} cannot make calls: the bus is older than 0.8.0, since it delivered a call without its time; \
     upgrade the bus, then start this service again"
)]
pub struct BusTooOld {
    courier: ServiceName,
}

/// The name under which the bus knows a courier: `orders.payments`.
pub fn courier_name(service: &ServiceName, outside: &ServiceName) -> Result<ServiceName, OutsideError> {
    ServiceName::new(format!("{service}.{outside}"))
        .map_err(|error| OutsideError::new(outside.as_str(), format!("with {service} before it, {error}")))
}

/// Whether the request of an attempt was sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SendStatus {
    MaybeSent,
    NotSent,
    LacksHeaders,
}

/// Which calls are retried until the credentials work, instead of ending with their status.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Hold {
    Nothing,
    /// Those that get 401.
    Unauthorized,
    /// Those that get 401 or 403, or whose headers cannot be made.
    #[cfg_attr(not(any(feature = "net", test)), expect(dead_code, reason = "only an address asks for it"))]
    Forbidden,
}

/// Makes the calls of one service to one outside. [`ServiceRunner`](crate::ServiceRunner) and the simulator start one
/// beside each instance.
#[derive(Clone)]
pub struct Courier<T> {
    instance: Instance<CallService>,
    transport: T,
    pace: Pace,
    hold: Hold,
    header_names: Arc<HeaderNames>,
    /// `None` if its service has not stated one.
    key_lifetime: Option<Duration>,
    /// The planted bug `call-outlives-key`.
    ignores_key_lifetime: bool,
    clock: BusClock,
    histories: Histories,
    used_keys: UsedKeys,
    open: BTreeMap<Position, Open>,
    /// The calls that were given back to the bus, with the ids of their events.
    paused: BTreeMap<Position, (EventId, Progress)>,
    /// The attempts that wait until the bus has written them down, by their ids.
    noted: BTreeMap<u64, NotedAttempt>,
    /// The number of attempts so far, which is also the id of the latest.
    attempts: u64,
    records: Vec<What>,
    leaving: Option<Leaving>,
    /// The bus has asked for its calls back, and has delivered none since.
    is_recalled: bool,
    failure: Option<BusTooOld>,
}

impl<T: Transport> Courier<T> {
    /// A courier that has not started.
    ///
    /// # Panics
    /// When the two names make no [`courier_name`].
    pub fn new(service: &ServiceName, outside: &ServiceName, transport: T, config: InstanceConfig) -> Self {
        let name = courier_name(service, outside).unwrap_or_else(|error| panic!("{error}"));
        let doubts = (!config.planted.is(Bug::ConflictIsFinal)).then(Doubts::default);
        let (event_type, broken) = (request_type(service, outside), BrokenResponses::default());
        let answering = CallService { name, takes: event_type, outcomes: BTreeMap::new(), broken, doubts };
        let ignores_key_lifetime = config.planted.is(Bug::CallOutlivesKey);
        let mut instance = Instance::new(answering, config);
        instance.inner.greet_as_courier();
        let (open, paused) = (BTreeMap::new(), BTreeMap::new());
        Self {
            instance,
            transport,
            pace: Pace::default(),
            hold: Hold::Unauthorized,
            header_names: Arc::default(),
            key_lifetime: Some(FOR_EVER),
            ignores_key_lifetime,
            clock: BusClock::default(),
            histories: Histories::default(),
            used_keys: UsedKeys::default(),
            open,
            paused,
            noted: BTreeMap::new(),
            attempts: 0,
            records: Vec::new(),
            leaving: None,
            is_recalled: false,
            failure: None,
        }
    }

    /// Sets [how long](crate::Service::key_lifetime) its outside remembers an idempotency key. With `None`, that is not
    /// known, so a call that may have taken effect is held.
    #[must_use]
    pub fn with_key_lifetime(mut self, lifetime: Option<Duration>) -> Self {
        self.key_lifetime = if self.ignores_key_lifetime { Some(FOR_EVER) } else { lifetime };
        self.instance.inner.set_notes_attempts(self.key_lifetime == Some(Duration::ZERO));
        self
    }

    /// Sets the headers that its service names for the outside.
    #[doc(hidden)]
    #[must_use]
    pub fn with_header_names(self, names: HeaderNames) -> Self {
        Self { header_names: Arc::new(names), ..self }
    }

    /// Sets [whether](crate::Service::holds_unauthorized) a call that gets 401 is held.
    #[doc(hidden)]
    #[must_use]
    pub fn holding_unauthorized(self, holds: bool) -> Self {
        Self { hold: if holds { Hold::Unauthorized } else { Hold::Nothing }, ..self }
    }

    #[cfg(any(feature = "net", test))]
    pub(crate) fn holding_forbidden(self, holds: bool) -> Self {
        Self { hold: if holds { Hold::Forbidden } else { self.hold }, ..self }
    }

    #[cfg(any(feature = "net", test))]
    pub(crate) fn with_pace(self, pace: Pace) -> Self {
        Self { pace, ..self }
    }

    fn attempts_in_flight(&self) -> usize {
        self.open.values().filter(|open| open.attempt.is_some()).count()
    }

    /// Opens and drops calls to match the open deliveries. An attempt in flight is kept, since its event may be delivered again.
    fn sync_with_deliveries(&mut self, now: Now) {
        let deferred: BTreeMap<Position, &Arc<Event>> =
            self.instance.inner.deferred().map(|it| (it.position, it)).collect();
        self.open.retain(|at, open| deferred.get(at).map_or(open.attempt.is_some(), |event| event.id == open.event.id));
        let mut too_early = Vec::new();
        for (position, event) in deferred {
            let Entry::Vacant(slot) = self.open.entry(position) else { continue };
            let open = slot.insert(Open::new(event, self.instance.inner.past_deliveries(position), now));
            if let Some((_, progress)) = self.paused.remove(&position).filter(|(id, _)| *id == event.id) {
                // A call that is delivered before its next attempt is due goes back. A transport *hurries* near the end of a simulated run.
                if progress.not_before > now.monotonic && !self.transport.hurries() {
                    open.due = progress.not_before;
                    too_early.push((position, open.due.since(now.monotonic)));
                }
                open.resume(progress);
            }
        }
        for (position, remaining) in too_early {
            self.pause(position, remaining);
        }
    }

    fn poll_transport(&mut self, now: Now) {
        while let Some(heard) = self.transport.poll(now) {
            match heard {
                TransportEvent::Record(what) => self.records.insert(0, what),
                TransportEvent::Ended(attempt, Ok(Reply { status, body, retry_after })) => {
                    self.record_status(attempt, (status, retry_after));
                    self.on_ended(now, attempt, Body::Text(body), SendStatus::MaybeSent);
                }
                TransportEvent::Ended(attempt, Err(why)) => {
                    self.on_ended(now, attempt, Body::Missing(why), SendStatus::MaybeSent);
                }
                TransportEvent::Unsent(attempt, why) => {
                    self.on_ended(now, attempt, Body::Missing(why), SendStatus::NotSent);
                }
                TransportEvent::NoHeaders(attempt) => {
                    let why = "the function for its headers failed".to_owned();
                    self.on_ended(now, attempt, Body::Missing(why), SendStatus::LacksHeaders);
                }
                TransportEvent::Headers(attempt, headers) => {
                    if let Some(open) = self.open.values_mut().find(|open| open.attempt == Some(attempt)) {
                        open.headers = headers;
                    }
                }
                TransportEvent::Status(attempt, status, retry_after) => {
                    self.record_status(attempt, (status, retry_after));
                }
                TransportEvent::Body(attempt, body) => self.on_ended(now, attempt, body, SendStatus::MaybeSent),
            }
        }
        let late = self.open.values().filter(|open| open.due <= now.monotonic);
        let body = |open: &Open| match open.status {
            Some(_) => Body::BrokenOff(format!("no whole body within {} ms", open.call.timeout_ms)),
            None => Body::Missing(format!("no answer within {} ms", open.call.timeout_ms)),
        };
        let late: Vec<(u64, Body)> = late.filter_map(|open| Some((open.attempt?, body(open)))).collect();
        for (attempt, body) in late {
            self.on_ended(now, attempt, body, SendStatus::MaybeSent);
        }
    }

    fn record_status(&mut self, attempt: u64, status: (u16, Duration)) {
        if let Some(open) = self.open.values_mut().find(|open| open.attempt == Some(attempt)) {
            open.status = Some(status);
        }
    }

    /// Records an attempt that has ended with a broken 2xx. Returns whether its call is repeated.
    fn retries_broken_body(&mut self, attempt: u64, body: &Body) -> bool {
        let Some(open) = self.open.values().find(|open| open.attempt == Some(attempt)) else { return false };
        let (Some((status @ 200..300, _)), Body::BrokenOff(_)) = (open.status, body) else { return false };
        if !open.call.is_final(status) || !self.is_safe_to_repeat(open) {
            return false;
        }
        self.instance.service_mut().broken.record(&open.event, open.outcome(Some(status), body.clone()))
    }

    /// Handles the end of an attempt: finishes its call, schedules a retry, or first reads the key's earlier calls.
    fn on_ended(&mut self, now: Now, attempt: u64, body: Body, sent: SendStatus) {
        let retries_body = self.retries_broken_body(attempt, &body);
        let Some(open) = self.open.values_mut().find(|open| open.attempt == Some(attempt)) else { return };
        let body = open.refusal.take().unwrap_or(body);
        if let Some(uses) = open.uses.take() {
            self.used_keys.cache_if_long(&open.event.key, uses);
        }
        let status = open.status.map(|(status, _)| status);
        let is_held = match self.hold {
            Hold::Nothing => false,
            Hold::Unauthorized => status == Some(401),
            Hold::Forbidden => matches!(status, Some(401 | 403)) || sent == SendStatus::LacksHeaders,
        };
        let is_unprocessed = status.map_or(sent != SendStatus::MaybeSent, |status| matches!(status, 425 | 429));
        let mut retry = match status {
            _ if is_held => Retry::Held,
            _ if is_unprocessed && open.may_renew_deadline(now) => Retry::Unprocessed,
            // `AfterConflict` repeats the call, but keeps this status for the outcome if the deadline comes first.
            _ if retries_body => Retry::AfterConflict,
            Some(status) if open.call.is_final(status) => Retry::Never,
            _ => Retry::AfterFailure,
        };
        let mut in_doubt = false;
        if let Some(doubts) = &mut self.instance.service_mut().doubts {
            let may_have_acted =
                status.map_or(sent == SendStatus::MaybeSent, |status| open.call.may_have_acted(status));
            if may_have_acted {
                doubts.record_possible_effect(&open.event);
            }
            let needs_read = status.is_some_and(|status| doubts.depends_on_earlier_calls(&open.event, status));
            if retry == Retry::Never && open.has_explicit_key && needs_read {
                // Assume that an earlier call has used the same idempotency key, unless the read proves otherwise in time.
                doubts.set_asked_again(&open.event, true);
                open.refusal = Some(body);
                open.due = now.monotonic + READ_DEADLINE;
                let after = open.uses.insert(self.used_keys.take(&open.event.key)).read_up_to;
                return self.instance.inner.send_if_up(read_of_calls(&open.event, attempt, after));
            }
            // A 409 or 422 may mean that the outside is still busy with an earlier attempt.
            if retry == Retry::Never
                && let Some(status @ (409 | 422)) = status
                && doubts.record_conflict(&open.event, status)
            {
                retry = Retry::AfterConflict;
            }
            in_doubt = doubts.is_in_doubt(&open.event, status);
            if !self.transport.hurries() {
                open.follow_wall_clock(now);
            }
        }
        let position = open.event.position;
        match open.end_attempt(now, body, retry) {
            Next::Finish(outcome) => {
                if let Some(status @ 300..) = outcome.status {
                    let (outside, key) = (open.call.to.as_str(), open.event.key.as_str());
                    let effect = if in_doubt { "may have taken effect" } else { "is refused" };
                    tracing::warn!(outside, key, "a call ends with status {status}, and {effect}");
                }
                self.finish(position, outcome);
            }
            // There is no time for a pause, so the call stays open for its next attempt.
            Next::Pause(_) if self.transport.hurries() => {}
            Next::Pause(pause) => self.pause(position, pause),
        }
    }

    /// Handles a page of the key's earlier calls, which a refusal waits for.
    fn on_earlier_calls(&mut self, now: Now, page: &Events) {
        let attempt = page.request - READS_FROM;
        let Some(open) = self.open.values_mut().find(|open| open.attempt == Some(attempt)) else { return };
        // `uses` has the idempotency keys of the calls read so far. If it was dropped as outdated, the read starts again.
        let Some(uses) = &mut open.uses else {
            let after = open.uses.insert(self.used_keys.take(&open.event.key)).read_up_to;
            return self.instance.inner.send_if_up(read_of_calls(&open.event, attempt, after));
        };
        uses.add(&page.events);
        let is_asked_again = uses.may_have_used(&open.call.request.idempotency_key, open.event.version);
        if !is_asked_again && page.more && uses.read_up_to < open.event.version {
            return self.instance.inner.send_if_up(read_of_calls(&open.event, attempt, uses.read_up_to));
        }
        if let Some(doubts) = &mut self.instance.service_mut().doubts {
            doubts.set_asked_again(&open.event, is_asked_again);
        }
        if let Some(body) = open.refusal.take() {
            self.on_ended(now, attempt, body, SendStatus::MaybeSent);
        }
    }

    fn on_frame(&mut self, now: Now, frame: FromBus) {
        let logs_replaced = self.instance.logs_replaced();
        let answering = self.instance.service_mut();
        if let Some(doubts) = &mut answering.doubts {
            doubts.receive(now.monotonic, &frame, logs_replaced);
        }
        match &frame {
            FromBus::Completed(completed) => {
                answering.outcomes.remove(&completed.position);
                answering.broken.forget(completed.position);
            }
            // The bus asks for the calls that are not being attempted.
            FromBus::Events(page) if page.notice() == Some(Notice::GiveBack) => self.is_recalled = true,
            FromBus::Events(page) if (READS_FROM..=READS_FROM + self.attempts).contains(&page.request) => {
                let now = self.clock.now(now);
                self.send_noted_attempts(now, page.request);
                self.receive_history_page(now, page);
                return self.on_earlier_calls(now, page);
            }
            FromBus::Deliver(deliver) if lacks_bus_time(&deliver.event) => return self.end_on_old_bus(now),
            FromBus::Deliver(deliver) => {
                self.is_recalled = false;
                if self.leaving.is_some() {
                    // A new session starts with the credit of its `hello`, so withdraw that again.
                    self.instance.inner.send_if_up(Credit { request: None, credit: 0 });
                }
                self.clock.on_delivery(now, &deliver.event);
            }
            // The log may have been replaced, or may have lost personal values.
            FromBus::Welcome(_) => self.drop_earlier_calls(),
            FromBus::Events(page) if page.notice() == Some(Notice::Personal) => self.drop_earlier_calls(),
            _ => {}
        }
        self.instance.handle_input(now, Input::Frame(frame));
    }

    /// Ends at once, with no further attempt. The calls stay in the log.
    fn end_on_old_bus(&mut self, now: Now) {
        self.failure = Some(BusTooOld { courier: self.instance.service().name.clone() });
        self.open.clear();
        self.instance.handle_input(now, Input::Shutdown);
    }

    /// Drops all that was read of earlier calls.
    fn drop_earlier_calls(&mut self) {
        self.histories.clear();
        self.used_keys = UsedKeys::default();
        self.open.values_mut().for_each(|open| open.uses = None);
    }

    /// Gives a call back to the bus until its next attempt. It stays open after a broken 2xx.
    fn pause(&mut self, position: Position, pause: Duration) {
        let reason = self.open.get(&position).and_then(|open| open.progress.last_failure.clone());
        self.pause_because(position, pause, &reason.unwrap_or_default());
    }

    fn pause_because(&mut self, position: Position, pause: Duration, reason: &str) {
        let Entry::Occupied(open) = self.open.entry(position) else { return };
        let pause = pause.min(self.transport.hurries_in().unwrap_or(Duration::MAX));
        let (event, answering) = (&open.get().event, self.instance.service());
        let is_untried = answering.doubts.as_ref().is_some_and(|doubts| doubts.is_untried(event));
        if answering.broken.first_of(event).is_some() || !self.instance.inner.pause(event, pause, reason, is_untried) {
            return;
        }
        if self.paused.len() >= PAUSED_MAX {
            self.paused.pop_first();
        }
        let Open { event, progress, .. } = open.remove();
        self.paused.insert(position, (event.id.clone(), progress));
    }

    fn finish(&mut self, position: Position, outcome: Outcome) {
        let Some(open) = self.open.remove(&position) else { return };
        let CallService { outcomes, broken, .. } = self.instance.service_mut();
        // An empty body with an error has broken off or is too large. Unless a 2xx is whole, the first broken one counts.
        let is_whole_success = outcome.succeeded() && (outcome.error.is_none() || !outcome.body.is_empty());
        let outcome = broken.first_of(&open.event).filter(|_| !is_whole_success).cloned().unwrap_or(outcome);
        if outcomes.len() >= OUTCOMES_MAX {
            outcomes.pop_first();
        }
        outcomes.insert(position, (open.event.id.clone(), outcome));
        self.instance.inner.resume_deferred(position);
    }

    fn begin_attempts(&mut self, now: Now) {
        let hurries = self.transport.hurries();
        let in_flight = self.attempts_in_flight();
        let is_ready = |open: &&mut Open| open.is_ready(now.monotonic, hurries);
        let mut ready: Vec<&mut Open> = self.open.values_mut().filter(is_ready).collect();
        if self.pace.is_limited() {
            // In the order of the log, the retries of old calls could take every turn.
            ready.sort_by_key(|open| open.due);
        }
        let mut begun = Vec::new();
        for open in ready {
            if !self.pace.try_admit(now.monotonic, in_flight + begun.len()) {
                break;
            }
            if self.pace.is_limited() {
                open.extend_deadline(now.monotonic.since(open.due));
            }
            self.attempts += 1;
            begun.push(open.begin_attempt(self.attempts, now.monotonic, hurries, Arc::clone(&self.header_names)));
        }
        self.send_attempts(now, begun);
    }
}

impl<T: Transport> Machine for Courier<T> {
    fn handle_input(&mut self, now: Now, input: Input) {
        match input {
            Input::Shutdown => self.begin_shutdown(now),
            Input::Frame(frame) => self.on_frame(now, frame),
            input => self.instance.handle_input(now, input),
        }
        let bus_now = self.clock.now(now);
        self.end_void_attempts(bus_now);
        self.poll_transport(bus_now);
        self.sync_with_deliveries(bus_now);
        self.hold_back_late_calls(now);
        if self.leaving.is_none() && !self.is_recalled {
            return self.begin_attempts(bus_now);
        }
        self.give_calls_back();
        self.shut_down_if_done(now);
    }

    fn poll_output(&mut self) -> Option<Output> {
        self.records.pop().map(Output::Record).or_else(|| self.instance.poll_output())
    }

    fn poll_timeout(&self) -> Option<Timestamp> {
        let others = [self.instance.poll_timeout(), self.transport.due(), self.leaving.map(Leaving::next_deadline)];
        let free_at = self.pace.free_at(self.attempts_in_flight());
        self.open.values().filter_map(|open| open.wake_at(free_at)).chain(others.into_iter().flatten()).min()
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

    fn failure(&self) -> Option<BusTooOld> {
        self.failure.clone()
    }

    fn check_invariants(&self) {
        self.instance.check_invariants();
        let is_open = |event: &Arc<Event>| self.open.contains_key(&event.position);
        assert!(self.leaving.is_some() || self.instance.inner.deferred().all(is_open), "a delivery waits for no call");
    }

    fn digest(&self) -> u64 {
        let open = self.open.iter().map(|(position, open)| (position, open.progress.attempts, open.attempt.is_some()));
        digest_of(self.instance.digest(), &open.collect::<Vec<_>>())
    }

    fn boxed_clone(&self) -> Box<dyn Machine> {
        Box::new(self.clone())
    }
}

fn read_of_calls(call: &Event, attempt: u64, after: Version) -> Read {
    let what = ReadWhat::Key { key: call.key.clone(), after, types: vec![call.event_type.clone()] };
    Read { request: READS_FROM + attempt, what }
}

/// The service that the bus sees. It defers each delivery until the call has an outcome, and then emits that.
#[derive(Clone)]
struct CallService {
    name: ServiceName,
    takes: EventType,
    /// The outcomes of finished calls. Each has the id of its request event, since a replaced log has another at that position.
    outcomes: BTreeMap<Position, (EventId, Outcome)>,
    broken: BrokenResponses,
    /// `None` only under the planted bug `conflict-is-final`, where the courier takes every status as certain.
    doubts: Option<Doubts>,
}

impl Service for CallService {
    type State = ();

    fn name(&self) -> ServiceName {
        self.name.clone()
    }

    fn types(&self) -> Vec<EventType> {
        vec![self.takes.clone()]
    }

    fn apply(&self, _: &Key, (): &mut (), _: &Event) {}

    fn is_start_stated(&self) -> bool {
        true
    }

    fn retries_parked(&self) -> bool {
        false
    }

    fn handle(&self, event: &Event, context: &mut Context<'_, ()>) -> Result<(), Interrupt> {
        let RequestedCall { call, answer } = event.data.to()?;
        let known = self.outcomes.get(&event.position).filter(|(id, _)| *id == event.id);
        // The `about` data of a call is not sent, so it does not matter if that is forgotten.
        let is_gone = |fields: &str| fields.split(',').any(|field| !field.starts_with("call.about"));
        let outcome = match known {
            // Take `about` from the event, which no longer has the values that were forgotten meanwhile.
            Some((_, outcome)) => Outcome { about: call.about, ..outcome.clone() },
            None if event.attributes.get(FORGOTTEN).is_some_and(is_gone) => {
                let why =
                    "its personal values were forgotten, so it is not sent; an earlier attempt may have taken effect";
                let unknown = || Outcome::new(None, Body::Missing(why.to_owned()), dacapo_core::Data::null());
                Outcome { about: call.about, ..self.broken.first_of(event).cloned().unwrap_or_else(unknown) }
            }
            None => return call.check().map(|()| context.defer()).map_err(Interrupt::Failed),
        };
        // Another courier may have attempted the call since this outcome was cached.
        let in_doubt = self.doubts.as_ref().is_some_and(|doubts| doubts.is_in_doubt(event, outcome.status));
        context.emit(answer, event.key.clone(), &Outcome { in_doubt, ..outcome });
        Ok(())
    }
}
