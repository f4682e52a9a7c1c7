//! Threads as the workers of a campaign.

use std::{
    ops::ControlFlow,
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    sync::{Mutex, PoisonError, mpsc},
    thread,
};

use super::{
    Campaign, Progress, Report,
    result::{FinishedRun, SeedResult},
    schedule::{Schedule, Workers},
    tally::Tally,
};
use crate::{partition::JournalError, plan::PlanError, run::Outcome, verify::Difference};

type RunResult = Result<FinishedRun, PlanError>;

/// Runs each seed with `run_seed`. The returned report has only what a tally lacks: the seeds, and the runs that failed.
pub(super) fn run(
    seeds: &[u64],
    campaign: &Campaign,
    run_seed: &(dyn Fn(u64) -> RunResult + Sync),
    progress: &mut dyn FnMut(Progress<'_>) -> ControlFlow<()>,
    tally: &mut Tally,
) -> Result<Report, PlanError> {
    let (seed_sender, queue) = mpsc::channel();
    let (sender, results) = mpsc::channel();
    let queue = &Mutex::new(queue);
    let jobs = campaign.jobs.max(1);
    thread::scope(|scope| {
        for _ in 0..jobs {
            let sender = sender.clone();
            scope.spawn(move || {
                let next = || queue.lock().unwrap_or_else(PoisonError::into_inner).recv();
                while let Ok(seed) = next() {
                    // Nobody receives the result when the campaign is over.
                    drop(sender.send(catch_unwind(AssertUnwindSafe(|| run_seed(seed)))));
                }
            });
        }
        // The workers end when this value is dropped, which happens before the scope waits for them.
        let mut threads = Threads {
            jobs,
            seed_sender,
            results,
            progress,
            done: 0,
            of: seeds.len(),
            is_stopped: false,
            error: None,
            failed: Vec::new(),
            report: Report::default(),
        };
        let schedule = Schedule {
            seeds: &mut seeds.iter().copied(),
            engine_of: &|seed| campaign.engines.of(seed),
            keep_going: campaign.keep_going,
            until_covered: None,
            share: None,
        };
        schedule.run(&mut threads, tally).expect("there is no journal");
        threads.error.map_or(Ok(threads.report), Err)
    })
}

struct Threads<'a> {
    jobs: usize,
    seed_sender: mpsc::Sender<u64>,
    results: mpsc::Receiver<thread::Result<RunResult>>,
    progress: &'a mut dyn FnMut(Progress<'_>) -> ControlFlow<()>,
    done: usize,
    /// The total number of seeds.
    of: usize,
    /// Whether `progress` has asked to end the campaign.
    is_stopped: bool,
    error: Option<PlanError>,
    /// Runs that have failed, and are not counted yet.
    failed: Vec<(Outcome, Option<Box<Difference>>)>,
    report: Report,
}

impl Workers<JournalError> for Threads<'_> {
    fn jobs(&self) -> usize {
        self.jobs
    }

    fn start(&mut self, seed: u64) -> Result<(), JournalError> {
        self.seed_sender.send(seed).expect("the receiver outlives the campaign");
        Ok(())
    }

    fn wait(&mut self, _: &Tally) -> Result<Option<SeedResult>, JournalError> {
        let run = self.results.recv().expect("the threads outlive the campaign");
        let FinishedRun { result, outcome, difference, .. } = match run.unwrap_or_else(|panic| resume_unwind(panic)) {
            Ok(finished) => finished,
            Err(error) => {
                // This interrupts the campaign.
                self.error = Some(error);
                return Ok(None);
            }
        };
        self.done += 1;
        let progress = Progress { done: self.done, of: self.of, outcome: &outcome, difference: difference.as_deref() };
        self.is_stopped |= (self.progress)(progress).is_break();
        if result.failure.is_some() {
            self.failed.push((outcome, difference));
        }
        Ok(Some(result))
    }

    fn counted(&mut self, result: &SeedResult) {
        self.report.seeds.push(result.seed);
        if let Some(index) = self.failed.iter().position(|(outcome, _)| outcome.seed == result.seed) {
            let (outcome, difference) = self.failed.swap_remove(index);
            self.report.differing.extend(difference.map(|difference| *difference));
            self.report.failed.extend(outcome.violation.is_some().then_some(outcome));
        }
    }

    fn is_time_over(&self) -> bool {
        self.is_stopped
    }

    fn is_interrupted(&self) -> bool {
        self.error.is_some()
    }
}
