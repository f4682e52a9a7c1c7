//! Scenarios: services, their workload and their properties.

use std::sync::Arc;

use dacapo_core::{Event, InstanceName, Key, ServiceName, call::CallRequest, store::Commit};
use dacapo_service::{
    HandlerFault, Instance, InstanceConfig, Machine, Service, invariants::Declarations, outside::MockResponse,
};

pub use crate::operation::Operation;
use crate::property::Property;

/// A service of a scenario.
#[derive(Clone)]
pub struct ServiceSpec {
    /// Its name.
    pub name: ServiceName,
    /// How many instances a standard run has.
    pub instances: usize,
    /// Creates an instance.
    pub make: Arc<dyn Fn(InstanceConfig) -> Box<dyn Machine> + Send + Sync>,
}

impl ServiceSpec {
    /// This service, with this number of instances.
    pub fn of<S: Service>(service: S, instances: usize) -> Self {
        let name = service.name();
        let make = move |config: InstanceConfig| Instance::boxed(service.clone(), config);
        Self { name, instances, make: Arc::new(make) }
    }

    /// An instance that is never started. It is only asked for its routes, timers and external services.
    pub fn sample(&self) -> Box<dyn Machine> {
        (self.make)(InstanceConfig::new(InstanceName::of("asked"), 1))
    }

    /// Adds a custom fault: `fails` gets an event and the number of the attempt, and returns why handling it fails, if it does.
    #[must_use]
    pub fn failing(self, fails: impl Fn(&Event, u32) -> Option<String> + Clone + Send + Sync + 'static) -> Self {
        let make = self.make;
        let make = move |config: InstanceConfig| {
            let (fails, drawn) = (fails.clone(), config.handler_faults.clone());
            let faults = move |event: &Event, attempt: u32| {
                fails(event, attempt).map(HandlerFault::Fail).or_else(|| drawn.as_ref()?(event, attempt))
            };
            make(InstanceConfig { handler_faults: Some(Arc::new(faults)), ..config })
        };
        Self { make: Arc::new(make), ..self }
    }
}

/// The mock of an external service in one run.
pub type Mock = Box<dyn FnMut(&CallRequest) -> MockResponse + Send>;

/// A source of randomness for workloads.
pub trait Draw {
    /// Draws uniformly from `0..n`.
    fn below(&mut self, n: u64) -> u64;
}

impl dyn Draw + '_ {
    /// One of these.
    ///
    /// # Panics
    /// When there is none.
    pub fn pick<'a, T>(&mut self, choices: &'a [T]) -> &'a T {
        &choices[self.below(choices.len() as u64) as usize]
    }

    /// True with a probability of `percent` in a hundred.
    pub fn chance(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }
}

/// The operations of a run, and their actions.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct DrawnWorkload {
    pub operations: Vec<Operation>,
    /// For each operation: the number of its action in the list, from 1; or 0. It is empty without actions.
    pub actions: Vec<u16>,
}

/// Operations that are of no action.
impl From<Vec<Operation>> for DrawnWorkload {
    fn from(operations: Vec<Operation>) -> Self {
        Self { operations, actions: Vec::new() }
    }
}

