//! Decides when a call is too old to be sent. All ages are by [the bus's clock](crate::outside::bus_clock).
//!
//! * No attempt begins after the call's expiry.
//! * An external service forgets an idempotency key after its *key lifetime*. That is counted from the commit of the first call
//!   with this key that may have taken effect: this one, an [earlier one](crate::outside::earlier_calls), or one that the bus has
//!   marked it as repeating. An attempt must arrive within the lifetime, so the last one begins one timeout before its end. But
//!   at least half of the lifetime is used. So with a key lifetime of 0, a call takes effect at most once.
//! * A call that is too old ends as unknown. Its response is delayed twice as long for each earlier call, so a handler that keeps
//!   asking again does not spin.
//! * Without a key lifetime, any repeat may be too late. So a call that may have taken effect is held, until a release states one.

use std::time::Duration;

use dacapo_core::{
    Now, Position, WallTime,
    call::{FOR_EVER, repeats_since},
    details::is_safe,
    wire::{Events, Read},
};

use super::{Courier, READ_DEADLINE, READS_FROM};
use crate::outside::{Transport, earlier_calls::History, open::Open};

const RESPONSE_DELAY_FIRST: Duration = Duration::from_millis(100);
const RESPONSE_DELAY_MAX: Duration = Duration::from_secs(600);

/// A call that the bus has marked as a repeat waits as if it had this many earlier ones: its handler may use a new key each time.
const EARLIER_CALLS_IF_MARKED: usize = 5;

const KEY_FORGOTTEN: &str = "not sent again, since the external service may have forgotten its idempotency key";

const LIFETIME_MISSING: &str = "held, since it may have taken effect; state the external service's key lifetime";

/// Why a call that is due gets no attempt now.
#[derive(Debug, Clone, Copy)]
enum Blocker {
    Expired,
    EarlierCallsUnread,
    ReadUnanswered,
    KeyForgotten,
    LifetimeMissing,
    /// The call is too old only by the courier's own clock.
    ClocksDisagree,
}

impl<T: Transport> Courier<T> {
    /// Ends or postpones the calls that must not be sent now. Afterwards, every call that is ready may be attempted.
    pub(super) fn hold_back_late_calls(&mut self, own_now: Now) {
        let now = self.clock.now(own_now);
        while let Some((position, blocker)) =
            self.open.iter().find_map(|(position, open)| Some((*position, self.blocker(open, own_now)?)))
        {
            // If an attempt has had a 2xx whose body broke off, the call is done, and ends with that whatever blocks it.
            let done = self.instance.service().broken.first_of(&self.open[&position].event).cloned();
            if let Some(done) = done {
                self.finish(position, done);
                self.sync_with_deliveries(now);
                continue;
            }
            match blocker {
                Blocker::Expired => self.finish(position, self.open[&position].expired()),
                Blocker::EarlierCallsUnread => {
                    let history = self.histories.take(&self.open[&position].event);
                    self.read_history(now, position, history);
                }
                Blocker::ReadUnanswered => {
                    self.postpone(now, position, Duration::ZERO, "its earlier calls cannot be read");
                }
                Blocker::KeyForgotten => self.end_unsent(now, position),
                Blocker::LifetimeMissing => {
                    let pause = self.open.get_mut(&position).expect("it is open").hold();
                    self.postpone(now, position, pause, LIFETIME_MISSING);
                }
                Blocker::ClocksDisagree => {
                    self.clock.give_back(own_now, position);
                    self.postpone(now, position, Duration::ZERO, "the courier asks for the bus's time");
                }
            }
            self.sync_with_deliveries(now);
        }
    }

    fn blocker(&self, open: &Open, own_now: Now) -> Option<Blocker> {
        let now = self.clock.now(own_now);
        if open.has_expired(now) {
            return Some(Blocker::Expired);
        }
        if open.reading.is_some() {
            return (open.due <= now.monotonic).then_some(Blocker::ReadUnanswered);
        }
        // A courier that shuts down, or whose calls the bus has asked back, begins no attempt anyway.
        if self.leaving.is_some() || self.is_recalled || !open.is_ready(now.monotonic, self.transport.hurries()) {
            return None;
        }
        if self.needs_earlier_calls(open) {
            return Some(Blocker::EarlierCallsUnread);
        }
        if self.is_key_forgotten(open, now.wall) {
            return Some(if self.key_lifetime.is_some() { Blocker::KeyForgotten } else { Blocker::LifetimeMissing });
        }
        let latest = self.clock.upper_bound(own_now);
        let may_be_late = open.has_expired(latest) || self.is_key_forgotten(open, latest.wall);
        may_be_late.then_some(Blocker::ClocksDisagree)
    }

