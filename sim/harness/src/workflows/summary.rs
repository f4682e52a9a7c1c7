//! Sums up the workflows of one seed or many: how many were judged, their variants, and their deviations from baselines.
//!
//! Seeds are added in order, and only the first example of anything is retained.

use std::collections::BTreeMap;

use dacapo_core::{readable::readable, workflow::Variant};
use dacapo_picture::words::count;
use serde::{Deserialize, Serialize};

use super::PROPERTY;
use crate::{
    acceptance::Acceptance, campaign::result::SeedResult, engine::Engine, invariants::paths::DeclaredVariant,
    judging::policy::Needs, plan::Plan, tested::Warning,
};

/// At most this many variants of declared workflows are stored. For those that broke an invariant, the limit is doubled.
const DECLARED_MAX: usize = 10_000;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct WorkflowSummary {
    pub(super) judged: u64,
    /// The number of workflows that were not judged, by reason.
    pub(super) unjudged: BTreeMap<String, u64>,
    /// The number of runs that have final reads. The next field counts those in which the reads were compared.
    pub(super) with_reads: u64,
    pub(super) with_compared_reads: u64,
    /// Sorted by variant.
    pub(super) variants: Vec<(Variant, Reach)>,
    /// The variants of declared workflows, sorted, each with its number of cases and its first run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) declared: Vec<(DeclaredVariant, u64, Origin)>,
    /// The deviations that only runs with faults have shown, by the description of what differs.
    pub(super) found: BTreeMap<String, DeviationCount>,
    accepted: Vec<(Acceptance, u64)>,
}

/// The run of a seed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Origin {
    pub seed: u64,
    pub engine: Engine,
    /// Whether the run's plan is one that only a strict campaign draws.
    pub is_strict: bool,
}

/// How often a variant was reached, and in which run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Reach {
    pub(super) count: u64,
    pub(super) in_baseline: bool,
    pub(super) origin: Option<Origin>,
    /// The plan of a baseline that reached the variant. It is dropped once `origin` is known.
    pub(super) plan: Option<String>,
}

/// A deviation, and its first example.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct DeviationCount {
    pub(super) times: u64,
    pub(super) seeds: u64,
    pub(super) origin: Origin,
    pub(super) plan: String,
    pub(super) requests: Vec<u64>,
}

impl Origin {
    pub(super) fn of(plan: &Plan, engine: Engine) -> Self {
        Self { seed: plan.seed, engine, is_strict: plan.is_strict() }
    }
}

impl DeviationCount {
    pub(super) fn new(origin: Origin, plan: &Plan, requests: &[u64]) -> Self {
        Self { times: 0, seeds: 1, origin, plan: to_compact_json(plan), requests: requests.to_vec() }
    }

    /// Formats a heading that ends like `… (7 times in 3 seeds, first in seed 2)`.
    pub(super) fn heading(&self, what: &str) -> String {
        let (times, seeds) = (count(self.times, "time", "times"), count(self.seeds, "seed", "seeds"));
        let what = readable(what);
        format!("{PROPERTY}: only under faults, {what} ({times} in {seeds}, first in seed {})", self.origin.seed)
    }
}

impl WorkflowSummary {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Says how much was judged, if there were workflows under faults.
    pub fn sentence(&self) -> Option<String> {
        let all = self.judged + self.unjudged.values().sum::<u64>();
        let variants = count(self.variants.len() as u64, "variant", "variants");
        let mut parts = vec![format!("{} of {all} compared with baselines, {variants}", self.judged)];
        if self.with_reads > 0 {
            parts.push(format!(
                "final reads in {} of {}",
                self.with_compared_reads,
                count(self.with_reads, "run", "runs")
            ));
        }
        if !self.unjudged.is_empty() {
            let reasons: Vec<String> = self.unjudged.iter().map(|(why, number)| format!("{number} {why}")).collect();
            parts.push(format!("not judged: {}", reasons.join(", ")));
        }
        (all > 0).then(|| parts.join("; "))
    }

    /// Keeps only the variants. Journals written by version 0.5.0 contain comparisons that were not requested.
    pub fn forget_comparison(&mut self) {
        let Self { variants, declared, .. } = std::mem::take(self);
        *self = Self { variants, declared, ..Self::default() };
    }

