//! The sums over the seeds of a campaign.

use std::collections::BTreeMap;

use dacapo_core::trace::Fingerprint;
use dacapo_harness::{
    Tested,
    marks::{Chances, Mark},
    shapes::Shapes,
};

use super::{
    campaign_end::CampaignEnd,
    result::{Failure, SeedResult},
};
use crate::exit::Exit;

/// The sums, in seed order, so that they do not depend on the speed of the workers.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    /// Seeds that ran.
    pub(crate) seeds: u64,
    /// The seeds' fingerprints, chained; of one seed, its own.
    pub(crate) fingerprint: Fingerprint,
    /// In the simulated world.
    pub(crate) simulated_us: u64,
    /// Records.
    pub(crate) records: u64,
    /// Events in the logs.
    pub(crate) events: u64,
    /// Operations in the plans.
    pub(crate) operations: u64,
    /// Faults that began, by family.
    pub(crate) faults: BTreeMap<String, u64>,
    /// Checks, by property.
    pub(crate) checks: BTreeMap<String, u64>,
    /// How often each mark was reached.
    pub(crate) marks: BTreeMap<String, u64>,
    /// How many runs could have reached the rare ones.
    pub(crate) chances: Chances,
    /// Whether anything was tested at all.
    pub(crate) tested: Tested,
    /// The shapes that the state took.
    pub(crate) shapes: Shapes,
    /// It is one partition: what was tested is judged after merging.
    pub(crate) is_part: bool,
    /// Which partitions are lacking after merging, in sentences.
    pub(crate) gaps: Vec<String>,
    /// Seeds by the engine that ran them.
    pub(crate) engines: BTreeMap<&'static str, u64>,
    /// The seeds that failed.
    pub(crate) failed: Vec<SeedResult>,
}

impl Tally {
    /// For a campaign with the profile of this name.
    pub(crate) fn of(profile: &str) -> Self {
        Self { chances: Chances::of(profile), ..Self::default() }
    }

    /// Adds the next seed's result.
    pub(crate) fn add(&mut self, result: SeedResult) {
        self.fingerprint = match self.seeds {
            0 => Fingerprint(result.fingerprint),
            // With its engine: fingerprints of different engines are not comparable.
            _ => self.fingerprint.then(&(result.engine.name(), result.fingerprint)),
        };
        self.seeds += 1;
        *self.engines.entry(result.engine.name()).or_default() += 1;
        self.simulated_us += result.simulated_us;
        self.records += result.records;
        self.events += result.events;
        self.operations += result.operations;
        let begun = result.faults.iter().filter(|(_, begun)| **begun > 0).map(|(name, _)| name.as_str());
        self.chances.add(result.engine, begun, |mark| result.marks.get(mark).is_some_and(|count| *count > 0));
        self.shapes.add(&result.shapes);
        self.tested.add(&result.tested);
        let sums =
            [(&mut self.faults, &result.faults), (&mut self.checks, &result.checks), (&mut self.marks, &result.marks)];
        for (sum, more) in sums {
            for (name, n) in more {
                *sum.entry(name.clone()).or_default() += n;
            }
        }
        if result.failure.is_some() {
            self.failed.push(result);
        }
    }

    /// Whether some seed has reached the mark.
    pub(crate) fn reached(&self, mark: &str) -> bool {
        self.marks.get(mark).is_some_and(|n| *n > 0)
    }

