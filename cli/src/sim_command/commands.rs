//! The commands that are printed for a user to copy.

use std::fmt::Display;

use dacapo_harness::{Engine, campaign::result::SeedResult};

use super::{CampaignInfo, failed_seeds::SeedRun, project};
use crate::subject::Subject;

/// ` --engine stack`, unless that is the one that runs this scenario without the flag.
pub(crate) fn engine_flag(subject: &Subject, engine: Engine, without: Engine) -> String {
    if engine == subject.engine(without) { String::new() } else { format!(" --engine {engine}") }
}

/// `replay 42`, with all options that are not the default.
pub(crate) fn replay_of_seed(result: &SeedResult, info: &CampaignInfo<'_>) -> String {
    let left_out = result.left_out.iter().map(|fault| format!(" --without-fault {fault}")).collect::<Vec<_>>().concat();
    format!("replay {}{}{left_out}", result.seed, SeedRun::of(result, info).flags().concat())
}

/// The flags with which a seed stands for a run of this scenario and profile, each with a space before it.
pub(super) fn run_flags(subject: &Subject, profile: &str) -> [String; 2] {
    let is_default = subject.is_example() && project::is_none_here();
    let scenario = if is_default { String::new() } else { subject.scenario_flag() };
    [scenario, if profile == "swarm" { String::new() } else { format!(" --profile {}", word(profile)) }]
}

/// How this program was called, so that the printed commands can be copied.
pub(crate) fn program() -> String {
    std::env::args().next().filter(|name| !name.contains(' ')).unwrap_or_else(|| "dacapo".to_owned())
}

/// A word of a printed command: in quotes if a shell would take it apart or change it.
pub(crate) fn word(text: impl Display) -> String {
    let text = text.to_string();
    let is_plain = |character: char| character.is_alphanumeric() || "-_./:,+@%=".contains(character);
    if !text.is_empty() && text.chars().all(is_plain) { text } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

#[cfg(test)]
mod tests {
    use super::word;

    #[test]
    fn a_shell_reads_each_word_as_it_was() {
        for plain in ["lua:services:workload.lua", ".dacapo/bugs", "bank-lua:läden", "/srv/a-1_b"] {
            assert_eq!(word(plain), plain);
        }
        for (text, typed) in
            [("my bugs", "'my bugs'"), ("$HOME", "'$HOME'"), ("ann's", r"'ann'\''s'"), ("", "''"), ("a;b", "'a;b'")]
        {
            assert_eq!(word(text), typed);
        }
    }
}
