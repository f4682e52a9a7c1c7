//! Runs the timers of periodic jobs. Each tick is a request that the instance sends to itself.
//!
//! The request's idempotency key is the number of the interval, so each interval takes effect once, however many
//! instances and restarts there are. The request is repeated until it succeeds, or its interval is over.
//! The wall clock is checked after
//! every input, so that a jump is noticed within a heartbeat.

use std::{collections::BTreeMap, time::Duration};

use dacapo_core::{
    Now, Position, Timestamp, WallTime,
    origin::TICKS_HELD,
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
const OUTCOME_UNKNOWN: u16 = 503;

/// The delay before a tick with an unknown outcome is retried.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The ids of the instance's own requests start here.
const OWN_IDS_START: u64 = 1 << 62;

#[derive(Debug, Clone)]
struct RunningTimer {
    timer: Timer,
    /// The number of the interval whose tick was started last.
    interval: Option<u64>,
    /// The id of the tick's request, while it is open.
    open_id: Option<u64>,
    retry_at: Option<Timestamp>,
    /// The bus has refused the events of the open request.
    is_refused: bool,
    health: TickHealth,
}

#[derive(Debug, Clone)]
pub(super) struct Timers {
    all: Vec<RunningTimer>,
    last_id: u64,
    /// Whether it was already logged that the timers are held because the log is a fork.
    logged_held: bool,
}

impl Timers {
    pub(super) fn new(timers: Vec<Timer>) -> Self {
        for (index, timer) in timers.iter().enumerate() {
            let is_new = timers[..index].iter().all(|other| other.route != timer.route);
            assert!(is_new, "two timers have the name {}; rename one of them", timer.name());
        }
        let running = |timer| RunningTimer {
            timer,
            interval: None,
            open_id: None,
            retry_at: None,
            is_refused: false,
            health: TickHealth::default(),
        };
        Self { all: timers.into_iter().map(running).collect(), last_id: OWN_IDS_START, logged_held: false }
    }

    pub(super) fn next_deadline(&self, now: Now) -> Option<Timestamp> {
        let idle = self.all.iter().filter(|it| it.interval.is_some() && it.open_id.is_none());
        let next_interval =
            |interval_us: u64| Timestamp(now.monotonic.0.saturating_add(interval_us - now.wall.0 % interval_us));
        idle.flat_map(|it| it.retry_at.into_iter().chain([next_interval(it.timer.interval_us)])).min()
    }

    /// Returns the tick that a request stands for, if the request is a timer's.
    pub(super) fn tick<'a>(&self, id: u64, request: &'a Request) -> Option<Tick<'a>> {
        let RunningTimer { timer, interval, .. } = self.all.iter().find(|it| it.open_id == Some(id))?;
        Some(Tick { timer: timer.name(), time: WallTime((*interval)? * timer.interval_us), request })
    }

    /// Returns the ids of the timers' open requests.
    pub(super) fn asked(&self) -> impl Iterator<Item = u64> {
        self.all.iter().filter_map(|running| running.open_id)
    }

    /// Returns the names of the failing timers, with reasons. An error's own text is only logged: it may hold personal values.
    pub(super) fn failing(&self) -> Vec<(&'static str, String)> {
        let failing = |running: &RunningTimer| {
            Some((running.timer.name(), format!("its tick {}", running.health.failure?.words())))
        };
        self.all.iter().filter_map(failing).collect()
    }

    /// Records that a request runs again because a key has changed. Does nothing unless the request is a timer's.
    pub(super) fn record_conflict(&mut self, id: u64) {
        if let Some(running) = self.timer_of_request(id) {
            running.health.record_restart(running.timer.name(), Cause::Conflicts);
        }
    }

    /// Whether a request is a timer's, and the bus has refused nothing of it so far.
    pub(super) fn is_unrefused_tick(&self, id: u64) -> bool {
        self.all.iter().any(|running| running.open_id == Some(id) && !running.is_refused)
    }

    /// Records that a request's events cannot enter the log. Does nothing unless the request is a timer's.
    pub(super) fn record_refusal(&mut self, id: u64) {
        if let Some(running) = self.timer_of_request(id) {
            running.is_refused = true;
        }
    }

    /// Handles the bus's answer to a failure report. It is repeated only if the bus was busy, since any other refusal would recur.
    pub(super) fn report_answered(&mut self, timer: usize, was_busy: bool) {
        self.all[timer].health.is_unreported &= was_busy;
    }

    fn timer_of_request(&mut self, id: u64) -> Option<&mut RunningTimer> {
        self.all.iter_mut().find(|running| running.open_id == Some(id))
    }

    /// Makes the idle timers tick again, because the effects of their current intervals may be lost with a previous log.
    pub(super) fn reset_intervals(&mut self) {
        self.all.iter_mut().filter(|it| it.open_id.is_none()).for_each(|it| it.interval = None);
    }

    /// Starts the tick of a timer that is due, and returns its request with the request's id.
    fn start_due_tick(&mut self, now: Now) -> Option<(u64, Request)> {
        let current_interval = |it: &RunningTimer| now.wall.0 / it.timer.interval_us;
        let is_retry_due = |it: &RunningTimer| it.retry_at.is_some_and(|at| at <= now.monotonic);
        let is_due = |it: &RunningTimer| it.interval != Some(current_interval(it)) || is_retry_due(it);
        let running = self.all.iter_mut().find(|it| it.open_id.is_none() && is_due(it))?;
        let interval = current_interval(running);
        self.last_id += 1;
        running.interval = Some(interval);
        running.open_id = Some(self.last_id);
        running.retry_at = None;
        let request = Request {
            method: Method::Post,
            route: running.timer.route,
            parameters: BTreeMap::new(),
            idempotency_key: Some(interval.to_string()),
            caller: None,
            at_least: None,
            body: String::new(),
        };
        Some((self.last_id, request))
    }
}

