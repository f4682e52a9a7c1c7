//! Builds the commands that are printed for a user to copy.

use dacapo_harness::{Engine, campaigns::result::SeedResult};
use dacapo_terminal::shell::quote;

use super::failed_seeds::SeedRun;
use crate::{running::CampaignInfo, subject::Subject};

/// Returns a flag such as ` --engine stack`, or nothing if `engine` runs this scenario by default.
pub fn engine_flag(subject: &Subject, engine: Engine, default: Engine) -> String {
    if engine == subject.engine(default) { String::new() } else { format!(" --engine {engine}") }
}

/// Returns the command that replays a seed, such as `replay 42`, with all options that differ from the default.
pub(crate) fn replay_of_seed(result: &SeedResult, info: &CampaignInfo<'_>) -> String {
    let left_out = result.left_out.iter().map(|fault| format!(" --without-fault {fault}")).collect::<Vec<_>>().concat();
    format!("replay {}{}{left_out}", result.seed, SeedRun::of(result, info).flags().concat())
}

/// Returns the flags that select this scenario and this profile, each with a space before it. The default profile needs none.
pub fn run_flags(subject: &Subject, profile: &str) -> [String; 2] {
    [subject.scenario_flag(), if profile == "swarm" { String::new() } else { format!(" --profile {}", quote(profile)) }]
}
