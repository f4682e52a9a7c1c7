//! Timers: each is a request that the instance sends to itself.
//!
//! Its idempotency key is the number of the interval, so each interval takes effect once, whatever the number of
//! instances and restarts. The request is repeated until its outcome is known. The wall clock is looked at after every
//! input, so that a jump is noticed within a heartbeat.

use std::{collections::BTreeMap, time::Duration};

use dacapo_core::{
    Now, Position, Timestamp, WallTime,
    origin::TIMERS_HELD,
    tick::{Cause, TickFailed},
    trace::{Check, What},
    wire::Publish,
};

use super::{AnyInstance, Purpose, ids, session::Link, tick_health::TickHealth};
use crate::{
    service::{Method, Request, Response},
    timer::{Tick, Timer},
};

/// The status of a request whose outcome is not known.
const UNKNOWN: u16 = 503;

/// The wait before such an interval is asked for again.
const AGAIN_AFTER: Duration = Duration::from_secs(1);

/// Requests of the instance's own are numbered from here.
const OWN_FROM: u64 = 1 << 62;

#[derive(Debug, Clone)]
struct RunningTimer {
    timer: Timer,
    /// The interval that was asked for last.
    interval: Option<u64>,
    /// The request under way.
    asked: Option<u64>,
    again_at: Option<Timestamp>,
    /// The bus does not take what the request under way has decided.
    is_refused: bool,
    health: TickHealth,
}

#[derive(Debug, Clone)]
pub(super) struct Timers {
    all: Vec<RunningTimer>,
    requests: u64,
    /// It was logged that a fork holds them.
    were_held: bool,
}

impl Timers {
    pub(super) fn of(timers: Vec<Timer>) -> Self {
        for (place, timer) in timers.iter().enumerate() {
            let is_new = timers[..place].iter().all(|other| other.route != timer.route);
            assert!(is_new, "two timers have the name {}; rename one of them", timer.name());
        }
        let running = |timer| RunningTimer {
            timer,
            interval: None,
            asked: None,
            again_at: None,
            is_refused: false,
            health: TickHealth::default(),
        };
        Self { all: timers.into_iter().map(running).collect(), requests: OWN_FROM, were_held: false }
    }

    pub(super) fn due(&self, now: Now) -> Option<Timestamp> {
        let idle = self.all.iter().filter(|it| it.interval.is_some() && it.asked.is_none());
        let next = |every_us: u64| Timestamp(now.monotonic.0.saturating_add(every_us - now.wall.0 % every_us));
        idle.flat_map(|it| it.again_at.into_iter().chain([next(it.timer.every_us)])).min()
    }

