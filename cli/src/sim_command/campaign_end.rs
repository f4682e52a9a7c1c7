//! Why a campaign ended, and when it has covered everything.

use std::collections::BTreeMap;

use dacapo_harness::marks::Mark;
use dacapo_sim::shapes::Shapes;
use serde::Serialize;

use super::result::SeedResult;

/// Why a campaign ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum CampaignEnd {
    /// All the seeds that were asked for.
    SeedsDone,
    /// The time that was given.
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
    pub(crate) const fn words(self) -> &'static str {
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

/// What was covered so far, in the order of the seeds, so that it does not depend on the speed of the workers.
#[derive(Debug, Default)]
pub(crate) struct Coverage {
    /// Results that arrived before those of earlier seeds.
    early: BTreeMap<u64, (Vec<String>, Shapes)>,
    /// The place of the next seed to count.
    turn: u64,
    reached: Vec<String>,
    shapes: Shapes,
    /// The place of the last seed that showed something new.
    last_new: u64,
}

impl Coverage {
    /// Adds a seed's result. Returns the first place at which everything was covered: all of `expected` reached, and
    /// nothing new in `quiet` seeds.
    pub(crate) fn take(&mut self, place: u64, result: &SeedResult, expected: &[Mark], quiet: u64) -> Option<u64> {
        let marks = result.marks.iter().filter(|(_, count)| **count > 0).map(|(name, _)| name.clone()).collect();
        self.early.insert(place, (marks, result.shapes.clone()));
        while let Some((marks, shapes)) = self.early.remove(&self.turn) {
            let mut new = self.shapes.add(&shapes) > 0;
            for mark in marks {
                if !self.reached.contains(&mark) {
                    self.reached.push(mark);
                    new = true;
                }
            }
            if new {
                self.last_new = self.turn;
            }
            let place = self.turn;
            self.turn += 1;
            let all = expected.iter().all(|mark| self.reached.iter().any(|reached| reached == mark.name));
            if all && place - self.last_new >= quiet {
                return Some(place);
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use dacapo_harness::marks::Needs;
    use dacapo_sim::Engine;

    use super::*;
    use crate::seed::Seed;

    const PARKED: Mark = Mark { name: "parked", risk: "", needs: Needs::Nothing };

    fn result(marks: &[(&str, u64)]) -> SeedResult {
        let marks = marks.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect();
        SeedResult { marks, failure: None, ..SeedResult::harness(Seed(1), Engine::Event, String::new()) }
    }

    #[test]
    fn a_campaign_is_covered_when_all_is_reached_and_nothing_new_comes() {
        let expected = [PARKED];
        let mut coverage = Coverage::default();
        assert_eq!(coverage.take(0, &result(&[("fenced", 1)]), &expected, 2), None);
        assert_eq!(coverage.take(1, &result(&[]), &expected, 2), None);
        assert_eq!(coverage.take(2, &result(&[]), &expected, 2), None, "parked was never reached");
        assert_eq!(coverage.take(3, &result(&[("parked", 1)]), &expected, 2), None);
        assert_eq!(coverage.take(4, &result(&[("parked", 0)]), &expected, 2), None);
        assert_eq!(coverage.take(5, &result(&[("fenced", 7)]), &expected, 2), Some(5));
    }

    #[test]
    fn the_order_in_which_results_come_changes_nothing() {
        let expected = [PARKED];
        let results = [result(&[("parked", 1)]), result(&[]), result(&[]), result(&[("late", 1)])];
        let covered = |order: [usize; 4]| {
            let mut coverage = Coverage::default();
            order.into_iter().find_map(|place| coverage.take(place as u64, &results[place], &expected, 2))
        };
        assert_eq!(covered([0, 1, 2, 3]), Some(2));
        assert_eq!(covered([3, 2, 1, 0]), Some(2));
    }
}
