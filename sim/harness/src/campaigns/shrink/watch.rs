//! The default budget for shrinking, and progress reports for a user who is waiting.

use std::time::Duration;

use dacapo_core::{Timestamp, duration, hooks::Clock as _, system::SystemClock};
use dacapo_properties::Scenario;

use crate::{findings::report::size, plans::plan::Plan};

/// The default budget is the time of this many runs of the failing plan. Smaller plans that pass run for longer than it does.
const RUNS: u32 = 1_000;

/// The limits of the default budget.
const BUDGET_MIN: Duration = Duration::from_secs(20);
const BUDGET_MAX: Duration = Duration::from_mins(15);

/// A campaign tries this many candidates for a plan of programs. On a bus it tries fewer: each run starts several
/// interpreters, and the first few tries gain the most, since the failing id is known.
const RUNS_OF_PROGRAMS: usize = 300;
const RUNS_OF_PROGRAMS_ON_BUS: usize = 30;

/// The time between two progress reports.
const NOTE_EVERY: Duration = Duration::from_secs(5);

/// The default budget for a plan of which one run takes `cost`.
pub fn budget_for(cost: Duration) -> Duration {
    Duration::from_secs((cost * RUNS).clamp(BUDGET_MIN, BUDGET_MAX).as_secs().next_multiple_of(10))
}

/// How many candidates a campaign tries for a plan; none if only its time bounds it.
pub fn automatic_runs(scenario: &dyn Scenario, plan: &Plan) -> Option<usize> {
    let runs =
        if scenario.has_programs_on_bus() && !plan.has_trial() { RUNS_OF_PROGRAMS_ON_BUS } else { RUNS_OF_PROGRAMS };
    plan.is_of_programs().then_some(runs)
}

/// Callbacks for the progress of shrinking.
#[derive(Clone, Copy)]
pub struct Watch<'a> {
    /// Gets a line of progress every few seconds.
    pub note: &'a (dyn Fn(String) + Sync),
    /// Gets each plan that is smaller than those before it.
    pub smaller: &'a (dyn Fn(&Plan) + Sync),
}

impl Watch<'_> {
    pub(super) const NOBODY: Watch<'static> = Watch { note: &|_| {}, smaller: &|_| {} };
}

/// Reports progress to a `Watch`.
pub(super) struct Progress<'a> {
    watch: Watch<'a>,
    clock: SystemClock,
    began: Timestamp,
    noted: Duration,
    left: String,
}

impl<'a> Progress<'a> {
    pub(super) fn of(watch: Watch<'a>, plan: &Plan) -> Self {
        let clock = SystemClock::new();
        Self { watch, began: clock.now().monotonic, clock, noted: Duration::ZERO, left: size(plan) }
    }

    pub(super) fn found(&mut self, smaller: &Plan) {
        self.left = size(smaller);
        (self.watch.smaller)(smaller);
    }

    pub(super) fn ran(&mut self, runs: u64) {
        let elapsed = self.clock.now().monotonic.since(self.began);
        if elapsed >= self.noted + NOTE_EVERY {
            self.noted = elapsed;
            let elapsed = duration::show(Duration::from_secs(elapsed.as_secs()));
            (self.watch.note)(format!("shrinking: {} left after {runs} runs in {elapsed}", self.left));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_budget_grows_with_the_cost_of_a_run() {
        let budgets = [1, 85, 5_000].map(|ms| budget_for(Duration::from_millis(ms)).as_secs());
        assert_eq!(budgets, [20, 90, 900]);
    }
}