    /// What a request stands for, if it is a timer's.
    pub(super) fn tick<'a>(&self, id: u64, request: &'a Request) -> Option<Tick<'a>> {
        let RunningTimer { timer, interval, .. } = self.all.iter().find(|it| it.asked == Some(id))?;
        Some(Tick { timer: timer.name(), time: WallTime((*interval)? * timer.every_us), request })
    }

    /// The ids of their requests under way.
    pub(super) fn asked(&self) -> impl Iterator<Item = u64> {
        self.all.iter().filter_map(|running| running.asked)
    }

    /// The names of those that fail, with the reasons. An error's own text is only logged: it may hold personal values.
    pub(super) fn failing(&self) -> Vec<(&'static str, String)> {
        let failing = |running: &RunningTimer| {
            Some((running.timer.name(), format!("its tick {}", running.health.failure?.words())))
        };
        self.all.iter().filter_map(failing).collect()
    }

    /// A request, which may be a timer's, runs again because a key has changed.
    pub(super) fn note_conflict(&mut self, id: u64) {
        if let Some(running) = self.asking(id) {
            running.health.started_again(running.timer.name(), Cause::Conflicts);
        }
    }

    /// Whether a request is a timer's, and the bus has refused nothing of it so far.
    pub(super) fn is_unrefused_tick(&self, id: u64) -> bool {
        self.all.iter().any(|running| running.asked == Some(id) && !running.is_refused)
    }

    /// The events of a request, which may be a timer's, cannot enter the log.
    pub(super) fn note_refusal(&mut self, id: u64) {
        if let Some(running) = self.asking(id) {
            running.is_refused = true;
        }
    }

    /// The bus has answered a report. One that is refused is not repeated, since an older bus refuses them all.
    pub(super) fn report_answered(&mut self, timer: usize, was_busy: bool) {
        self.all[timer].health.is_unreported &= was_busy;
    }

    fn asking(&mut self, id: u64) -> Option<&mut RunningTimer> {
        self.all.iter_mut().find(|running| running.asked == Some(id))
    }

    /// What took effect in the current intervals may have gone with a former log.
    pub(super) fn begin_anew(&mut self) {
        self.all.iter_mut().filter(|it| it.asked.is_none()).for_each(|it| it.interval = None);
    }

    /// The request of a timer whose time has come.
    fn next(&mut self, now: Now) -> Option<(u64, Request)> {
        let interval = |it: &RunningTimer| now.wall.0 / it.timer.every_us;
        let is_due =
            |it: &RunningTimer| it.interval != Some(interval(it)) || it.again_at.is_some_and(|at| at <= now.monotonic);
        let running = self.all.iter_mut().find(|it| it.asked.is_none() && is_due(it))?;
        let interval = interval(running);
        self.requests += 1;
        (running.interval, running.asked, running.again_at) = (Some(interval), Some(self.requests), None);
        let request = Request {
            method: Method::Post,
            route: running.timer.route,
            parameters: BTreeMap::new(),
            idempotency_key: Some(interval.to_string()),
            caller: None,
            at_least: None,
            body: String::new(),
        };
        Some((self.requests, request))
    }
}

impl AnyInstance {
    pub(super) fn run_timers(&mut self) {
        while !matches!(self.connection.link, Link::Idle | Link::Ended)
            && !self.is_leaving
            && let Some((id, request)) = self.timers.next(self.now)
        {
            self.open_request(id, request);
            self.work();
        }
        if self.connection.is_up() {
            self.report_failed_ticks();
        }
    }

    fn report_failed_ticks(&mut self) {
        for place in 0..self.timers.all.len() {
            let RunningTimer { timer, health, .. } = &mut self.timers.all[place];
            let Some(cause) = health.take_report(self.now.monotonic) else { continue };
            let request = self.questions.ask(Purpose::TickReport(place), self.now.monotonic);
            let id = ids::reported(&self.name, &(&self.config.name, self.config.incarnation, self.now.wall, request));
            let events = vec![TickFailed::event(id, &self.name, timer.name(), cause)];
            self.send(Publish { request, events, guards: Vec::new() });
        }
    }

    /// Takes the answer to a request, if it is a timer's. Nobody waits for it, so a failure is logged and reported.
    pub(super) fn timer_takes(&mut self, id: u64, Response { status, body, .. }: &Response) -> bool {
        let Some(running) = self.timers.asking(id) else { return false };
        running.asked = None;
        let cause = if std::mem::take(&mut running.is_refused) { Cause::Refused } else { Cause::Error };
        let (timer, place) = (running.timer.name(), &running.timer.place);
        if *status == UNKNOWN {
            tracing::info!(timer, "the outcome of a timer is not known, so it is called again: {body}");
            running.again_at = Some(self.now.monotonic + AGAIN_AFTER);
            // A bus that is away shows by itself, and is no fault of the tick.
            if self.connection.is_up() {
                running.health.started_again(timer, cause);
            }
            return true;
        }
        if body.contains(TIMERS_HELD) {
            if !std::mem::replace(&mut self.timers.were_held, true) {
                tracing::warn!("{TIMERS_HELD}");
            }
            return true;
        }
        let flaw = (*status >= 400).then(|| format!("{place}: the timer {timer} fails with {status}: {body}"));
        if let Some(flaw) = &flaw {
            tracing::error!(timer, "{flaw}; it is called again in its next interval");
            running.health.failed(cause);
        } else {
            running.health.succeeded();
        }
        self.record(What::HandlerChecked { position: Position::ZERO, check: Check::Errors, flaw });
        true
    }
}
