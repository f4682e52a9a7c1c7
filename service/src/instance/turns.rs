//! Taking turns on a key that many handlers and routes write, such as a shelf or a counter.
//!
//! Of all batches that expect one version of a key, the bus takes one. So a run that demands the version of a key which
//! this instance is writing is not sent. It waits in `queues`, and is made again in its turn. A run that demands no
//! version of such a key does not wait. Turns only save work: it is the bus that judges versions.
//!
//! The instance that wrote last learns of it first, and would win for as long as it has work. So it pauses for the others.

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
    /// Whether it is known beforehand that a run would be void. If so, the waiter is woken later.
    pub(super) fn waits_to_run(&mut self, waiter: Waiter) -> bool {
        // Events that were listed for a run would grow old while it waits, so it is made, and drops them.
        if !self.queries.has_answers() {
            self.guess_place(waiter);
            if self.queues.sleeps(waiter) {
                return true;
            }
        }
        // The turn before it must have reached the states and the view.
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

    /// A run ends its waiter's turn, unless it lacks only a read. Anything else may depend on those behind it.
    pub(super) fn end_turn(&mut self, waiter: Waiter, interrupt: Option<&Interrupt>) {
        if !matches!(interrupt, Some(Interrupt::Missing(_) | Interrupt::Unread(_))) {
            self.queues.leave(waiter);
        }
    }

    /// Whether this run is void, and made again when it is its turn. Only one that `is_to_be_sent` demands what it read.
    pub(super) fn waits_its_turn(&mut self, waiter: Waiter, ran: &HandlerRun, is_to_be_sent: bool) -> bool {
        if ran.turns.is_empty() && ran.reads.keys().all(|key| self.queues.get(key).is_none()) {
            return false;
        }
        let Some((ticket, ..)) = self.work_of(waiter) else { return false };
        let mut claims = if is_to_be_sent { claims(ran, self.config.planted) } else { Claims::new() };
        for (key, version) in &ran.turns {
            self.states.advance(key, version.unwrap_or_default());
            claims.insert(key.clone(), Claim::Writes);
        }
        let is_view_behind = ran.turns.values().any(Option::is_none);
        if !is_view_behind && !self.queues.blocks(ticket, &claims) {
            return false;
        }
        self.requests.note_wait(waiter);
        self.queries.forget(ran.listed.keys());
        self.queues.enter(ticket, claims, ran.viewed_values || !ran.turns.is_empty());
        if !self.queues.sleeps(waiter) {
            self.view_moves(waiter);
        }
        true
    }

    /// Who runs next.
    pub(super) fn next_to_run(&mut self) -> Option<Waiter> {
        for waiter in self.deliveries.released.drain(..).chain(self.requests.released.drain(..)) {
            self.queues.release(waiter);
        }
        self.queues.wake(self.now.monotonic, &mut self.runnable);
        self.runnable.pop_front()
    }

    pub(super) fn check_turns(&self) {
        self.queues.check_invariants(|waiter| self.work_of(waiter).is_some());
    }

    /// A run that was interrupted has told what it reads, but not what it writes. If the same handler is writing one of
    /// those keys, this one is taken to do so too, which saves the run that would find it out.
    fn guess_place(&mut self, waiter: Waiter) {
        let Some((ticket, handler, needs)) = self.work_of(waiter) else { return };
        let is_written = |key: &&Key| self.queues.get(key).is_some_and(|it| it.handler.as_ref() == Some(&handler));
        let claims: Claims = needs.iter().filter(is_written).map(|key| (key.clone(), Claim::Writes)).collect();
        if self.queues.blocks(ticket, &claims) && self.queues.place(waiter).is_none() {
            self.requests.note_wait(waiter);
            self.queues.enter(ticket, claims, false);
        }
    }

    /// When an open delivery or request came, what it runs, and which states it has needed.
    pub(super) fn work_of(&self, waiter: Waiter) -> Option<(Ticket, Handler, &BTreeSet<Key>)> {
        match waiter {
            Waiter::Request(id) => self.requests.work_of(id),
            Waiter::Delivery(position) => {
                let open = self.deliveries.get(position)?;
                Some(((open.came.input, waiter), Handler::Event(open.event.event_type.clone()), &open.needs))
            }
        }
    }
}

/// What the host of scripts needs beyond other services.
#[cfg(feature = "lua")]
mod of_scripts {
    use dacapo_core::{Key, Version};

    use crate::service::{Context, Interrupt};

    impl<State: Default> Context<'_, State> {
        /// The version of a key whose events the view has `followed` so far. Waits if a later one is known.
        pub(crate) fn followed(&mut self, key: &Key, followed: Version) -> Result<Version, Interrupt> {
            self.viewing();
            let (known, _) = self.version(key)?;
            // An event of a type that the view does not take is passed without being followed.
            if known > followed && self.states.head_reported_at(key).is_none_or(|at| at > self.view.position) {
                return Err(Interrupt::Behind);
            }
            Ok(known.max(followed))
        }

        /// The version of a key for a run that writes it: the run counts only when it is its turn.
        pub(crate) fn in_turn(&mut self, key: &Key, followed: Version) -> Result<Version, Interrupt> {
            self.state(key)?;
            let version = self.followed(key, followed);
            self.ran.turns.insert(key.clone(), version.clone().ok());
            version.inspect(|version| _ = self.ran.reads.insert(key.clone(), *version))
        }

        /// Whether states are those of a recorded moment, and must not be brought up to date.
        pub(crate) fn is_of_the_past(&self) -> bool {
            self.view.is_of_the_past
        }

        /// What this route emits is published also beside a status of 400 or more.
        pub(crate) fn despite_the_status(&mut self) {
            self.ran.despite_the_status = true;
        }
    }
}
