//! Adds stories to the violations of a campaign, with no more extra runs than the report needs.
//!
//! A campaign that ends at its first failure explains it here, so that shrinking and the page can use the same run. Workers
//! do it instead if there may be many failures, or for a partition of programs, which may be merged where they cannot run.

use dacapo_harness::{
    Plan,
    campaigns::{detailed::DetailedRuns, result::SeedResult, tally::Tally},
    findings::report::Thoroughness,
    runs::judging::properties::is_of_bus,
};

use super::{CampaignConfig, Options};
use crate::subject::Subject;

/// Decides how much the workers explain themselves.
pub(super) fn for_workers(options: &Options, subject: &Subject) -> Thoroughness {
    let is_for_journal = options.partition.is_some() && subject.is_programs();
    if subject.has_test() {
        Thoroughness::Story
    } else if options.keep_going || is_for_journal {
        Thoroughness::OneRun
    } else {
        Thoroughness::Brief
    }
}

/// Explains the violations that workers have left unexplained.
pub(super) fn explain_all(tally: &mut Tally, config: &CampaignConfig, runs: &DetailedRuns) {
    if config.telling != Thoroughness::Brief {
        return;
    }
    for result in &mut tally.failed {
        explain(result, &config.subject, runs);
    }
}

/// Adds a story to a violation that has none. If the run for it fails in another way, the result stays as it is,
/// unless that shows a bug of the bus, which the first run may have trusted.
pub(crate) fn explain(result: &mut SeedResult, subject: &Subject, runs: &DetailedRuns) {
    let Some(violated) = result.violated().filter(|violated| !violated.has_story()) else { return };
    let (Ok(plan), Ok(runner)) = (Plan::from_json(&violated.plan), subject.runner()) else { return };
    if let Ok(run) = runs.of(&*runner, &plan, result.engine, Thoroughness::OneRun)
        && (run.result.failed() == result.failed() || run.result.failed().is_some_and(is_of_bus))
    {
        result.take_violation(run.result.clone());
    }
}
