//! A value that tasks wait on, and that wakes them in the order in which they began to wait.
//!
//! Tokio's `watch` wakes its receivers in an order that differs from run to run, so no seed could repeat a run with it.

use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;

/// A value that tasks can wait on.
#[derive(Debug)]
pub struct FairWatch<T> {
    value: Mutex<T>,
    changed: Notify,
}

impl<T: Clone> FairWatch<T> {
    /// Creates a watch with this initial value.
    pub fn new(value: T) -> Self {
        Self { value: Mutex::new(value), changed: Notify::new() }
    }

    fn value(&self) -> MutexGuard<'_, T> {
        // Nothing panics while it holds this lock. If it did, the value would still be valid.
        self.value.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a copy of the current value.
    pub fn get(&self) -> T {
        self.value().clone()
    }

    /// Replaces the value and wakes all who wait.
    pub fn set(&self, value: T) {
        self.update(|old| *old = value);
    }

    /// Changes the value and wakes all who wait.
    pub fn update(&self, change: impl FnOnce(&mut T)) {
        change(&mut self.value());
        self.changed.notify_waiters();
    }

    /// Returns the value once `condition` holds for it.
    pub async fn wait_until(&self, condition: impl Fn(&T) -> bool) -> T {
        loop {
            // Subscribe before reading the value, so that a change in between is not missed.
            let changed = self.changed.notified();
            let value = self.get();
            if condition(&value) {
                return value;
            }
            changed.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[tokio::test(flavor = "current_thread")]
    async fn those_who_wait_are_woken_in_the_order_in_which_they_came() {
        let watch = Arc::new(FairWatch::new(0));
        let order = Arc::new(Mutex::new(Vec::new()));
        let waiting: Vec<_> = (0..50)
            .map(|n| {
                let (watch, order) = (Arc::clone(&watch), Arc::clone(&order));
                tokio::spawn(async move {
                    assert_eq!(watch.wait_until(|value| *value == 2).await, 2);
                    order.lock().expect("nobody panics with it").push(n);
                })
            })
            .collect();
        tokio::task::yield_now().await;
        watch.set(1);
        tokio::task::yield_now().await;
        watch.set(2);
        for waiting in waiting {
            waiting.await.expect("no panic");
        }
        assert_eq!(*order.lock().expect("nobody panics with it"), (0..50).collect::<Vec<_>>());
    }
}
