//! The test's own account of what it has put in, to judge what comes out.

use std::collections::BTreeMap;

/// How many numbers each key or partition has got. They count from 1.
#[derive(Default)]
pub(crate) struct Ledger(BTreeMap<String, u64>);

impl Ledger {
    pub(crate) fn next(&mut self, lane: &str) -> u64 {
        *self.0.entry(lane.to_owned()).and_modify(|last| *last += 1).or_insert(1)
    }

    pub(crate) fn total(&self) -> usize {
        self.0.values().sum::<u64>() as usize
    }

    /// Demands that all numbers have come, each for the first time in its turn. Returns the count of repeats.
    pub(crate) fn audit(&self, arrivals: impl Iterator<Item = (String, u64)>) -> usize {
        let (mut highest, mut repeats) = (BTreeMap::new(), 0);
        for (lane, number) in arrivals {
            let before: &mut u64 = highest.entry(lane.clone()).or_default();
            assert!(number <= *before + 1, "{number} of {lane} came after {before}");
            repeats += usize::from(number <= *before);
            *before = number.max(*before);
        }
        assert_eq!(highest, self.0, "something is lost");
        repeats
    }
}
