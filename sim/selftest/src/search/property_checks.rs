//! Checks the properties of the bus along a path. Every branch has its own copy of them, and what they remember is part
//! of a state's digest.

use std::hash::Hash as _;

use dacapo_core::{
    Limits, NodeName, Timestamp,
    digest::StableHasher,
    trace::{Record, What},
};
use dacapo_properties::{Known, Observer, Verdict, bus_observers};

/// Judges one branch.
pub(super) struct PropertyChecks {
    pub(super) known: Known,
    observers: Vec<Box<dyn Observer>>,
    bus: NodeName,
    step: u64,
}

impl Clone for PropertyChecks {
    fn clone(&self) -> Self {
        Self {
            known: self.known.clone(),
            observers: self.observers.iter().map(|observer| observer.boxed_clone()).collect(),
            bus: self.bus.clone(),
            step: self.step,
        }
    }
}

impl PropertyChecks {
    pub(super) fn new(limits: &Limits) -> Self {
        Self {
            known: Known::default(),
            observers: bus_observers(limits),
            bus: dacapo_harness::basics::cast::bus(),
            step: 0,
        }
    }

    /// Checks something that has happened at the bus.
    pub(super) fn observe(&mut self, at: Timestamp, what: What) -> Verdict {
        self.observe_at(&self.bus.clone(), at, what)
    }

    /// Checks something that has happened at this node.
    pub(super) fn observe_at(&mut self, node: &NodeName, at: Timestamp, what: What) -> Verdict {
        self.step += 1;
        let record = Record { step: self.step, at, node: node.clone(), what };
        self.known.observe(&record);
        let known = &self.known;
        self.observers.iter_mut().try_for_each(|observer| observer.observe(known, &record))
    }

    /// Runs the checks that need the whole path.
    pub(super) fn finish(&mut self) -> Verdict {
        let known = &self.known;
        self.observers.iter_mut().try_for_each(|observer| observer.finish(known))
    }

    /// How many records it has seen.
    pub(super) fn step(&self) -> u64 {
        self.step
    }

    /// Adds to a digest everything that later verdicts may depend on.
    pub(super) fn hash_memory(&self, now: Timestamp, to: &mut StableHasher) {
        self.known.memory(now, to);
        for (index, observer) in self.observers.iter().enumerate() {
            index.hash(to);
            observer.memory(&self.known, now, to);
        }
    }
}
