//! Gives the violations of a campaign their stories, with as few runs as the report reads.
//!
//! A campaign that ends at its first failure explains it here, so that shrinking and the page can use the same run.
//! Workers do that if there may be many failures, or for a partition of programs, which may be merged where they cannot run.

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

pub(super) fn of_workers(arguments: &SimArguments, subject: &Subject) -> Telling {
    let is_for_journal = arguments.share.partition.is_some() && subject.is_programs();
    let is_left_to_workers = arguments.keep_going || subject.has_test() || is_for_journal;
    if is_left_to_workers { Telling::Story } else { Telling::Brief }
}

/// Explains the violations that workers have left unexplained.
pub(super) fn add_all(tally: &mut Tally, config: &CampaignConfig, shrinks: bool, runs: &DetailedRuns) {
    if config.telling != Telling::Brief {
        return;
    }
    let depth = if shrinks { Depth::OneRun } else { Depth::EachFault };
    for result in &mut tally.failed {
        add(result, &config.subject, runs, depth);
    }
}

/// Explains the violation of a result, unless it has its story. If that run fails otherwise, the result stays as it is.
pub(super) fn add(result: &mut SeedResult, subject: &Subject, runs: &DetailedRuns, depth: Depth) {
    let Some(violated) = result.violated().filter(|violated| !violated.has_story()) else { return };
    let (Ok(plan), Ok(runner)) = (Plan::from_json(&violated.plan), subject.runner()) else { return };
    if let Ok(run) = runs.of(&*runner, &plan, result.engine, depth)
        && run.result.failed() == result.failed()
    {
        result.take_violation(run.result.clone());
    }
}
