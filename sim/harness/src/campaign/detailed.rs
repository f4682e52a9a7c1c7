//! The detailed run of a failing plan. Its story, its shrinking and its page all start from that one run.

use std::{
    cell::RefCell,
    collections::VecDeque,
    rc::Rc,
    sync::{
        OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use dacapo_core::{hooks::Clock as _, system::SystemClock};
use dacapo_picture::detail::Detail;
use dacapo_properties::Scenario;

use super::{examination::Examination, result::SeedResult};
use crate::{
    engine::Engine,
    judging::ledger::Claims,
    plan::{Plan, PlanError},
    recorder::Keep,
    report::Telling,
    run::{Outcome, RunOptions, Runner, calls::Calls},
};

/// How many runs are cached. A report needs three: the plan as found, the saved one and the smallest. Their records are large.
const CACHED_MAX: usize = 3;

/// Which additional runs may be made to explain a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Depth {
    /// None, because shrinking follows and finds out more.
    OneRun,
    /// The runs that show whether the failure needs faults, or needs time to pass.
    Needs,
    /// Those of `Needs`, and one run without each fault if there are few faults.
    EachFault,
}

/// A run with all its records.
pub struct DetailedRun {
    pub plan: Plan,
    /// The run's result, whose violation includes its story.
    pub result: SeedResult,
    pub outcome: Outcome,
    pub detail: Detail,
    /// The real time of the run itself.
    pub took: Duration,
}

impl DetailedRun {
    pub fn of(runner: &dyn Runner, plan: &Plan, engine: Engine, depth: Depth) -> Result<Self, PlanError> {
        let timed = TimedRunner { runner, depth, has_begun: AtomicBool::new(false), took: OnceLock::new() };
        let telling = if depth == Depth::EachFault { Telling::Attributed } else { Telling::Story };
        let options = RunOptions { engine, keep: Keep::All, ..RunOptions::default() };
        let is_violation = |result: &SeedResult| result.violated().is_some();
        let examination = Examination { telling, ..Examination::PLAIN };
        let run = examination.run_explaining(&timed, plan, &options, &is_violation)?;
        Ok(Self {
            plan: plan.clone(),
            result: run.result,
            outcome: run.outcome,
            detail: run.calls.detail.unwrap_or_default(),
            took: timed.took.into_inner().unwrap_or_default(),
        })
    }
}

/// A cache of the latest detailed runs of one scenario.
#[derive(Default)]
pub struct DetailedRuns(RefCell<VecDeque<Rc<DetailedRun>>>);

impl DetailedRuns {
    /// Returns the cached run of a plan, or makes it. `depth` matters only if the run has to be made.
    pub fn of(
        &self,
        runner: &dyn Runner,
        plan: &Plan,
        engine: Engine,
        depth: Depth,
    ) -> Result<Rc<DetailedRun>, PlanError> {
        let mut cache = self.0.borrow_mut();
        if let Some(run) = cache.iter().find(|run| run.plan == *plan && run.result.engine == engine) {
            return Ok(Rc::clone(run));
        }
        let run = Rc::new(DetailedRun::of(runner, plan, engine, depth)?);
        cache.push_front(Rc::clone(&run));
        cache.truncate(CACHED_MAX);
        Ok(run)
    }
}

/// Times the first run, and refuses further ones at `Depth::OneRun`. A story leaves out what those would have shown.
struct TimedRunner<'a> {
    runner: &'a dyn Runner,
    depth: Depth,
    has_begun: AtomicBool,
    took: OnceLock<Duration>,
}

impl TimedRunner<'_> {
    fn measure(&self, run: impl FnOnce() -> Result<Outcome, PlanError>) -> Result<Outcome, PlanError> {
        if self.has_begun.swap(true, Ordering::Relaxed) && self.depth == Depth::OneRun {
            return Err(PlanError::Malformed("the story waits for no further run".to_owned()));
        }
        let clock = SystemClock::new();
        let began = clock.now().monotonic;
        let outcome = run();
        self.took.get_or_init(|| clock.now().monotonic.since(began));
        outcome
    }
}

impl Runner for TimedRunner<'_> {
    fn scenario(&self) -> &dyn Scenario {
        self.runner.scenario()
    }

    fn run(&self, plan: &Plan, options: &RunOptions) -> Result<Outcome, PlanError> {
        self.measure(|| self.runner.run(plan, options))
    }

    fn run_audited(&self, plan: &Plan, options: &RunOptions, calls: &mut Calls) -> Result<Outcome, PlanError> {
        self.measure(|| self.runner.run_audited(plan, options, calls))
    }

    fn claims(&self) -> Option<Claims> {
        self.runner.claims()
    }
}
