//! Locks on keys, so that a worker waits for work that another is doing, instead of repeating it.

use std::{
    collections::BTreeSet,
    sync::{Condvar, Mutex, PoisonError},
};

/// The set of locked keys. A key is the digest of a piece of work in progress.
#[derive(Default)]
pub(super) struct KeyLocks {
    locked: Mutex<BTreeSet<u64>>,
    has_changed: Condvar,
}

/// Holds the locks on its keys until it is dropped.
#[must_use]
pub(super) struct KeyGuard<'a> {
    locks: &'a KeyLocks,
    keys: Vec<u64>,
}

impl KeyLocks {
    /// Waits until all these keys are free, and locks them together.
    pub(super) fn lock(&self, keys: &[u64]) -> KeyGuard<'_> {
        let locked = self.locked.lock().unwrap_or_else(PoisonError::into_inner);
        let free = self.has_changed.wait_while(locked, |locked| keys.iter().any(|key| locked.contains(key)));
        free.unwrap_or_else(PoisonError::into_inner).extend(keys);
        KeyGuard { locks: self, keys: keys.to_vec() }
    }
}

impl Drop for KeyGuard<'_> {
    fn drop(&mut self) {
        self.locks.locked.lock().unwrap_or_else(PoisonError::into_inner).retain(|key| !self.keys.contains(key));
        self.locks.has_changed.notify_all();
    }
}
