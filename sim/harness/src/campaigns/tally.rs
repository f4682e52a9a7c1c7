//! The sums over the seeds of a campaign.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::trace::Fingerprint;

use super::result::SeedResult;
use crate::{
    campaigns::tested::Tested,
    findings::{
        acceptance::{Acceptance, CutShort},
        finding::Identity,
    },
    plans::{fault::Family, plan::Plan},
    runs::{
        marks::{Chances, Mark, Reached},
        shapes::Shapes,
    },
};

/// The sums, in seed order, so that they do not depend on the speed of the workers.
#[derive(Debug, Default)]
pub struct Tally {
    /// Seeds that ran.
    pub seeds: u64,
    /// The fingerprint that `dacapo sim` prints: the seeds' fingerprints chained with their engines, or a single seed's own.
    pub fingerprint: Fingerprint,
    /// The simulated time of all runs.
    pub simulated_us: u64,
    /// The number of trace records.
    pub records: u64,
    /// Events in the logs.
    pub events: u64,
    /// Operations that were begun.
    pub operations: u64,
    /// Faults that began, by family.
    pub faults: BTreeMap<String, u64>,
    /// Checks, by property.
    pub checks: BTreeMap<String, u64>,
    /// How often each mark was reached.
    pub marks: Reached,
    /// How many runs could have reached the rare marks.
    pub chances: Chances,
    /// Whether anything was tested at all.
    pub tested: Tested,
    /// The shapes that the state took.
    pub shapes: Shapes,
    /// Whether this is only one partition. If so, what was tested is judged after merging.
    pub is_part: bool,
    /// The results that are missing or decide nothing, such as those of an unfinished partition, in sentences.
    pub gaps: Vec<String>,
    /// Seeds by the engine that ran them.
    pub engines: BTreeMap<&'static str, u64>,
    /// The seeds that accepted findings have cut short.
    pub cut_short: CutShort,
    /// The seeds that failed or are undecided.
    pub failed: Vec<SeedResult>,
    /// How many entries of `failed` are saved or promoted bugs rather than seeds. They come first.
    pub saved_failing: u64,
    /// The trials that have run, by seed, each with the properties that it has judged in full.
    pub trials: BTreeMap<u64, Vec<String>>,
    /// The accepted findings of trials, each with its reason.
    pub accepted: Vec<(Identity, String)>,
    /// The acceptances that have covered a violation or a warning.
    pub(crate) used: BTreeSet<Acceptance>,
    /// The fingerprint of the library's reports: those of all runs, chained.
    pub(crate) chained: Fingerprint,
    /// How many operations (succeeded, were refused, were skipped).
    pub(crate) answers: (u64, u64, u64),
    /// Whether a test has run a plan from a file. That counts as no seed.
    pub(crate) has_run_saved_plan: bool,
}

impl Tally {
    /// For a campaign with the profile of this name.
    pub fn of(profile: &str) -> Self {
        Self { chances: Chances::of(profile), ..Self::default() }
    }

    /// Adds the next seed's result.
    pub fn add(&mut self, result: SeedResult) {
        self.fingerprint = match self.seeds {
            0 => Fingerprint(result.fingerprint),
            // The engine is included, because fingerprints of different engines are not comparable.
            _ => self.fingerprint.then(&(result.engine.name(), result.fingerprint)),
        };
        self.seeds += 1;
        *self.engines.entry(result.engine.name()).or_default() += 1;
        let begun = result.faults.iter().filter(|(_, begun)| **begun > 0).map(|(name, _)| name.as_str());
        self.chances.add(result.engine, begun, |mark| result.marks.count(mark) > 0);
        self.add_run(&result);
        self.cut_short.0.extend(result.accepted.clone().map(|finding| (result.seed, finding)));
        self.add_trial(&result);
        if result.failure.is_some() {
            self.failed.push(result);
        }
    }

    /// Adds a saved or promoted bug that fails again.
    pub fn add_saved(&mut self, result: SeedResult) {
        self.failed.insert(self.saved_failing as usize, SeedResult { is_saved: true, ..result });
        self.saved_failing += 1;
    }

