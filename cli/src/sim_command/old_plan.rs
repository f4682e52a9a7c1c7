//! Chooses what `dacapo replay` runs for a saved plan of another revision. Today's simulator may lead that plan past its bug.

use dacapo_harness::{
    Engine, Plan, RunOptions, Runner,
    bugbase::KnownBug,
    finding::Identity,
    neighbours::{Nearby, OTHER_REVISION, fallbacks, passes_in_other_revision},
};

use crate::{bugs::fix_check, terminal::Terminal};

/// The plan to replay.
pub(super) struct Choice {
    pub(super) plan: Plan,
    /// What was tried in vain, if neither the saved plan nor any other fails.
    pub(super) tried_in_vain: Option<String>,
}

/// Returns `saved`, unless it is of another revision and passes while its original or a neighbour fails.
pub(super) fn choose(
    terminal: &Terminal,
    runner: &dyn Runner,
    saved: Plan,
    bug: Option<&KnownBug>,
    engine: Engine,
) -> Choice {
    let passes = || runner.run(&saved, &RunOptions { engine, ..RunOptions::default() }).is_ok_and(|run| run.passed());
    if !saved.is_of_other_revision(runner.scenario()) || !passes() {
        return Choice { plan: saved, tried_in_vain: None };
    }
    let original = bug.and_then(|bug| bug.original_of(&saved));
    let counts = |now: &Identity| bug.is_none_or(|bug| fix_check::is_same_bug(bug, now));
    let others = fallbacks(&saved, original).collect();
    match fix_check::try_plans(terminal, runner, "replay", others, engine, &counts) {
        Nearby::Fails { plan, .. } => {
            let other = if Some(&*plan) == original { "its original plan" } else { "another timing" };
            terminal
                .aside(format_args!("note: {OTHER_REVISION}; it passes, but {other} fails, and is replayed instead"));
            Choice { plan: *plan, tried_in_vain: None }
        }
        Nearby::Passes(tried) => {
            let tried_in_vain = Some(passes_in_other_revision(tried, original.is_some()));
            Choice { plan: saved, tried_in_vain }
        }
    }
}
