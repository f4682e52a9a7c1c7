//! Firing the [timers of keys](crate::timer).
//!
//! The store holds the waiting timers. The bus keeps only a time before which none is due. When its wall clock gets there,
//! a *round* begins: it reads a page of due timers, and their events are judged in one queue with the publishes. The page
//! misses changes that were not durable when it was requested, so such a timer is left to a later round. The next round
//! can begin when this one is durable.
//!
//! The wall clock is compared at each input, so a jump is noticed at the latest when the term is next checked.
//! A driver that knows of a slower clock delays all timers by the difference.

use std::{
    collections::BTreeSet,
    hash::{Hash, Hasher},
    sync::Arc,
    time::Duration,
};

use super::{
    Bus, ConnId,
    batch::{Facts, Origin, Outcome},
    judge::Message,
    reads::Purpose,
};
use crate::{
    event::{Data, Event, NewEvent, Refusal},
    limits::TIMERS_AT_ONCE_MAX,
    names::{EventId, EventType},
    planted::Bug,
    store::{Commit, Page},
    time::{Timestamp, WallTime},
    timer::{self, CancelTimer, Change, NextTimers, SetTimer, TimerId},
};

/// The connection that stands as the sender of an event that the bus writes unasked. It gets no response.
pub(super) const NO_CONN: ConnId = ConnId(u64::MAX);

#[derive(Debug, Clone, Default)]
pub(super) struct KeyTimers {
    support: Support,
    /// Whether the log is a fork on which no timer fires.
    are_held: bool,
    /// Each timer fires this long after its time, by the wall clock.
    delay: Duration,
    /// Apart from those of the round, no durable timer is due before this time. `None` if no timer waits.
    next_due: Option<WallTime>,
    round: Option<Round>,
    /// The commit that the last round ended in.
    last_commit: u64,
}

/// Whether the store supports timers. A third-party store may not, and would silently lose them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
enum Support {
    #[default]
    Unknown,
    /// Nothing is judged until the store has answered.
    Asked,
    Supported,
    Unsupported,
}

#[derive(Debug, Clone, Hash)]
struct Round {
    /// The timers whose changes its page may lack.
    changed: BTreeSet<TimerId>,
    /// How many of its events still wait to be judged.
    remaining: usize,
    /// The clock has gone back since its page was read. The remaining timers are postponed, so that they keep their order.
    is_postponed: bool,
}

/// A timer that fires once the head of its key is known.
#[derive(Debug, Clone, Hash)]
pub(super) struct Firing {
    timer: TimerId,
    due: WallTime,
    request: Arc<Event>,
    pub(super) event: NewEvent,
}

impl KeyTimers {
    pub(super) fn new(some_may_wait: bool) -> Self {
        if some_may_wait {
            // The earliest time makes a round begin at once, which finds out when the next timer is due.
            Self { support: Support::Supported, next_due: Some(WallTime(0)), ..Self::default() }
        } else {
            Self::default()
        }
    }

    pub(super) fn awaits_store(&self) -> bool {
        self.support == Support::Asked
    }

    pub(super) fn on_support_read(&mut self, page: Page) {
        self.support = if NextTimers::answered_by(page).is_some() { Support::Supported } else { Support::Unsupported };
    }

    pub(super) fn on_decided(&mut self, event: &Event) {
        if let Some(round) = &mut self.round {
            round.changed.extend(Change::of(event).map(|change| change.timer));
        }
    }

    pub(super) fn on_committed(&mut self, commit: &Commit) {
        if self.support == Support::Supported
            && let Some(due) = commit.events.iter().filter_map(|event| Change::of(event)?.due).min()
        {
            self.recheck_by(due);
        }
    }

    pub(super) fn digest(&self, durable_sequence: u64, to: &mut impl Hasher) {
        let Self { support, are_held, delay, next_due, round, last_commit } = self;
        (support, are_held, delay, next_due, round, last_commit.saturating_sub(durable_sequence)).hash(to);
    }

    fn recheck_by(&mut self, due: WallTime) {
        self.next_due = Some(self.next_due.map_or(due, |next| next.min(due)));
    }
}

impl Bus {
    /// Keeps timers and fires none, for a fork that [holds its timers](crate::origin::Origin::holds_timers).
    #[must_use]
    pub fn with_timers_held(mut self) -> Self {
        self.key_timers.are_held = true;
        self
    }

    /// From the next input on, timers fire `delay` after the wall clock has reached their times.
    #[doc(hidden)]
    pub fn delay_timers(&mut self, delay: Duration) {
        self.key_timers.delay = delay;
    }

    /// Timers up to this time are due.
    fn due_cutoff(&self) -> WallTime {
        let delay_us = u64::try_from(self.key_timers.delay.as_micros()).unwrap_or(u64::MAX);
        WallTime(self.now.wall.0.saturating_sub(delay_us))
    }

    /// Asks the store whether it supports timers, if these are the first events that set or cancel one.
    pub(super) fn ask_for_timer_support(&mut self, events: &[NewEvent]) {
        if self.key_timers.support == Support::Unknown && events.iter().any(|it| timer::is_request(&it.event_type)) {
            self.key_timers.support = Support::Asked;
            // This read is only a test: the kind of page that answers it shows whether the store keeps timers.
            self.begin_read(NextTimers::read(WallTime(0), 1), Purpose::TimerSupport);
        }
    }

