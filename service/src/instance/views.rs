//! Maintains the view: each *source key* contributes one value, which is gathered under another key.
//!
//! Every instance feeds its own view, by following the log outside the lanes. A view holds a value for every source key,
//! without limit, so contributions should be small. Views have no guards: what must hold is decided on states.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use dacapo_core::{
    Event, Key, Position, Timestamp,
    digest::StableHasher,
    trace::{How, What},
    underway::{self, Doing},
    wire::{Credit, Events, Rebuild},
};

use super::{AnyInstance, CatchingUp, Purpose, Waiter, context::HandlerRun, refolding::Refolding};
use crate::form::Unreadable;

/// The bus may send this many pages ahead, so that one is processed while others are in transit.
pub(super) const PAGES_AHEAD: u32 = 4;

/// How often the bus is *probed* for the end of the log while a handler waits for a position. A bus need not send pages
/// without events, and the awaited position may hold an event of another type.
const PROBE_EVERY: Duration = Duration::from_millis(250);

#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(super) struct View {
    /// The contributions, by the key that they are gathered under, and then by source key.
    gathered: BTreeMap<Key, BTreeMap<Key, String>>,
    /// Under which key each source key is gathered.
    gather_keys: BTreeMap<Key, Key>,
    /// The events that the view lacks, by the key that their source key was then gathered under (`None` for a new source key).
    unreadable: BTreeMap<Option<Key>, Vec<Unreadable>>,
    /// The view is built from a recorded log, beside states that may be older on purpose.
    pub(super) is_historical: bool,
    /// Everything up to here is in the view.
    pub(super) position: Position,
    /// The view has reached the end of the log at least once in this incarnation.
    pub(super) has_caught_up: bool,
    /// The view replaces one of the same log that had caught up.
    is_repeat: bool,
    /// The probe in flight: its request number, and the input at which it was sent.
    probe: Option<(u64, u64)>,
    /// The input at which the last finished probe was sent. The view has all that the log had then.
    #[cfg_attr(not(feature = "lua"), allow(dead_code, reason = "only scripts ask"))]
    probed_at: u64,
    /// The last page has ended before the end of the log, and so perhaps within a commit.
    is_within_commit: bool,
    /// Those who wait for the end of a commit, or of a probe.
    end_waiters: BTreeSet<Waiter>,
    /// When the next probe is due, while there are waiters.
    probe_at: Option<Timestamp>,
    /// The waiters, each with the position that it waits for.
    waiters: BTreeSet<(Position, Waiter)>,
    /// The number of pages whose credit has not been returned.
    credit_owed: u32,
    pub(super) refolding: Refolding,
}

impl View {
    pub(super) fn gathered_under(&self, gather: &Key) -> Vec<(Key, String)> {
        let sources = self.gathered.get(gather);
        sources.into_iter().flatten().map(|(source, value)| (source.clone(), value.clone())).collect()
    }

    pub(super) fn unreadable_under(&self, gather: &Key) -> impl Iterator<Item = &Unreadable> {
        [None, Some(gather.clone())].into_iter().filter_map(|under| self.unreadable.get(&under)).flatten()
    }

    pub(super) fn insert(&mut self, source: &Key, gather: Key, value: String) {
        if self.gather_keys.get(source) != Some(&gather) {
            self.remove(source);
            self.gather_keys.insert(source.clone(), gather.clone());
        }
        self.gathered.entry(gather).or_default().insert(source.clone(), value);
    }

    pub(super) fn remove(&mut self, source: &Key) {
        if let Some(previous) = self.gather_keys.remove(source)
            && let Some(sources) = self.gathered.get_mut(&previous)
        {
            sources.remove(source);
            if sources.is_empty() {
                self.gathered.remove(&previous);
            }
        }
    }

    /// Whether the view lacks no event.
    pub(super) fn is_complete(&self) -> bool {
        self.unreadable.is_empty()
    }

    fn is_usable(&self) -> bool {
        self.has_caught_up && !self.refolding.is_in_progress()
    }

    /// Whether the view is at the end of a commit, and has all that the log had at `arrival`.
    #[cfg(feature = "lua")]
    pub(super) fn is_current(&self, arrival: super::states::Moment) -> bool {
        self.is_usable() && !self.is_within_commit && self.probed_at >= arrival.input
    }

    pub(super) fn is_awaited_by(&self, waiter: Waiter) -> bool {
        self.end_waiters.contains(&waiter) || self.waiters.iter().any(|(_, other)| *other == waiter)
    }

    fn leave_out(&mut self, event: Unreadable) {
        let gather = self.gather_keys.get(&event.key).cloned();
        event.add_to(self.unreadable.entry(gather).or_default());
    }

    pub(super) fn lose_session(&mut self) {
        self.probe = None;
        self.end_waiters.clear();
        self.waiters.retain(|(_, waiter)| matches!(waiter, Waiter::Request(_)));
    }

    pub(super) fn next_deadline(&self) -> Option<Timestamp> {
        self.probe_at
    }

