//! Adds stories to the violations of a campaign, with no more extra runs than the report needs.
//!
//! A campaign that ends at its first failure explains it here, so that shrinking and the page can use the same run. Workers
//! do it instead if there may be many failures, or for a partition of programs, which may be merged where they cannot run.

use dacapo_harness::{
    Plan,
    campaign::{
        detailed::{Depth, DetailedRuns},
        result::SeedResult,
        tally::Tally,
    },
    report::Telling,
};

use super::{CampaignConfig, arguments::SimArguments};
use crate::subject::Subject;

/// Decides how much the workers explain themselves.
pub(super) fn for_workers(arguments: &SimArguments, subject: &Subject) -> Telling {
    let is_for_journal = arguments.share.partition.is_some() && subject.is_programs();
    let is_left_to_workers = arguments.keep_going || subject.has_test() || is_for_journal;
    if is_left_to_workers { Telling::Story } else { Telling::Brief }
}

/// Explains the violations that workers have left unexplained.
pub(super) fn explain_all(tally: &mut Tally, config: &CampaignConfig, shrinks: bool, runs: &DetailedRuns) {
    if config.telling != Telling::Brief {
        return;
    }
    let depth = if shrinks { Depth::OneRun } else { Depth::EachFault };
    for result in &mut tally.failed {
        explain(result, &config.subject, runs, depth);
    }
}

/// Adds a story to a violation that has none. If the run for it fails in another way, the result stays as it is.
pub(super) fn explain(result: &mut SeedResult, subject: &Subject, runs: &DetailedRuns, depth: Depth) {
    let Some(violated) = result.violated().filter(|violated| !violated.has_story()) else { return };
    let (Ok(plan), Ok(runner)) = (Plan::from_json(&violated.plan), subject.runner()) else { return };
    if let Ok(run) = runs.of(&*runner, &plan, result.engine, depth)
        && run.result.failed() == result.failed()
    {
        result.take_violation(run.result.clone());
    }
}
