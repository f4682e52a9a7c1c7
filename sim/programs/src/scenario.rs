//! The scenario of programs that are named at the command line: with clients, a workload, or both.

use dacapo_core::{Event, Key, ServiceName};
use dacapo_harness::{basics::intern::intern, runs::outside};
use dacapo_properties::{
    Operation, Property, Scenario, ServiceSpec,
    scenario::{Draw, DrawnWorkload},
};
use dacapo_service::invariants::Declarations;
use serde_json::Value;

use crate::{
    checkers::Checker,
    program::{self, Program},
    warning::{NoWarning, Warning},
};

/// The scenario of programs that are named at the command line. Tests use [`Simulation`](crate::Simulation).
#[doc(hidden)]
pub struct ProgramScenario {
    name: &'static str,
    programs: Vec<Program>,
    checkers: Vec<Checker>,
    forbidden: Vec<Warning>,
    workload: Option<Box<dyn Scenario>>,
    hosted: Vec<ServiceSpec>,
}

impl ProgramScenario {
    /// `workload` supplies the requests of customers, and properties of its own. Any of its services that are hosted here must
    /// be among `programs`.
    pub fn of(name: &str, programs: &[Program], checkers: &[Checker], workload: Option<Box<dyn Scenario>>) -> Self {
        Self {
            name: intern(name),
            programs: programs.to_vec(),
            checkers: checkers.to_vec(),
            forbidden: Vec::new(),
            workload,
            hosted: Vec::new(),
        }
    }

    /// Declares which of the programs run Dacapo services, whose routes are known.
    #[must_use]
    pub fn hosting(self, hosted: Vec<ServiceSpec>) -> Self {
        Self { hosted, ..self }
    }

    /// Turns these warnings into violations.
    #[must_use]
    pub fn forbidding(self, forbidden: Vec<Warning>) -> Self {
        Self { forbidden, ..self }
    }

    fn list_from_workload<T>(&self, part: impl FnOnce(&dyn Scenario) -> Vec<T>) -> Vec<T> {
        self.workload.as_deref().map_or_default(part)
    }
}

impl Scenario for ProgramScenario {
    fn name(&self) -> &'static str {
        self.name
    }

    fn describe(&self) -> &'static str {
        self.workload.as_ref().map_or("programs with clients", |workload| workload.describe())
    }

    fn services(&self) -> Vec<ServiceSpec> {
        self.hosted.clone()
    }

    fn cast(&self) -> Vec<(ServiceName, usize)> {
        program::cast_of(&self.programs)
    }

    /// Assumes that any program may call any mock, since only a run shows which does.
    fn calls(&self) -> Vec<(ServiceName, ServiceName)> {
        let mocks = program::names_where(&self.programs, |it| it.mock.is_some());
        let mut calls = Vec::new();
        for caller in program::names_where(&self.programs, |it| it.mock.is_none() && !it.is_bus && !it.is_client) {
            calls.extend(mocks.iter().map(|mock| (caller.clone(), mock.clone())));
        }
        calls
    }

    fn has_programs_on_bus(&self) -> bool {
        program::has_bus(&self.programs)
    }

    fn event_words(&self, event: &Event, together: &[&Event]) -> Option<String> {
        self.workload.as_ref()?.event_words(event, together)
    }

    fn state_words(&self, key: &Key, events: &[&Event]) -> Option<String> {
        self.workload.as_ref()?.state_words(key, events)
    }

    fn clients(&self) -> Vec<ServiceName> {
        program::names_where(&self.programs, |it| it.is_client)
    }

    fn spared(&self) -> Vec<ServiceName> {
        program::names_where(&self.programs, |it| it.is_spared)
    }

    fn workload(
        &self,
        draw: &mut dyn Draw,
        customers: u32,
        operations: usize,
        duration_us: u64,
    ) -> Result<DrawnWorkload, String> {
        let Some(workload) = &self.workload else { return Ok(DrawnWorkload::default()) };
        workload.workload(draw, customers, operations, duration_us)
    }

    fn inspections(&self, operations: &[Operation], first_id: u64) -> Result<Vec<Operation>, String> {
        self.workload.as_ref().map_or(Ok(Vec::new()), |it| it.inspections(operations, first_id))
    }

    fn declarations(&self) -> Declarations {
        self.workload.as_deref().map_or_default(Scenario::declarations)
    }

    fn judges_of_responses(&self) -> Vec<Box<dyn Fn() -> Box<dyn Property> + '_>> {
        self.workload.as_deref().map_or_default(Scenario::judges_of_responses)
    }

    fn properties(&self) -> Vec<Box<dyn Property>> {
        let mut properties = self.list_from_workload(|it| it.properties());
        if !self.calls().is_empty() {
            properties.extend(outside::properties());
        }
        properties.extend(self.checkers.iter().map(|checker| checker.property()));
        properties.extend(self.forbidden.iter().map(|it| Box::new(NoWarning(*it)) as Box<dyn Property>));
        properties
    }

    fn action_paths(&self) -> Vec<String> {
        self.list_from_workload(|it| it.action_paths())
    }

    fn untested(&self) -> Vec<String> {
        self.list_from_workload(|it| it.untested())
    }

    fn planned(&self) -> Vec<Value> {
        self.list_from_workload(|it| it.planned())
    }

    fn situations(&self) -> Vec<&'static str> {
        self.list_from_workload(|it| it.situations())
    }
}
