//! A workload in Lua as a [`Scenario`] without hosts. The scenarios of scripts and of programs add theirs.

use std::time::Duration;

use dacapo_core::{Event, Key, ServiceName};
use dacapo_properties::{
    Operation, Property, Scenario, ServiceSpec,
    scenario::{Draw, DrawnWorkload, Mock},
};
use dacapo_service::{invariants::Declarations, lua::LuaWorkload};
use serde_json::Value;

use super::{actions, inspections, invariant::Invariant};
use crate::{basics::intern::intern, entry::simulation::Shape, plans::plan::planned};

/// The requests, faults, mocks and properties of a workload in Lua.
#[derive(Debug, Clone)]
pub struct WorkloadScenario {
    name: &'static str,
    workload: LuaWorkload,
    invariants: Vec<Invariant>,
    /// The hosts that its requests can be sent to, by the names that it uses.
    targets: Vec<ServiceName>,
}

impl WorkloadScenario {
    /// Draws a sample, so that a mistake in the workload is reported before a campaign begins. Its invariants see events
    /// only if it `has_bus`.
    pub fn new(name: &str, workload: LuaWorkload, targets: Vec<ServiceName>, has_bus: bool) -> Result<Self, String> {
        let scenario = Self { name: intern(name), invariants: Invariant::all(&workload, has_bus), workload, targets };
        planned::check(&scenario.planned())?;
        let sample = scenario.draw(1, Shape { customers: 2, operations: 20, lasting: Duration::from_secs(10) })?;
        inspections(&scenario.workload, &sample.operations, &scenario.targets())?;
        Ok(scenario)
    }

    /// The workload's script.
    pub const fn script(&self) -> &LuaWorkload {
        &self.workload
    }

    fn draw(&self, seed: u64, shape: Shape) -> Result<DrawnWorkload, String> {
        actions::draw(&self.workload, seed, shape, &self.targets())
    }

    fn targets(&self) -> Vec<&ServiceName> {
        self.targets.iter().collect()
    }
}

/// The error message for a workload's function that fails only for some seeds.
fn failure_of(function: &str, why: &str) -> String {
    format!("the function of {function} fails for this seed: {why}; correct the workload")
}

impl Scenario for WorkloadScenario {
    fn name(&self) -> &'static str {
        self.name
    }

    fn describe(&self) -> &'static str {
        "a workload in Lua"
    }

    fn services(&self) -> Vec<ServiceSpec> {
        Vec::new()
    }

    fn mock(&self, outside: &ServiceName) -> Option<Mock> {
        let outside = self.workload.outsides().into_iter().find(|name| name == outside)?;
        let workload = self.workload.for_one_run();
        Some(Box::new(move |request| workload.respond(&outside, request)))
    }

    fn workload(
        &self,
        draw: &mut dyn Draw,
        customers: u32,
        operations: usize,
        duration_us: u64,
    ) -> Result<DrawnWorkload, String> {
        let shape = Shape { customers, operations, lasting: Duration::from_micros(duration_us) };
        self.draw(draw.below(1 << 53), shape).map_err(|why| failure_of(self.workload.source_of_requests(), &why))
    }

    fn inspections(&self, operations: &[Operation], _: u64) -> Result<Vec<Operation>, String> {
        inspections(&self.workload, operations, &self.targets()).map_err(|why| failure_of("bus:inspect", &why))
    }

    fn declarations(&self) -> Declarations {
        self.workload.declarations()
    }

    fn judges_of_responses(&self) -> Vec<Box<dyn Fn() -> Box<dyn Property> + '_>> {
        let judges = self.invariants.iter().filter(|invariant| invariant.sees_responses(&self.workload));
        judges.map(|it| Box::new(|| it.property(&self.workload)) as Box<dyn Fn() -> _>).collect()
    }

    fn properties(&self) -> Vec<Box<dyn Property>> {
        Invariant::properties(&self.invariants, &self.workload)
    }

    fn planned(&self) -> Vec<Value> {
        self.workload.faults()
    }

    fn situations(&self) -> Vec<&'static str> {
        self.workload.situations().iter().map(|name| intern(name)).collect()
    }

    fn action_paths(&self) -> Vec<String> {
        self.workload.action_paths()
    }

    fn untested(&self) -> Vec<String> {
        self.workload.untested()
    }

    fn event_words(&self, event: &Event, _: &[&Event]) -> Option<String> {
        self.workload.event_words(event)
    }

    fn state_words(&self, key: &Key, events: &[&Event]) -> Option<String> {
        self.workload.state_words(key, events)
    }
}
