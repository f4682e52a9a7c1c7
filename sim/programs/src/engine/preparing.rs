//! Runs the preparation before the first run that needs it. The *preparation* runs the first starts and setup steps of
//! programs once. Runs then begin from the resulting disks.

use std::{io, path::Path, sync::PoisonError};

use dacapo_harness::{Plan, PlanError, Settings, plans::plan};
use dacapo_properties::Scenario;

use super::Engine;
use crate::{
    prepared::{PreparedDisks, Variant},
    run_request::{Ending, Preparation, RunRequest, Task, prepared_hosts},
    system::SystemSpec,
};

/// The seed of every preparation. A run with this seed would draw the same random numbers, such as ids, again.
const PREPARATION_SEED: u64 = u64::from_be_bytes(*b"prepared");

/// The system and the prepared disks that runs begin from.
pub(super) struct PreparedBase {
    /// Its hosts say which first starts are prepared.
    pub(super) system: SystemSpec,
    pub(super) prepared: Option<PreparedDisks>,
}

impl<S: Scenario> Engine<S> {
    /// Runs the preparation for this plan, unless it has already run.
    pub(super) fn prepare(&self, plan: &Plan) -> Result<(), PlanError> {
        if prepared_hosts(&self.system.hosts).is_empty() {
            return Ok(());
        }
        let variant = Variant::of(plan);
        let build = || {
            let plan = preparation_plan(variant);
            let base = self.prepare_system(self.system.clone(), &plan)?;
            self.ensure_one_start(base, &plan)
        };
        let mut cache = self.prepared.lock().unwrap_or_else(PoisonError::into_inner);
        let result = cache.entry(variant).or_insert_with(|| build().map_err(|error| error.to_string()));
        result.as_ref().map(drop).map_err(|why| PlanError::Malformed(why.clone()))
    }

    /// Returns the system and the preparation to put into the request of a run.
    pub(super) fn starting_state(&self, plan: &Plan) -> (SystemSpec, Preparation) {
        let cache = self.prepared.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(Ok(PreparedBase { system, prepared })) = cache.get(&Variant::of(plan)) else {
            return (self.system.clone(), Preparation::None);
        };
        (system.clone(), prepared.as_ref().map_or(Preparation::None, |it| Preparation::Made(it.folder.clone())))
    }

    /// Prepares a system, or finds the result in the cache. `plan` is the preparation's plan.
    pub(super) fn prepare_system(&self, system: SystemSpec, plan: &Plan) -> io::Result<PreparedBase> {
        if prepared_hosts(&system.hosts).is_empty() {
            return Ok(PreparedBase { system, prepared: None });
        }
        let mut staged = system.clone();
        let databases = self.prepare_databases(&mut staged, plan)?;
        let mut prepared =
            PreparedDisks::of(&staged.hosts, Variant::of(plan), |result| self.run_steps(&staged, plan, result))?;
        prepared.bases = databases;
        Ok(PreparedBase { system, prepared: Some(prepared) })
    }

    pub(super) fn run_steps(&self, system: &SystemSpec, plan: &Plan, result: &Path) -> io::Result<()> {
        let request =
            RunRequest::plain(plan.clone(), system.clone(), Preparation::Make(result.to_owned()), Task::Workload);
        let run = self.run_unjudged(&request, None);
        let run = run.map_err(|error| io::Error::other(format!("the preparation failed: {error}")))?;
        match run.ending {
            Some(Ending::Done) => Ok(()),
            Some(Ending::Unusable(why)) => Err(io::Error::other(run.refusals.excuse(&why).unwrap_or(why))),
            Some(Ending::Broken(why)) => Err(io::Error::other(format!("the preparation failed: {why}"))),
            other => unreachable!("a preparation is done or unusable, not {other:?}"),
        }
    }
}

/// The plan under which a preparation runs.
fn preparation_plan(variant: Variant) -> Plan {
    let mut plan = Plan::empty("", PREPARATION_SEED, Settings::plain());
    (plan.details.date_us, plan.details.revision) = (variant.date_us, plan::REVISION);
    plan
}
