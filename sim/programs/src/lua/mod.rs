//! Lua workloads for programs: the requests that customers send, and the invariants that must hold.
//!
//! A workload has the same functions as for services in Lua, but no events: invariants see the programs' responses and output.
//! The final reads are the requests that the function given to `bus:inspect` returns.

mod aliases;
#[cfg(test)]
mod tests;

use dacapo_core::ServiceName;
use dacapo_harness::entry::lua::WorkloadScenario;
use dacapo_properties::{
    Operation, Property, Scenario, ServiceSpec,
    scenario::{Draw, DrawnWorkload},
};
use dacapo_service::{
    invariants::Declarations,
    lua::{LuaSettings, LuaWorkload, Script, ScriptError},
};
use serde_json::Value;

use self::aliases::ServiceAliases;
use crate::program::Program;

/// Why a workload cannot be turned into a scenario.
#[derive(Debug, thiserror::Error)]
pub enum LuaError {
    /// The script cannot be used.
    #[error(transparent)]
    Script(#[from] ScriptError),
    /// What the script returns cannot be used.
    #[error("{0}; correct the workload")]
    Workload(String),
}

/// Programs with a workload in Lua, which may call them by the names that their compose file has.
#[derive(Debug, Clone)]
pub struct AliasedWorkload {
    scenario: WorkloadScenario,
    cast: Vec<(ServiceName, usize)>,
    aliases: ServiceAliases,
}

impl AliasedWorkload {
    /// Creates a scenario with this name from these programs and this workload.
    pub fn of(name: &str, programs: &[Program], workload: &Script) -> Result<Self, LuaError> {
        let cast: Vec<_> = programs.iter().map(|it| (it.spec.service.clone(), it.spec.instances)).collect();
        let has_clients = programs.iter().any(|program| program.spec.is_client);
        let read = if has_clients { LuaWorkload::beside_clients } else { LuaWorkload::for_programs };
        let (workload, aliases) = (read(workload, &LuaSettings::default())?, ServiceAliases::new(programs));
        let targets = cast.iter().map(|(name, _)| aliases.written(name).clone()).collect();
        let scenario = WorkloadScenario::new(name, workload, targets, false).map_err(LuaError::Workload)?;
        Ok(Self { scenario, cast, aliases })
    }
}

impl Scenario for AliasedWorkload {
    fn describe(&self) -> &'static str {
        "programs with a workload in Lua"
    }

    fn cast(&self) -> Vec<(ServiceName, usize)> {
        self.cast.clone()
    }

    fn workload(
        &self,
        draw: &mut dyn Draw,
        customers: u32,
        count: usize,
        lasting_us: u64,
    ) -> Result<DrawnWorkload, String> {
        let mut drawn = self.scenario.workload(draw, customers, count, lasting_us)?;
        drawn.operations = self.aliases.for_plan(drawn.operations);
        Ok(drawn)
    }

    fn inspections(&self, operations: &[Operation], first_id: u64) -> Result<Vec<Operation>, String> {
        Ok(self.aliases.for_plan(self.scenario.inspections(&self.aliases.for_workload(operations), first_id)?))
    }

    fn properties(&self) -> Vec<Box<dyn Property>> {
        self.scenario.properties().into_iter().map(|property| self.aliases.wrap(property)).collect()
    }

    dacapo_properties::unchanged! {
        name() -> &'static str;
        services() -> Vec<ServiceSpec>;
        declarations() -> Declarations;
        action_paths() -> Vec<String>;
        untested() -> Vec<String>;
        planned() -> Vec<Value>;
        situations() -> Vec<&'static str>;
    }
}