/// What a run is made of.
pub trait Scenario: Send + Sync {
    /// Its name on the command line.
    fn name(&self) -> &'static str;
    /// One line for people.
    fn describe(&self) -> &'static str;
    /// Its services.
    fn services(&self) -> Vec<ServiceSpec>;
    /// The hosts that operations and faults of a plan may name: each service with its number of instances. A scenario with
    /// hosts that are not services on the bus names them here.
    fn cast(&self) -> Vec<(ServiceName, usize)> {
        self.services().into_iter().map(|spec| (spec.name, spec.instances)).collect()
    }
    /// Pairs of a service and an external service that it calls. Their couriers are among the [services](Self::services).
    fn calls(&self) -> Vec<(ServiceName, ServiceName)> {
        Vec::new()
    }
    /// The mock of an external service, in its state at the beginning of a run.
    fn mock(&self, _outside: &ServiceName) -> Option<Mock> {
        None
    }
    /// Draws what customers do: about `operations` of them over `duration_us`, by `customers` customers. An error is a
    /// mistake in a script.
    fn workload(
        &self,
        draw: &mut dyn Draw,
        customers: u32,
        operations: usize,
        duration_us: u64,
    ) -> Result<DrawnWorkload, String>;
    /// The requests that are sent at the end, when all faults are over and all work is done, so that properties can compare
    /// read models with the log. Their ids begin at `first_id`.
    fn inspections(&self, operations: &[Operation], first_id: u64) -> Result<Vec<Operation>, String>;
    /// The types that an administrator may skip: the service's handler does nothing with them, so the service keeps its
    /// promises without having handled them.
    fn may_be_skipped(&self) -> Vec<(ServiceName, dacapo_core::EventType)> {
        Vec::new()
    }
    /// Whether a campaign has proved nothing if it misses a mark that it could reach. Return true only if this scenario is
    /// known to reach every mark.
    fn leads_everywhere(&self) -> bool {
        false
    }

    /// Personal fields that its services do not declare. The administrator does, in a run with a forgetting.
    fn personal_fields(&self) -> Vec<dacapo_core::personal::Rule> {
        Vec::new()
    }
    /// Situations that a campaign must meet, as the scenario's own properties count them
    /// ([`Property::sometimes`]).
    fn situations(&self) -> Vec<&'static str> {
        Vec::new()
    }
    /// Faults that every plan has besides those that are drawn, as `dacapo_harness::plans::plan::planned::read` reads them.
    fn planned(&self) -> Vec<serde_json::Value> {
        Vec::new()
    }
    /// For some of its services, the release before the present one. A run with a rolling update begins with these.
    fn former_releases(&self) -> Vec<ServiceSpec> {
        Vec::new()
    }
    /// What the store holds when a run begins, as one commit of term 1.
    fn past(&self) -> Option<Arc<Commit>> {
        None
    }
    /// Types of events and paths that the workload leaves out or misses on purpose, so that a campaign passes without
    /// them. A `*` at the end matches any suffix.
    fn untested(&self) -> Vec<String> {
        Vec::new()
    }
    /// The path of each action, if its workload is a list of them.
    fn action_paths(&self) -> Vec<String> {
        Vec::new()
    }
    /// Those of its programs that are clients: they bring the operations, and end when those are done.
    fn clients(&self) -> Vec<ServiceName> {
        Vec::new()
    }
    /// Those of its programs that no drawn fault names.
    fn spared(&self) -> Vec<ServiceName> {
        Vec::new()
    }
    /// Whether its hosts are programs, with a real bus among them.
    fn has_programs_on_bus(&self) -> bool {
        false
    }
    /// An event in the words of the domain, such as `ada paid ben 30.50`, for the story of a failure. `together` are the
    /// events that were decided with it.
    fn event_words(&self, event: &Event, together: &[&Event]) -> Option<String> {
        let _ = (event, together);
        None
    }
    /// Describes the state that these events give their key, such as `ada had 17.00`. They are all its events, oldest first.
    fn state_words(&self, key: &Key, events: &[&Event]) -> Option<String> {
        let _ = (key, events);
        None
    }
    /// Its workflows and invariants, for one run.
    fn declarations(&self) -> Declarations {
        Declarations::default()
    }
    /// A factory for each of its properties that sees responses, and that may be run on a hypothetical run.
    fn judges_of_responses(&self) -> Vec<Box<dyn Fn() -> Box<dyn Property> + '_>> {
        Vec::new()
    }
    /// The scenario's own properties, besides those of the bus.
    fn properties(&self) -> Vec<Box<dyn Property>>;
}

/// Implements these methods of [`Scenario`] by calling them on the field `scenario`.
#[macro_export]
macro_rules! unchanged {
    ($($method:ident($($argument:ident: $type:ty),*) -> $result:ty;)*) => {$(
        fn $method(&self, $($argument: $type),*) -> $result {
            self.scenario.$method($($argument),*)
        }
    )*};
}
