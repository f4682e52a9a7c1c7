//! Taking turns on a key that many handlers and routes write, such as a counter.
//!
//! Of all batches that expect one version of a key, the bus takes one. So an instance has one such batch under way, and
//! the other runs wait in the order in which they came. What the key holds is read from the view.
//!
//! The instance that wrote last learns of it first, and would win for as long as it has work. So it pauses for the others.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use dacapo_core::{Event, Key, Position, Timestamp, Version};

use super::{Instance, Waiter, context::HandlerRun};
use crate::service::Service;

/// After so many commits a busy instance pauses, also if it knows of no other that waits.
const PAUSE_EVERY: u64 = 24;

/// A pause lasts as long as this many commits: a request that was refused reads twice before it tries again.
const PAUSE_COMMITS: u32 = 4;
const PAUSE_MAX: Duration = Duration::from_millis(250);

/// Who waits for which key. Each open delivery or request is in a queue once at most.
#[derive(Debug, Clone, Default)]
pub(super) struct Turns {
    queues: BTreeMap<Key, Queue>,
    /// Whose turn it is while it runs.
    called: Option<Waiter>,
}

#[derive(Debug, Clone, Default)]
struct Queue {
    /// With the input at which each came.
    waiters: BTreeSet<(u64, Waiter)>,
    /// Where the view was when it lacked an event of the key.
    behind_at: Option<Position>,
    /// When the latest turn began.
    began: Timestamp,
    /// How often this instance wrote the key, and the latest version that it made.
    commits: u64,
    written: Version,
    paused_until: Option<Timestamp>,
}

impl Turns {
    pub(super) fn due(&self) -> Option<Timestamp> {
        self.queues.values().filter_map(|queue| queue.paused_until).min()
    }

    /// An event of this instance is in the log.
    pub(super) fn wrote(&mut self, event: &Event, now: Timestamp) {
        let Some(queue) = self.queues.get_mut(&event.key) else { return };
        let another_wrote = queue.commits > 0 && queue.written.next() != event.version;
        (queue.commits, queue.written) = (queue.commits + 1, event.version);
        if another_wrote || queue.commits.is_multiple_of(PAUSE_EVERY) {
            let commit = Duration::from_micros(now.0.saturating_sub(queue.began.0));
            queue.paused_until = Some(now + (commit * PAUSE_COMMITS).min(PAUSE_MAX));
        }
    }

    /// Another's event ends a pause, but for the regular one: two must not shut out a third.
    pub(super) fn followed(&mut self, event: &Event) {
        if let Some(queue) = self.queues.get_mut(&event.key)
            && event.version > queue.written
            && !queue.commits.is_multiple_of(PAUSE_EVERY)
        {
            queue.paused_until = None;
        }
    }
}

impl<S: Service> Instance<S> {
    /// Whether this run is void, and made again when it is its turn.
    pub(super) fn waits_its_turn(&mut self, waiter: Waiter, ran: &HandlerRun) -> bool {
        for (key, version) in &ran.turns {
            let is_free = version.is_some() && !self.is_being_written(key);
            self.states.advance(key, version.unwrap_or_default());
            let came = |waiter: Waiter| match waiter {
                Waiter::Request(id) => self.requests.came(id),
                Waiter::Delivery(position) => self.deliveries.get(position).map(|open| open.came),
            };
            let place = (came(waiter).unwrap_or_default().input, waiter);
            let queue = self.turns.queues.entry(key.clone()).or_default();
            let is_first =
                self.turns.called == Some(waiter) || queue.waiters.first().is_none_or(|first| *first >= place);
            queue.behind_at = version.is_none().then_some(self.view.position);
            if is_first && is_free && queue.paused_until.is_none() {
                queue.waiters.remove(&place);
                queue.began = self.now.monotonic;
                continue;
            }
            queue.waiters.retain(|(input, other)| came(*other).is_some_and(|came| came.input == *input));
            queue.waiters.insert(place);
            if is_first && version.is_none() {
                self.view_moves(waiter);
            }
            return true;
        }
        false
    }

    /// Who runs next: whoever was woken, then whoever is first at a key that is free.
    pub(super) fn next_to_run(&mut self) -> Option<Waiter> {
        self.turns.called = None;
        if let Some(woken) = self.runnable.pop_front() {
            return Some(woken);
        }
        self.turns.queues.retain(|_, queue| {
            queue.paused_until.take_if(|until| *until <= self.now.monotonic);
            !queue.waiters.is_empty()
        });
        let (key, _) = self.turns.queues.iter().find(|(key, queue)| {
            queue.paused_until.is_none() && queue.behind_at != Some(self.view.position) && !self.is_being_written(key)
        })?;
        let key = key.clone();
        self.turns.called = self.turns.queues.get_mut(&key)?.waiters.pop_first().map(|(_, waiter)| waiter);
        self.turns.called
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
