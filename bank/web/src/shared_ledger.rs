//! The ledger, shared between the follower that writes it and the requests that read it.
//!
//! It is rebuilt from the beginning of the log when a new follower starts, or when the log was replaced by a backup.
//! Until it has caught up, nobody can read it, since an incomplete history gives wrong balances. Only the latest
//! follower can write.

use std::sync::{Arc, Mutex, PoisonError};

use dacapo_core::Event;
use tokio::{sync::watch, time::timeout};

use crate::{follower::Follower, ledger::Ledger};

/// The ledger, shared.
#[derive(Debug)]
pub struct SharedLedger {
    state: Mutex<LedgerState>,
    /// Is incremented whenever what readers see may have changed.
    changes: watch::Sender<u64>,
}

#[derive(Debug, Default)]
struct LedgerState {
    /// The number of the latest follower. Calls from earlier ones are ignored.
    follower: u64,
    /// How often the ledger was emptied.
    generation: u64,
    caught_up: bool,
    ledger: Ledger,
}

impl SharedLedger {
    /// An empty ledger without a follower; see [`begin`](Self::begin).
    pub fn new() -> Arc<Self> {
        Arc::new(Self { state: Mutex::default(), changes: watch::Sender::new(0) })
    }

    /// Empties the ledger, and returns a new follower for it.
    pub fn begin(self: &Arc<Self>) -> Follower {
        let follower = {
            let mut state = self.state();
            *state = LedgerState {
                follower: state.follower + 1,
                generation: state.generation + 1,
                ..LedgerState::default()
            };
            state.follower
        };
        self.notify_readers();
        Follower::new(Arc::clone(self), follower)
    }

    /// The log was replaced: empties the ledger; the same follower continues.
    pub(crate) fn log_replaced(&self, follower: u64) {
        let mut state = self.state();
        if state.follower != follower {
            return;
        }
        *state = LedgerState { follower, generation: state.generation + 1, ..LedgerState::default() };
        drop(state);
        self.notify_readers();
    }

    pub(crate) fn apply(&self, follower: u64, event: &Event) {
        let mut state = self.state();
        if state.follower != follower {
            return;
        }
        state.ledger.take(event);
        let wake = state.caught_up;
        drop(state);
        if wake {
            self.notify_readers();
        }
    }

    pub(crate) fn caught_up(&self, follower: u64) {
        let mut state = self.state();
        if state.follower != follower {
            return;
        }
        state.caught_up = true;
        drop(state);
        self.notify_readers();
    }

    fn notify_readers(&self) {
        self.changes.send_modify(|moved| *moved += 1);
    }

    fn state(&self) -> std::sync::MutexGuard<'_, LedgerState> {
        // The ledger is consistent after every event, also if another thread has panicked.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads the ledger, with the number of times that it was emptied; none until it has caught up.
    pub fn read<T>(&self, read: impl FnOnce(u64, &Ledger) -> T) -> Option<T> {
        let state = self.state();
        state.caught_up.then(|| read(state.generation, &state.ledger))
    }

    /// Notifies of every change.
    pub(crate) fn watch(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    /// Waits until the ledger has caught up and `read` returns something; none if that takes too long.
    pub async fn until<T>(&self, within: std::time::Duration, mut read: impl FnMut(&Ledger) -> Option<T>) -> Option<T> {
        let mut changes = self.watch();
        let wait = async {
            loop {
                changes.mark_unchanged();
                if let Some(found) = self.read(|_, ledger| read(ledger)).flatten() {
                    return found;
                }
                // The sender lives in `self`.
                let _ = changes.changed().await;
            }
        };
        timeout(within, wait).await.ok()
    }
}
