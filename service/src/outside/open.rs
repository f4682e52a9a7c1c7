//! One call that a courier is making: when it is attempted again, and when it ends.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use dacapo_core::{
    Event, Now, Timestamp,
    attributes::{TRACEPARENT, TRACESTATE, is_traceparent},
    call::{CallRequest, FACT},
    digest::digest_of,
};

use super::{
    Attempt, Body, HeaderNames,
    call::{Call, Outcome, RequestedCall},
    earlier_calls::{Earlier, History},
    used_keys::Uses,
};

/// The first and the longest pause between two attempts. The second half of each is jitter.
const PAUSE_FIRST: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// The longest `Retry-After` that a held call obeys, since no deadline bounds it.
const HELD_PAUSE_MAX: Duration = Duration::from_secs(600);

/// Attempts that a call has left once its transport [hurries](super::Transport::hurries).
const HURRIED_ATTEMPTS_MAX: u32 = 8;

/// What W3C Trace Context asks to be passed on. An outside may refuse a call with a much longer header.
const TRACE_BYTES_MAX: usize = 512;

/// A call that is being made.
#[derive(Debug, Clone)]
pub(super) struct Open {
    pub(super) event: Arc<Event>,
    pub(super) call: Call,
    pub(super) progress: Progress,
    hurried_attempts: u32,
    /// The attempt under way.
    pub(super) attempt: Option<u64>,
    /// Its status and the pause that it asks for, once they are in.
    pub(super) status: Option<(u16, Duration)>,
    /// What is kept of the headers that came with that status.
    pub(super) headers: BTreeMap<String, String>,
    /// When that attempt is given up, or else when the next begins.
    pub(super) due: Timestamp,
    /// Its request names its idempotency key, so an earlier call may have the same.
    pub(super) names_its_key: bool,
    /// The body of a refusal, while the earlier calls of its key are read. The attempt counts as under way until then.
    pub(super) refusal: Option<Body>,
    /// What it has read of those. None if that may be outdated.
    pub(super) uses: Option<Uses>,
    /// The read that its first attempt waits for, and what the pages before it had.
    pub(super) reading: Option<(u64, History)>,
}

/// What outlasts a pause at the bus. Without it, a wall clock that is behind would renew the deadline with each delivery.
#[derive(Debug, Clone)]
pub(super) struct Progress {
    deadline: Timestamp,
    /// The age of the call at that deadline, by the wall clock.
    deadline_age: Duration,
    expiry: Option<Timestamp>,
    /// What `Retry-After` has asked for. The bus may end a pause sooner.
    pub(super) not_before: Timestamp,
    pub(super) attempts: u32,
    pub(super) last_failure: Option<String>,
    /// None unless the calls of its key were read.
    pub(super) earlier: Option<Earlier>,
    pub(super) has_delayed_response: bool,
    pub(super) has_warned: bool,
}

/// Whether an attempt that has ended is followed by another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Retry {
    /// Its status is final.
    Never,
    /// At the deadline, the response has no status.
    AfterFailure,
    /// The outside may be busy with an earlier attempt, or its 2xx has broken off. At the deadline, the response has its status.
    AfterConflict,
    /// The credentials do not work. The deadline begins anew.
    Held,
}

/// What follows an attempt.
pub(super) enum Next {
    Finish(Outcome),
    Pause(Duration),
}

