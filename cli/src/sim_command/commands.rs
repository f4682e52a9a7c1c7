//! Builds the commands that are printed for a user to copy.

use std::fmt::Display;

use dacapo_harness::{Engine, campaign::result::SeedResult};

use super::{CampaignInfo, failed_seeds::SeedRun};
use crate::subject::Subject;

/// Returns a flag such as ` --engine stack`, or nothing if `engine` runs this scenario by default.
pub(crate) fn engine_flag(subject: &Subject, engine: Engine, default: Engine) -> String {
    if engine == subject.engine(default) { String::new() } else { format!(" --engine {engine}") }
}

/// Returns the command that replays a seed, such as `replay 42`, with all options that differ from the default.
pub(crate) fn replay_of_seed(result: &SeedResult, info: &CampaignInfo<'_>) -> String {
    let left_out = result.left_out.iter().map(|fault| format!(" --without-fault {fault}")).collect::<Vec<_>>().concat();
    format!("replay {}{}{left_out}", result.seed, SeedRun::of(result, info).flags().concat())
}

/// Returns the flags that select this scenario and this profile, each with a space before it. The default profile needs none.
pub(super) fn run_flags(subject: &Subject, profile: &str) -> [String; 2] {
    [subject.scenario_flag(), if profile == "swarm" { String::new() } else { format!(" --profile {}", quote(profile)) }]
}

/// Returns the name by which this binary was called, so that printed commands can be copied.
pub(crate) fn program() -> String {
    std::env::args().next().filter(|name| !name.contains(' ')).unwrap_or_else(|| "dacapo".to_owned())
}

/// Quotes one word of a printed command, if a shell would split or change it.
pub(crate) fn quote(text: impl Display) -> String {
    let text = text.to_string();
    let is_plain = |character: char| character.is_alphanumeric() || "-_./:,+@%=".contains(character);
    if !text.is_empty() && text.chars().all(is_plain) { text } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

#[cfg(test)]
mod tests {
    use super::quote;

    #[test]
    fn a_shell_reads_each_word_as_it_was() {
        for plain in ["lua:services:workload.lua", ".dacapo/bugs", "bank-lua:läden", "/srv/a-1_b"] {
            assert_eq!(quote(plain), plain);
        }
        for (text, typed) in
            [("my bugs", "'my bugs'"), ("$HOME", "'$HOME'"), ("ann's", r"'ann'\''s'"), ("", "''"), ("a;b", "'a;b'")]
        {
            assert_eq!(quote(text), typed);
        }
    }
}