    pub(super) fn content(&self) -> &BTreeMap<Key, BTreeMap<Key, String>> {
        &self.gathered
    }

    pub(super) fn check_invariants(&self) {
        let sources: usize = self.gathered.values().map(BTreeMap::len).sum();
        assert_eq!(sources, self.gather_keys.len(), "every source key contributes under one key");
    }
}

impl AnyInstance {
    /// Returns how far the view has caught up, or `None` once it has reached the end of the log.
    pub(super) fn view_progress(&self) -> Option<CatchingUp> {
        if self.view_types.is_empty() || self.view.has_caught_up {
            return None;
        }
        let position = self.view.position;
        let end = self.connection.session()?.welcome.position.max(position);
        Some(CatchingUp { position, end, is_repeat: self.view.is_repeat })
    }

    /// Opens the view's stream, starting after the last position seen.
    pub(super) fn follow_view(&mut self) {
        if self.view.refolding.is_in_progress() {
            self.begin_refolding();
        } else if !self.view_types.is_empty() {
            self.request_view_pages(Purpose::View);
        }
    }

    /// Empties the view after a forgetting, and follows the log again. The waiters keep waiting.
    pub(super) fn rebuild_view(&mut self) {
        self.service.values_forgotten();
        let is_repeat = self.view.is_repeat || self.view.has_caught_up;
        let View { waiters, end_waiters, probe_at, .. } = std::mem::take(&mut self.view);
        self.view =
            View { position: self.service.followed(), is_repeat, waiters, end_waiters, probe_at, ..View::default() };
        self.stop_following();
        if self.connection.is_up() {
            self.follow_view();
        }
    }

    /// Ends all streams and reads that feed the view.
    pub(super) fn stop_following(&mut self) {
        self.view.probe = None;
        self.wake_end_waiters();
        for request in self.questions.numbers_of(&[Purpose::View, Purpose::Probe]) {
            self.questions.end(request);
            // A credit of 0 ends a stream.
            self.send(Credit { request: Some(request), credit: 0 });
        }
        for request in self.questions.numbers_of(&[Purpose::Refolding]) {
            self.questions.end(request);
        }
    }

    fn request_view_pages(&mut self, purpose: Purpose) -> u64 {
        let follow = purpose == Purpose::View;
        let request = self.questions.ask(purpose, self.now.monotonic);
        let (after, types) = (self.view.position, self.view_types.clone());
        if follow {
            self.view.credit_owed = 0;
        }
        self.send(Rebuild { request, after, types, follow, credit: PAGES_AHEAD });
        request
    }

    /// Handles a page of the stream or of a probe. Neither has gaps, so whichever is ahead has delivered all earlier events.
    /// The other one's duplicates are recognised by their positions.
    pub(super) fn on_view_page(&mut self, request: u64, page: &Events) {
        let reached = self.view.position;
        for event in &page.events {
            if event.position > self.view.position {
                self.view.position = event.position;
                self.queues.on_followed(event);
                self.contribute(event);
                self.apply_followed(event);
            }
        }
        // A probe ends with its last page.
        if page.more || self.questions.purpose(request) == Some(&Purpose::View) {
            self.return_credit(request);
        }
        if page.more {
            self.view.is_within_commit |= page.position > reached;
        } else if page.position >= self.view.position && std::mem::take(&mut self.view.is_within_commit) {
            self.wake_end_waiters();
        }
        self.advance_view(page.position);
    }

    fn wake_end_waiters(&mut self) {
        self.runnable.extend(std::mem::take(&mut self.view.end_waiters));
    }

    /// Applies a followed event to its key's state too, if the service wishes that, takes the type, and has all earlier events.
    fn apply_followed(&mut self, event: &Event) {
        if self.service.applies_when_followed(&event.event_type)
            && self.types.binary_search(&event.event_type).is_ok()
            && self.states.version(&event.key).is_some_and(|version| version.next() == event.version)
        {
            self.apply(event, How::Hydrated);
        }
    }

    /// Returns a page's credit to the bus. The stream arrives commit by commit for the whole session, so it returns the credit
    /// of several pages at once, while the bus still has enough to continue.
    fn return_credit(&mut self, request: u64) {
        let mut credit = 1;
        if self.questions.purpose(request) == Some(&Purpose::View) {
            self.view.credit_owed += 1;
            if self.view.credit_owed < PAGES_AHEAD / 2 {
                return;
            }
            credit = std::mem::take(&mut self.view.credit_owed);
        }
        self.send(Credit { request: Some(request), credit });
    }

    /// Shows an event to the service's `follow` and adds it to the view, both in the current form of its type.
    pub(super) fn contribute(&mut self, event: &Event) {
        let stored = event;
        let converted = match self.convert(stored) {
            Ok(formed) => formed,
            Err(unreadable) => {
                self.service.cannot_follow(event, &unreadable);
                return self.view.leave_out(unreadable);
            }
        };
        let event = &*converted;
        if let Some(digest) = self.service.follow_stored(event, stored) {
            self.record_viewed(event, digest);
        }
        if let Some(gather) = self.place_in_view(event).filter(|_| self.config.record) {
            let gathered = self.view.gathered.get(&gather);
            self.record_viewed(event, underway::digest_with_value(StableHasher::digest(0, &gathered), &gathered));
        }
    }

