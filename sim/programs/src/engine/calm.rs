//! What the engine takes from the plainest calm run of a trial, which the judge needs anyway.

use std::sync::Arc;

use dacapo_harness::{Plan, plan::Trial};
use dacapo_properties::Scenario;

use super::Engine;
use crate::{
    refusals::Refusals,
    run_request::Task,
    trials::{Runs, Test},
};

impl<S: Scenario> Engine<S> {
    pub(super) fn calm_runs(&self) -> Result<Arc<Runs>, String> {
        let start = || {
            Runs::start(self.system.clone(), Test::default(), Arc::clone(&self.branches))
                .map_err(|error| error.to_string())
        };
        self.runs.get_or_init(start).clone()
    }

    /// Tells the player of a trial how its request is confirmed.
    pub(super) fn expect_confirmation(&self, plan: &Plan, task: &mut Task) {
        if let Task::Play(script) = task
            && let Ok(runs) = self.calm_runs()
        {
            runs.expect_confirmation(plan, script);
        }
    }

    /// What the simulator refuses in a calm run too cannot be why a trial differs from that.
    pub(super) fn clear_usual_refusals(&self, plan: &Plan, trial: &Trial, refusals: &mut Refusals) {
        if !refusals.is_empty()
            && let Ok(calm) = self.calm_runs().and_then(|runs| runs.play_in_turn(plan, trial))
        {
            refusals.clear_those_of(&calm.refusals);
        }
    }
}
