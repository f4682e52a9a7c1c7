//! The test's reads are also sent before a change, to fill caches. Each target that a read can precede gets one trial.
//!
//! A value of a later read is *stale* if all of this holds:
//!
//! * It differs from the baseline, and the change is visible at that place in the baseline. So a count of views is not stale.
//! * It equals both the early read's value and that of a run which reads early and omits the change. So a read may use something up.
//! * No row contains it. So a read may store what it shows, as when the first view of an invoice fixes its address.
//!
//! It is a finding if the value is the same after two minutes and one more read. Otherwise it only warns.

use dacapo_core::finding::Verdict;
use dacapo_harness::plans::plan::{Circumstance, Trial};

use super::{Account, Proposal, Rule, TestFacts};
use crate::{
    script::{
        LONG_REST_US, Part, RunResponse, ScriptRun, SendMode,
        circumstance::{READS_ONLY, READS_TWICE, early_reads},
    },
    trials::{
        compare::{Change, Difference, Origin},
        judge::{Anomaly, Conditions, Judge, Judgement, Mismatch, ONLY_FIRST, weight::table_of},
    },
};

const PATTERN: &str = "stale cache. The earlier read has filled a cache, and this change leaves it as it is. \
    After the commit, delete every entry that the change affects, also those of lists";

pub(super) struct ReadsFirst;

impl Rule for ReadsFirst {
    fn is_of_route(&self) -> bool {
        true
    }

    fn choose(&self, facts: &TestFacts<'_>) -> Vec<Proposal> {
        let trials = facts.analyses.iter().map(|analysis| &analysis.trial);
        let trials = trials.filter(|trial| trial.untested.is_none() && !early_reads(trial).is_empty());
        trials.map(|trial| Proposal::of(trial.clone(), Circumstance::ReadsFirst)).collect()
    }

    fn judge(&self, judge: &Judge<'_>, run: &ScriptRun) -> Judgement {
        // The baseline sends the change without the early reads.
        let baseline = judge.baseline(ONLY_FIRST)?;
        let all = judge.rules.between(run, &baseline);
        let mut stale: Vec<Suspect<'_>> = all.iter().filter_map(|it| Suspect::of(judge, run, it)).collect();
        stale.retain(|it| it.is_as_early(run) && !all.iter().any(|row| has_value_of(row, it.difference)));
        if stale.is_empty() {
            return Ok(None);
        }
        // Both omit the change. Only the second has the early reads.
        let (omitted, reads_only) = (judge.baseline(SendMode::Omitted)?, judge.baseline(READS_ONLY)?);
        stale.retain(|it| !it.is_equal_in([&baseline, &omitted]) && it.is_equal_in([run, &reads_only]));
        if stale.is_empty() {
            return Ok(None);
        }
        let late = (judge.play)(Conditions::OfTrial, READS_TWICE, LONG_REST_US)?;
        let (lasting, transient): (Vec<_>, Vec<_>) = stale.into_iter().partition(|it| it.is_equal_in([run, &late]));
        let (verdict, shown) =
            if lasting.is_empty() { (Verdict::MendsLate, transient) } else { (Verdict::ReadsAreFresh, lasting) };
        let differences = shown.iter().map(|it| it.difference.clone()).collect();
        Ok(Some(Anomaly::of(verdict, Mismatch { mode: ONLY_FIRST, differences })))
    }

    fn account(&self, _: &Trial, _: &ScriptRun, anomaly: &Anomaly) -> Account {
        let is_lasting = anomaly.verdict == Verdict::ReadsAreFresh;
        Account {
            done: "was sent after the test's reads".to_owned(),
            otherwise: "without the earlier read",
            outcome: is_lasting.then(|| "the read is still stale after 2 minutes".to_owned()),
            pattern: Some(PATTERN.to_owned()),
        }
    }
}

/// A value of a read that differs from the baseline.
struct Suspect<'a> {
    judge: &'a Judge<'a>,
    read: &'a RunResponse,
    difference: &'a Difference,
}

impl<'a> Suspect<'a> {
    fn of(judge: &'a Judge<'a>, run: &'a ScriptRun, difference: &'a Difference) -> Option<Self> {
        let Origin::Response { operation, is_read: true, .. } = difference.origin else { return None };
        Some(Self { judge, difference, read: run.responses.iter().find(|response| response.operation == operation)? })
    }

    /// Whether the early read got the same value. A page may contain a one-time message, so of pages only the status counts.
    fn is_as_early(&self, run: &ScriptRun) -> bool {
        // The early reads are the part `Unheard`, and `line` tells which request a response belongs to.
        let mut early = run.of(Part::Unheard).filter(|early| early.line == self.read.line);
        let are_pages = |early: &RunResponse| early.answer.is_page() && self.read.answer.is_page();
        early.any(|it| are_pages(it) || self.is_equal([run, run], [self.read, it]))
    }

    /// Whether this read shows the same value in both runs.
    fn is_equal_in(&self, runs: [&ScriptRun; 2]) -> bool {
        let [one, other] = runs.map(|run| run.of(self.read.part).find(|response| response.id == self.read.id));
        one.zip(other).is_some_and(|(one, other)| self.is_equal(runs, [one, other]))
    }

    fn is_equal(&self, runs: [&ScriptRun; 2], responses: [&RunResponse; 2]) -> bool {
        let (path, differences) = (&self.difference.path, self.judge.rules.between_responses(runs, responses));
        responses[0].answer.status == responses[1].answer.status
            && !differences.iter().any(|other| path.starts_with(&other.path))
    }
}

/// Whether a row differs from the baseline in the same way as a response.
fn has_value_of(row: &Difference, response: &Difference) -> bool {
    match (table_of(row), &row.change, &response.change) {
        (Some(_), Change::Value { here, baseline, .. }, Change::Line { here: line, baseline: baseline_line }) => {
            line.contains(here.trim_matches('"')) && baseline_line.contains(baseline.trim_matches('"'))
        }
        (table, in_row, in_response) => table.is_some() && in_row == in_response,
    }
}
