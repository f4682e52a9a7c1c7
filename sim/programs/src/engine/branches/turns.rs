//! Lets a worker wait for what another is doing, instead of doing it too.

use std::{
    collections::BTreeSet,
    sync::{Condvar, Mutex, PoisonError},
};

/// The digests of the work that is under way.
#[derive(Default)]
pub(super) struct Turns {
    taken: Mutex<BTreeSet<u64>>,
    has_changed: Condvar,
}

/// Nobody else gets any of its keys while it lives.
#[must_use]
pub(super) struct Turn<'a> {
    turns: &'a Turns,
    keys: Vec<u64>,
}

impl Turns {
    /// Waits until all these keys are free, and takes them at once.
    pub(super) fn take(&self, keys: &[u64]) -> Turn<'_> {
        let taken = self.taken.lock().unwrap_or_else(PoisonError::into_inner);
        let free = self.has_changed.wait_while(taken, |taken| keys.iter().any(|key| taken.contains(key)));
        free.unwrap_or_else(PoisonError::into_inner).extend(keys);
        Turn { turns: self, keys: keys.to_vec() }
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.turns.taken.lock().unwrap_or_else(PoisonError::into_inner).retain(|key| !self.keys.contains(key));
        self.turns.has_changed.notify_all();
    }
}