impl AnyInstance {
    pub(super) fn run_timers(&mut self) {
        while !matches!(self.connection.link, Link::Idle | Link::Ended)
            && !self.is_leaving
            && let Some((id, request)) = self.timers.start_due_tick(self.now)
        {
            self.open_request(id, request);
            self.run_ready_work();
        }
        if self.connection.is_up() {
            self.report_failed_ticks();
        }
    }

    fn report_failed_ticks(&mut self) {
        for index in 0..self.timers.all.len() {
            let RunningTimer { timer, health, .. } = &mut self.timers.all[index];
            let Some(cause) = health.take_report(self.now.monotonic) else { continue };
            let request = self.questions.ask(Purpose::TickReport(index), self.now.monotonic);
            let id = ids::reported(&self.name, &(&self.config.name, self.config.incarnation, self.now.wall, request));
            let events = vec![TickFailed::event(id, &self.name, timer.name(), cause)];
            self.send(Publish::new(request, events));
        }
    }

    /// Consumes the response if the request is a timer's, and returns whether it was. Failures are logged and reported.
    pub(super) fn take_tick_response(&mut self, id: u64, Response { status, body, .. }: &Response) -> bool {
        let Some(running) = self.timers.timer_of_request(id) else { return false };
        running.open_id = None;
        let cause = if std::mem::take(&mut running.is_refused) { Cause::Refused } else { Cause::Error };
        let (timer, place) = (running.timer.name(), &running.timer.location);
        if *status == OUTCOME_UNKNOWN {
            tracing::info!(timer, "the outcome of a timer is not known, so it is called again: {body}");
            running.retry_at = Some(self.now.monotonic + RETRY_DELAY);
            // An unreachable bus is noticed anyway, and is not the tick's fault.
            if self.connection.is_up() {
                running.health.record_restart(timer, cause);
            }
            return true;
        }
        // The log is a fork, or a former service has run this tick. That is neither a failure nor a success.
        if body.contains(TICKS_HELD) {
            if !std::mem::replace(&mut self.timers.logged_held, true) {
                tracing::warn!(timer, "{body}");
            }
            return true;
        }
        let flaw = (*status >= 400).then(|| format!("{place}: the timer {timer} fails with {status}: {body}"));
        if let Some(flaw) = &flaw {
            tracing::error!(timer, "{flaw}; it is tried again");
            running.health.record_failure(cause);
            running.retry_at = Some(self.now.monotonic + running.health.next_retry_delay());
        } else {
            running.health.record_success();
        }
        self.record(What::HandlerChecked { position: Position::ZERO, check: Check::Errors, flaw });
        true
    }
}
