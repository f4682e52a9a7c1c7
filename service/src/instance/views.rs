//! The view: source key → contribution, gathered under other keys, fed by following the log outside the lanes.
//!
//! Every instance feeds its own. A view is an index over all source keys and has no limit but their number; what a
//! service contributes should be small. Views carry no guard: what must hold is decided on states.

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

use super::{AnyInstance, CatchingUp, Purpose, Waiter, refolding::Refolding};
use crate::form::Unreadable;

/// Pages that the bus may send ahead: one is worked on while others are under way.
pub(super) const PAGES_AHEAD: u32 = 4;

/// How often somebody who waits for a position asks how far the log is: a bus need not send pages without events, and
/// what is waited for may be an event of another type.
const PROBE_EVERY: Duration = Duration::from_millis(250);

#[derive(Debug, Clone, Default)]
pub(super) struct View {
    gathered: BTreeMap<Key, BTreeMap<Key, String>>,
    /// Under which key each source key is gathered.
    placed: BTreeMap<Key, Key>,
    /// The events that it lacks, by where their key was gathered then. Of a new key nobody knows where it belongs.
    unreadable: BTreeMap<Option<Key>, Vec<Unreadable>>,
    /// It is made from a recorded log, beside states that may be older on purpose.
    pub(super) is_of_the_past: bool,
    /// Everything up to here is in the view.
    pub(super) position: Position,
    /// The view has met the present at least once in this life.
    pub(super) met_present: bool,
    /// It replaces a view of the same log that had met the present.
    is_repeat: bool,
    /// The probe that is under way, and the input at which it was asked.
    probe: Option<(u64, u64)>,
    /// When the next probe is due, while somebody waits.
    probe_at: Option<Timestamp>,
    /// Who waits for which position.
    waiters: BTreeSet<(Position, Waiter)>,
    /// Pages whose credit has not been given back.
    taken: u32,
    pub(super) refolding: Refolding,
}

impl View {
    pub(super) fn gathered_under(&self, gather: &Key) -> Vec<(Key, String)> {
        let sources = self.gathered.get(gather);
        sources.into_iter().flatten().map(|(source, value)| (source.clone(), value.clone())).collect()
    }

    pub(super) fn lacking_under(&self, gather: &Key) -> impl Iterator<Item = &Unreadable> {
        [None, Some(gather.clone())].into_iter().filter_map(|place| self.unreadable.get(&place)).flatten()
    }

    pub(super) fn place(&mut self, source: &Key, gather: Key, value: String) {
        if self.placed.get(source) != Some(&gather) {
            self.remove(source);
            self.placed.insert(source.clone(), gather.clone());
        }
        self.gathered.entry(gather).or_default().insert(source.clone(), value);
    }

    pub(super) fn remove(&mut self, source: &Key) {
        if let Some(former) = self.placed.remove(source)
            && let Some(sources) = self.gathered.get_mut(&former)
        {
            sources.remove(source);
            if sources.is_empty() {
                self.gathered.remove(&former);
            }
        }
    }

    /// Whether it lacks no event.
    pub(super) fn is_whole(&self) -> bool {
        self.unreadable.is_empty()
    }

    fn is_usable(&self) -> bool {
        self.met_present && !self.refolding.is_under_way()
    }

    fn leave_out(&mut self, event: Unreadable) {
        let place = self.placed.get(&event.key).cloned();
        event.add_to(self.unreadable.entry(place).or_default());
    }

    pub(super) fn lose_session(&mut self) {
        self.probe = None;
        self.waiters.retain(|(_, waiter)| matches!(waiter, Waiter::Request(_)));
    }

    pub(super) fn due(&self) -> Option<Timestamp> {
        self.probe_at
    }

    pub(super) fn content(&self) -> &BTreeMap<Key, BTreeMap<Key, String>> {
        &self.gathered
    }

    pub(super) fn check_invariants(&self) {
        let sources: usize = self.gathered.values().map(BTreeMap::len).sum();
        assert_eq!(sources, self.placed.len(), "every source key contributes under one key");
    }
}

impl AnyInstance {
    /// None once the view has reached the end of the log.
    pub(super) fn view_progress(&self) -> Option<CatchingUp> {
        if self.view_types.is_empty() || self.view.met_present {
            return None;
        }
        let position = self.view.position;
        let end = self.connection.session()?.welcome.position.max(position);
        Some(CatchingUp { position, end, is_repeat: self.view.is_repeat })
    }

    /// Opens the stream, after what was seen last.
    pub(super) fn follow_view(&mut self) {
        if self.view.refolding.is_under_way() {
            self.begin_refolding();
        } else if !self.view_types.is_empty() {
            self.ask_for_view(Purpose::View);
        }
    }

    /// Empties the view after a forgetting, and follows the log again. Whoever waits goes on waiting.
    pub(super) fn forget_view(&mut self) {
        self.service.values_forgotten();
        let is_repeat = self.view.is_repeat || self.view.met_present;
        let View { waiters, probe_at, .. } = std::mem::take(&mut self.view);
        self.view = View { position: self.service.followed(), is_repeat, waiters, probe_at, ..View::default() };
        self.stop_following();
        if self.connection.is_up() {
            self.follow_view();
        }
    }

