//! A courier frame by frame, with an outside that responds with 503 unless it is told otherwise.

use std::{sync::Arc, time::Duration};

use dacapo_core::{
    Attributes, CorrelationId, Event, EventId, EventType, InstanceName, Key, Now, Position, ServiceName, Source, Term,
    Timestamp, Version, WallTime,
    call::DELIVERED,
    limits::ATTRIBUTE_BYTES_MAX,
    wire::{Deliver, FromBus, Notice, ToBus, Token, Welcome},
};

use super::{Attempt, Call, Courier, Effect, Outcome, Reply, Transport, TransportEvent, doubt::Doubts, pace::Pace};
use crate::{Input, InstanceConfig, Machine as _, Output};

const SECOND: Duration = Duration::from_secs(1);

#[derive(Clone)]
struct Scripted {
    attempt: Option<u64>,
    /// How its first attempts end.
    endings: Vec<Ending>,
}

type Ending = fn(u64) -> TransportEvent;

impl Transport for Scripted {
    fn send(&mut self, _: Now, attempt: Attempt) {
        self.attempt = Some(attempt.id);
    }

    fn poll(&mut self, _: Now) -> Option<TransportEvent> {
        let id = self.attempt.take()?;
        Some(if self.endings.is_empty() { status::<503>(id) } else { self.endings.remove(0)(id) })
    }
}

fn status<const STATUS: u16>(id: u64) -> TransportEvent {
    TransportEvent::Ended(id, Ok(Reply { status: STATUS, body: String::new(), retry_after: 2 * SECOND }))
}

struct Rig {
    courier: Courier<Scripted>,
    event: Arc<Event>,
    now: Now,
}

impl Rig {
    fn new(call: Call) -> Self {
        Self::scripted(call, Vec::new())
    }

    fn scripted(call: Call, endings: Vec<Ending>) -> Self {
        let (shop, outsides) = (ServiceName::of("shop"), [ServiceName::of("mail")]);
        let (event_type, data) = call.into_event(&shop, &outsides, EventType::of("Sent")).expect("is valid");
        let event = Arc::new(Event {
            position: Position(1),
            id: EventId::of("call"),
            event_type,
            key: Key::of("ann"),
            version: Version(1),
            correlation: CorrelationId::of("c"),
            causation: None,
            time: WallTime(0),
            source: Source::of("shop"),
            data,
            attributes: Attributes::default(),
        });
        let config = InstanceConfig { reconcile_every: None, ..InstanceConfig::new(InstanceName::of("shop-1"), 1) };
        let courier = Courier::new(&shop, &outsides[0], Scripted { attempt: None, endings }, config);
        let mut rig = Self { courier, event, now: Now::default() };
        rig.input(Input::Started);
        assert!(matches!(rig.input(Input::Connected), Some(ToBus::Hello(hello)) if hello.capabilities.pauses));
        let (term, position, hour_ms) = (Term(1), Position(1), 3_600_000);
        rig.frame(Welcome {
            term,
            session: 1,
            position,
            heartbeat_deadline_ms: hour_ms,
            delivery_deadline_ms: hour_ms,
            credit: 1,
            folded: None,
            annexes: true,
            annex_version: Some(dacapo_core::personal::annex::VERSION),
        });
        rig.frame(Notice::PausesGranted.frame(Position::ZERO));
        rig
    }

    /// Returns the last frame that the courier sends.
    fn input(&mut self, input: Input) -> Option<ToBus> {
        self.courier.handle_input(self.now, input);
        self.courier.check_invariants();
        let mut sent = None;
        while let Some(output) = self.courier.poll_output() {
            if let Output::Send(frame) = output {
                sent = Some(frame);
            }
        }
        sent
    }

    fn frame(&mut self, frame: impl Into<FromBus>) -> Option<ToBus> {
        self.input(Input::Frame(frame.into()))
    }

    fn delivery(&self, attempt: u32) -> Deliver {
        let token = Token { term: Term(1), session: 1, epoch: 1, attempt };
        Deliver { token, previous: Version::ZERO, event: Arc::clone(&self.event) }
    }

    /// Delivers the call with the bus's time, and lets its attempt end.
    fn deliver(&mut self, attempt: u32) -> Option<ToBus> {
        let mut deliver = self.delivery(attempt);
        let attributes = Attributes::default().with(DELIVERED, &self.now.wall.0.to_string()).expect("has room");
        Arc::make_mut(&mut deliver.event).attributes = attributes;
        self.frame(deliver).or_else(|| self.input(Input::Timeout))
    }
}

fn call() -> Call {
    Call::post("mail", "/")
}

