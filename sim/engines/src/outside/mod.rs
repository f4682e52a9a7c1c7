//! External services (*outsides*) in a run: the couriers that call them, and the mocks that respond.
//!
//! Engines know nothing of them. To an engine, a courier is a service like any other. The simulated external services learn
//! from the trace's records which faults are active.

mod transport;

use std::{collections::BTreeSet, sync::Arc};

use dacapo_core::{Event, EventType, Key, ServiceName, call, trace::Record};
use dacapo_harness::{plans::plan::Plan, runs::run::RunOptions};
use dacapo_properties::{
    Operation, Property, Scenario, ServiceSpec,
    scenario::{Draw, DrawnWorkload, Mock},
};
use dacapo_service::{
    InstanceConfig, Machine,
    outside::{Courier, courier_name},
};

use self::transport::{Outsides, SimulatedTransport};

/// Each pair of a service and an external service that it calls.
pub fn calls(services: &[ServiceSpec]) -> Vec<(ServiceName, ServiceName)> {
    let calls = services.iter().flat_map(|spec| spec.sample().outsides().into_iter().map(|it| (spec.name.clone(), it)));
    calls.collect::<BTreeSet<_>>().into_iter().collect()
}

/// Says which line to add, if one of these services has not stated a key lifetime.
pub fn key_lifetime_missing(services: &[ServiceSpec]) -> Option<String> {
    services.iter().find_map(|spec| {
        let sample = spec.sample();
        let outside = sample.outsides().into_iter().find(|outside| sample.key_lifetime(outside).is_none())?;
        Some(format!("in {}, {}", spec.name, call::key_lifetime_missing(outside.as_str())))
    })
}

/// The services and their couriers. The couriers reach nothing until the scenario becomes a `ConnectedScenario`.
pub fn with_couriers(services: Vec<ServiceSpec>, calls: &[(ServiceName, ServiceName)]) -> Vec<ServiceSpec> {
    connect(services, calls, None)
}

/// The properties that judge these calls.
pub fn properties(calls: &[(ServiceName, ServiceName)]) -> Vec<Box<dyn Property>> {
    if calls.is_empty() {
        return Vec::new();
    }
    dacapo_harness::runs::outside::properties()
}

/// Adds a courier for each pair in `calls`, or replaces the one that is there. In a run, the couriers reach the outsides `to`.
fn connect(
    mut services: Vec<ServiceSpec>,
    calls: &[(ServiceName, ServiceName)],
    to: Option<&Outsides>,
) -> Vec<ServiceSpec> {
    let outsides = to.cloned().unwrap_or_else(Outsides::none);
    for (service, outside) in calls.iter().cloned() {
        let name = courier_name(&service, &outside).unwrap_or_else(|error| panic!("{error}"));
        let caller = services.iter().find(|spec| spec.name == service);
        let instances = caller.map_or(1, |spec| spec.instances);
        let transport = SimulatedTransport::new(outsides.clone(), service.clone(), outside.clone());
        // A sample is costly, and only the couriers of a run need it.
        let sample = to.and(caller).map(ServiceSpec::sample);
        // No campaign starts without one, but a saved plan runs.
        let key_lifetime = sample.as_ref().and_then(|sample| sample.key_lifetime(&outside)).or(Some(call::FOR_EVER));
        let holds_unauthorized = sample.as_ref().is_none_or(|sample| sample.holds_unauthorized(&outside));
        let header_names = sample.map_or_default(|sample| sample.header_names(&outside));
        let make = move |config: InstanceConfig| -> Box<dyn Machine> {
            let courier = Courier::new(&service, &outside, transport.clone(), config)
                .with_key_lifetime(key_lifetime)
                .holding_unauthorized(holds_unauthorized)
                .with_header_names(header_names.clone());
            Box::new(courier)
        };
        services.retain(|spec| spec.name != name);
        services.push(ServiceSpec { name, instances, make: Arc::new(make) });
    }
    services
}

/// A scenario whose couriers reach the outsides of one run.
pub(crate) struct ConnectedScenario<'a> {
    scenario: &'a dyn Scenario,
    outsides: Outsides,
}

impl<'a> ConnectedScenario<'a> {
    /// Returns the connected scenario, and the options that its run needs. `None` if the scenario makes no calls.
    pub(crate) fn of(scenario: &'a dyn Scenario, plan: &'a Plan, options: &RunOptions) -> Option<(Self, RunOptions)> {
        if scenario.calls().is_empty() {
            return None;
        }
        let outsides = Outsides::of(scenario, plan, options.branch);
        let (watching, other_tap) = (outsides.clone(), options.tap.clone());
        let tap = move |record: &Record| {
            watching.observe(record);
            if let Some(tap) = &other_tap {
                tap(record);
            }
        };
        Some((Self { scenario, outsides }, RunOptions { tap: Some(Arc::new(tap)), ..options.clone() }))
    }
}

#[warn(clippy::missing_trait_methods, reason = "a default would hide what the scenario says")]
impl Scenario for ConnectedScenario<'_> {
    fn services(&self) -> Vec<ServiceSpec> {
        connect(self.scenario.services(), &self.calls(), Some(&self.outsides))
    }

    dacapo_properties::unchanged! {
        name() -> &'static str;
        describe() -> &'static str;
        cast() -> Vec<(ServiceName, usize)>;
        clients() -> Vec<ServiceName>;
        personal_fields() -> Vec<dacapo_core::personal::Rule>;
        spared() -> Vec<ServiceName>;
        declarations() -> dacapo_service::invariants::Declarations;
        has_programs_on_bus() -> bool;
        calls() -> Vec<(ServiceName, ServiceName)>;
        mock(outside: &ServiceName) -> Option<Mock>;
        workload(draw: &mut dyn Draw, customers: u32, count: usize, lasting_us: u64) -> Result<DrawnWorkload, String>;
        inspections(operations: &[Operation], first_id: u64) -> Result<Vec<Operation>, String>;
        may_be_skipped() -> Vec<(ServiceName, EventType)>;
        leads_everywhere() -> bool;
        properties() -> Vec<Box<dyn Property>>;
        situations() -> Vec<&'static str>;
        planned() -> Vec<serde_json::Value>;
        former_releases() -> Vec<ServiceSpec>;
        past() -> Option<Arc<dacapo_core::store::Commit>>;
        action_paths() -> Vec<String>;
        untested() -> Vec<String>;
        judges_of_responses() -> Vec<Box<dyn Fn() -> Box<dyn Property> + '_>>;
        event_words(event: &Event, together: &[&Event]) -> Option<String>;
        state_words(key: &Key, events: &[&Event]) -> Option<String>;
    }
}
