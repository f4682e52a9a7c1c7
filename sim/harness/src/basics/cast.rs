//! The names of the hosts in a run.

pub mod simulator;

use std::collections::BTreeMap;

use dacapo_core::{NodeName, ServiceName};
use dacapo_properties::{Scenario, ServiceSpec};
use dacapo_service::Route;

/// The hosts of a run, without the extra instances that faults bring.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cast {
    /// Each service with the number of its permanent instances, in the scenario's order.
    pub services: Vec<(ServiceName, usize)>,
    /// The number of customers. They are numbered from 0.
    pub customers: u32,
}

/// The host of the bus.
pub fn bus() -> NodeName {
    NodeName::of("bus")
}

/// The host of a service's n-th instance, from 0.
pub fn instance(service: &ServiceName, n: usize) -> NodeName {
    NodeName::of(format!("{service}-{n}"))
}

/// The host of a customer.
pub fn customer(n: u32) -> NodeName {
    NodeName::of(format!("customer-{n}"))
}

/// The host of the simulated administrator, who acts after all faults have healed.
pub fn administrator() -> NodeName {
    NodeName::of("administrator")
}

/// The host of the stranger, an unauthorised client that takes part only if the bus requires tokens.
pub fn stranger() -> NodeName {
    NodeName::of("stranger")
}

/// The host of the simulated operator, who acts when the plan asks for a backup or the disk is full.
pub fn operator() -> NodeName {
    NodeName::of("operator")
}

impl Cast {
    /// The cast of a scenario.
    pub fn of(scenario: &dyn Scenario, customers: u32) -> Self {
        Self { services: scenario.cast(), customers }
    }

    /// The hosts of all permanent instances.
    pub fn instances(&self) -> Vec<NodeName> {
        self.services.iter().flat_map(|(service, count)| (0..*count).map(move |n| instance(service, n))).collect()
    }

    /// The hosts of all customers.
    pub fn customers(&self) -> Vec<NodeName> {
        (0..self.customers).map(customer).collect()
    }

    /// Every host: the bus, the instances, the customers.
    pub fn hosts(&self) -> Vec<NodeName> {
        let mut hosts = vec![bus()];
        hosts.extend(self.instances());
        hosts.extend(self.customers());
        hosts
    }
}

/// Returns the routes of each service of a scenario. The routes of unmodified programs are not known.
pub(crate) fn routes(scenario: &dyn Scenario) -> BTreeMap<ServiceName, Vec<Route>> {
    let routes = |spec: ServiceSpec| (spec.name.clone(), spec.sample().routes());
    scenario.services().into_iter().map(routes).collect()
}
