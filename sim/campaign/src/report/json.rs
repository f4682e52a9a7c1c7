//! The last line of `sim` and `replay` with `--json`. Its first fields are fixed; others may follow.

use std::collections::BTreeMap;

use dacapo_core::finding::Diagnosis;
use dacapo_harness::{
    Engines,
    campaigns::{end::CampaignEnd, tested::Routes},
    findings::{acceptance::Acceptance, finding::State},
};
use serde::Serialize;

use super::{Entry, Level, Report};
use crate::{output::provenance::Provenance, subject::Subject};

#[derive(Serialize)]
pub(crate) struct Summary<'a> {
    #[serde(flatten)]
    totals: Option<&'a Totals>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    findings: Vec<FindingLine<'a>>,
    entries: Vec<EntryLine<'a>>,
}

/// The fields that do not come from entries. Other programs match their sentences, so those stay as they were recorded.
#[derive(Serialize)]
pub(super) struct Totals {
    pub(super) passed: bool,
    pub(super) seeds: u64,
    pub(super) failed: Vec<FailedSeed>,
    pub(super) fingerprint: String,
    pub(super) simulated_s: f64,
    pub(super) wall_s: f64,
    pub(super) exit: u8,
    pub(super) scenario: Subject,
    pub(super) profile: String,
    pub(super) engine: Engines,
    pub(super) engines: BTreeMap<&'static str, u64>,
    pub(super) ended: CampaignEnd,
    pub(super) shapes: u64,
    pub(super) bug: Option<String>,
    pub(super) events: u64,
    pub(super) records: u64,
    pub(super) marks_missing: Vec<String>,
    pub(super) untested: Vec<String>,
    pub(super) provenance: Provenance,
    pub(super) warnings: Vec<String>,
    pub(super) parked: Vec<String>,
    pub(super) suspicious: Vec<String>,
    pub(super) traffic: serde_json::Value,
    pub(super) accepted: Vec<AcceptedFinding>,
    #[serde(skip_serializing_if = "Routes::is_empty")]
    pub(super) trials: Routes,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) finding_warnings: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) cut_short: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) invariants: Vec<dacapo_harness::runs::invariants::Row>,
    #[serde(skip_serializing_if = "dacapo_harness::runs::invariants::LieTally::is_empty")]
    pub(super) lies: dacapo_harness::runs::invariants::LieTally,
    /// The event types that no invariant checks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) unwatched: Vec<String>,
}

#[derive(Serialize)]
pub(super) struct AcceptedFinding {
    #[serde(flatten)]
    pub(super) finding: Acceptance,
    pub(super) seeds: Vec<u64>,
}

#[derive(Serialize)]
pub(super) struct FailedSeed {
    pub(super) seed: u64,
    pub(super) property: String,
    /// Whether what failed is the plan of a saved or promoted bug, which this seed once drew.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) saved: bool,
    /// The property and the message of each further violation.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) also_violated: Vec<(String, String)>,
}

/// A finding of trials, or a saved bug that does not fail.
#[derive(Serialize)]
struct FindingLine<'a> {
    id: Option<&'a str>,
    state: State,
    route: Option<&'a str>,
    property: &'a str,
    differs: Vec<String>,
    reason: &'a str,
    /// Only a finding that fails has a diagnosis.
    #[serde(flatten)]
    diagnosis: Option<&'a Diagnosis>,
    /// The id of the finding with which it is shown.
    #[serde(skip_serializing_if = "Option::is_none")]
    same_lines_as: Option<&'a str>,
}

#[derive(Serialize)]
struct EntryLine<'a> {
    level: Level,
    property: &'a str,
    about: Option<&'a str>,
    id: Option<&'a str>,
    state: Option<State>,
    title: Option<&'a str>,
    text: String,
    advice: Option<&'a str>,
}

pub(crate) fn summary(report: &Report) -> Summary<'_> {
    let mut findings = Vec::new();
    for first in &report.entries {
        let is_finding = match first.level {
            Level::Violation => report.campaign.has_test(),
            Level::Settled => true,
            Level::Error | Level::Undecided | Level::Warning | Level::NotTested | Level::Gap => false,
        };
        if is_finding {
            findings.extend(finding_line(first, None));
            findings.extend(first.same_lines.iter().filter_map(|other| finding_line(other, first.id.as_deref())));
        }
    }
    Summary {
        totals: report.campaign.totals.as_ref(),
        findings,
        entries: report.all_entries().map(entry_line).collect(),
    }
}

fn finding_line<'a>(entry: &'a Entry, same_lines_as: Option<&'a str>) -> Option<FindingLine<'a>> {
    let (identity, fails) = (entry.identity.as_ref()?, entry.level == Level::Violation);
    Some(FindingLine {
        id: entry.id.as_deref(),
        state: entry.state?,
        route: identity.route.as_deref(),
        property: &identity.property,
        differs: identity.differs(),
        reason: if fails { "" } else { &entry.summary },
        diagnosis: fails.then_some(&entry.diagnosis),
        same_lines_as,
    })
}

fn entry_line(entry: &Entry) -> EntryLine<'_> {
    EntryLine {
        level: entry.level,
        property: &entry.property,
        about: entry.about.as_deref(),
        id: entry.id.as_deref(),
        state: entry.state,
        title: entry.diagnosis.title.as_deref(),
        text: entry.message(),
        advice: entry.advice,
    }
}
