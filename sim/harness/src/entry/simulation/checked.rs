//! The result of a check that passed.

use std::{collections::BTreeMap, fmt, time::Duration};

use dacapo_core::trace::Fingerprint;

use crate::{campaigns::tally::Tally, plans::fault::Family, runs::marks::Reached};

/// What a check that passed has seen.
#[derive(Debug, Clone, Default)]
pub struct Checked {
    /// The seeds that have passed, in their order; none if it was one plan. A seed that an accepted finding has cut short
    /// is not among them.
    pub seeds: Vec<u64>,
    /// How many saved plans were run besides.
    pub regressions: usize,
    /// The fingerprints of all runs, chained in their order.
    pub fingerprint: Fingerprint,
    /// Events in all logs.
    pub events: u64,
    /// Records of all traces.
    pub steps: u64,
    /// Simulated time of all runs.
    pub simulated: Duration,
    /// Operations that succeeded.
    pub succeeded: u64,
    /// Operations that were answered with a refusal.
    pub refused: u64,
    /// Operations that were skipped, because one before them did not succeed.
    pub skipped: u64,
    /// Faults that began, by family.
    pub faults: BTreeMap<Family, u64>,
    /// How often each property was checked, including those of the bus. Most light seeds skip most properties of the bus.
    pub checks: BTreeMap<&'static str, u64>,
    /// How often each situation and each mark of the simulator was met.
    pub met: Reached,
}

impl Checked {
    /// The totals over these seeds and this many saved plans.
    pub(super) fn of(tally: &Tally, seeds: Vec<u64>, regressions: usize) -> Self {
        let (succeeded, refused, skipped) = tally.answers;
        let begun = Family::ALL.iter().filter_map(|family| Some((*family, *tally.faults.get(family.name())?)));
        Self {
            seeds,
            regressions,
            fingerprint: tally.chained,
            events: tally.events,
            steps: tally.records,
            simulated: Duration::from_micros(tally.simulated_us),
            succeeded,
            refused,
            skipped,
            faults: begun.filter(|(_, begun)| *begun > 0).collect(),
            checks: tally.checks.iter().map(|(name, checks)| (crate::basics::intern::intern(name), *checks)).collect(),
            met: tally.marks.clone(),
        }
    }
}

/// `500 seeds: 1 h of simulated time, …`
impl fmt::Display for Checked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { succeeded, refused, skipped, events, steps, fingerprint, .. } = self;
        let faults: u64 = self.faults.values().sum();
        write!(
            f,
            "{} seeds and {} saved plans: {} s simulated, {succeeded} operations succeeded, {refused} were refused, \
             {skipped} skipped, {faults} faults, {events} events, {steps} trace records, fingerprint {fingerprint}",
            self.seeds.len(),
            self.regressions,
            self.simulated.as_secs()
        )
    }
}
