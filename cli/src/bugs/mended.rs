//! Whether a bug is mended whose plan passes now. What is run may have changed in a way that only moved its timing.

use dacapo_harness::{Plan, RunOptions, Runner, neighbours};
use dacapo_properties::Violation;
use dacapo_sim::bugbase::KnownBug;

use crate::{provenance::Provenance, scenario_files};

/// What other timings of a plan show.
pub(crate) struct Nearby {
    /// How many were tried.
    pub(crate) tried: u64,
    /// The first that fails as the bug did.
    pub(crate) failing: Option<(Plan, Violation)>,
}

/// Tries other timings of a bug's plan that passes.
pub(crate) fn nearby(runner: &dyn Runner, bug: &KnownBug, plan: &Plan) -> Nearby {
    let options = RunOptions { engine: bug.engine, ..RunOptions::default() };
    let mut nearby = Nearby { tried: 0, failing: None };
    for plan in neighbours(plan) {
        nearby.tried += 1;
        // What cannot be carried out says nothing.
        let violation = runner.run(&plan, &options).ok().and_then(|outcome| outcome.violation);
        if let Some(violation) = violation.filter(|violation| violation.property == bug.property) {
            nearby.failing = Some((plan, *violation));
            break;
        }
    }
    nearby
}

/// Whether what is run has changed since the bug was found, in words.
pub(crate) fn changes(bug: &KnownBug) -> String {
    let now = scenario_files::digest(&bug.scenario);
    if now.is_some() && bug.files.is_some() {
        let changed = if now == bug.files { "are the same as when it was found" } else { "have changed since" };
        return format!("its files {changed}");
    }
    let (here, then) = (Provenance::here(), &bug.provenance);
    if here.commit != then.commit {
        return format!("the code has changed since commit {}", short(&then.commit));
    }
    match (then.clean, here.clean) {
        (Some(true), Some(true)) => "the code is the same as when it was found".to_owned(),
        _ => format!("the commit is still {}, with uncommitted changes then or now", short(&then.commit)),
    }
}

fn short(commit: &str) -> &str {
    commit.get(..12).unwrap_or(commit)
}
