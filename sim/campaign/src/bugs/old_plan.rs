//! Chooses what `replay`, `shrink` and `blame` run for a saved plan of another revision. Today's simulator may lead that plan past its bug.

use dacapo_harness::{
    Engine, Plan, RunOptions, Runner,
    findings::{
        finding::Identity,
        neighbours::{Nearby, OTHER_REVISION, fallbacks, passes_in_other_revision},
    },
};
use dacapo_terminal::Terminal;

use super::base::KnownBug;
use crate::bugs::fix_check;

/// The plan to run.
pub struct Choice {
    pub plan: Plan,
    /// Whether its original and its neighbours have been run.
    pub(crate) has_tried_others: bool,
}

/// Returns `saved`, unless it is of another revision and passes while its original or a neighbour fails. A plan that fails gets
/// today's revision, so that a regression which is saved from it needs no neighbours.
pub fn choose(terminal: &Terminal, runner: &dyn Runner, saved: Plan, bug: Option<&KnownBug>, engine: Engine) -> Choice {
    let scenario = runner.scenario();
    if !saved.is_of_other_revision(scenario) {
        return Choice { plan: saved, has_tried_others: false };
    }
    if !runner.run(&saved, &RunOptions { engine, ..RunOptions::default() }).is_ok_and(|run| run.passed()) {
        // The plans of a saved bug stay as they are, since they identify it.
        return Choice {
            plan: if bug.is_some() { saved } else { saved.with_todays_revision(scenario) },
            has_tried_others: false,
        };
    }
    let original = bug.and_then(|bug| bug.original_of(&saved));
    let counts = |now: &Identity| bug.is_none_or(|bug| fix_check::is_same_bug(bug, now));
    let others = fallbacks(&saved, original).collect();
    match fix_check::try_plans(terminal, runner, "the saved run", others, engine, &counts) {
        Nearby::Fails { plan, .. } => {
            let other = if Some(&*plan) == original { "its original plan" } else { "another timing" };
            terminal.aside(format_args!("note: {OTHER_REVISION}; it passes, but {other} fails, and is used instead"));
            Choice { plan: plan.with_todays_revision(scenario), has_tried_others: true }
        }
        Nearby::Passes(tried) => {
            terminal.aside(format_args!("note: {}", passes_in_other_revision(tried, original.is_some())));
            Choice { plan: saved, has_tried_others: true }
        }
    }
}
