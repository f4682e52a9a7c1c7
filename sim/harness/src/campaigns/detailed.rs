//! The detailed run of a failing plan. Its story, its shrinking and its page all start from that one run.

use std::{cell::RefCell, collections::VecDeque, rc::Rc, time::Duration};

use dacapo_core::{hooks::Clock as _, system::SystemClock};
use dacapo_picture::detail::Detail;

use super::{examination::Examination, result::SeedResult};
use crate::{
    findings::report::Thoroughness,
    plans::plan::{Plan, PlanError},
    runs::{
        engine::Engine,
        recorder::Keep,
        run::{Outcome, RunOptions, Runner},
    },
};

/// How many runs are cached. A report needs three: the plan as found, the saved one and the smallest. Their records are large.
const CACHED_MAX: usize = 3;

/// A run with all its records.
pub struct DetailedRun {
    pub plan: Plan,
    /// The run's result, whose violation includes its story.
    pub result: SeedResult,
    pub outcome: Outcome,
    pub detail: Detail,
    /// The real time of the run and its story.
    pub took: Duration,
}

impl DetailedRun {
    pub fn of(runner: &dyn Runner, plan: &Plan, engine: Engine, telling: Thoroughness) -> Result<Self, PlanError> {
        let clock = SystemClock::new();
        let began = clock.now().monotonic;
        let options = RunOptions { engine, keep: Keep::All, ..RunOptions::default() };
        let is_violation = |result: &SeedResult| result.violated().is_some();
        let examination = Examination { telling, ..Examination::PLAIN };
        let run = examination.run_explaining(runner, plan, &options, &is_violation)?;
        Ok(Self {
            plan: plan.clone(),
            result: run.result,
            outcome: run.outcome,
            detail: run.calls.detail.unwrap_or_default(),
            took: clock.now().monotonic.since(began),
        })
    }
}

/// A cache of the latest detailed runs of one scenario.
#[derive(Default)]
pub struct DetailedRuns(RefCell<VecDeque<Rc<DetailedRun>>>);

impl DetailedRuns {
    /// Returns the cached run of a plan, or makes it. `telling` matters only if the run has to be made.
    pub fn of(
        &self,
        runner: &dyn Runner,
        plan: &Plan,
        engine: Engine,
        telling: Thoroughness,
    ) -> Result<Rc<DetailedRun>, PlanError> {
        let mut cache = self.0.borrow_mut();
        if let Some(run) = cache.iter().find(|run| run.plan == *plan && run.result.engine == engine) {
            return Ok(Rc::clone(run));
        }
        let run = Rc::new(DetailedRun::of(runner, plan, engine, telling)?);
        cache.push_front(Rc::clone(&run));
        cache.truncate(CACHED_MAX);
        Ok(run)
    }
}