#[track_caller]
fn pause_of(frame: Option<ToBus>) -> Duration {
    let Some(ToBus::Nack(nack)) = frame else { panic!("no nack: {frame:?}") };
    assert_eq!(nack.reason, "status 503");
    nack.pause.expect("is a pause").duration()
}

#[track_caller]
fn outcome_of(frame: Option<ToBus>) -> Outcome {
    let Some(ToBus::Complete(complete)) = frame else { panic!("no completion: {frame:?}") };
    complete.events[0].data.to().expect("is one")
}

#[track_caller]
fn error_of(frame: Option<ToBus>) -> String {
    outcome_of(frame).error.expect("has one")
}

#[test]
fn a_refusal_stays_certain_after_an_attempt_that_was_not_sent() {
    let cases: [(Ending, Effect); 3] = [
        (|id| TransportEvent::Unsent(id, "connection refused".to_owned()), Effect::Refused),
        (TransportEvent::NoHeaders, Effect::Refused),
        (|id| TransportEvent::Ended(id, Err("connection reset".to_owned())), Effect::Unknown),
    ];
    for (first, effect) in cases {
        let mut rig = Rig::scripted(call(), vec![first, status::<400>]);
        rig.deliver(1);
        assert_eq!(outcome_of(rig.deliver(2)).effect(), effect);
    }
}

#[test]
fn a_refusal_that_ignores_the_key_is_in_doubt_for_a_day_after_a_restore() {
    let event = Rig::new(call()).event;
    let (term, position) = (Term(2), Position::ZERO);
    for (hours, status, is_in_doubt) in [(23, 401, true), (23, 404, false), (25, 401, false)] {
        let mut doubts = Doubts::default();
        let welcome = Welcome {
            term,
            session: 1,
            position,
            heartbeat_deadline_ms: 1,
            delivery_deadline_ms: 1,
            credit: 1,
            folded: None,
            annexes: true,
            annex_version: Some(dacapo_core::personal::annex::VERSION),
        };
        doubts.receive(Timestamp::ZERO, &welcome.into(), 1);
        let token = Token { term, session: 1, epoch: 1, attempt: 1 };
        let deliver = Deliver { token, previous: Version::ZERO, event: Arc::clone(&event) };
        doubts.receive(Timestamp::ZERO + Duration::from_secs(hours * 3_600), &deliver.into(), 1);
        assert_eq!(doubts.is_in_doubt(&event, Some(status)), is_in_doubt, "{status} after {hours} hours");
    }
}

#[test]
fn a_call_that_was_held_beyond_its_deadline_is_still_retried() {
    let mut rig = Rig::scripted(call().deadline(3 * SECOND), vec![status::<403>]);
    rig.courier = rig.courier.holding_forbidden(true);
    rig.now.wall = WallTime(60_000_000);
    rig.deliver(1);
    rig.now.monotonic = Timestamp::ZERO + 2 * SECOND;
    assert_eq!(pause_of(rig.deliver(2)), 2 * SECOND);
}

#[test]
fn only_a_stated_deadline_is_used_up_by_attempts_that_cannot_have_acted() {
    const DAY_US: u64 = 86_400_000_000;
    let refused: Ending = |id| TransportEvent::Unsent(id, "connection refused".to_owned());
    let is_repeated_after = |call: Call, ending: Ending, days: u64| {
        let mut rig = Rig::scripted(call, vec![ending]);
        rig.courier = rig.courier.with_key_lifetime(Some(Duration::MAX));
        rig.now.wall = WallTime(days * DAY_US);
        matches!(rig.deliver(1), Some(ToBus::Nack(_)))
    };
    for ending in [refused, status::<429>] {
        assert!(is_repeated_after(call(), ending, 29));
        assert!(!is_repeated_after(call(), ending, 30));
        assert!(!is_repeated_after(call().deadline(3_600 * SECOND), ending, 1));
    }
    assert!(!is_repeated_after(call(), status::<503>, 1));
}

#[test]
fn pauses_go_on_growing_at_another_courier() {
    assert_eq!(pause_of(Rig::new(call()).deliver(1)), 2 * SECOND);
    assert!(pause_of(Rig::new(call()).deliver(12)) >= 15 * SECOND);
}

#[test]
fn a_bus_that_sends_no_time_ends_the_courier_before_any_attempt() {
    let mut rig = Rig::scripted(call(), vec![|_| panic!("the call is attempted")]);
    rig.courier.handle_input(rig.now, Input::Frame(rig.delivery(1).into()));
    let outputs: Vec<Output> = std::iter::from_fn(|| rig.courier.poll_output()).collect();
    assert!(matches!(&outputs[..], [Output::Send(ToBus::Bye(_)), Output::Close, Output::Exit]), "{outputs:?}");
    assert_eq!((rig.input(Input::Timeout), rig.courier.poll_timeout()), (None, None));
    let message = rig.courier.failure().expect("it has failed").to_string();
    assert!(message.starts_with("the courier shop.mail cannot make calls: the bus is older than 0.8.0"), "{message}");
}