    /// Returns the key under which the event's contribution is gathered, if it makes one.
    pub(super) fn place_in_view(&mut self, event: &Event) -> Option<Key> {
        let activity = || Doing::of(&self.config.name, "views", event);
        let result = self.panics.guard(|| underway::calling(activity, || self.service.contribute(event)));
        let contribution = result.unwrap_or_else(|panic| {
            self.view.leave_out(Unreadable::by_panic(&self.name, event, &panic));
            None
        })?;
        self.view.insert(&event.key, contribution.gather.clone(), contribution.value);
        Some(contribution.gather)
    }

    fn record_viewed(&mut self, event: &Event, digest: u64) {
        self.record(What::Viewed {
            service: self.name.clone(),
            instance: self.config.name.clone(),
            incarnation: self.config.incarnation,
            position: event.position,
            digest,
        });
    }

    pub(super) fn advance_view(&mut self, position: Position) {
        self.view.position = self.view.position.max(position);
        self.renew_witness(self.view.position);
        while self.view.is_usable()
            && let Some((at_least, _)) = self.view.waiters.first()
            && *at_least <= self.view.position
        {
            self.runnable.extend(self.view.waiters.pop_first().map(|(_, waiter)| waiter));
        }
    }

    /// Handles the news that the stream or a probe has delivered all events up to the end of the log.
    pub(super) fn on_view_caught_up(&mut self, request: u64, position: Position) {
        if !std::mem::replace(&mut self.view.has_caught_up, true) {
            self.service.caught_up(position);
        }
        if let Some((_, input)) = self.view.probe.take_if(|(probe, _)| *probe == request) {
            self.questions.end(request);
            self.view.probed_at = input;
            self.wake_end_waiters();
            self.refuse_beyond(position, input);
        }
        self.advance_view(position);
    }

    /// Refuses the waiting requests that demand a position beyond `end`, where the log ended at `input`. Any position that a
    /// client was given is in the log, so a request that arrived earlier with a greater position has it from another log.
    fn refuse_beyond(&mut self, end: Position, input: u64) {
        let waiting = self.view.waiters.iter().filter_map(|(at_least, waiter)| match waiter {
            Waiter::Request(id) if *at_least > end => Some(*id),
            _ => None,
        });
        for id in waiting.collect::<Vec<_>>() {
            self.refuse_position(id, end, input);
        }
    }

    /// Whether the view is usable and has reached `at_least`. If not, the waiter is woken later.
    pub(super) fn view_suffices(&mut self, waiter: Waiter, at_least: Position) -> bool {
        if self.view_types.is_empty() || (self.view.is_usable() && self.view.position >= at_least) {
            return true;
        }
        self.view.waiters.insert((at_least, waiter));
        self.view.probe_at.get_or_insert(self.now.monotonic + PROBE_EVERY);
        false
    }

    /// Whether a run is discarded because the view lacks something that it needs. Its waiter is then woken later.
    pub(super) fn waits_for_view(&mut self, waiter: Waiter, ran: &HandlerRun, at_least: Position) -> bool {
        if !ran.viewed {
            return false;
        }
        if !self.view_suffices(waiter, at_least) {
            return true;
        }
        let may_be_torn = self.view.is_within_commit && (ran.viewed_values || ran.gathered);
        if ran.awaits_probe && !self.view.is_within_commit {
            self.probe();
        }
        let waits = may_be_torn || ran.awaits_probe;
        self.view.end_waiters.extend(waits.then_some(waiter));
        waits
    }

    /// Wakes the waiter as soon as the view has advanced at all.
    pub(super) fn await_view_advance(&mut self, waiter: Waiter) {
        self.view.waiters.insert((self.view.position.next(), waiter));
        self.view.probe_at.get_or_insert(self.now.monotonic + PROBE_EVERY);
    }

    pub(super) fn tick_view(&mut self) {
        if self.view.probe_at.is_none_or(|at| at > self.now.monotonic) {
            return;
        }
        let (requests, deliveries) = (&self.requests, &self.deliveries);
        self.view.waiters.retain(|(_, waiter)| match waiter {
            Waiter::Request(id) => requests.contains(*id),
            Waiter::Delivery(position) => deliveries.get(*position).is_some(),
        });
        let has_waiters = !self.view.waiters.is_empty();
        self.view.probe_at = has_waiters.then(|| self.now.monotonic + PROBE_EVERY);
        if has_waiters {
            self.probe();
        }
    }

    /// Asks for all events up to the end of the log. One probe at a time serves all who wait.
    fn probe(&mut self) {
        if self.view.is_usable() && self.view.probe.is_none() && self.connection.is_up() {
            self.view.probe = Some((self.request_view_pages(Purpose::Probe), self.input));
        }
    }
}
