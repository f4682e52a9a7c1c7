//! When a story is told before its report.
//!
//! * That of programs is told before any further run.
//! * Any other is held back for a moment, so that a quick failure is told once.

use std::{
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::Duration,
};

use super::{FailureReport, Layout, Printer};
use crate::{campaign::result::SeedResult, plan::Plan};

const MOMENT: Duration = Duration::from_secs(2);

/// Hardly any plan is shrunk for less than the cost of so many runs of it.
const SHRINKING_RUNS_LEAST: u32 = 4;

/// How long the story of this plan waits for its report. One run has taken so long.
pub fn patience(plan: &Plan, took: Duration) -> Duration {
    let is_slow = plan.behaviour().costly_runs || took >= MOMENT / SHRINKING_RUNS_LEAST;
    if is_slow { Duration::ZERO } else { MOMENT }
}

/// Does the work, and calls `tell` meanwhile if that takes longer than the patience.
pub fn unless_done<T>(patience: Duration, tell: &(dyn Fn() + Sync), work: impl FnOnce() -> T) -> T {
    if patience.is_zero() {
        tell();
        return work();
    }
    thread::scope(|scope| {
        let (_working, ended) = mpsc::channel::<()>();
        // Without the thread, the story comes with the report.
        let _ = thread::Builder::new().spawn_scoped(scope, move || {
            if ended.recv_timeout(patience) == Err(RecvTimeoutError::Timeout) {
                tell();
            }
        });
        work()
    })
}

/// Prints the story of a result's violation, and then what the user waits for.
pub fn print(out: &dyn Printer, result: &SeedResult, plan: &Plan, next: &str) {
    let Some(violated) = result.violated() else { return };
    out.blank();
    let report = FailureReport::of(violated, plan);
    match result.brief_story() {
        [] => report.print_beginning(out, result.finding().as_ref(), &result.diagnosis()),
        story => report.print_abridged_beginning(out, story, &result.diagnosis()),
    }
    out.print(Layout::Sentence, next);
}

/// What follows the story of a plan that is being shrunk.
pub const WHILE_SHRINKING: &str = "That is the run as it was found. A shorter one follows when it is shrunk.";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_story_is_told_before_slow_work_ends_and_never_for_quick_work() {
        let (sender, told) = mpsc::sync_channel(1);
        let tell = || sender.send(()).unwrap();
        assert!(unless_done(Duration::ZERO, &tell, || told.try_recv().is_ok()));
        unless_done(Duration::from_millis(1), &tell, || told.recv().unwrap());
        unless_done(Duration::from_secs(86_400), &tell, || ());
        assert!(told.try_recv().is_err());
    }
}
