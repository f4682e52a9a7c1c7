//! A host that only sleeps and wakes moves its clock by itself, up to its *horizon*: the earliest time at which anything can
//! reach it. Before it does what others could see, it waits until the run's time is its own.

use core::sync::atomic::Ordering::Relaxed;

use crate::{life::Life, turn_cell::TurnCell};

/// See the module.
#[repr(C)]
pub(crate) struct Ahead {
    horizon_ns: TurnCell<u64>,
    /// The page has a later time than the run.
    is_on: TurnCell<bool>,
    /// The running thread waits for the run, in the middle of its turn.
    awaits_run: TurnCell<bool>,
}

impl Life {
    /// A turn begins at this time, and nothing reaches the host before `horizon_ns`. Returns whether a process runs.
    pub fn begin_turn(&self, now_ns: u64, horizon_ns: u64) -> bool {
        debug_assert!(now_ns >= self.page.now_ns.load(Relaxed), "something has reached a host before its horizon");
        self.page.now_ns.fetch_max(now_ns, Relaxed);
        self.ahead.horizon_ns.set(horizon_ns);
        self.ahead.is_on.set(false);
        if self.ahead.awaits_run.replace(false) {
            self.runner().wake();
            return true;
        }
        self.hear_supervisor();
        self.pass_turn()
    }

    /// All processes wait. Returns whether the clock has moved to when the first of them wakes.
    pub(crate) fn runs_ahead(&self) -> bool {
        let wake_ns = self.page.wake_ns.load(Relaxed);
        if wake_ns <= self.page.now_ns.load(Relaxed) {
            // Whoever else runs at this instant is to come first.
            self.await_run();
            return false;
        }
        let is_quiet = self.page.active.load(Relaxed) == 0 && !self.has_mapped.get() && !self.has_synced.get();
        let may = is_quiet && wake_ns < self.ahead.horizon_ns.get();
        if may {
            self.ahead.is_on.set(true);
            self.page.now_ns.store(wake_ns, Relaxed);
            self.hear_supervisor();
        }
        may
    }

    /// Waits until the run has the host's time.
    pub(crate) fn await_run(&self) {
        if self.ahead.is_on.get() {
            self.suspend_turn();
        }
    }

    /// Lets the supervisor work. The next turn goes on from here.
    pub(crate) fn suspend_turn(&self) {
        let runner = self.runner();
        self.ahead.awaits_run.set(true);
        self.page.wake_ns.store(self.page.now_ns.load(Relaxed), Relaxed);
        self.wake_supervisor();
        runner.sleep();
    }
}
