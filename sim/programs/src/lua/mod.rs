//! Lua workloads for programs: the requests that customers send, and the invariants that must hold.
//!
//! A workload has the same functions as for services in Lua, but no events: invariants see the programs' responses and output.
//! The final reads are the requests that the function given to `bus:inspect` returns.

mod aliases;
#[cfg(test)]
mod tests;

use std::time::Duration;

use dacapo_core::ServiceName;
use dacapo_harness::{
    lua::{Invariant, draw, fails, inspections, intern},
    simulation::{Shape, planned},
};
use dacapo_properties::{
    Operation, Property, Scenario, ServiceSpec,
    scenario::{Draw, DrawnWorkload},
};
use dacapo_service::invariants::Declarations;
use dacapo_service::lua::{LuaSettings, LuaWorkload, Script, ScriptError};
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

/// Programs with a workload in Lua.
#[derive(Debug, Clone)]
pub struct LuaScenario {
    name: &'static str,
    cast: Vec<(ServiceName, usize)>,
    aliases: ServiceAliases,
    workload: LuaWorkload,
    invariants: Vec<Invariant>,
}

impl LuaScenario {
    /// Creates a scenario with this name from these programs and this workload.
    pub fn of(name: &str, programs: &[Program], workload: &Script) -> Result<Self, LuaError> {
        let cast = programs.iter().map(|program| (program.spec.service.clone(), program.spec.instances)).collect();
        let has_clients = programs.iter().any(|program| program.spec.is_client);
        let read = if has_clients { LuaWorkload::beside_clients } else { LuaWorkload::for_programs };
        let workload = read(workload, &LuaSettings::default())?;
        let scenario = Self {
            name: intern(name),
            cast,
            aliases: ServiceAliases::new(programs),
            invariants: Invariant::all(&workload, false),
            workload,
        };
        // Report mistakes in the workload before a campaign begins.
        planned::check(&scenario.planned()).map_err(LuaError::Workload)?;
        let sample = scenario.operations(1, 2, 20, Duration::from_secs(10)).map_err(LuaError::Workload)?;
        scenario.final_reads(&sample.operations).map_err(LuaError::Workload)?;
        Ok(scenario)
    }

    fn names(&self) -> Vec<&ServiceName> {
        self.cast.iter().map(|(name, _)| self.aliases.written(name)).collect()
    }

    fn operations(&self, seed: u64, customers: u32, count: usize, lasting: Duration) -> Result<DrawnWorkload, String> {
        let shape = Shape { customers, operations: count, lasting };
        let mut drawn = draw(&self.workload, seed, shape, &self.names())?;
        drawn.operations = self.aliases.for_plan(drawn.operations);
        Ok(drawn)
    }

    fn final_reads(&self, operations: &[Operation]) -> Result<Vec<Operation>, String> {
        Ok(self.aliases.for_plan(inspections(&self.workload, &self.aliases.for_workload(operations), &self.names())?))
    }
}

impl Scenario for LuaScenario {
    fn name(&self) -> &'static str {
        self.name
    }

    fn describe(&self) -> &'static str {
        "programs with a workload in Lua"
    }

    fn services(&self) -> Vec<ServiceSpec> {
        Vec::new()
    }

    fn cast(&self) -> Vec<(ServiceName, usize)> {
        self.cast.clone()
    }

    fn workload(&self, draw: &mut dyn Draw, customers: u32, operations: usize, duration_us: u64) -> Vec<Operation> {
        self.try_workload(draw, customers, operations, duration_us).unwrap_or_else(|mistake| panic!("{mistake}"))
    }

    fn try_workload(
        &self,
        draw: &mut dyn Draw,
        customers: u32,
        operations: usize,
        duration_us: u64,
    ) -> Result<Vec<Operation>, String> {
        Ok(self.try_workload_by_action(draw, customers, operations, duration_us)?.operations)
    }

    fn try_workload_by_action(
        &self,
        draw: &mut dyn Draw,
        customers: u32,
        operations: usize,
        duration_us: u64,
    ) -> Result<DrawnWorkload, String> {
        let drawn = self.operations(draw.below(1 << 53), customers, operations, Duration::from_micros(duration_us));
        drawn.map_err(|why| fails(self.workload.source_of_requests(), &why))
    }

    fn inspections(&self, operations: &[Operation], first_id: u64) -> Vec<Operation> {
        self.try_inspections(operations, first_id).unwrap_or_else(|mistake| panic!("{mistake}"))
    }

    fn try_inspections(&self, operations: &[Operation], _: u64) -> Result<Vec<Operation>, String> {
        self.final_reads(operations).map_err(|why| fails("bus:inspect", &why))
    }

    fn declarations(&self) -> Declarations {
        self.workload.declarations()
    }

    fn properties(&self) -> Vec<Box<dyn Property>> {
        let properties = Invariant::properties(&self.invariants, &self.workload).into_iter();
        properties.map(|property| self.aliases.wrap(property)).collect()
    }

    fn action_paths(&self) -> Vec<String> {
        self.workload.action_paths()
    }

    fn untested(&self) -> Vec<String> {
        self.workload.untested()
    }

    fn planned(&self) -> Vec<Value> {
        self.workload.faults()
    }

    fn situations(&self) -> Vec<&'static str> {
        self.workload.situations().iter().map(|name| intern(name)).collect()
    }
}