#[test]
fn a_call_without_room_for_the_time_is_made() {
    let mut rig = Rig::new(call());
    let full = Attributes::default().with("a", &"x".repeat(ATTRIBUTE_BYTES_MAX - 1)).expect("fits");
    Arc::make_mut(&mut rig.event).attributes = full;
    rig.frame(rig.delivery(1));
    assert_eq!((pause_of(rig.input(Input::Timeout)), rig.courier.failure()), (2 * SECOND, None));
}

#[test]
fn a_paused_call_ends_although_the_wall_clock_is_behind() {
    for (call, pause, error) in
        [(call().deadline(3 * SECOND), 2 * SECOND, "no final answer"), (call().expiry(SECOND), SECOND, "expired")]
    {
        let mut rig = Rig::new(call);
        assert_eq!(pause_of(rig.deliver(1)), pause);
        rig.now.monotonic = Timestamp::ZERO + pause;
        assert!(error_of(rig.deliver(2)).starts_with(error));
    }
}

#[test]
fn a_paused_call_ends_when_the_wall_clock_has_passed_its_deadline() {
    let mut rig = Rig::new(call());
    rig.now.monotonic = Timestamp::ZERO + pause_of(rig.deliver(1));
    rig.now.wall = WallTime(600_000_000);
    assert!(error_of(rig.deliver(2)).starts_with("no final answer"));
}

#[test]
fn a_late_call_is_attempted_once_unless_it_has_expired() {
    for (call, is_attempted) in [(call().deadline(SECOND), true), (call().expiry(SECOND), false)] {
        let mut rig = Rig::new(call);
        rig.now.wall = WallTime(5_000_000);
        assert_eq!(error_of(rig.deliver(1)).contains("status 503"), is_attempted);
    }
}

#[test]
fn what_the_bus_adds_to_a_deadline_counts_at_a_courier_that_knows_the_call() {
    let mut rig = Rig::new(call().deadline(3 * SECOND));
    pause_of(rig.deliver(1));
    rig.now = Now { monotonic: Timestamp::ZERO + 902 * SECOND, wall: WallTime(902_000_000) };
    rig.event = Rig::new(call().deadline(905 * SECOND)).event;
    assert_eq!(pause_of(rig.deliver(2)), 2 * SECOND);
}

#[test]
fn a_call_that_waits_for_its_turn_is_given_back_as_untried_unless_an_attempt_may_have_acted() {
    let endings: [(Ending, bool); 2] =
        [(|id| TransportEvent::Unsent(id, "connection refused".to_owned()), true), (status::<503>, false)];
    for (first, is_untried) in endings {
        let mut rig = Rig::scripted(call(), vec![first]);
        rig.courier = rig.courier.with_pace(Pace::new(Some(0.1), None).expect("is valid"));
        rig.deliver(1);
        rig.now.monotonic = Timestamp::ZERO + 2 * SECOND;
        assert_eq!(rig.deliver(2), None);
        let Some(ToBus::Nack(nack)) = rig.input(Input::Shutdown) else { panic!("it is not given back") };
        assert_eq!((nack.gives_back(), nack.is_untried()), (true, is_untried));
    }
}

#[test]
fn retry_after_holds_although_the_bus_ends_a_pause_early() {
    let mut rig = Rig::new(call());
    assert_eq!(pause_of(rig.deliver(1)), 2 * SECOND);
    rig.now.monotonic = rig.now.monotonic + SECOND;
    assert_eq!(pause_of(rig.deliver(2)), SECOND, "an attempt would pause for two more");
}

#[test]
fn a_retry_sleeps_until_the_rate_allows_it_or_it_expires() {
    for (call, wakes_after) in [(call(), 10 * SECOND), (call().expiry(5 * SECOND), 5 * SECOND)] {
        let mut rig = Rig::new(call);
        rig.courier = rig.courier.with_pace(Pace::new(Some(0.1), None).expect("is valid"));
        rig.now.monotonic = Timestamp::ZERO + pause_of(rig.deliver(1));
        assert_eq!((rig.deliver(2), rig.courier.poll_timeout()), (None, Some(Timestamp::ZERO + wakes_after)));
    }
}

#[test]
fn a_pace_that_allows_no_call_is_refused() {
    for (rate, at_once) in [(0.0, 1), (-1.0, 1), (f64::NAN, 1), (1e-300, 1), (1.0, 0)] {
        assert!(Pace::new(Some(rate), Some(at_once)).is_err_and(|why| why.contains("out of range")));
    }
}
