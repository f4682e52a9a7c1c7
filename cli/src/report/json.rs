//! The last line of `sim` and `replay` with `--json`. Its first fields are fixed; others may follow.

use std::collections::BTreeMap;

use dacapo_core::finding::Diagnosis;
use dacapo_harness::{
    campaign::{
        end::CampaignEnd,
        tally::Tally,
        verdict::{Conclusion, Verdict},
    },
    finding::{Identity, State},
    marks::Mark,
    simulation::Acceptance,
    tested::Routes,
};
use dacapo_sim::Engines;
use serde::Serialize;

use super::{groups, report::Found, review::Review};
use crate::{exit::Exit, provenance::Provenance, subject::Subject, terminal::Terminal};

/// How a campaign was started and how it ended.
pub(crate) struct CampaignInfo<'a> {
    /// What is simulated.
    pub(crate) subject: &'a Subject,
    /// The profile.
    pub(crate) profile: &'a str,
    /// The engines.
    pub(crate) engines: Engines,
    /// Why it ended.
    pub(crate) ended: CampaignEnd,
    /// The planted bug, if any.
    pub(crate) bug: Option<&'a str>,
    /// The marks that could have been reached.
    pub(crate) expected: &'a [Mark],
    /// Whether the plan is the one generated from the seed, so that the seed repeats it.
    pub(crate) as_drawn: bool,
    /// Whether to print every counter.
    pub(crate) verbose: bool,
    /// Whether it is the one run of `replay`.
    pub(crate) is_replay: bool,
    /// The wall-clock time.
    pub(crate) wall_s: f64,
    /// The code that was run.
    pub(crate) provenance: &'a Provenance,
    /// The date of its beginning, if it is a campaign and that is known.
    pub(crate) began: Option<&'a str>,
    /// Where the runs of its failures are recorded.
    pub(crate) runs: &'a std::path::Path,
    /// What it comes to.
    pub(crate) verdict: Verdict,
    /// What has become of the project's earlier findings.
    pub(crate) review: &'a Review,
    /// What was left untried, if the campaign was cut short.
    pub(crate) cut: Option<String>,
}

impl From<Conclusion> for Exit {
    fn from(conclusion: Conclusion) -> Self {
        match conclusion {
            Conclusion::Passed => Self::Passed,
            Conclusion::Inconclusive => Self::Inconclusive,
            Conclusion::Interrupted => Self::Interrupted,
            Conclusion::Unusable => Self::Usage,
            Conclusion::SimulatorFailed => Self::Failed,
            Conclusion::NotDeterministic => Self::NotDeterministic,
            Conclusion::Violated => Self::Violated,
        }
    }
}

#[derive(Serialize)]
struct Summary<'a, Traffic> {
    passed: bool,
    seeds: u64,
    failed: Vec<FailedSeed<'a>>,
    fingerprint: String,
    simulated_s: f64,
    wall_s: f64,
    exit: u8,
    scenario: &'a Subject,
    profile: &'a str,
    engine: Engines,
    engines: &'a BTreeMap<&'static str, u64>,
    ended: CampaignEnd,
    shapes: u64,
    bug: Option<&'a str>,
    events: u64,
    records: u64,
    marks_missing: Vec<&'a str>,
    untested: &'a [String],
    provenance: &'a Provenance,
    warnings: &'a [String],
    parked: Vec<String>,
    suspicious: Vec<String>,
    traffic: Traffic,
    accepted: Vec<AcceptedFinding<'a>>,
    #[serde(skip_serializing_if = "Routes::is_empty")]
    trials: &'a Routes,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    findings: Vec<FindingLine<'a>>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    finding_warnings: &'a [String],
    #[serde(skip_serializing_if = "Option::is_none")]
    cut_short: Option<&'a str>,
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
    /// Only one that fails has that.
    #[serde(flatten)]
    diagnosis: Option<Diagnosis>,
    /// The id of the finding with which it is shown.
    #[serde(skip_serializing_if = "Option::is_none")]
    same_lines_as: Option<&'a str>,
}

impl<'a> FindingLine<'a> {
    fn of(id: Option<&'a str>, identity: &'a Identity, state: State, reason: &'a str) -> Self {
        let (route, property) = (identity.route.as_deref(), &identity.property);
        Self { id, state, route, property, differs: identity.differs(), reason, diagnosis: None, same_lines_as: None }
    }

    fn of_failing(found: &'a [Found<'a>]) -> Vec<Self> {
        let (groups, mut lines) = (groups::of(found), Vec::new());
        for one in found {
            let Some(saved) = &one.1 else { continue };
            let group = groups.iter().find(|group| group.others.iter().any(|other| std::ptr::eq(*other, one)));
            lines.push(Self {
                diagnosis: Some(groups::diagnosis(one)),
                same_lines_as: group.and_then(|group| Some(group.first.1.as_ref()?.added.bug.id.as_str())),
                ..Self::of(Some(&saved.added.bug.id), &saved.identity, saved.state, "")
            });
        }
        lines
    }
}

#[derive(Serialize)]
struct AcceptedFinding<'a> {
    #[serde(flatten)]
    finding: &'a Acceptance,
    seeds: Vec<u64>,
}

#[derive(Serialize)]
struct FailedSeed<'a> {
    seed: u64,
    property: &'a str,
    /// The plan of a saved or promoted bug has failed, which this seed once drew.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    saved: bool,
}

/// Writes it.
pub(crate) fn write(terminal: &Terminal, tally: &Tally, found: &[Found<'_>], info: &CampaignInfo<'_>) {
    let failed = tally
        .failed
        .iter()
        .map(|result| FailedSeed {
            seed: result.seed,
            property: result.failed().unwrap_or_default(),
            saved: result.is_saved,
        })
        .collect();
    let failing = FindingLine::of_failing(found).into_iter().filter(|_| info.subject.has_test());
    let quiet =
        info.review.quiet.iter().map(|it| FindingLine::of(it.bug.as_deref(), &it.identity, it.state, &it.reason));
    let exit = Exit::from(info.verdict.conclusion);
    let summary = Summary {
        passed: exit == Exit::Passed,
        seeds: tally.seeds,
        failed,
        fingerprint: tally.fingerprint.to_string(),
        simulated_s: tally.simulated_us as f64 / 1e6,
        wall_s: (info.wall_s * 1e3).round() / 1e3,
        exit: exit as u8,
        scenario: info.subject,
        profile: info.profile,
        engine: info.engines,
        engines: &tally.engines,
        ended: info.ended,
        shapes: tally.shapes.len() as u64,
        bug: info.bug,
        events: tally.events,
        records: tally.records,
        marks_missing: tally.missing(info.expected),
        untested: &info.verdict.untested,
        provenance: info.provenance,
        warnings: info.verdict.warnings(),
        parked: tally.tested.parked(),
        suspicious: tally.tested.suspicious(),
        trials: &tally.tested.routes,
        findings: failing.chain(quiet).collect(),
        finding_warnings: &info.review.warnings,
        cut_short: info.cut.as_deref(),
        traffic: tally.tested.traffic(),
        accepted: tally
            .cut_short
            .by_finding()
            .into_iter()
            .map(|(finding, seeds)| AcceptedFinding { finding, seeds })
            .collect(),
    };
    terminal.object("summary", &summary);
}