    /// Whether a repeat of a call that is done takes no further effect, if it comes soon.
    pub(super) fn is_safe_to_repeat(&self, open: &Open) -> bool {
        is_safe(&open.call.request.method) || self.key_lifetime.is_some_and(|lifetime| !lifetime.is_zero())
    }

    /// The key lifetime that limits this call, which is 0 if none is known. Idempotency keys mean nothing in a request that only reads.
    fn key_lifetime_of(&self, open: &Open) -> Option<Duration> {
        let lifetime = self.key_lifetime.unwrap_or_default();
        (lifetime < FOR_EVER && !is_safe(&open.call.request.method)).then_some(lifetime)
    }

    fn needs_earlier_calls(&self, open: &Open) -> bool {
        if self.key_lifetime_of(open).is_none() || open.progress.earlier.is_some() {
            return false;
        }
        open.has_own_key()
            && self.instance.service().doubts.as_ref().is_none_or(|it| it.may_be_asked_again(&open.event))
    }

    fn is_key_forgotten(&self, open: &Open, now: WallTime) -> bool {
        let Some(lifetime) = self.key_lifetime_of(open) else { return false };
        let transit_time = Duration::from_millis(open.call.timeout_ms).min(lifetime / 2);
        self.first_possible_effect(open).is_some_and(|first| now.since(first) + transit_time >= lifetime)
    }

    fn first_possible_effect(&self, open: &Open) -> Option<WallTime> {
        let may_have_acted = self.instance.service().doubts.as_ref().is_none_or(|it| it.may_have_acted(&open.event));
        let earlier_effect = open.progress.earlier.and_then(|earlier| earlier.since);
        [may_have_acted.then_some(open.event.time), earlier_effect, repeats_since(&open.event)]
            .into_iter()
            .flatten()
            .min()
    }

    fn end_unsent(&mut self, now: Now, position: Position) {
        let open = self.open.get_mut(&position).expect("it is open");
        let is_marked_as_repeat = repeats_since(&open.event).is_some();
        let min_count = if is_marked_as_repeat { EARLIER_CALLS_IF_MARKED } else { 0 };
        let earlier = open.progress.earlier.map_or(0, |earlier| earlier.count).max(min_count);
        // The first delay times 0, 1, 3, 7 and so on. The shift is bounded so that it cannot overflow.
        let delay = RESPONSE_DELAY_FIRST.saturating_mul((1 << earlier.min(20)) - 1).min(RESPONSE_DELAY_MAX);
        let left = delay.saturating_sub(now.wall.since(open.event.time));
        if !left.is_zero() && !open.progress.has_delayed_response && !self.transport.hurries() {
            open.progress.has_delayed_response = true;
            return self.postpone(now, position, left, KEY_FORGOTTEN);
        }
        tracing::error!(outside = open.call.to.as_str(), key = open.event.key.as_str(), "a call is {KEY_FORGOTTEN}");
        let outcome = open.without_status(format!("{KEY_FORGOTTEN}; an earlier attempt may have taken effect"));
        self.finish(position, outcome);
    }

    fn postpone(&mut self, now: Now, position: Position, pause: Duration, reason: &str) {
        let open = self.open.get_mut(&position).expect("it is open");
        open.due = now.monotonic + pause;
        open.reading = None;
        self.pause_because(position, pause, reason);
    }

    fn read_history(&mut self, now: Now, position: Position, history: History) {
        let open = self.open.get_mut(&position).expect("it is open");
        // A read takes its number from the counter of attempts.
        self.attempts += 1;
        let request = READS_FROM + self.attempts;
        self.instance.inner.send_if_up(Read { request, what: history.next_page() });
        open.reading = Some((request, history));
        open.due = now.monotonic + READ_DEADLINE;
    }

    /// Handles a page of earlier calls, if a call waits for that page before its first attempt.
    pub(super) fn receive_history_page(&mut self, now: Now, page: &Events) {
        for (&position, open) in &mut self.open {
            let Some((_, mut history)) = open.reading.take_if(|(request, _)| *request == page.request) else {
                continue;
            };
            page.events.iter().for_each(|event| history.add(event));
            if page.more {
                return self.read_history(now, position, history);
            }
            open.progress.earlier = Some(history.calls_before(&open.event));
            open.due = now.monotonic;
            return self.histories.cache_if_long(history);
        }
    }
}