    /// Ends all streams and reads that feed the view.
    pub(super) fn stop_following(&mut self) {
        self.view.probe = None;
        for request in self.questions.numbers_of(&[Purpose::View, Purpose::Probe]) {
            self.questions.end(request);
            self.send(Credit { request: Some(request), credit: 0 });
        }
        for request in self.questions.numbers_of(&[Purpose::Refolding]) {
            self.questions.end(request);
        }
    }

    fn ask_for_view(&mut self, purpose: Purpose) -> u64 {
        let follow = purpose == Purpose::View;
        let request = self.questions.ask(purpose, self.now.monotonic);
        let (after, types) = (self.view.position, self.view_types.clone());
        if follow {
            self.view.taken = 0;
        }
        self.send(Rebuild { request, after, types, follow, credit: PAGES_AHEAD });
        request
    }

    /// A page of the stream or of a probe. Each of them is without gap from where it began, so whichever is ahead has
    /// brought everything before it: the rest of the other is known by its positions.
    pub(super) fn view_page(&mut self, request: u64, page: &Events) {
        for event in &page.events {
            if event.position > self.view.position {
                self.view.position = event.position;
                self.queues.followed(event);
                self.contribute(event);
                self.apply_followed(event);
            }
        }
        self.give_credit(request);
        self.view_reached(page.position);
    }

    fn apply_followed(&mut self, event: &Event) {
        if self.service.applies_when_followed(&event.event_type)
            && self.types.binary_search(&event.event_type).is_ok()
            && self.states.version(&event.key).is_some_and(|version| version.next() == event.version)
        {
            self.apply(event, How::Hydrated);
        }
    }

    /// Gives a page's credit back. A followed log comes commit by commit, for as long as the session lasts: there the
    /// credit of several pages goes back at once, while the bus still has enough to go on.
    fn give_credit(&mut self, request: u64) {
        let mut credit = 1;
        if self.questions.purpose(request) == Some(&Purpose::View) {
            self.view.taken += 1;
            if self.view.taken < PAGES_AHEAD / 2 {
                return;
            }
            credit = std::mem::take(&mut self.view.taken);
        }
        self.send(Credit { request: Some(request), credit });
    }

    pub(super) fn contribute(&mut self, event: &Event) {
        let stored = event;
        let event = &*match self.formed(event) {
            Ok(formed) => formed,
            Err(unreadable) => {
                self.service.cannot_follow(event, &unreadable);
                return self.view.leave_out(unreadable);
            }
        };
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
        let doing = || Doing::of(&self.config.name, "views", event);
        let made = self.panics.around(|| underway::calling(doing, || self.service.contribute(event)));
        let contribution = made.unwrap_or_else(|panic| {
            self.view.leave_out(Unreadable::by_panic(&self.name, event, &panic));
            None
        })?;
        self.view.place(&event.key, contribution.gather.clone(), contribution.value);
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

    pub(super) fn view_reached(&mut self, position: Position) {
        self.view.position = self.view.position.max(position);
        self.prove(self.view.position);
        while self.view.is_usable()
            && let Some((at_least, _)) = self.view.waiters.first()
            && *at_least <= self.view.position
        {
            self.runnable.extend(self.view.waiters.pop_first().map(|(_, waiter)| waiter));
        }
    }

    /// The stream, or a probe, has played the past.
    pub(super) fn view_met_present(&mut self, request: u64, position: Position) {
        if !std::mem::replace(&mut self.view.met_present, true) {
            self.service.caught_up(position);
        }
        if let Some((_, input)) = self.view.probe.take_if(|(probe, _)| *probe == request) {
            self.questions.end(request);
            self.refuse_beyond(position, input);
        }
        self.view_reached(position);
    }

    /// The log ended here when it was asked at this input. A position that somebody was told is in it, so whoever came
    /// before with a greater one has it from another log.
    fn refuse_beyond(&mut self, end: Position, input: u64) {
        let waiting = self.view.waiters.iter().filter_map(|(at_least, waiter)| match waiter {
            Waiter::Request(id) if *at_least > end => Some(*id),
            _ => None,
        });
        for id in waiting.collect::<Vec<_>>() {
            self.refuse_position(id, end, input);
        }
    }

    /// Whether the view is good for somebody who has read it and wants `at_least`; if not, they are woken later.
    pub(super) fn view_suffices(&mut self, waiter: Waiter, at_least: Position) -> bool {
        if self.view_types.is_empty() || (self.view.is_usable() && self.view.position >= at_least) {
            return true;
        }
        self.view.waiters.insert((at_least, waiter));
        self.view.probe_at.get_or_insert(self.now.monotonic + PROBE_EVERY);
        false
    }

    /// Wakes somebody when the view has gone on, whatever it sees then.
    pub(super) fn view_moves(&mut self, waiter: Waiter) {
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
        let wanted = !self.view.waiters.is_empty();
        self.view.probe_at = wanted.then(|| self.now.monotonic + PROBE_EVERY);
        if wanted && self.view.is_usable() && self.view.probe.is_none() && self.connection.is_up() {
            self.view.probe = Some((self.ask_for_view(Purpose::Probe), self.input));
        }
    }
}
