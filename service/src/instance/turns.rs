//! Lets handlers and routes take turns on a key that many of them write, such as a stock level or a counter.
//!
//! Of all batches that expect the same version of a key, the bus accepts one. So if a run expects a version of a key that
//! this instance is already writing, its batch is not sent. It waits in `queues`, and runs again in its turn. A run that
//! expects no version of such a key does not wait. Turns only save work: the bus still checks the versions.
//!
//! The instance that wrote last learns the result first, and would keep winning while it has work. So it pauses for the others.

use std::collections::BTreeSet;

use dacapo_core::Key;

use super::{
    AnyInstance, Waiter,
    context::HandlerRun,
    decision::claims,
    queues::{Claim, Claims, Handler, Ticket},
};
use crate::service::Interrupt;

impl AnyInstance {
    /// Whether it is known in advance that a run would be discarded. If so, the waiter is woken later.
    pub(super) fn must_wait_to_run(&mut self, waiter: Waiter) -> bool {
        // Events that were fetched for a run's query would become stale while it waits. So that run goes ahead, and drops them.
        if !self.queries.has_answers() {
            self.enqueue_by_guess(waiter);
            if self.queues.sleep_if_blocked(waiter) {
                return true;
            }
        }
        // The writes of the previous turn must have reached the states, and the view if the key's waiters read that.
        let mut viewed_at = None;
        for key in self.queues.place(waiter).into_iter().flat_map(|place| place.claims.keys()) {
            let Some(queue) = self.queues.get(key) else { continue };
            if self.states.version(key).is_some_and(|version| version < queue.written) {
                self.fetches.want(key, Some(waiter));
                return true;
            }
            viewed_at = viewed_at.max(queue.is_viewed.then_some(queue.viewed_at));
        }
        viewed_at.is_some_and(|position| !self.view_suffices(waiter, position))
    }

    /// Ends the waiter's turn after a run, unless the run only lacks a read. Any other wait may depend on the waiters behind it.
    pub(super) fn end_turn(&mut self, waiter: Waiter, ran: &HandlerRun, interrupt: Option<&Interrupt>) {
        if ran.missing.is_empty() && !matches!(interrupt, Some(Interrupt::Unread(_))) {
            self.queues.leave(waiter);
        }
    }

    /// Whether this run is discarded, to be repeated in its turn. Only a run that `is_to_be_sent` claims the keys that it read.
    pub(super) fn waits_its_turn(&mut self, waiter: Waiter, ran: &HandlerRun, is_to_be_sent: bool) -> bool {
        if ran.turns.is_empty() && ran.reads.keys().all(|key| self.queues.get(key).is_none()) {
            return false;
        }
        let Some((ticket, ..)) = self.work_of(waiter) else { return false };
        let mut claims = if is_to_be_sent { claims(ran, self.config.planted) } else { Claims::new() };
        // `turns` holds the keys that a script writes in turns, each with its version, or `None` if the view is behind.
        for (key, version) in &ran.turns {
            self.states.advance(key, version.unwrap_or_default());
            claims.insert(key.clone(), Claim::Writes);
        }
        let is_view_behind = ran.turns.values().any(Option::is_none);
        if !is_view_behind && !self.queues.blocks(ticket, &claims) {
            return false;
        }
        self.requests.record_wait(waiter);
        self.queries.forget(ran.listed.keys());
        let is_viewed = ran.viewed_values || !ran.turns.is_empty();
        self.queues.enter(ticket, claims, is_viewed);
        if !self.queues.sleep_if_blocked(waiter) {
            self.await_view_advance(waiter);
        }
        true
    }

    /// Returns the request or delivery that runs next.
    pub(super) fn next_to_run(&mut self) -> Option<Waiter> {
        for waiter in self.deliveries.released.drain(..).chain(self.requests.released.drain(..)) {
            self.queues.release(waiter);
            self.snapshots.close(waiter);
            self.fetches.release(waiter);
        }
        self.queues.wake(self.now.monotonic, &mut self.runnable);
        self.runnable.pop_front()
    }

    pub(super) fn check_turns(&self) {
        self.queues.check_invariants(|waiter| self.work_of(waiter).is_some());
    }

    /// Queues a waiter on a guess. An interrupted run has shown what it reads, but not what it writes. If the same handler is
    /// already writing one of those keys, this run is assumed to write it too, which saves the run that would find that out.
    fn enqueue_by_guess(&mut self, waiter: Waiter) {
        let Some((ticket, handler, needs)) = self.work_of(waiter) else { return };
        let is_written = |key: &&Key| self.queues.get(key).is_some_and(|it| it.handler.as_ref() == Some(&handler));
        let claims: Claims = needs.iter().filter(is_written).map(|key| (key.clone(), Claim::Writes)).collect();
        if self.queues.blocks(ticket, &claims) && self.queues.place(waiter).is_none() {
            self.requests.record_wait(waiter);
            self.queues.enter(ticket, claims, false);
        }
    }

    /// Returns the ticket (order of arrival) of an open delivery or request, its handler, and the keys that it has needed.
    pub(super) fn work_of(&self, waiter: Waiter) -> Option<(Ticket, Handler, &BTreeSet<Key>)> {
        match waiter {
            Waiter::Request(id) => self.requests.work_of(id),
            Waiter::Delivery(position) => {
                let open = self.deliveries.get(position)?;
                Some(((open.arrived.input, waiter), Handler::Event(open.event.event_type.clone()), &open.needs))
            }
        }
    }
}

/// The methods that only the host of Lua scripts needs.
#[cfg(feature = "lua")]
mod of_scripts {
    use dacapo_core::{Key, Version};

    use crate::service::{Context, Interrupt};

    impl<State: Default> Context<'_, State> {
        /// Returns the version of a key whose events the view has seen up to `followed`. Waits if a later version is known.
        pub(crate) fn followed_version(&mut self, key: &Key, followed: Version) -> Result<Version, Interrupt> {
            self.viewing();
            let (known, _) = self.version(key)?;
            // The view skips events of types that it does not consume, so `followed` does not count them. A greater version is
            // harmless if the view has reached the position at which the bus reported it.
            let may_be_behind = known > followed;
            if may_be_behind && self.states.head_reported_at(key).is_none_or(|at| at > self.view.position) {
                return Err(Interrupt::Behind);
            }
            Ok(known.max(followed))
        }

        /// Returns the version of a key for a run that writes it. The run counts only when it is its turn.
        pub(crate) fn version_in_turn(&mut self, key: &Key, followed: Version) -> Result<Version, Interrupt> {
            self.state(key)?;
            let version = self.followed_version(key, followed);
            self.ran.turns.insert(key.clone(), version.clone().ok());
            version.inspect(|version| _ = self.ran.reads.insert(key.clone(), *version))
        }

        /// Whether the states belong to a recorded moment, and must not be brought up to date.
        pub(crate) fn is_historical(&self) -> bool {
            self.view.is_historical
        }

        /// Publishes what this route emits even if its status is 400 or more.
        pub(crate) fn publish_despite_status(&mut self) {
            self.ran.emits_on_refusal = true;
        }
    }
}
