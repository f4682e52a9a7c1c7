//! One call that a courier is making: when it is attempted again, and when it ends.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use dacapo_core::{
    Event, Now, Timestamp,
    attributes::{TRACEPARENT, TRACESTATE, is_traceparent},
    call::{CallRequest, DEFAULT_DEADLINE, DEFAULT_DEADLINE_MS, FACT, PLACE, WAIT_MS_MAX},
    digest::digest_of,
};

use super::{
    Attempt, Body, HeaderNames,
    call::{Call, Outcome, RequestedCall},
    earlier_calls::{EarlierCalls, History},
    used_keys::Uses,
};

/// The first and the longest pause between two attempts. The second half of each is jitter.
const PAUSE_FIRST: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// The longest `Retry-After` that a held call obeys, since no deadline bounds it.
const HELD_PAUSE_MAX: Duration = Duration::from_secs(600);

/// How many more attempts a call gets once its transport [hurries](super::Transport::hurries).
const HURRIED_ATTEMPTS_MAX: u32 = 8;

/// W3C Trace Context asks for this many bytes to be passed on. A provider may refuse a call with a much longer header.
const TRACE_BYTES_MAX: usize = 512;

/// A call that is being made.
#[derive(Debug, Clone)]
pub(super) struct Open {
    pub(super) event: Arc<Event>,
    pub(super) call: Call,
    pub(super) progress: Progress,
    hurried_attempts: u32,
    /// The id of the attempt in flight.
    pub(super) attempt: Option<u64>,
    /// That attempt's status and its `Retry-After`, once they have arrived.
    pub(super) status: Option<(u16, Duration)>,
    /// The response headers to store, which came with that status.
    pub(super) headers: BTreeMap<String, String>,
    /// When that attempt times out. Between attempts, when the next one begins.
    pub(super) due: Timestamp,
    /// Whether the handler chose the idempotency key, so that an earlier call may have the same one.
    pub(super) has_explicit_key: bool,
    /// The body of a refusal, held while the earlier calls of its key are read. The attempt counts as in flight until then.
    pub(super) refusal: Option<Body>,
    /// What has been read of those earlier calls. `None` if that may be outdated.
    pub(super) uses: Option<Uses>,
    /// The id of the read that the first attempt waits for, and the history from the pages before it.
    pub(super) reading: Option<(u64, History)>,
}

/// The state that survives a pause at the bus. Without it, a wall clock that is behind would renew the deadline at each delivery.
#[derive(Debug, Clone)]
pub(super) struct Progress {
    deadline: Timestamp,
    /// The age of the call at that deadline, by the wall clock.
    deadline_age: Duration,
    expiry: Option<Timestamp>,
    /// The time that `Retry-After` has asked to wait for. The bus may end a pause sooner.
    pub(super) not_before: Timestamp,
    pub(super) attempts: u32,
    pub(super) last_failure: Option<String>,
    /// `None` unless the earlier calls of its key were read.
    pub(super) earlier: Option<EarlierCalls>,
    pub(super) has_delayed_response: bool,
}

/// Whether an attempt that has ended is followed by another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Retry {
    /// Its status is final.
    Never,
    /// The attempt failed. If the deadline is reached, the outcome has no status.
    AfterFailure,
    /// The provider may be busy with an earlier attempt, or a 2xx has broken off. At the deadline, the outcome has this status.
    AfterConflict,
    /// The credentials do not work. The deadline begins anew.
    Held,
    /// The provider was unreachable, or has turned the attempt away unprocessed. The deadline begins anew.
    Unprocessed,
}

/// What follows an attempt.
pub(super) enum Next {
    Finish(Outcome),
    Pause(Duration),
}

