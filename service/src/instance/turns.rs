//! Taking turns on a key that many handlers and routes write, such as a counter.
//!
//! Of all batches that expect one version of a key, the bus takes one. So an instance has one such batch under way, and
//! the other runs wait in the order in which they came. What the key holds is read from the view.

use std::collections::{BTreeMap, VecDeque};

use dacapo_core::{Key, Position};

use super::{Instance, Waiter, context::HandlerRun};
use crate::service::Service;

/// Who waits for which key. Each open delivery or request is in a queue once at most.
pub(super) type Turns = BTreeMap<Key, Queue>;

#[derive(Debug, Clone, Default)]
pub(super) struct Queue {
    waiters: VecDeque<Waiter>,
    /// Where the view was when it lacked an event of the key.
    behind_at: Option<Position>,
}

impl<S: Service> Instance<S> {
    /// Whether this run is void, and made again when it is its turn.
    pub(super) fn waits_its_turn(&mut self, waiter: Waiter, ran: &HandlerRun) -> bool {
        let is_called = self.called == Some(waiter);
        for (key, version) in &ran.turns {
            if let Some(version) = version {
                self.states.advance(key, *version);
                let first = self.turns.get(key).and_then(|queue| queue.waiters.front());
                if (is_called || first.is_none_or(|first| *first == waiter)) && !self.is_being_written(key) {
                    continue;
                }
            }
            let queue = self.turns.entry(key.clone()).or_default();
            queue.behind_at = version.is_none().then_some(self.view.position);
            queue.waiters.retain(|other| match other {
                Waiter::Request(id) => self.requests.contains(*id),
                Waiter::Delivery(position) => self.deliveries.get(*position).is_some(),
            });
            if !queue.waiters.contains(&waiter) {
                queue.waiters.insert(if is_called { 0 } else { queue.waiters.len() }, waiter);
            }
            if version.is_none() && queue.waiters.front() == Some(&waiter) {
                self.view_moves(waiter);
            }
            return true;
        }
        false
    }

    /// Who runs next: whoever was woken, then whoever is first at a key that is free.
    pub(super) fn next_to_run(&mut self) -> Option<Waiter> {
        self.called = None;
        if let Some(woken) = self.runnable.pop_front() {
            return Some(woken);
        }
        self.turns.retain(|_, queue| !queue.waiters.is_empty());
        let mut current = self.turns.iter().filter(|(_, queue)| queue.behind_at != Some(self.view.position));
        let key = current.find(|(key, _)| !self.is_being_written(key))?.0.clone();
        self.called = self.turns.get_mut(&key)?.waiters.pop_front();
        self.called
    }

    fn is_being_written(&self, key: &Key) -> bool {
        let completions = self.deliveries.iter().filter_map(|(_, open)| open.decided.as_ref());
        completions
            .flat_map(|complete| &complete.events)
            .chain(self.requests.under_way())
            .any(|event| event.key == *key)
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
            if known > followed && self.states.head_told_at(key).is_none_or(|told| told > self.view.position) {
                return Err(Interrupt::Behind);
            }
            Ok(known.max(followed))
        }

        /// The same for a run that writes the key: it counts only when it is its turn.
        pub(crate) fn in_turn(&mut self, key: &Key, followed: Version) -> Result<Version, Interrupt> {
            self.state(key)?;
            let version = self.followed(key, followed);
            self.ran.turns.insert(key.clone(), version.clone().ok());
            version.inspect(|version| _ = self.ran.reads.insert(key.clone(), *version))
        }

        /// What this route emits is published also beside a status of 400 or more.
        pub(crate) fn despite_the_status(&mut self) {
            self.ran.despite_the_status = true;
        }
    }
}
