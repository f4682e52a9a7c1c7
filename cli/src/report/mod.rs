//! The result of `sim`, `replay`, `bugs merge` and `bugs rerun`: one value, which five outputs render.
//!
//! * Only [`build`] reads what a campaign has counted and saved. It decides what is told, and in which words.
//! * [`terminal`], [`page`], [`json`], [`junit`] and [`github`] see only the [`Report`]. Each tells every [`Entry`].
//! * An output matches [`Level`] without a wildcard, so that a new level cannot be left out by accident.
//! * No output changes a verdict or an exit code.

pub(crate) mod build;
mod campaign;
pub(crate) mod github;
mod groups;
pub(crate) mod json;
pub(crate) mod junit;
pub(crate) mod page;
mod passage;
pub(crate) mod terminal;
#[cfg(test)]
mod tests;
mod text;
mod wording;

use std::path::PathBuf;

use dacapo_core::finding::{Diagnosis, Finding};
use dacapo_harness::{
    Plan,
    finding::{Identity, State},
    report::Violated,
};
use dacapo_sim::{Minimality, bugbase::KnownBug};
use serde::Serialize;

use self::campaign::Campaign;
pub(crate) use self::wording::Wording;
use crate::exit::Exit;

/// Texts, each behind its label. An empty label continues the line above.
type LabelledLines = Vec<(&'static str, String)>;

/// All that is told of a campaign.
pub(crate) struct Report {
    outcome: Outcome,
    /// The worst first.
    entries: Vec<Entry>,
    /// It is empty for a verb that has only entries.
    campaign: Campaign,
}

/// The verdict.
pub(crate) struct Outcome {
    pub(crate) exit: Exit,
    /// Such as `passed`.
    pub(crate) word: &'static str,
    /// The rest of the last line.
    pub(crate) why: String,
}

/// What an entry means for its campaign.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
enum Level {
    Violation,
    /// A run could not be made, or is not deterministic.
    Error,
    /// A run has met a limit of the simulator.
    Undecided,
    /// A warning that is a violation in a strict campaign.
    IfStrict,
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
    /// Its property, or else a name for its kind.
    property: String,
    /// The routes or hosts that it concerns.
    about: Option<String>,
    /// What a saved or accepted finding is known by.
    identity: Option<Identity>,
    state: Option<State>,
    /// The id of its saved bug.
    id: Option<String>,
    diagnosis: Diagnosis,
    summary: Wording,
    /// The lines below the summary, with their indentation.
    details: Vec<Wording>,
    /// With this, the terminal prints it below the counts, and in full only with `--stats`.
    one_line: Option<String>,
    /// What to do, unless the summary or the story says that.
    advice: Option<&'static str>,
    /// The command that shows it again.
    repeat: Option<String>,
    violation: Option<Box<Violation>>,
    /// The entries that the same lines of code decide.
    same_lines: Vec<Entry>,
}

/// The story of a violation, and what was saved of it.
struct Violation {
    /// The smallest plan that was run. `violated` and `finding` are of its run.
    plan: Plan,
    violated: Violated,
    /// The story that the terminal tells in a campaign. It is empty if that is the whole one.
    brief_story: Vec<String>,
    finding: Option<Finding>,
    /// The violation in the plan as it was found, if that was shrunk, and how far.
    unshrunk: Option<(Violated, Minimality)>,
    /// Its first difference and its last output, which stand for it below another finding.
    gist: Vec<Wording>,
    bug: Option<KnownBug>,
    /// The seeds that have found it.
    seeds: Vec<u64>,
    /// The file of the promoted bug that has come back.
    regression: Option<PathBuf>,
    /// The page of its run, and the directory of the recording.
    picture: Option<(PathBuf, PathBuf)>,
    /// The message and the id of a smaller plan that fails in another way.
    otherwise: Option<(String, String)>,
    facts: LabelledLines,
    /// Only the full text has these facts.
    further_facts: LabelledLines,
    /// Only the full text has these commands.
    commands: LabelledLines,
    /// The command that repeats it in a downloaded report.
    repeat_elsewhere: Option<String>,
    /// The command that shrinks it further.
    shrink: Option<String>,
    /// How to accept it.
    acceptance: LabelledLines,
}

impl Report {
    fn new(outcome: Outcome, mut entries: Vec<Entry>, campaign: Campaign) -> Self {
        entries.sort_by_key(|entry| entry.level);
        Self { outcome, entries: groups::of(entries), campaign }
    }

    /// The entries, each followed by those with the same lines.
    fn all_entries(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().flat_map(Entry::group)
    }
}

impl Level {
    /// Whether the last line counts it as a warning.
    const fn is_warning(self) -> bool {
        match self {
            Self::IfStrict | Self::Warning | Self::Gap => true,
            Self::Violation | Self::Error | Self::Undecided | Self::Settled | Self::NotTested => false,
        }
    }
}

/// The first few of a list, and how many more there are.
pub(crate) fn some_of(items: impl ExactSizeIterator<Item = String>) -> String {
    const SHOWN_MAX: usize = 8;
    let more = items.len().saturating_sub(SHOWN_MAX);
    let shown = items.take(SHOWN_MAX).collect::<Vec<_>>().join(", ");
    if more == 0 { shown } else { format!("{shown} and {more} more") }
}

/// The word for a run, in the singular or the plural.
pub(crate) fn noun_for(number: usize, run: &str) -> String {
    if number == 1 { run.to_owned() } else { format!("{run}s") }
}
