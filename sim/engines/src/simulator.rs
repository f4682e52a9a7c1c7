//! Runs, verifies and shrinks plans: the harness's functions, bound to the simulator's engines.

use dacapo_core::underway;
use dacapo_harness::{
    basics::hangs,
    campaigns::shrink::{ShrinkError, ShrinkOptions, Shrunk},
    findings::verify::Verified,
    plans::plan::{Plan, PlanError},
    runs::{
        engine::Engine,
        logs,
        recorder::Keep,
        run::{Outcome, RunOptions, Runner},
    },
};
use dacapo_properties::{Scenario, Violation, always::rebuild_equals_live};
use dacapo_service::salt::Salted;

use crate::{
    engine::{event, stack},
    outside::ConnectedScenario,
};

/// Runs the plans of a scenario on the simulator's engines.
#[derive(Clone, Copy)]
pub struct Simulator<'a>(pub &'a dyn Scenario);

impl Runner for Simulator<'_> {
    fn scenario(&self) -> &dyn Scenario {
        self.0
    }

    fn run(&self, plan: &Plan, options: &RunOptions) -> Result<Outcome, PlanError> {
        run(self.0, plan, options)
    }
}

/// Runs a plan and judges it.
pub fn run(scenario: &dyn Scenario, plan: &Plan, options: &RunOptions) -> Result<Outcome, PlanError> {
    let mut outcome = run_once(scenario, plan, options)?;
    let has_digests = |violation: &&mut Box<Violation>| {
        violation.property == rebuild_equals_live::PROMISE.name && violation.message.contains("has the digest")
    };
    // A run records only the digests of states. To show their values in the message, the plan is run a second time.
    if let Some(violation) = outcome.violation.as_mut().filter(has_digests) {
        let options = RunOptions { keep: Keep::None, tap: None, ..options.clone() };
        let rerun = underway::keeping_values(|| run_once(scenario, plan, &options))?.violation;
        if let Some(again) = rerun.filter(|again| again.property == violation.property) {
            violation.message = again.message;
        }
    }
    Ok(outcome)
}

fn run_once(scenario: &dyn Scenario, plan: &Plan, options: &RunOptions) -> Result<Outcome, PlanError> {
    plan.check(scenario)?;
    let connected = ConnectedScenario::of(scenario, plan, options);
    let (scenario, options) = connected.as_ref().map_or((scenario, options), |(scenario, options)| (scenario, options));
    hangs::watch();
    let _log_capture = logs::begin(plan.seed);
    let _salted = Salted::with(plan.details.salt.into());
    let started = options.clock.as_ref().map(|clock| clock.now().monotonic);
    let execution = match options.engine.for_plan(plan) {
        Engine::Stack => stack::carry_out(scenario, plan, options),
        #[cfg(feature = "turmoil")]
        Engine::Turmoil => crate::engine::turmoil::carry_out(scenario, plan, options),
        #[cfg(not(feature = "turmoil"))]
        Engine::Turmoil => {
            return Err(PlanError::Malformed("turn on the feature `turmoil` of `dacapo-sim`".to_owned()));
        }
        Engine::Event => event::carry_out(scenario, plan, options),
    };
    let wall = options.clock.as_ref().zip(started).map(|(clock, started)| clock.now().monotonic.since(started));
    Outcome { wall, ..Outcome::judged(plan, execution, options) }.unless_mistaken()
}

/// Runs the plan twice and compares the runs.
pub fn verify(scenario: &dyn Scenario, plan: &Plan, options: &RunOptions) -> Result<Verified, PlanError> {
    dacapo_harness::findings::verify::verify(&Simulator(scenario), plan, options)
}

/// Shrinks a plan that fails.
pub fn shrink(scenario: &dyn Scenario, plan: &Plan, options: &ShrinkOptions) -> Result<Shrunk, ShrinkError> {
    dacapo_harness::campaigns::shrink::shrink(&Simulator(scenario), plan, options)
}
