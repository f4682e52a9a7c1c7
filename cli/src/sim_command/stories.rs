//! Gives the violations of a campaign their stories, with as few runs as the report reads.
//!
//! A campaign that ends at its first failure explains it here, so that shrinking and the page can use the same run.
//! Workers do that if there may be many failures, or if a journal needs the story.

use dacapo_harness::{
    Plan,
    campaign::{
        detailed::{Depth, DetailedRuns},
        result::SeedResult,
    },
    report::Telling,
};

use super::arguments::SimArguments;
use crate::subject::Subject;

pub(super) fn of_workers(arguments: &SimArguments, subject: &Subject) -> Telling {
    let is_left_to_workers = arguments.keep_going || subject.has_test() || arguments.share.partition.is_some();
    if is_left_to_workers { Telling::Story } else { Telling::Brief }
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
