//! A simulation as a [`Scenario`], which is what an engine takes.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::{Event, Key, ServiceName};
use dacapo_engines::outside;
use dacapo_harness::{entry::simulation::Definition, plans::plan::requests::INSPECTIONS_FROM};
use dacapo_properties::{
    Operation, Property, Scenario, ServiceSpec, handlers,
    scenario::{Draw, DrawnWorkload, Mock},
};
use dacapo_service::invariants::Declarations;

/// For each external service, a function that creates its mock for one run.
pub(super) type MockFactories = BTreeMap<ServiceName, Arc<dyn Fn() -> Mock + Send + Sync>>;

type EventWords = Arc<dyn Fn(&Event) -> Option<String> + Send + Sync>;
type StateWords = Arc<dyn Fn(&Key, &[&Event]) -> Option<String> + Send + Sync>;

/// The test's functions that describe events and states in the words of its domain, for stories.
#[derive(Clone, Default)]
pub(super) struct Words {
    pub(super) event: Option<EventWords>,
    pub(super) state: Option<StateWords>,
}

/// The parts of a simulation that a run is made of.
#[derive(Clone)]
pub(super) struct ComposedScenario {
    pub(super) definition: Definition,
    pub(super) services: Vec<ServiceSpec>,
    pub(super) previous_releases: Vec<ServiceSpec>,
    pub(super) untested: Vec<String>,
    pub(super) words: Words,
    pub(super) calls: Vec<(ServiceName, ServiceName)>,
    pub(super) mocks: MockFactories,
    pub(super) has_timers: bool,
    pub(super) has_read_models: bool,
}

impl Scenario for ComposedScenario {
    fn name(&self) -> &'static str {
        self.definition.name
    }

    fn describe(&self) -> &'static str {
        "the services of a test"
    }

    fn services(&self) -> Vec<ServiceSpec> {
        outside::with_couriers(self.services.clone(), &self.calls)
    }

    fn calls(&self) -> Vec<(ServiceName, ServiceName)> {
        self.calls.clone()
    }

    fn mock(&self, outside: &ServiceName) -> Option<Mock> {
        self.mocks.get(outside).map(|make| make())
    }

    fn workload(
        &self,
        draw: &mut dyn Draw,
        customers: u32,
        operations: usize,
        duration_us: u64,
    ) -> Result<DrawnWorkload, String> {
        Ok(self.definition.draw_by_action(draw, customers, operations, duration_us))
    }

    fn inspections(&self, operations: &[Operation], first_id: u64) -> Result<Vec<Operation>, String> {
        assert!(first_id <= INSPECTIONS_FROM, "a workload has fewer operations");
        Ok(self.definition.inspect(operations))
    }

    fn former_releases(&self) -> Vec<ServiceSpec> {
        self.previous_releases.clone()
    }

    fn action_paths(&self) -> Vec<String> {
        self.definition.action_paths.clone()
    }

    fn untested(&self) -> Vec<String> {
        self.untested.clone()
    }

    fn event_words(&self, event: &Event, _: &[&Event]) -> Option<String> {
        self.words.event.as_ref()?(event)
    }

    fn state_words(&self, key: &Key, events: &[&Event]) -> Option<String> {
        self.words.state.as_ref()?(key, events)
    }

    fn declarations(&self) -> Declarations {
        self.definition.demands.declarations.clone()
    }

    fn properties(&self) -> Vec<Box<dyn Property>> {
        let of_timers = self.has_timers.then(handlers::of_timers);
        self.definition
            .demands
            .properties()
            .into_iter()
            .chain(self.has_read_models.then(handlers::of_read_models))
            .chain(of_timers)
            .chain(outside::properties(&self.calls))
            .collect()
    }
}