    pub fn has_findings(&self) -> bool {
        !self.found.is_empty()
    }

    /// Returns a one-line warning for each finding, for when no further run can add detail.
    pub fn brief_warnings(&self) -> impl Iterator<Item = Warning> {
        self.found.iter().map(|(what, found)| Warning::new(PROPERTY, Needs::STRICT, found.heading(what)))
    }

    /// The acceptances that have covered something, each with a sentence.
    pub fn accepted(&self) -> impl Iterator<Item = (&Acceptance, String)> {
        self.accepted.iter().map(|(it, times)| {
            // The message is a pattern that ends in `; **`, so that it fits wherever the deviation shows.
            let (what, times) = (it.message.trim_end_matches("; **"), count(*times, "time", "times"));
            (it, format!("{PROPERTY}: {what}, {times}: {}", it.reason))
        })
    }

    pub(crate) fn add(&mut self, other: &Self) {
        self.judged += other.judged;
        self.with_reads += other.with_reads;
        self.with_compared_reads += other.with_compared_reads;
        for (reason, number) in &other.unjudged {
            *self.unjudged.entry(reason.clone()).or_default() += number;
        }
        for (variant, reach) in &other.variants {
            self.add_reach(variant, reach.clone());
        }
        for (variant, count, origin) in &other.declared {
            self.add_declared(variant, *count, origin);
        }
        for (what, more) in &other.found {
            let sum =
                self.found.entry(what.clone()).or_insert_with(|| DeviationCount { times: 0, seeds: 0, ..more.clone() });
            sum.times += more.times;
            sum.seeds += more.seeds;
        }
        for (acceptance, times) in &other.accepted {
            self.add_accepted(acceptance, *times);
        }
    }

    /// Summarises the declared workflows of a run. A variant whose violation is accepted does not count as broken.
    pub(crate) fn of_declared(run: &SeedResult, plan: &Plan) -> Self {
        let (mut summary, origin) = (Self::default(), Origin::of(plan, run.engine));
        for (variant, count) in &run.marks.invariants.variants {
            let broken = variant.broken.clone().filter(|_| run.violated().is_some());
            summary.add_declared(&DeclaredVariant { broken, ..variant.clone() }, *count, &origin);
        }
        summary
    }

    fn add_declared(&mut self, variant: &DeclaredVariant, count: u64, origin: &Origin) {
        let limit = if variant.broken.is_some() { 2 * DECLARED_MAX } else { DECLARED_MAX };
        match self.declared.binary_search_by(|(known, ..)| known.cmp(variant)) {
            Ok(index) => self.declared[index].1 += count,
            Err(index) if self.declared.len() < limit => {
                self.declared.insert(index, (variant.clone(), count, origin.clone()));
            }
            Err(_) => {}
        }
    }

    pub(super) fn add_variants(&mut self, variants: &BTreeMap<Variant, u64>, origin: &Origin, had_faults: bool) {
        for (variant, &count) in variants {
            self.add_reach(
                variant,
                Reach { count, in_baseline: !had_faults, origin: Some(origin.clone()), plan: None },
            );
        }
    }

    pub(super) fn add_baseline_variant(&mut self, variant: &Variant, plan: &Plan) {
        self.add_reach(variant, Reach { in_baseline: true, plan: Some(to_compact_json(plan)), ..Reach::default() });
    }

    pub(super) fn add_accepted(&mut self, acceptance: &Acceptance, times: u64) {
        match self.accepted.iter_mut().find(|(known, _)| known == acceptance) {
            Some((_, sum)) => *sum += times,
            None => self.accepted.push((acceptance.clone(), times)),
        }
    }

    fn add_reach(&mut self, variant: &Variant, more: Reach) {
        match self.variants.binary_search_by(|(known, _)| known.cmp(variant)) {
            Err(index) => self.variants.insert(index, (variant.clone(), more)),
            Ok(index) => {
                let sum = &mut self.variants[index].1;
                sum.count += more.count;
                sum.in_baseline |= more.in_baseline;
                sum.origin = sum.origin.take().or(more.origin);
                sum.plan = if sum.origin.is_some() { None } else { sum.plan.take().or(more.plan) };
            }
        }
    }
}

fn to_compact_json(plan: &Plan) -> String {
    serde_json::to_string(plan).expect("plans are plain data")
}
