//! Tells the verdict of a campaign how much a test had to try.

use dacapo_harness::campaigns::{extent::Extent, goal::Goal, tally::Tally};

use super::Suite;

impl Suite {
    /// What there was to try in a campaign that has ended. `is_limited` says whether it had a limit of seeds or time.
    pub fn extent(&self, goal: &Goal, tally: &Tally, is_limited: bool) -> Extent {
        // Looking for a crash trial needs baseline runs, so it is done only if it can change the verdict.
        let may_decide = goal.is_strict && tally.failed.is_empty() && tally.tested.never_called().is_empty();
        let mut at_risk = [false; 2];
        if is_limited && (tally.is_part || (may_decide && tally.seeds > 0)) {
            let [_, crashes] = tally.tested.routes.totals();
            at_risk = [!self.is_empty(), crashes > 0 || (goal.has_faults() && self.has_crash_trial())];
        }
        Extent {
            has_test: true,
            has_no_trial: tally.seeds == 0 && self.is_empty(),
            trials: self.count(),
            at_risk,
            is_in_doubt: self.is_in_doubt(),
            claims: Some(self.claims()),
            seeds_by_route: Some(self.seeds_by_route()),
            routes: self.routes().into_iter().map(|(route, why)| (route.to_owned(), why.to_owned())).collect(),
            ..Extent::default()
        }
    }

    fn has_crash_trial(&self) -> bool {
        let mut trials = self.seeds_from(1).filter_map(|seed| self.plan(seed).ok()?.details.trial);
        trials.any(|trial| !trial.kind().is_race() && trial.circumstance().is_none())
    }
}
