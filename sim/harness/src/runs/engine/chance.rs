//! Random draws during a run: they depend on the seed, the concern and an identity, never on a counter.
//!
//! An identity is for example (host, kind, event or operation id, attempt). So removing a fault from a plan changes no
//! timing that the fault did not affect. A branched run uses another seed from one step on, and is equal to the
//! original before it.

use std::{
    hash::Hash,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use crate::basics::draw::{stateless, stateless_between, stateless_chance};

/// From this step on a run draws with another seed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Branch {
    /// The last step that the run shares with the one that it branched from.
    pub after_step: u64,
    /// What is drawn later depends on this.
    pub seed: u64,
}

/// The source of a run's random draws. Clones share the run's current step.
#[derive(Debug, Clone)]
pub struct Chance {
    seed: u64,
    branch: Option<Branch>,
    /// The number of the last record.
    step: Arc<AtomicU64>,
}

impl Chance {
    /// Creates the source for a run that has not begun.
    pub fn new(seed: u64, branch: Option<Branch>) -> Self {
        Self { seed, branch, step: Arc::default() }
    }

    /// Sets the run's current step.
    pub fn set_step(&self, step: u64) {
        self.step.store(step, Ordering::Relaxed);
    }

    #[inline]
    fn seed(&self) -> u64 {
        match self.branch {
            Some(branch) if self.step.load(Ordering::Relaxed) > branch.after_step => branch.seed,
            _ => self.seed,
        }
    }

    /// Draws a uniform 64-bit number.
    #[inline]
    pub fn number<I: Hash + ?Sized>(&self, concern: &str, identity: &I) -> u64 {
        stateless(self.seed(), concern, identity)
    }

    /// Uniform in `low..=high`.
    pub fn between<I: Hash + ?Sized>(&self, concern: &str, identity: &I, (low, high): (u64, u64)) -> u64 {
        stateless_between(self.seed(), concern, identity, low, high)
    }

    /// True `permille` times in a thousand.
    pub fn happens<I: Hash + ?Sized>(&self, concern: &str, identity: &I, permille: u32) -> bool {
        stateless_chance(self.seed(), concern, identity, permille)
    }
}

impl dacapo_disk::Draws for Chance {
    fn number<I: Hash + ?Sized>(&self, concern: &str, identity: &I) -> u64 {
        Self::number(self, concern, identity)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_branch_shares_everything_up_to_its_step() {
        let trunk = Chance::new(1, None);
        let branch = Chance::new(1, Some(Branch { after_step: 10, seed: 2 }));
        let copy = branch.clone();
        branch.set_step(10);
        assert_eq!(trunk.number("link latency", &7), copy.number("link latency", &7));
        branch.set_step(11);
        assert_ne!(trunk.number("link latency", &7), copy.number("link latency", &7), "a copy branches off, too");
    }
}