    /// Those of the marks that no seed has reached; rare ones only if so many runs should have.
    pub(crate) fn missing<'a>(&self, expected: &'a [Mark]) -> Vec<&'a str> {
        let missing = expected.iter().map(|mark| mark.name).filter(|mark| !self.reached(mark));
        missing.filter(|mark| !self.chances.excuse(mark)).collect()
    }

    /// What had to be tested and was not, in sentences. Whoever runs a single seed does not expect everything of it.
    pub(crate) fn untested(&self, expected: &[Mark]) -> Vec<String> {
        if self.is_part || !self.gaps.is_empty() {
            return self.gaps.clone();
        }
        let mut untested = self.tested.in_vain();
        if self.seeds > 1 {
            untested.extend(self.tested.never_called());
            let is_own = |mark: &str| self.chances.runs().all(|(name, _)| name != mark);
            let missing = self.missing(expected).into_iter().filter(|mark| is_own(mark) || self.chances.expect(mark));
            untested.extend(missing.map(|mark| format!("`{mark}` never happened")));
        }
        untested
    }

    /// The exit code: that of the worst result of any seed.
    pub(crate) fn exit(&self, expected: &[Mark], ended: CampaignEnd) -> Exit {
        let any = |test: fn(&Failure) -> bool| self.failed.iter().filter_map(|seed| seed.failure.as_ref()).any(test);
        if any(|failure| matches!(failure, Failure::Violated(_))) {
            Exit::Violated
        } else if any(|failure| matches!(failure, Failure::Differs(_))) {
            Exit::NotDeterministic
        } else if any(|failure| matches!(failure, Failure::Harness(_))) {
            Exit::Failed
        } else if ended == CampaignEnd::Interrupted {
            Exit::Interrupted
        } else if (self.seeds == 0 && !self.is_part)
            || ended == CampaignEnd::CapReached
            || !self.untested(expected).is_empty()
        {
            Exit::Inconclusive
        } else {
            Exit::Passed
        }
    }
}

#[cfg(test)]
mod tests {
    use dacapo_harness::marks::Needs;
    use dacapo_sim::Engine;

    use super::*;
    use crate::seed::Seed;

    fn result(seed: u64, failure: Option<Failure>) -> SeedResult {
        SeedResult {
            seed: Seed(seed),
            fingerprint: seed * 3,
            simulated_us: 1_000_000,
            records: 10,
            events: 5,
            operations: 2,
            faults_planned: 1,
            faults: BTreeMap::from([("crash-bus".to_owned(), 1)]),
            checks: BTreeMap::from([("lane_order".to_owned(), 4)]),
            marks: BTreeMap::from([("redelivered".to_owned(), seed % 2)]),
            failure,
            ..SeedResult::harness(Seed(seed), Engine::Event, String::new())
        }
    }

    fn tally(seeds: u64) -> Tally {
        let mut tally = Tally::of("swarm");
        (0..seeds).for_each(|seed| tally.add(result(seed, None)));
        tally
    }

    #[test]
    fn the_fingerprint_depends_on_the_order_of_the_seeds() {
        let mut swapped = Tally::default();
        for seed in [1, 0] {
            swapped.add(result(seed, None));
        }
        assert_ne!(tally(2).fingerprint, swapped.fingerprint);
        assert_eq!(tally(2).fingerprint, tally(2).fingerprint);
        let mut other = tally(1);
        other.add(SeedResult { engine: Engine::Turmoil, ..result(1, None) });
        assert_ne!(tally(2).fingerprint, other.fingerprint, "the engine counts too");
    }

    #[test]
    fn a_mark_counts_only_from_a_hundred_seeds_on() {
        let marks = ["redelivered", "conflict"].map(|name| Mark { name, risk: "", needs: Needs::Nothing });
        assert_eq!(tally(99).exit(&marks, CampaignEnd::SeedsDone), Exit::Passed);
        assert_eq!(tally(100).exit(&marks, CampaignEnd::SeedsDone), Exit::Inconclusive);
        assert_eq!(tally(100).exit(&marks[..1], CampaignEnd::SeedsDone), Exit::Passed);
        assert_eq!(tally(100).missing(&marks), ["conflict"]);
        assert_eq!(tally(0).exit(&[], CampaignEnd::SeedsDone), Exit::Inconclusive);
    }

    #[test]
    fn the_worst_that_happened_decides_the_exit_code() {
        let mut tally = tally(3);
        assert_eq!(tally.exit(&[], CampaignEnd::Interrupted), Exit::Interrupted);
        tally.add(result(4, Some(Failure::Harness("out of memory".to_owned()))));
        assert_eq!(tally.exit(&[], CampaignEnd::Interrupted), Exit::Failed);
        tally.add(result(5, Some(Failure::Differs("step 3".to_owned()))));
        assert_eq!(tally.exit(&[], CampaignEnd::Interrupted), Exit::NotDeterministic);
        assert_eq!(tally.failed[1].failed(), Some("deterministic"));
    }
}
