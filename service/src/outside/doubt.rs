//! Decides whether a call is *in doubt*: whether it may have taken effect although its last status does not say so.
//!
//! A refusal is certain only if the courier can account for all earlier attempts. A call is in doubt if:
//!
//! * an attempt of this courier [may have acted](super::Call::may_have_acted), or was sent and got no status;
//! * the bus has counted a delivery that this courier has not seen. Its receiver may have crashed, or may still be calling;
//! * it was in the log when the bus started, since the counts of deliveries are not durable.
//!
//! The last two do not count if the bus says that the call is *untried*: no courier has had it, or each gave it back with no
//! attempt that may have acted.
//!
//! A call is *asked again* if an earlier call of its key has the same idempotency key, or if a restore may have lost such a
//! call. Its refusals are in doubt too, except 402: that is the result of the payment under this idempotency key. So a
//! handler that asks again learns of a decline.
//!
//! Some repeats cannot be seen: a call on another key or in another log may share the idempotency key. So every 409 is retried
//! a few times, and is certain only if it persists. Any bus but a log's first may run on a restored store. So for a while after
//! the courier has connected to such a bus, 400, 401, 403, 409 and 422 are in doubt: external services return those without
//! replaying the idempotency key's result. If the courier has noticed a restore, that holds for a day.
//!
//! Some providers return 422 for "still in progress", and most for "invalid". So a 422 is retried only on a repeat or after
//! a 409, and only a few times.

use std::{collections::BTreeMap, time::Duration};

use dacapo_core::{
    Event, EventId, Position, Term, Timestamp, Version,
    call::UNTRIED,
    wire::{Deliver, FromBus, Notice, Token},
};

/// At most this many calls are tracked. A call that is not tracked is in doubt.
const CALLS_MAX: usize = 16_384;

/// For this long after a restore, handlers are assumed to ask for lost calls again.
const AFTER_RESTORE: Duration = Duration::from_secs(600);

/// Many providers remember an idempotency key for this long. Until then, a backlog or a customer may ask for a lost call again.
const KEY_LIFETIME: Duration = Duration::from_hours(24);

/// A 409 or 422 is final once this many attempts have got it, which takes 12 to 26 s.
const CONFLICTS_MAX: u32 = 8;

const PAYMENT_DECLINED: u16 = 402;

/// What a courier knows of the earlier attempts of its calls.
#[derive(Debug, Clone, Default)]
pub(super) struct Doubts {
    calls: BTreeMap<Position, Doubt>,
    /// A previous bus may have delivered the calls up to this position.
    inherited_up_to: Position,
    /// How often the instance has noticed a restore.
    logs_replaced: u64,
    /// A call that is first delivered before this time counts as asked again.
    restored_until: Timestamp,
    term: Term,
    /// A call that is first delivered before this time may come from a bus on a restored store.
    new_bus_until: Timestamp,
}

#[derive(Debug, Clone)]
struct Doubt {
    call: EventId,
    last_delivery: Token,
    may_have_acted: bool,
    /// `None` until the earlier calls of its key have been read.
    is_asked_again: Option<bool>,
    follows_new_bus: bool,
    /// The number of attempts that got 409.
    conflicts: u32,
    /// The number of attempts that got 422.
    unprocessable: u32,
}

impl Doubt {
    fn is_repeat(&self) -> bool {
        self.may_have_acted || self.is_asked_again == Some(true)
    }
}

impl Doubts {
    pub(super) fn receive(&mut self, now: Timestamp, frame: &FromBus, logs_replaced: u64) {
        if logs_replaced != self.logs_replaced {
            self.logs_replaced = logs_replaced;
            self.restored_until = now + AFTER_RESTORE;
            self.new_bus_until = now + KEY_LIFETIME;
        }
        match frame {
            FromBus::Welcome(welcome) => {
                let is_first_bus_of_log = welcome.term <= Term(1);
                if welcome.term != self.term && !is_first_bus_of_log {
                    self.new_bus_until = self.new_bus_until.max(now + AFTER_RESTORE);
                }
                self.inherited_up_to = welcome.position;
                self.term = welcome.term;
            }
            // This frame follows the welcome, and says up to where earlier buses have delivered events.
            FromBus::Events(grant) if grant.notice() == Some(Notice::PausesGranted) => {
                self.inherited_up_to = grant.position;
            }
            FromBus::Deliver(deliver) => self.record_delivery(now, deliver),
            FromBus::Completed(completed) => drop(self.calls.remove(&completed.position)),
            _ => {}
        }
    }