impl Open {
    pub(super) fn of(event: &Arc<Event>, attempts: u32, now: Now) -> Self {
        let RequestedCall { mut call, .. } = event.data.to().expect("it was read before it was deferred");
        let names_its_key = !call.request.idempotency_key.is_empty();
        if !names_its_key {
            // Providers allow 45 characters or more; an id may have 256.
            let own = || format!("{:016x}{:016x}", digest_of(1, &event.id), digest_of(2, &event.id));
            call.request.idempotency_key = event.attributes.get(FACT).map_or_else(own, str::to_owned);
        }
        continue_trace(event, &mut call.request);
        // If the wall clock is wrong, each end is still between now and its whole length.
        let end_of = |length_ms| now.monotonic + Duration::from_millis(length_ms).saturating_sub(age_of(event, now));
        let (deadline, expiry) = (end_of(call.deadline_ms), call.expiry_ms.map(end_of));
        let deadline_age = Duration::from_millis(call.deadline_ms);
        let progress = Progress {
            deadline,
            deadline_age,
            expiry,
            not_before: Timestamp::ZERO,
            attempts,
            last_failure: None,
            earlier: None,
            has_delayed_response: false,
            has_warned: false,
        };
        let event = Arc::clone(event);
        Self {
            event,
            call,
            progress,
            hurried_attempts: 0,
            attempt: None,
            status: None,
            headers: BTreeMap::new(),
            due: now.monotonic,
            names_its_key,
            refusal: None,
            uses: None,
            reading: None,
        }
    }

    /// Whether no attempt is under way, and none may begin. Either clock suffices, since the monotonic one stands still
    /// while a machine is suspended.
    pub(super) fn has_expired(&self, now: Now) -> bool {
        let (Some(expiry), Some(expiry_ms)) = (self.progress.expiry, self.call.expiry_ms) else { return false };
        self.attempt.is_none()
            && (expiry <= now.monotonic || Duration::from_millis(expiry_ms) <= age_of(&self.event, now))
    }

    /// Whether its next attempt is due.
    pub(super) fn is_ready(&self, now: Timestamp, is_hurried: bool) -> bool {
        self.attempt.is_none() && self.reading.is_none() && (is_hurried || self.due <= now)
    }

    /// When it needs the courier next, if another attempt may begin at `free_at`.
    pub(super) fn wake_at(&self, free_at: Option<Timestamp>) -> Option<Timestamp> {
        if self.attempt.is_some() {
            return Some(self.due);
        }
        let waits_until = free_at.into_iter().chain(self.progress.expiry).min()?;
        Some(waits_until.max(self.due))
    }

    /// The outcome of a call that has expired.
    pub(super) fn expired(&self) -> Outcome {
        let why = match &self.progress.last_failure {
            Some(failure) => format!("expired without a final answer; last: {failure}"),
            None => "expired, so it is not sent; an earlier attempt may have taken effect".to_owned(),
        };
        tracing::error!(outside = self.call.to.as_str(), key = self.event.key.as_str(), "a call has {why}");
        self.without_status(why)
    }

    pub(super) fn without_status(&self, why: String) -> Outcome {
        self.outcome(None, Body::Missing(why))
    }

    pub(super) fn begin(
        &mut self,
        id: u64,
        now: Timestamp,
        is_hurried: bool,
        header_names: Arc<HeaderNames>,
    ) -> Attempt {
        self.headers.clear();
        self.progress.attempts = self.progress.attempts.saturating_add(1);
        self.hurried_attempts += u32::from(is_hurried);
        let timeout = Duration::from_millis(self.call.timeout_ms);
        (self.attempt, self.due) = (Some(id), now + timeout);
        let (event, request) = (Arc::clone(&self.event), self.call.request.clone());
        Attempt { id, number: self.progress.attempts, event, request, timeout, header_names }
    }

    /// Goes on from an earlier delivery. The bus has added to the deadline what the call has waited since.
    pub(super) fn resume(&mut self, progress: Progress) {
        let waited = self.progress.deadline_age.saturating_sub(progress.deadline_age);
        self.progress = progress;
        self.excuse(waited);
    }

    /// Moves the deadline by a time in which no attempt could be made.
    pub(super) fn excuse(&mut self, waited: Duration) {
        self.progress.deadline = self.progress.deadline + waited;
        self.progress.deadline_age += waited;
    }

    /// Brings the deadline forward if the wall clock has gained on the monotonic one, as after a suspension.
    pub(super) fn follow_wall_clock(&mut self, now: Now) {
        let left = self.progress.deadline_age.saturating_sub(age_of(&self.event, now));
        self.progress.deadline = self.progress.deadline.min(now.monotonic + left);
    }

