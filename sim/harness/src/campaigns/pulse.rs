//! Reports the progress of a long run at intervals, while it runs.

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
        mpsc::{self, RecvTimeoutError},
    },
    thread,
    time::Duration,
};

use dacapo_core::Timestamp;
use dacapo_properties::Scenario;
use serde::{Deserialize, Serialize};

use crate::{
    plans::plan::{Plan, PlanError},
    runs::{
        recorder::Tap,
        run::{Outcome, RunOptions, Runner, calls::Calls, tapped},
    },
};

/// The progress of a run: its seed, the real seconds so far, and the step and simulated time of its latest record.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Pulse {
    pub(super) seed: u64,
    seconds: u64,
    step: u64,
    at_us: u64,
}

impl Pulse {
    /// Calls `run` with options that observe its records. Until it returns, another thread calls `report` once per `every`.
    pub fn during<T>(
        seed: u64,
        options: &RunOptions,
        (every, report): (Duration, &(dyn Fn(Self) + Sync)),
        run: impl FnOnce(&RunOptions) -> T,
    ) -> T {
        // The step and the time of the latest record.
        let last = Arc::new((AtomicU64::new(0), AtomicU64::new(0)));
        let written = Arc::clone(&last);
        let options = tapped(options, move |record| {
            written.0.store(record.step, Relaxed);
            written.1.store(record.at.0, Relaxed);
        });
        thread::scope(|scope| {
            // Nothing is sent. The sender is dropped when `run` has returned, which ends the thread.
            let (_running, ended) = mpsc::channel::<()>();
            // An error is ignored: without the thread, a long run only reports no progress.
            let _ = thread::Builder::new().spawn_scoped(scope, move || {
                let mut seconds = 0;
                while ended.recv_timeout(every) == Err(RecvTimeoutError::Timeout) {
                    seconds += every.as_secs();
                    report(Self { seed, seconds, step: last.0.load(Relaxed), at_us: last.1.load(Relaxed) });
                }
            });
            run(&options)
        })
    }

    /// Like [`during`](Self::during), for all runs that `work` makes with the runner that it is given.
    pub fn during_runs<T>(
        seed: u64,
        runner: &dyn Runner,
        reporting: (Duration, &(dyn Fn(Self) + Sync)),
        work: impl FnOnce(&dyn Runner) -> T,
    ) -> T {
        Self::during(seed, &RunOptions::default(), reporting, |options| {
            work(&TappedRunner { runner, tap: options.tap.clone() })
        })
    }

    /// Describes the progress. `run` is the word for a run, such as "seed".
    pub fn sentence_about(&self, run: &str) -> String {
        let at = Timestamp(self.at_us);
        format!("{run} {} is at step {} ({at} simulated) after {} s of real time", self.seed, self.step, self.seconds)
    }
}

impl fmt::Display for Pulse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.sentence_about("seed"))
    }
}

/// A runner whose runs have one more observer.
struct TappedRunner<'a> {
    runner: &'a dyn Runner,
    tap: Option<Tap>,
}

impl TappedRunner<'_> {
    fn with_tap(&self, options: &RunOptions) -> RunOptions {
        let Some(tap) = self.tap.clone() else { return options.clone() };
        tapped(options, move |record| tap(record))
    }
}

impl Runner for TappedRunner<'_> {
    fn scenario(&self) -> &dyn Scenario {
        self.runner.scenario()
    }

    fn run(&self, plan: &Plan, options: &RunOptions) -> Result<Outcome, PlanError> {
        self.runner.run(plan, &self.with_tap(options))
    }

    fn run_audited(&self, plan: &Plan, options: &RunOptions, calls: &mut Calls) -> Result<Outcome, PlanError> {
        self.runner.run_audited(plan, &self.with_tap(options), calls)
    }
}
