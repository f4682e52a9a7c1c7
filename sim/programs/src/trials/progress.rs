//! Tracks the progress and the duration of the runs that are not trials. No run and no verdict depends on this.

use std::{
    collections::VecDeque,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use dacapo_core::{hooks::Clock as _, system::SystemClock};

use super::runs::Runs;

/// The durations of this many runs are remembered.
const TIMES_MAX: usize = 16;

#[derive(Default)]
pub(crate) struct Progress(Mutex<State>);

#[derive(Default)]
struct State {
    stage: String,
    /// How many test cases and requests the hooks of a running test have reported.
    recorded: (usize, usize),
    runs: u64,
    /// The real durations of the latest runs.
    times: VecDeque<Duration>,
}

impl Runs {
    /// Says in a few words how far learning is.
    pub fn progress(&self) -> String {
        match &*self.progress.state() {
            // Without a hook, no case is ever seen to end.
            State { runs: 0, recorded: (0, requests @ 1..), .. } => format!("recording request {requests}"),
            State { runs: 0, recorded: (cases @ 1.., requests), .. } => {
                format!("recording case {}, request {requests}", cases + 1)
            }
            State { stage, runs: 0, .. } => stage.clone(),
            State { stage, runs, .. } => format!("{stage}, baseline run {runs}"),
        }
    }
}

impl Progress {
    pub(super) fn set_stage(&self, stage: impl Into<String>) {
        self.state().stage = stage.into();
    }

    pub(super) fn set_recorded(&self, recorded: (usize, usize)) {
        self.state().recorded = recorded;
    }

    /// Performs a run, counts it, and records its duration.
    pub(super) fn measure<T>(&self, run: impl FnOnce() -> T) -> T {
        self.state().runs += 1;
        let clock = SystemClock::default();
        let (began, result) = (clock.now().monotonic, run());
        let times = &mut self.state().times;
        times.push_front(Duration::from_micros(clock.now().monotonic.0 - began.0));
        times.truncate(TIMES_MAX);
        result
    }

    /// Returns the real times of the runs since the last call, the latest first.
    pub(super) fn take_times(&self) -> VecDeque<Duration> {
        std::mem::take(&mut self.state().times)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