    /// Takes the end of an attempt.
    pub(super) fn ended(&mut self, now: Now, body: Body, retry: Retry) -> Next {
        let (age, now) = (age_of(&self.event, now), now.monotonic);
        self.attempt = None;
        let (status, at_least) = self.status.take().unzip();
        let at_least = at_least.unwrap_or_default();
        let is_last = self.progress.deadline.since(now) <= at_least || self.hurried_attempts >= HURRIED_ATTEMPTS_MAX;
        let until_expiry = self.progress.expiry.map(|expiry| expiry.since(now));
        let expires_first = until_expiry.is_some_and(|left| left <= self.back_off().max(at_least));
        if retry == Retry::Never || (retry == Retry::AfterConflict && (is_last || expires_first)) {
            return Next::Finish(self.outcome(status, body));
        }
        let why = match (status, body) {
            (Some(status @ 200..300), Body::BrokenOff(why)) => format!("status {status}, but {why}"),
            (Some(status), _) => format!("status {status}"),
            (None, Body::Missing(why)) => why,
            (None, _) => "a body without a status".to_owned(),
        };
        let why = if retry == Retry::Held { format!("{why}, held until the credentials work") } else { why };
        self.progress.last_failure = Some(why.clone());
        if until_expiry.is_some_and(|left| left.is_zero()) {
            return Next::Finish(self.expired());
        }
        let (outside, key, attempt) = (self.call.to.as_str(), self.event.key.as_str(), self.progress.attempts);
        if is_last && retry != Retry::Held {
            tracing::error!(outside, key, attempt, "a call failed, and its deadline allows no other attempt: {why}");
            let why = format!("no final answer before the deadline; last: {why}");
            return Next::Finish(self.without_status(why));
        }
        let pause = if retry == Retry::Held {
            let pause = self.back_off().max(at_least.min(HELD_PAUSE_MAX));
            self.progress.deadline = now + pause + Duration::from_millis(self.call.deadline_ms);
            self.progress.deadline_age = age + self.progress.deadline.since(now);
            pause
        } else {
            self.back_off().clamp(at_least, self.progress.deadline.since(now))
        };
        let pause = pause.min(until_expiry.unwrap_or(Duration::MAX));
        let next = if Some(pause) == until_expiry { "expires" } else { "is repeated" };
        tracing::warn!(outside, key, attempt, "a call failed, and {next} in {} ms: {why}", pause.as_millis());
        self.due = now + pause;
        self.progress.not_before = now + at_least.min(pause);
        Next::Pause(pause)
    }

    fn back_off(&self) -> Duration {
        let attempts = self.progress.attempts;
        let half = PAUSE_FIRST.saturating_mul(1 << (attempts - 1).min(20)).min(PAUSE_MAX) / 2;
        let jitter_ms = digest_of(0, &(&self.event.key, attempts)) % (half.as_millis() as u64 + 1);
        half + Duration::from_millis(jitter_ms)
    }

    pub(super) fn outcome(&self, status: Option<u16>, body: Body) -> Outcome {
        let headers = if status.is_some() { self.headers.clone() } else { BTreeMap::new() };
        Outcome { headers, ..Outcome::of(status, body, self.call.about.clone()) }
    }
}

/// Adds the trace of the event, unless the call names its own. `baggage` may hold anything, so no other system gets it.
fn continue_trace(event: &Event, request: &mut CallRequest) {
    let sendable = |name| event.attributes.get(name).filter(|text| text.is_ascii() && text.len() <= TRACE_BYTES_MAX);
    if request.headers.contains_key(TRACEPARENT) || !sendable(TRACEPARENT).is_some_and(is_traceparent) {
        return;
    }
    for name in [TRACEPARENT, TRACESTATE] {
        if let Some(value) = sendable(name) {
            request.headers.entry(name.to_owned()).or_insert_with(|| value.to_owned());
        }
    }
}

fn age_of(event: &Event, now: Now) -> Duration {
    now.wall.since(event.time)
}
