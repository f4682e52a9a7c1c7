//! Builds a report from what a campaign has counted and saved. This module runs nothing, and writes nothing.
//!
//! | module | content |
//! |---|---|
//! | `failures` | the entries of runs that have failed |
//! | `warnings` | the entries of findings that fail nothing |
//! | `untested` | the entries of what was not tested |
//! | `outcome` | the last line |
//! | `campaign` | figures, properties and routes |
//! | `counts` | the lines that say what was run and checked |

mod campaign;
mod counts;
mod failures;
mod outcome;
mod untested;
mod warnings;

use std::collections::BTreeMap;

use dacapo_core::finding::{Diagnosis, Verdict};
use dacapo_harness::{
    campaigns::{tally::Tally, verdict::Conclusion},
    entry::simulation::MergedCheck,
    runs::judging::properties,
};

pub(crate) use self::{
    failures::{new_finding, still_failing},
    warnings::settled,
};
use dacapo_picture::words::count;
use dacapo_terminal::{exit::Exit, secrets::masked_error};

use super::{Campaign, Entry, Level, Outcome, Report, Wording};
use crate::running::{CampaignInfo, conclusion::FailedRun};

/// The inputs from which the report of a campaign or a replay is built.
pub(crate) struct Sources<'a> {
    pub(crate) tally: &'a Tally,
    pub(crate) found: &'a [FailedRun<'a>],
    pub(crate) info: &'a CampaignInfo<'a>,
    /// What was learned from the test, as `(label, text)`.
    pub(crate) learned: &'a [(String, String)],
    /// Whether the report is written into the directory of `--report`.
    pub(crate) has_directory: bool,
}

pub(crate) fn of_campaign(sources: &Sources<'_>) -> Report {
    let mut entries = failures::entries(sources);
    entries.extend(warnings::entries(sources));
    entries.extend(untested::entries(sources));
    Report::new(outcome::build(sources, &entries), entries, campaign::build(sources))
}

/// Builds the report of a command that runs no campaign.
pub(crate) fn of_entries(outcome: Outcome, entries: Vec<Entry>) -> Report {
    Report::new(outcome, entries, Campaign::default())
}

/// Builds the report of a campaign that ended with an error instead of a verdict.
pub(super) fn of_error(error: &anyhow::Error) -> Report {
    let outcome = Outcome { exit: Exit::from_error(error), word: "ended with an error", reason: String::new() };
    of_entries(outcome, vec![Entry::new(Level::Error, "unusable", &Wording::verbatim(&masked_error(error)))])
}

/// Builds the report of the merged partitions of a Rust test. `differing` is a seed whose fingerprints differ between them.
pub(crate) fn of_check(check: &MergedCheck, differing: Option<u64>) -> Report {
    let exit = Exit::from(check.conclusion);
    let difference = differing.map(|seed| format!("seed {seed} has different fingerprints in two reports"));
    if let Some(failure) = check.failure.clone().or(difference) {
        let entry = Entry::new(Level::Error, &check.test, &Wording::verbatim(&failure));
        return of_entries(Outcome { exit, word: "failed", reason: entry.summary.to_string() }, vec![entry]);
    }
    let seeds = count(check.seeds as u64, "seed", "seeds");
    let mut entries = Vec::from_iter(warnings::of_parked(&check.parked, &seeds));
    entries
        .extend(check.suspicious.iter().map(|text| Entry::new(Level::Warning, &check.test, &Wording::verbatim(text))));
    entries.extend(check.accepted.iter().map(|sentence| warnings::accepted(&check.test, sentence)));
    entries.extend(untested::gaps(&check.warnings, Some(untested::EXTEND_CHECK)));
    let held = format!("{} in {seeds}", outcome::pass_phrase(&entries));
    let (word, reason) = match check.conclusion {
        Conclusion::Passed => ("passed", held + &outcome::warnings_suffix(&entries)),
        _ => ("inconclusive", format!("{held}, but {}", check.untested.join("; "))),
    };
    let report = of_entries(Outcome { exit, word, reason }, entries);
    report.campaign.counts.status("fingerprint", check.fingerprint);
    report
}

/// The width that is left after a label, in a line of 100 columns.
const LINE_CHARS: usize = 88;

impl Sources<'_> {
    /// Returns the properties that the user has written or chosen. One of them may have the name of a built-in property.
    fn user_properties(&self) -> Vec<&str> {
        let Ok(scenario) = self.info.subject.scenario() else { return Vec::new() };
        let mut names = Vec::new();
        for property in scenario.properties() {
            // A property is the user's unless a built-in one has both its name and its sentence.
            if properties::named(property.name()).is_none_or(|row| row.sentence != property.sentence()) {
                names.push(property.name());
            }
        }
        // Programs name their assertions only while they run.
        for name in self.tally.checks.keys().map(String::as_str) {
            if !names.contains(&name) && properties::named(name).is_none() {
                names.push(name);
            }
        }
        let situations = scenario.situations();
        names.retain(|name| !situations.contains(name));
        names
    }

    /// Counts how often each property was checked. The built-in properties of programs are checked once per run.
    fn check_counts(&self) -> BTreeMap<&str, u64> {
        let mut checks = BTreeMap::new();
        for (name, _) in self.info.subject.built_in_properties() {
            // `StartsAgain` can only be checked in runs that restart a host.
            let runs = match self.tally.tested.exposure {
                Some(exposure) if *name == Verdict::StartsAgain.name() => exposure.runs_with_restart,
                _ => self.tally.seeds,
            };
            checks.insert(*name, runs);
        }
        for (name, counted) in &self.tally.checks {
            checks.entry(name.as_str()).or_insert(*counted);
        }
        checks
    }
}

impl Entry {
    /// Creates an entry. The first line of `text` becomes its summary, and the rest its details.
    pub(super) fn new(level: Level, property: &str, text: &Wording) -> Self {
        let (summary, details) = text.split_first();
        Self {
            level,
            property: property.to_owned(),
            about: None,
            identity: None,
            state: None,
            id: None,
            diagnosis: Diagnosis::default(),
            summary,
            details,
            one_line: None,
            advice: None,
            repeat_command: None,
            violation: None,
            same_lines: Vec::new(),
        }
    }
}
