//! Follows a log in a thread of its own, and answers queries from the cache meanwhile.
//!
//! The monitor reads pages as any reader does, so no bus ever waits for it. After an error it keeps its results, and retries.
//! If the invariants file is edited and becomes invalid, the previous rules stay in force.

use std::{
    fmt,
    sync::{
        Arc, Condvar, Mutex, PoisonError,
        mpsc::{self, Receiver, RecvTimeoutError, SyncSender},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use dacapo_backends::clock::SystemClock;
use dacapo_core::{Timestamp, hooks::Clock as _};
use rusqlite::Connection;

use crate::{Checker, Error, Rules, Snapshot, Step, metrics::WholeLog};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Judges a log continuously, in a thread that ends when the monitor is dropped.
#[doc(hidden)]
pub struct Monitor {
    shared: Arc<Shared>,
    cache: Mutex<Connection>,
    pub(crate) whole_log: Mutex<Option<WholeLog>>,
    wake: SyncSender<()>,
    thread: JoinHandle<()>,
}

struct Shared {
    status: Mutex<Status>,
    changed: Condvar,
    clock: SystemClock,
}

#[doc(hidden)]
#[derive(Debug, Clone)]
pub struct Status {
    pub rules: Arc<Rules>,
    /// The result of the latest successful step.
    pub step: Step,
    /// Whether the monitor has reached the log's end since its fold began.
    pub has_caught_up: bool,
    /// How often the fold has begun again, and the last reason.
    pub restarts: (u64, &'static str),
    /// The events that this process has folded.
    pub folded: u64,
    /// Why the last step has failed.
    pub error: Option<Arc<Error>>,
    /// Why the edited file cannot be used.
    pub bad_edit: Option<String>,
    /// The start of the last step that reached the log's end; initially, the start of the monitor.
    current_at: Timestamp,
}

impl Monitor {
    /// Starts the thread. It calls `reload` before each step, which returns new rules if the file has been edited.
    pub fn start(
        mut checker: Checker,
        reload: impl FnMut() -> Result<Option<Rules>, String> + Send + 'static,
    ) -> Result<Self, Error> {
        let (cache, clock) = (Mutex::new(checker.share_cache()?), SystemClock::new());
        let status = Mutex::new(Status {
            rules: Arc::clone(&checker.rules),
            step: Step::default(),
            has_caught_up: false,
            restarts: (0, ""),
            folded: 0,
            error: None,
            bad_edit: None,
            current_at: clock.now().monotonic,
        });
        let shared = Arc::new(Shared { status, changed: Condvar::new(), clock });
        let ((wake, woken), worker) = (mpsc::sync_channel(1), Arc::clone(&shared));
        let thread = thread::spawn(move || worker.follow(checker, reload, &woken));
        Ok(Self { shared, cache, whole_log: Mutex::default(), wake, thread })
    }

    pub fn status(&self) -> Status {
        self.shared.status.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Waits at most `timeout` until everything that is in the log now has been folded.
    pub fn refresh(&self, timeout: Duration) {
        let now = self.shared.clock.now().monotonic;
        // If the channel is full, the thread is about to wake anyway.
        let _ = self.wake.try_send(());
        let status = self.shared.status.lock().unwrap_or_else(PoisonError::into_inner);
        drop(self.shared.changed.wait_timeout_while(status, timeout, |status| status.current_at < now));
    }

    /// How long ago the monitor was last current.
    pub(crate) fn lag(&self) -> Duration {
        self.shared.clock.now().monotonic.since(self.status().current_at)
    }

    /// Whether the monitor's thread has ended, which only a panic causes.
    pub fn has_died(&self) -> bool {
        self.thread.is_finished()
    }

    /// Calls `query` with a snapshot of the cache and the matching status.
    pub fn look<T, E: From<Error>>(&self, query: impl FnOnce(&Snapshot<'_>, &Status) -> Result<T, E>) -> Result<T, E> {
        let cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        let mut status = self.status();
        let snapshot = Snapshot::at(&cache, Arc::clone(&status.rules), &status.step)?;
        status.has_caught_up &= snapshot.position() >= status.step.position;
        query(&snapshot, &status)
    }
}

impl fmt::Debug for Monitor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.status().fmt(f)
    }
}

impl Shared {
    fn follow(
        &self,
        mut checker: Checker,
        mut reload: impl FnMut() -> Result<Option<Rules>, String>,
        woken: &Receiver<()>,
    ) {
        loop {
            let began = self.clock.now().monotonic;
            let bad_edit = match reload() {
                Ok(Some(rules)) => {
                    checker.set_rules(rules);
                    None
                }
                Ok(None) => None,
                Err(reason) => Some(reason),
            };
            let step = checker.step();
            // A foreign cache is filled by another program, so there is nothing to hurry for.
            let has_work = !checker.is_foreign && step.as_ref().is_ok_and(|step| !step.is_current);
            let pause = if has_work { Duration::ZERO } else { POLL_INTERVAL };

            let mut status = self.status.lock().unwrap_or_else(PoisonError::into_inner);
            status.rules = Arc::clone(&checker.rules);
            status.bad_edit = bad_edit;
            match step {
                Ok(step) => {
                    status.record_step(step, began);
                    status.error = None;
                }
                Err(error) => status.error = Some(Arc::new(error)),
            }
            drop(status);
            self.changed.notify_all();
            if woken.recv_timeout(pause) == Err(RecvTimeoutError::Disconnected) {
                return;
            }
        }
    }
}

impl Status {
    fn record_step(&mut self, mut step: Step, began: Timestamp) {
        if let Some(reason) = step.restart {
            self.restarts = (self.restarts.0 + 1, reason);
        }
        if step.is_current {
            (self.has_caught_up, self.current_at) = (true, began);
        } else if step.position < self.step.position {
            // The fold has begun again.
            self.has_caught_up = false;
        } else if self.has_caught_up {
            // A step that lags must not move `as_of` back, or stuck ids would count as open again.
            step.as_of = step.as_of.max(self.step.as_of);
        }
        self.folded += step.folded;
        self.step = step;
    }
}
