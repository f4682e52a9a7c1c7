//! Sums up the workflows of one seed or many: their variants, and how often each was reached.
//!
//! Seeds are added in order, and only the first example of anything is retained.

use std::collections::BTreeMap;

use dacapo_core::workflow::Variant;
use serde::{Deserialize, Deserializer, Serialize};

use crate::{
    campaigns::result::SeedResult,
    runs::{engine::Engine, invariants::paths::DeclaredVariant},
};

/// At most this many variants of declared workflows are stored. For those that broke an invariant, the limit is doubled.
const DECLARED_MAX: usize = 10_000;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct WorkflowSummary {
    /// Sorted by variant.
    #[serde(deserialize_with = "variants_of_seeds")]
    pub(super) variants: Vec<(Variant, Reach)>,
    /// The variants of declared workflows, sorted, each with its number of cases and its first run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) declared: Vec<(DeclaredVariant, u64, Origin)>,
}

/// The run of a seed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Origin {
    pub seed: u64,
    pub engine: Engine,
}

/// How often a variant was reached, and in which run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Reach {
    pub(super) count: u64,
    /// Whether a run without faults has reached it.
    pub(super) in_baseline: bool,
    pub(super) origin: Origin,
}

impl Origin {
    pub(super) const fn of(result: &SeedResult) -> Self {
        Self { seed: result.seed, engine: result.engine }
    }
}

impl WorkflowSummary {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(crate) fn add(&mut self, other: &Self) {
        for (variant, reach) in &other.variants {
            self.add_reach(variant, reach.clone());
        }
        for (variant, count, origin) in &other.declared {
            self.add_declared(variant, *count, origin);
        }
    }

    /// Summarises the declared workflows of a run. A variant whose violation is accepted does not count as broken.
    pub(crate) fn of_declared(run: &SeedResult) -> Self {
        let (mut summary, origin) = (Self::default(), Origin::of(run));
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
            self.add_reach(variant, Reach { count, in_baseline: !had_faults, origin: origin.clone() });
        }
    }

    fn add_reach(&mut self, variant: &Variant, more: Reach) {
        match self.variants.binary_search_by(|(known, _)| known.cmp(variant)) {
            Err(index) => self.variants.insert(index, (variant.clone(), more)),
            Ok(index) => {
                let sum = &mut self.variants[index].1;
                sum.count += more.count;
                sum.in_baseline |= more.in_baseline;
            }
        }
    }
}

/// Reads the variants of a journal. Up to 0.8.0, a journal may also list variants that no seed has reached, which are dropped.
fn variants_of_seeds<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<(Variant, Reach)>, D::Error> {
    #[derive(Deserialize)]
    struct StoredReach {
        count: u64,
        in_baseline: bool,
        origin: Option<Origin>,
    }
    let mut variants = Vec::new();
    for (variant, StoredReach { count, in_baseline, origin }) in Vec::<(Variant, _)>::deserialize(deserializer)? {
        variants.extend(origin.map(|origin| (variant, Reach { count, in_baseline, origin })));
    }
    Ok(variants)
}
