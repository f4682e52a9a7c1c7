//! The result of `sim`, `replay`, `bugs merge` and `bugs rerun`: one value, which five outputs render.
//!
//! * Only `build` reads what a campaign has counted and saved. It decides what is reported, and in which words.
//! * [`terminal`], `page`, `json`, `junit` and [`github`] see only the `Report`. Each shows every `Entry`.
//! * An output matches `Level` without a wildcard, so that a new level cannot be left out by accident.
//! * No output changes a verdict or an exit code.

pub(crate) mod build;
mod campaign;
pub mod github;
mod groups;
pub(crate) mod json;
pub(crate) mod junit;
pub(crate) mod page;
mod passage;
pub mod plan_text;
pub mod terminal;
#[cfg(test)]
mod tests;
mod text;
mod wording;

use std::path::PathBuf;

use dacapo_core::finding::{Diagnosis, Finding};
use dacapo_harness::{
    Minimality, Plan,
    findings::{
        finding::{Identity, State},
        report::Violated,
    },
};
use serde::Serialize;

use self::campaign::Campaign;
pub use self::wording::Wording;
use crate::bugs::base::KnownBug;
use dacapo_terminal::exit::Exit;

/// Lines of text, as `(label, text)`. An empty label continues the line above.
type LabelledLines = Vec<(&'static str, String)>;

/// Everything that is reported about a campaign.
pub(crate) struct Report {
    outcome: Outcome,
    /// The entries, the most severe first.
    entries: Vec<Entry>,
    /// This is empty for a command that reports only entries.
    campaign: Campaign,
}

/// The verdict.
pub(crate) struct Outcome {
    pub(crate) exit: Exit,
    /// Such as `passed`.
    pub(crate) word: &'static str,
    /// The reason for the verdict, which is the rest of the last line.
    pub(crate) reason: String,
}

/// What an entry means for its campaign.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
enum Level {
    Violation,
    /// A run could not be made, or is not deterministic.
    Error,
    /// A run has hit a limit of the simulator.
    Undecided,
    Warning,
    /// A finding that does not fail: it is accepted, fixed or undecided.
    Settled,
    NotTested,
    /// A warning that makes a strict campaign inconclusive.
    Gap,
}

/// One thing that was found, or was not tested.
pub(crate) struct Entry {
    level: Level,
    /// The violated property, or else a name for the kind of entry.
    property: String,
    /// The routes or hosts that it concerns.
    about: Option<String>,
    /// What identifies a saved or accepted finding.
    identity: Option<Identity>,
    state: Option<State>,
    /// The id of its saved bug.
    id: Option<String>,
    diagnosis: Diagnosis,
    summary: Wording,
    /// The lines below the summary, with their indentation.
    details: Vec<Wording>,
    /// If this is set, the terminal prints only this line, below the counts, and the whole entry only with `--stats`.
    one_line: Option<String>,
    /// What to do, unless the summary or the story says that.
    advice: Option<&'static str>,
    /// The command that reproduces the entry.
    repeat_command: Option<String>,
    violation: Option<Box<Violation>>,
    /// The other entries that are attributed to the same lines of code.
    same_lines: Vec<Entry>,
}

/// The story of a violation, and what was saved of it.
struct Violation {
    /// The smallest plan that was run. `violated` and `finding` come from its run.
    plan: Plan,
    violated: Violated,
    /// The shortened story, which the terminal prints in a campaign. It is empty if it would equal the whole story.
    brief_story: Vec<String>,
    finding: Option<Finding>,
    /// If the plan was shrunk: the violation in the original plan, and how far the shrinking got.
    unshrunk: Option<(Violated, Minimality)>,
    /// The first difference and the last output, which summarise the violation when it is shown below another finding.
    gist: Vec<Wording>,
    bug: Option<KnownBug>,
    /// The seeds that have found it.
    seeds: Vec<u64>,
    /// The file of the promoted bug that fails again.
    regression: Option<PathBuf>,
    /// The HTML page of the run, and the directory of the recording.
    picture: Option<(PathBuf, PathBuf)>,
    /// The message and the id of a smaller plan that fails in another way.
    other_failure: Option<(String, String)>,
    facts: LabelledLines,
    /// Facts that only the full text shows.
    further_facts: LabelledLines,
    /// Commands that only the full text shows.
    commands: LabelledLines,
    /// The command that reproduces the violation from a downloaded report.
    repeat_elsewhere: Option<String>,
    /// The command that shrinks the plan further.
    shrink_command: Option<String>,
    /// Instructions for accepting the finding.
    acceptance: LabelledLines,
}

impl Report {
    fn new(outcome: Outcome, mut entries: Vec<Entry>, campaign: Campaign) -> Self {
        entries.sort_by_key(|entry| entry.level);
        Self { outcome, entries: groups::merge(entries), campaign }
    }

    /// Returns all entries, each followed by those that are grouped with it.
    fn all_entries(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().flat_map(Entry::group)
    }
}

impl Level {
    /// Whether the last line counts it as a warning.
    const fn is_warning(self) -> bool {
        match self {
            Self::Warning | Self::Gap => true,
            Self::Violation | Self::Error | Self::Undecided | Self::Settled | Self::NotTested => false,
        }
    }
}

/// Returns `noun` in the singular or the plural, to fit `number`.
pub(crate) fn pluralise(number: usize, noun: &str) -> String {
    if number == 1 { noun.to_owned() } else { format!("{noun}s") }
}
