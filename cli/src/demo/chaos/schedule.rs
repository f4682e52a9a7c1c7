//! Which fault is injected when. The same seed gives the same faults in the same order; since the demo is not
//! simulated, their effects may differ.

use std::time::Duration;

use dacapo_harness::basics::draw::Stream;
use dacapo_properties::scenario::Draw as _;

/// The shortest and the longest time between two faults. It is long enough to watch each.
const PAUSE_MS: (u64, u64) = (1_200, 4_000);

/// A fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Fault {
    /// An instance is killed, and started again after this time.
    Kill(String, Duration),
    /// What the bus sends to an instance is delayed by this time.
    Delay(String, Duration),
    /// An instance's connection is cut.
    Cut(String),
    /// The live connections of all web pages are cut.
    CutPages,
    /// All instances of a service are killed, and their state is deleted.
    Destroy(String),
}

/// An endless sequence of faults.
#[derive(Debug, Clone)]
pub(super) struct Schedule {
    stream: Stream,
    instances: Vec<String>,
    services: Vec<String>,
}

impl Schedule {
    /// The schedule of this seed, for these instances and services.
    pub(super) fn new(seed: u64, instances: Vec<String>, services: Vec<String>) -> Self {
        assert!(!instances.is_empty() && !services.is_empty(), "there is something to inject faults into");
        Self { stream: Stream::new(seed, "chaos"), instances, services }
    }

    /// The pause before the next fault, and that fault.
    pub(super) fn next(&mut self) -> (Duration, Fault) {
        let ms = |stream: &mut Stream, from, to| Duration::from_millis(stream.between(from, to));
        let pause = ms(&mut self.stream, PAUSE_MS.0, PAUSE_MS.1);
        let instance = self.stream.pick(&self.instances).clone();
        let fault = match self.stream.below(10) {
            0..4 => Fault::Kill(instance, ms(&mut self.stream, 200, 2_500)),
            4..6 => Fault::Delay(instance, ms(&mut self.stream, 300, 2_000)),
            6..8 => Fault::Cut(instance),
            8 => Fault::CutPages,
            _ => Fault::Destroy(self.stream.pick(&self.services).clone()),
        };
        (pause, fault)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn drawn(seed: u64) -> Vec<(Duration, Fault)> {
        let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        let mut schedule = Schedule::new(seed, names(&["accounts-1", "users-1"]), names(&["accounts", "users"]));
        (0..100).map(|_| schedule.next()).collect()
    }

    #[test]
    fn a_seed_is_a_schedule_and_every_kind_of_fault_comes() {
        assert_eq!(drawn(7), drawn(7));
        assert_ne!(drawn(7), drawn(8));
        let kinds: BTreeSet<_> =
            drawn(7).iter().map(|(_, fault)| std::mem::discriminant(fault)).map(|kind| format!("{kind:?}")).collect();
        assert_eq!(kinds.len(), 5);
    }
}
