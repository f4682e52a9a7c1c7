//! Makes a report of what a campaign has counted and saved. It runs nothing, and writes nothing.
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
    campaign::{properties, tally::Tally, verdict::Conclusion},
    simulation::MergedCheck,
    tested::Warning,
};

pub(crate) use self::{
    failures::{new_finding, still_failing},
    warnings::settled,
};
use super::{Campaign, Entry, Level, Outcome, Report, Wording};
use crate::{
    exit::Exit,
    secrets::masked_error,
    sim_command::{CampaignInfo, FailedRun},
    terminal::count,
};

/// What the report of a campaign or a replay is made of.
pub(crate) struct Sources<'a> {
    pub(crate) tally: &'a Tally,
    pub(crate) found: &'a [FailedRun<'a>],
    /// The warnings about workflows, each with the command that replays it.
    pub(crate) endings: &'a [(Warning, Option<String>)],
    pub(crate) info: &'a CampaignInfo<'a>,
    /// What was learned of the test, each line behind its label.
    pub(crate) learned: &'a [(String, String)],
    /// Whether it is written into the directory of `--report`.
    pub(crate) has_directory: bool,
}

pub(crate) fn of_campaign(sources: &Sources<'_>) -> Report {
    let mut entries = failures::entries(sources);
    entries.extend(warnings::entries(sources));
    entries.extend(untested::entries(sources));
    Report::new(outcome::of(sources, &entries), entries, campaign::of(sources))
}

/// The report of a verb that runs no campaign.
pub(crate) fn of_entries(outcome: Outcome, entries: Vec<Entry>) -> Report {
    Report::new(outcome, entries, Campaign::default())
}

/// The report of a campaign that has no verdict.
pub(super) fn of_error(error: &anyhow::Error) -> Report {
    let outcome = Outcome { exit: Exit::of(error), word: "ended with an error", why: String::new() };
    of_entries(outcome, vec![Entry::new(Level::Error, "unusable", &Wording::verbatim(&masked_error(error)))])
}

/// The report of the partitions of a test in Rust. `differing` is a seed whose fingerprint differs between them.
pub(crate) fn of_check(check: &MergedCheck, differing: Option<u64>) -> Report {
    let exit = Exit::from(check.conclusion);
    let difference = differing.map(|seed| format!("seed {seed} has different fingerprints in two reports"));
    if let Some(failure) = check.failure.clone().or(difference) {
        let entry = Entry::new(Level::Error, &check.test, &Wording::verbatim(&failure));
        return of_entries(Outcome { exit, word: "failed", why: entry.summary.to_string() }, vec![entry]);
    }
    let seeds = count(check.seeds as u64, "seed", "seeds");
    let mut entries = Vec::from_iter(warnings::of_parked(&check.parked, &seeds));
    entries
        .extend(check.suspicious.iter().map(|text| Entry::new(Level::Warning, &check.test, &Wording::verbatim(text))));
    entries.extend(check.accepted.iter().map(|sentence| warnings::accepted(&check.test, sentence)));
    entries.extend(untested::gaps(&check.warnings, Some(untested::EXTEND_CHECK)));
    let held = format!("{} in {seeds}", outcome::held(&entries));
    let (word, why) = match check.conclusion {
        Conclusion::Passed => ("passed", held + &outcome::count_of_warnings(&entries)),
        _ => ("inconclusive", format!("{held}, but {}", check.untested.join("; "))),
    };
    let report = of_entries(Outcome { exit, word, why }, entries);
    report.campaign.counts.status("fingerprint", check.fingerprint);
    report
}

/// The room behind a label, in a line of 100 columns.
const LINE_CHARS: usize = 88;

impl Sources<'_> {
    /// The properties that the user has written or chosen. One of them may have the name of a built-in one.
    fn invariants(&self) -> Vec<&str> {
        let Ok(scenario) = self.info.subject.scenario() else { return Vec::new() };
        let mut own = Vec::new();
        for property in scenario.properties() {
            if properties::named(property.name()).is_none_or(|row| row.sentence != property.sentence()) {
                own.push(property.name());
            }
        }
        // Programs name their assertions only while they run.
        for name in self.tally.checks.keys().map(String::as_str) {
            if !own.contains(&name) && properties::named(name).is_none() {
                own.push(name);
            }
        }
        let situations = scenario.situations();
        own.retain(|name| !situations.contains(name));
        own
    }

    /// How often the situation of each property arose. What is demanded of every program is judged once a run.
    fn checks(&self) -> BTreeMap<&str, u64> {
        let mut checks = BTreeMap::new();
        for (name, _) in self.info.subject.built_in_properties() {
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
    /// The first line of the text is its summary.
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
            repeat: None,
            violation: None,
            same_lines: Vec::new(),
        }
    }
}