    /// Whether a response with this status leaves open what the call has done.
    pub(super) fn is_in_doubt(&self, call: &Event, status: Option<u16>) -> bool {
        match (status, self.get(call)) {
            (Some(200..300), _) => false,
            (None, _) | (_, None) => true,
            (Some(PAYMENT_DECLINED), Some(doubt)) => doubt.may_have_acted,
            (Some(400 | 401 | 403 | 409 | 422), Some(doubt)) if doubt.follows_new_bus => true,
            (Some(409), Some(doubt)) => doubt.is_repeat() || doubt.conflicts < CONFLICTS_MAX,
            // After a 409 (conflict), another request with this idempotency key may be in progress.
            (Some(_), Some(doubt)) => doubt.is_repeat() || doubt.conflicts > 0,
        }
    }

    /// Counts a 409 or 422, and returns whether it is retried.
    pub(super) fn record_conflict(&mut self, call: &Event, status: u16) -> bool {
        let Some(doubt) = self.get_mut(call) else { return true };
        if status == 422 {
            doubt.unprocessable = doubt.unprocessable.saturating_add(1);
            return (doubt.is_repeat() || doubt.conflicts > 0) && doubt.unprocessable < CONFLICTS_MAX;
        }
        doubt.conflicts = doubt.conflicts.saturating_add(1);
        doubt.is_repeat() || doubt.conflicts < CONFLICTS_MAX
    }

    /// Whether the earlier calls of its key must be read to judge this final status.
    pub(super) fn depends_on_earlier_calls(&self, call: &Event, status: u16) -> bool {
        !matches!(status, 200..300 | PAYMENT_DECLINED)
            && self.get(call).is_some_and(|doubt| !doubt.may_have_acted && doubt.is_asked_again.is_none())
    }

    /// Whether an attempt of this very call may have taken effect.
    pub(super) fn may_have_acted(&self, call: &Event) -> bool {
        self.get(call).is_none_or(|doubt| doubt.may_have_acted)
    }

    /// Whether the next courier may take this call as new.
    pub(super) fn is_untried(&self, call: &Event) -> bool {
        self.get(call).is_some_and(|doubt| !doubt.is_repeat() && doubt.conflicts == 0)
    }

    pub(super) fn may_be_asked_again(&self, call: &Event) -> bool {
        self.get(call).is_none_or(|doubt| doubt.is_asked_again != Some(false))
    }

    pub(super) fn record_possible_effect(&mut self, call: &Event) {
        if let Some(doubt) = self.get_mut(call) {
            doubt.may_have_acted = true;
        }
    }

    pub(super) fn set_asked_again(&mut self, call: &Event, is_asked_again: bool) {
        if let Some(doubt) = self.get_mut(call) {
            doubt.is_asked_again = Some(is_asked_again);
        }
    }

    fn record_delivery(&mut self, now: Timestamp, Deliver { token, previous, event }: &Deliver) {
        let is_untried = event.attributes.get(UNTRIED).is_some_and(|attempt| attempt.parse() == Ok(token.attempt));
        if let Some(doubt) = self.get_mut(event) {
            let last = std::mem::replace(&mut doubt.last_delivery, *token);
            let is_next_attempt = token.term == last.term && token.attempt == last.attempt.saturating_add(1);
            doubt.may_have_acted |= !is_next_attempt && !is_untried;
            return;
        }
        if self.calls.len() >= CALLS_MAX {
            self.calls.pop_first();
        }
        let may_have_been_delivered = token.attempt > 1 || event.position <= self.inherited_up_to;
        let may_have_acted = may_have_been_delivered && !is_untried;
        let mut doubt = Doubt {
            call: event.id.clone(),
            last_delivery: *token,
            may_have_acted,
            is_asked_again: None,
            follows_new_bus: now < self.new_bus_until,
            conflicts: 0,
            unprocessable: 0,
        };
        if now < self.restored_until {
            doubt.is_asked_again = Some(true);
        } else if *previous == Version::ZERO {
            // It is the first call of its key.
            doubt.is_asked_again = Some(false);
        }
        self.calls.insert(event.position, doubt);
    }

    fn get(&self, call: &Event) -> Option<&Doubt> {
        self.calls.get(&call.position).filter(|doubt| doubt.call == call.id)
    }

    fn get_mut(&mut self, call: &Event) -> Option<&mut Doubt> {
        self.calls.get_mut(&call.position).filter(|doubt| doubt.call == call.id)
    }
}
