//! Lets an idle host run ahead of the run's clock. A host that only sleeps and wakes advances its own clock up to its
//! *horizon*: the earliest time at which anything can reach it. Before it does something that other hosts could see, it
//! waits until the run's clock has caught up.

use core::sync::atomic::Ordering::Relaxed;

use crate::{life::Life, turn_cell::TurnCell};

/// The state of running ahead.
#[repr(C)]
pub(crate) struct Ahead {
    horizon_ns: TurnCell<u64>,
    /// The host's clock, in the shared page, is ahead of the run's.
    is_active: TurnCell<bool>,
    /// The running thread has suspended its turn, and waits for the supervisor.
    is_suspended: TurnCell<bool>,
}

impl Life {
    /// Begins a turn at `now_ns`. Nothing reaches the host before `horizon_ns`. Returns whether a process runs.
    pub fn begin_turn(&self, now_ns: u64, horizon_ns: u64) -> bool {
        debug_assert!(now_ns >= self.page.now_ns.load(Relaxed), "something has reached a host before its horizon");
        self.page.now_ns.fetch_max(now_ns, Relaxed);
        self.ahead.horizon_ns.set(horizon_ns);
        self.ahead.is_active.set(false);
        if self.ahead.is_suspended.replace(false) {
            self.runner().wake();
            return true;
        }
        self.read_supervisor();
        self.pass_turn()
    }

    /// Called when all processes wait. Advances the clock to the earliest wake-up if allowed, and returns whether it did.
    pub(crate) fn try_run_ahead(&self) -> bool {
        let wake_ns = self.page.wake_ns.load(Relaxed);
        if wake_ns <= self.page.now_ns.load(Relaxed) {
            // Other hosts that run at this instant must come first.
            self.await_run();
            return false;
        }
        // Others could see nothing of this turn, and the supervisor need not hear of a mapped or synced file.
        let is_quiet = self.page.active.load(Relaxed) == 0 && !self.has_mapped.get() && !self.has_synced.get();
        let may_run_ahead = is_quiet && wake_ns < self.ahead.horizon_ns.get();
        if may_run_ahead {
            self.ahead.is_active.set(true);
            self.page.now_ns.store(wake_ns, Relaxed);
            self.read_supervisor();
        }
        may_run_ahead
    }

    /// If the host has run ahead, waits until the run's clock has caught up.
    pub(crate) fn await_run(&self) {
        if self.ahead.is_active.get() {
            self.suspend_turn();
        }
    }

    /// Passes control to the supervisor in the middle of a turn. The next turn continues from here.
    pub(crate) fn suspend_turn(&self) {
        let runner = self.runner();
        self.ahead.is_suspended.set(true);
        self.page.wake_ns.store(self.page.now_ns.load(Relaxed), Relaxed);
        self.wake_supervisor();
        runner.sleep();
    }
}