impl Open {
    pub(super) fn new(event: &Arc<Event>, attempts: u32, now: Now) -> Self {
        let RequestedCall { mut call, .. } = event.data.to().expect("it was read before it was deferred");
        // Without a key of its own, a call has its default key in the attribute `FACT`, or else gets a hash of its id.
        let has_explicit_key = !call.request.idempotency_key.is_empty();
        if !has_explicit_key {
            // Providers allow 45 characters or more; an id may have 256.
            let from_id = || format!("{:016x}{:016x}", digest_of(1, &event.id), digest_of(2, &event.id));
            call.request.idempotency_key = event.attributes.get(FACT).map_or_else(from_id, str::to_owned);
        }
        continue_trace(event, &mut call.request);
        // Even if the wall clock is wrong, a deadline or expiry lies between now and now plus its full length.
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
            has_explicit_key,
            refusal: None,
            uses: None,
            reading: None,
        }
    }

    /// Whether the call has expired, and no attempt is in flight. Either clock suffices, since the monotonic one stands still
    /// while a machine is suspended.
    pub(super) fn has_expired(&self, now: Now) -> bool {
        let (Some(expiry), Some(expiry_ms)) = (self.progress.expiry, self.call.expiry_ms) else { return false };
        self.attempt.is_none()
            && (expiry <= now.monotonic || Duration::from_millis(expiry_ms) <= age_of(&self.event, now))
    }

    /// Whether its handler chose its idempotency key. A default key may be stored in the request too, but has the attribute `PLACE`.
    pub(super) fn has_own_key(&self) -> bool {
        self.has_explicit_key && self.event.attributes.get(PLACE).is_none()
    }

    /// Whether it has the default deadline, and its next attempt would come within 30 days of its commit.
    pub(super) fn may_renew_deadline(&self, now: Now) -> bool {
        let has_default_length =
            self.call.deadline_ms == DEFAULT_DEADLINE_MS || self.event.attributes.get(DEFAULT_DEADLINE).is_some();
        let is_default = has_default_length && !self.call.deadline_stated;
        let retry_after = self.status.map_or(Duration::ZERO, |(_, retry_after)| retry_after);
        is_default && age_of(&self.event, now).saturating_add(retry_after) < Duration::from_millis(WAIT_MS_MAX)
    }

    /// Whether its next attempt is due.
    pub(super) fn is_ready(&self, now: Timestamp, is_hurried: bool) -> bool {
        self.attempt.is_none() && self.reading.is_none() && (is_hurried || self.due <= now)
    }

    /// When this call next needs the courier. `free_at` is when the rate limit allows another attempt, if that is known.
    pub(super) fn wake_at(&self, free_at: Option<Timestamp>) -> Option<Timestamp> {
        if self.attempt.is_some() {
            return Some(self.due);
        }
        let waits_until = free_at.into_iter().chain(self.progress.expiry).min()?;
        Some(waits_until.max(self.due))
    }

    /// Logs that the call has expired, and returns its outcome.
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

    pub(super) fn begin_attempt(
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
        self.attempt = Some(id);
        self.due = now + timeout;
        let (event, request) = (Arc::clone(&self.event), self.call.request.clone());
        Attempt { id, number: self.progress.attempts, event, request, timeout, header_names }
    }

    /// Continues from an earlier delivery. The bus has added to the deadline the time that the call has waited since.
    pub(super) fn resume(&mut self, progress: Progress) {
        let waited = self.progress.deadline_age.saturating_sub(progress.deadline_age);
        self.progress = progress;
        self.extend_deadline(waited);
    }

    /// Postpones the deadline by a time in which no attempt could be made.
    pub(super) fn extend_deadline(&mut self, waited: Duration) {
        self.progress.deadline = self.progress.deadline + waited;
        self.progress.deadline_age += waited;
    }

    /// Brings the deadline forward if the wall clock has gained on the monotonic one, as after a suspension.
    pub(super) fn follow_wall_clock(&mut self, now: Now) {
        let left = self.progress.deadline_age.saturating_sub(age_of(&self.event, now));
        self.progress.deadline = self.progress.deadline.min(now.monotonic + left);
    }

    /// Handles the end of an attempt: finishes the call, or schedules the next attempt.
    pub(super) fn end_attempt(&mut self, now: Now, body: Body, retry: Retry) -> Next {
        let age = age_of(&self.event, now);
        let now = now.monotonic;
        self.attempt = None;
        let (status, retry_after) = self.status.take().unzip();
        let retry_after = retry_after.unwrap_or_default();
        let renews_deadline = matches!(retry, Retry::Held | Retry::Unprocessed);
        let is_out_of_time = !renews_deadline && self.progress.deadline.since(now) <= retry_after;
        let is_last = is_out_of_time || self.hurried_attempts >= HURRIED_ATTEMPTS_MAX;
        let until_expiry = self.progress.expiry.map(|expiry| expiry.since(now));
        let expires_first = until_expiry.is_some_and(|left| left <= self.back_off().max(retry_after));
        let has_final_status = match retry {
            Retry::Never => true,
            Retry::AfterConflict => is_last || expires_first,
            Retry::AfterFailure | Retry::Held | Retry::Unprocessed => false,
        };
        if has_final_status {
            return Next::Finish(self.outcome(status, body));
        }
        let why = describe_failure(status, body, retry);
        self.progress.last_failure = Some(why.clone());
        if until_expiry.is_some_and(|left| left.is_zero()) {
            return Next::Finish(self.expired());
        }
        let (outside, key, attempt) = (self.call.to.as_str(), self.event.key.as_str(), self.progress.attempts);
        if is_last {
            tracing::error!(outside, key, attempt, "a call failed, and its deadline allows no other attempt: {why}");
            let why = format!("no final answer before the deadline; last: {why}");
            return Next::Finish(self.without_status(why));
        }
        let pause = if renews_deadline {
            let asked = if retry == Retry::Held { retry_after.min(HELD_PAUSE_MAX) } else { retry_after };
            let pause = self.back_off().max(asked);
            self.progress.deadline = now + pause + Duration::from_millis(self.call.deadline_ms);
            self.progress.deadline_age = age + self.progress.deadline.since(now);
            pause
        } else {
            self.back_off().clamp(retry_after, self.progress.deadline.since(now))
        };
        let pause = pause.min(until_expiry.unwrap_or(Duration::MAX));
        let next = if Some(pause) == until_expiry { "expires" } else { "is repeated" };
        tracing::warn!(outside, key, attempt, "a call failed, and {next} in {} ms: {why}", pause.as_millis());
        self.due = now + pause;
        self.progress.not_before = now + retry_after.min(pause);
        Next::Pause(pause)
    }

    /// How long a call waits that gets no attempt, since its key lifetime is not known.
    pub(super) fn hold(&mut self) -> Duration {
        self.progress.attempts = self.progress.attempts.saturating_add(1);
        self.back_off()
    }

    /// The pause before the next attempt, which doubles each time. The shift is bounded so that it cannot overflow.
    fn back_off(&self) -> Duration {
        let attempts = self.progress.attempts;
        let half = PAUSE_FIRST.saturating_mul(1 << (attempts - 1).min(20)).min(PAUSE_MAX) / 2;
        let jitter_ms = digest_of(0, &(&self.event.key, attempts)) % (half.as_millis() as u64 + 1);
        half + Duration::from_millis(jitter_ms)
    }

    pub(super) fn outcome(&self, status: Option<u16>, body: Body) -> Outcome {
        let headers = if status.is_some() { self.headers.clone() } else { BTreeMap::new() };
        Outcome { headers, ..Outcome::new(status, body, self.call.about.clone()) }
    }
}

/// Says why an attempt has failed.
fn describe_failure(status: Option<u16>, body: Body, retry: Retry) -> String {
    let why = match (status, body) {
        (Some(status @ 200..300), Body::BrokenOff(why)) => format!("status {status}, but {why}"),
        (Some(status), _) => format!("status {status}"),
        (None, Body::Missing(why)) => why,
        (None, _) => "a body without a status".to_owned(),
    };
    if retry == Retry::Held { format!("{why}, held until the credentials work") } else { why }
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