    /// Whether an acceptance has covered a violation or a warning.
    pub fn has_used(&self, acceptance: &Acceptance) -> bool {
        self.used.contains(acceptance)
    }

    fn add_trial(&mut self, result: &SeedResult) {
        let routes = &result.tested.routes;
        if !routes.is_empty() {
            let judged = result.checks.iter().filter(|(_, checks)| **checks > 0 && !routes.has_blind_trial());
            self.trials.insert(result.seed, judged.map(|(name, _)| name.clone()).collect());
        } else if let Some(violated) = result.violated()
            && let Some(trial) = Plan::from_json(&violated.plan).ok().and_then(|plan| plan.details.trial)
        {
            // The campaign was interrupted before this violation was explained, so its run was not counted.
            self.tested.routes.add_violation(&trial.route, &violated.property);
        }
        let acceptance = result.accepted.as_ref().or(result.accepted_warning.as_ref());
        self.used.extend(acceptance.cloned());
        if let (Some(identity), Some(acceptance)) = (result.accepted_as.clone(), acceptance) {
            match self.accepted.iter_mut().find(|(earlier, _)| earlier.is_like(&identity)) {
                Some((earlier, _)) => earlier.extend(identity),
                None => self.accepted.push((identity, acceptance.reason.clone())),
            }
        }
    }

    /// Adds the counts of a run, which may be that of a saved plan.
    pub(crate) fn add_run(&mut self, result: &SeedResult) {
        self.chained = self.chained.then(&Fingerprint(result.fingerprint));
        self.simulated_us += result.simulated_us;
        self.records += result.records;
        self.events += result.events;
        self.operations += result.operations;
        self.marks.add(&result.marks);
        self.shapes.add(&result.shapes);
        self.tested.add(&result.tested);
        for (sum, more) in [(&mut self.faults, &result.faults), (&mut self.checks, &result.checks)] {
            for (name, n) in more {
                *sum.entry(name.clone()).or_default() += n;
            }
        }
        let (succeeded, refused, skipped) = result.answers;
        self.answers = (self.answers.0 + succeeded, self.answers.1 + refused, self.answers.2 + skipped);
    }

    /// Whether a fault of this kind has begun in any run.
    pub(crate) fn has_begun(&self, kind: Family) -> bool {
        self.faults.get(kind.name()).is_some_and(|begun| *begun > 0)
    }

    /// How many seeds ran to their end with every property held.
    pub fn passed(&self) -> u64 {
        let failed_seeds = self.failed.len() as u64 - self.saved_failing;
        self.seeds.saturating_sub(failed_seeds + self.cut_short.seeds())
    }

    /// Whether some seed has reached the mark.
    pub fn reached(&self, mark: &str) -> bool {
        self.marks.count(mark) > 0
    }

    /// The `expected` marks that no seed has reached. A rare one is listed only if this many runs should have reached it.
    pub fn missing<'a>(&self, expected: &'a [Mark]) -> Vec<&'a str> {
        let missing = expected.iter().map(|mark| mark.name).filter(|mark| !self.reached(mark));
        missing.filter(|mark| !self.chances.excuse(mark)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runs::engine::Engine;

    fn fingerprint(runs: [(u64, Engine); 2]) -> Fingerprint {
        let mut tally = Tally::of("swarm");
        for (seed, engine) in runs {
            tally.add(SeedResult { engine, ..SeedResult::reaching(seed, &[]) });
        }
        tally.fingerprint
    }

    #[test]
    fn the_fingerprint_depends_on_the_order_of_the_seeds() {
        let (first, second) = ((0, Engine::Event), (1, Engine::Event));
        assert_ne!(fingerprint([first, second]), fingerprint([second, first]));
        assert_eq!(fingerprint([first, second]), fingerprint([first, second]));
        assert_ne!(fingerprint([first, second]), fingerprint([first, (1, Engine::Turmoil)]), "the engine counts too");
    }
}
