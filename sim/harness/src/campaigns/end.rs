//! Why a campaign ended, and when it has covered everything.

use serde::Serialize;

use super::tally::Tally;
use crate::runs::marks::Mark;

/// Why a campaign ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum CampaignEnd {
    /// All seeds that were asked for have run.
    SeedsDone,
    /// The time limit was reached.
    TimeOver,
    /// Every coverage mark was reached, and the last seeds showed nothing new.
    Covered,
    /// The maximum number of seeds was run before everything was covered.
    CapReached,
    /// A seed failed.
    FirstFailure,
    /// Ctrl-C.
    Interrupted,
    /// A replay came to the step of `--until`, before the end of its run.
    StepReached,
    /// Partitions are missing or unfinished.
    Incomplete,
}

impl CampaignEnd {
    /// In words.
    pub const fn words(self) -> &'static str {
        match self {
            Self::SeedsDone => "all seeds were run",
            Self::TimeOver => "the time was up",
            Self::Covered => "every mark was reached, and the last seeds showed nothing new",
            Self::CapReached => "the maximum number of seeds was run, and marks are missing or new states still appear",
            Self::FirstFailure => "a seed failed",
            Self::Incomplete => "not all partitions have finished",
            Self::Interrupted => "interrupted",
            Self::StepReached => "the step of --until was reached",
        }
    }
}

/// Detects when further seeds are unlikely to show anything new.
#[derive(Debug)]
pub(crate) struct Coverage<'a> {
    expected: &'a [Mark],
    quiet: u64,
    /// How many marks and shapes were seen.
    seen: usize,
    /// How many seeds had run when the latest new mark or shape was seen.
    last_new: u64,
}

impl<'a> Coverage<'a> {
    /// Everything is covered when all of `expected` is reached, and the last `quiet` seeds showed nothing new.
    pub(crate) fn of(expected: &'a [Mark], quiet: u64) -> Self {
        Self { expected, quiet, seen: 0, last_new: 1 }
    }

    /// Returns whether everything is covered. It must be called after each seed.
    pub(super) fn is_complete(&mut self, tally: &Tally) -> bool {
        let seen = tally.shapes.count() + tally.marks.counts().filter(|(_, count)| *count > 0).count();
        if seen > self.seen {
            (self.seen, self.last_new) = (seen, tally.seeds);
        }
        tally.seeds - self.last_new >= self.quiet && self.expected.iter().all(|mark| tally.reached(mark.name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{campaigns::result::SeedResult, runs::marks::Needs};

    #[test]
    fn a_campaign_is_covered_when_all_is_reached_and_nothing_new_comes() {
        let expected = [Mark { name: "parked", risk: "", needs: Needs::Nothing }];
        let (mut coverage, mut tally) = (Coverage::of(&expected, 2), Tally::default());
        let mut is_covered_after = |marks: &[(&str, u64)]| {
            tally.add(SeedResult::reaching(1, marks));
            coverage.is_complete(&tally)
        };
        assert!(!is_covered_after(&[("fenced", 1)]));
        assert!(!is_covered_after(&[]));
        assert!(!is_covered_after(&[]), "parked was never reached");
        assert!(!is_covered_after(&[("parked", 1)]));
        assert!(!is_covered_after(&[("parked", 0)]));
        assert!(is_covered_after(&[("fenced", 7)]));
    }
}
