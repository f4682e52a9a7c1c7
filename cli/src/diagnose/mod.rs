//! `shrink` and `blame`: the smallest plan that fails, and the step of a run at which its failure became inevitable.
//!
//! Both take a seed, a saved bug or the file of a plan, as `replay` does ([`plan_argument`]), and print plans as text
//! ([`plan_text`]).

pub(crate) mod arguments;
pub(crate) mod blame;
pub(crate) mod plan_argument;
pub(crate) mod shrink;

use dacapo_harness::{Engine, Plan, RunOptions, Runner, runs::engine::phases::BEYOND_LIMITS};
use dacapo_terminal::{Terminal, bad, exit::Usage};

/// Runs a plan, and reports if it hits a limit of the simulator, in which case there is no failure to examine.
fn is_undecided(terminal: &Terminal, runner: &dyn Runner, plan: &Plan, engine: Engine) -> anyhow::Result<bool> {
    let outcome = runner.run(plan, &RunOptions { engine, ..RunOptions::default() });
    let violation = outcome.map_err(|error| Usage::error(error.to_string()))?.violation;
    let Some(limit) = violation.filter(|violation| violation.property == BEYOND_LIMITS) else { return Ok(false) };
    print_undecided(terminal, plan, &limit.message);
    Ok(true)
}

fn print_undecided(terminal: &Terminal, plan: &Plan, reason: &str) {
    terminal.sentence(format_args!("{}: {reason}", bad("inconclusive")));
    terminal.object("undecided", &serde_json::json!({ "seed": plan.seed, "message": reason }));
}