    /// Validates an event that sets or cancels a timer.
    pub(super) fn check_timer_request(&self, event: &NewEvent) -> Result<(), (Refusal, String)> {
        if self.key_timers.support == Support::Unsupported {
            let why = "this store cannot keep timers; use SQLite, or PostgreSQL as the owner of the log's tables";
            return Err((Refusal::Reserved, why.to_owned()));
        }
        let unreadable = |error: serde_json::Error| error.to_string();
        let checked = if !event.data.as_str().starts_with('{') {
            // Serde would also take a list of the fields, in which personal ones could not be found.
            Err("its data must be an object".to_owned())
        } else if event.event_type.as_str() == timer::SET {
            event
                .data
                .to::<SetTimer>()
                .map_err(unreadable)
                .and_then(|set| set.check().and(set.check_unit(self.now.wall)))
        } else {
            event.data.to::<CancelTimer>().map_err(unreadable).and_then(|cancel| cancel.check())
        };
        checked.map_err(|why| {
            (Refusal::InvalidTimer, format!("{} ({} on {}): {why}", event.id, event.event_type, event.key))
        })
    }

    /// When the next round begins, if the wall clock keeps its pace.
    pub(super) fn next_round_at(&self) -> Option<Timestamp> {
        let KeyTimers { are_held, next_due, round, last_commit, .. } = &self.key_timers;
        let left = Duration::from_micros((*next_due)?.0.saturating_sub(self.due_cutoff().0));
        let is_free = round.is_none() && *last_commit <= self.knowledge.durable_sequence;
        (is_free && !are_held && !self.draining).then(|| self.now.monotonic + left)
    }

    pub(super) fn begin_round_if_due(&mut self) {
        if self.next_round_at().is_none_or(|at| at > self.now.monotonic) {
            return;
        }
        let undurable = self.group_commit.undurable().flat_map(|(commit, _)| &commit.events);
        let changed = undurable.filter_map(|event| Some(Change::of(event)?.timer)).collect();
        self.key_timers.round = Some(Round { changed, remaining: 0, is_postponed: false });
        self.key_timers.next_due = None;
        let limits = &self.config.limits;
        // Timers must not fill the queue in which publishes wait.
        let limit = TIMERS_AT_ONCE_MAX.min(limits.read_page_events).min(limits.publishes_waiting_max.div_ceil(4));
        self.begin_read(NextTimers::read(self.due_cutoff(), limit), Purpose::Timers);
    }

    pub(super) fn on_timers_read(&mut self, page: Page) {
        let requests = NextTimers::answered_by(page).filter(|_| !self.key_timers.are_held).unwrap_or_default();
        let mut firings: Vec<Firing> = requests.into_iter().filter_map(Firing::from_request).collect();
        // Timers beyond this page are due no earlier than its last one.
        if let Some(last) = firings.last() {
            self.key_timers.recheck_by(last.due);
        }
        if let Some(first) = firings.iter().position(|firing| !self.is_due(firing)) {
            self.key_timers.recheck_by(firings[first].due);
            firings.truncate(first);
        }
        self.set_remaining(firings.len());
        for firing in firings {
            self.wait_for_judgement(NO_CONN, Message::Fire(Box::new(firing)), 0);
        }
    }

    pub(super) fn judge_firing(&mut self, firing: Firing, facts: &Facts) {
        let is_due = self.is_due(&firing);
        let Some(round) = &mut self.key_timers.round else { panic!("a timer fires outside of a round") };
        let remaining = round.remaining - 1;
        let has_changed = round.changed.contains(&firing.timer) && !self.config.planted.is(Bug::TimerOutlivesCancel);
        round.is_postponed |= !is_due;
        // A timer that has changed since its page was requested does not fire now. A later round reads it anew, if it waits.
        if round.is_postponed {
            self.key_timers.recheck_by(firing.due);
        } else if !has_changed {
            self.fire(firing, facts);
        }
        self.set_remaining(remaining);
    }

    fn is_due(&self, firing: &Firing) -> bool {
        firing.due <= self.due_cutoff() || self.config.planted.is(Bug::TimerFiresEarly)
    }

    /// Sets how many of the round's events are left to judge. With none left, the round ends.
    fn set_remaining(&mut self, remaining: usize) {
        if let Some(round) = self.key_timers.round.as_mut().filter(|_| remaining > 0) {
            round.remaining = remaining;
        } else {
            self.key_timers.round = None;
            self.key_timers.last_commit = self.group_commit.barrier().unwrap_or_default();
        }
    }

    /// Appends a timer's event. If the log refuses it, another event ends the timer and says why.
    fn fire(&mut self, Firing { timer, request, event, .. }: Firing, facts: &Facts) {
        let origin = Origin::bus_caused_by(&request);
        let reason = match self.admit_batch(std::slice::from_ref(&event), &[], None, facts, &origin) {
            Outcome::Accepted(_) => return,
            Outcome::Refused(_, message) => message,
            Outcome::Duplicate(_) | Outcome::Stale { .. } => "its event is in the log already".to_owned(),
        };
        let failure = NewEvent {
            id: EventId::of(format!("{}/failed", event.id)),
            event_type: EventType::of(timer::FAILED),
            data: Data::of(&serde_json::json!({ "name": timer.name, "reason": reason })),
            ..event
        };
        let outcome = self.admit_batch(&[failure], &[], None, facts, &origin);
        debug_assert!(matches!(outcome, Outcome::Accepted(_)), "no limit applies to the failure of a timer");
    }
}

impl Firing {
    fn from_request(request: Arc<Event>) -> Option<Self> {
        let Change { timer, due } = Change::of(&request)?;
        // The `Origin` supplies the causation, so the cause need not be looked up.
        let event = NewEvent { causation: None, ..timer::event_of(&request)? };
        Some(Self { timer, due: due?, request, event })
    }
}
