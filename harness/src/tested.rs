//! What runs have tested at all. A campaign whose requests reach nothing passes every property.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    EventType, InstanceName, ServiceName,
    trace::{Frame, Record, What},
    wire::ToBus,
};
use dacapo_properties::{Operation, Scenario};
use dacapo_service::{
    InstanceConfig, Route,
    driver::routing::{method_name, resolve},
};
use serde::{Deserialize, Serialize};

use crate::run::Outcome;

/// From so many seeds on, a handler that was never called means something.
pub const SEEDS_FOR_HANDLERS: u64 = 10;

/// Counts which types of events services have handled.
#[derive(Debug, Default)]
pub(crate) struct Handled {
    counts: BTreeMap<ServiceName, BTreeMap<EventType, u64>>,
    /// By position, from 1.
    log: Vec<EventType>,
}

impl Handled {
    pub(crate) fn observe(&mut self, record: &Record) {
        match &record.what {
            What::FrameSent { frame: Frame::ToBus(frame), .. } => {
                if let ToBus::Hello(hello) = &**frame {
                    let counts = self.counts.entry(hello.service.clone()).or_default();
                    for taken in &hello.types {
                        counts.entry(taken.clone()).or_default();
                    }
                }
            }
            What::CommitDurable { commit } | What::Found { commit } => {
                for event in &commit.events {
                    let index = event.position.0.saturating_sub(1) as usize;
                    self.log.truncate(index);
                    self.log.push(event.event_type.clone());
                }
            }
            What::HandlerBegun { service, position, .. } => {
                let handled = self.log.get(position.0.saturating_sub(1) as usize);
                if let Some(count) = handled.and_then(|handled| self.counts.get_mut(service)?.get_mut(handled)) {
                    *count += 1;
                }
            }
            _ => {}
        }
    }

    pub(crate) fn into_counts(self) -> BTreeMap<ServiceName, BTreeMap<EventType, u64>> {
        self.counts
    }
}

/// The routes of a scenario's services.
#[derive(Debug, Default)]
pub struct Routes {
    by_service: BTreeMap<ServiceName, Vec<Route>>,
    /// Services of which each handler is to be called.
    demanding: BTreeSet<ServiceName>,
}

impl Routes {
    /// Asks an instance of each service.
    pub fn of(scenario: &dyn Scenario) -> Self {
        let routes = |spec: dacapo_properties::ServiceSpec| {
            let instance = (spec.make)(InstanceConfig::new(InstanceName::of("asked"), 1));
            (spec.name, instance.routes())
        };
        let by_service: BTreeMap<ServiceName, Vec<Route>> = scenario.services().into_iter().map(routes).collect();
        let demanding = by_service.keys().filter(|service| scenario.demands_every_handler(service)).cloned().collect();
        Self { by_service, demanding }
    }
}

/// What was tested, of one run or many.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tested {
    /// Operations that were answered, refused or skipped.
    pub operations: u64,
    /// Those that succeeded.
    pub succeeded: u64,
    /// How often each handler and route was called.
    pub called: BTreeMap<String, u64>,
    /// Requests for which there is no route.
    pub nowhere: BTreeSet<String>,
}

impl Tested {
    /// What a run has tested.
    pub fn of(routes: &Routes, operations: &[Operation], outcome: &Outcome) -> Self {
        let Outcome {
            operations_succeeded: succeeded, operations_refused: refused, operations_skipped: skipped, ..
        } = *outcome;
        let mut tested = Self { operations: succeeded + refused + skipped, succeeded, ..Self::default() };
        let name =
            |service: &ServiceName, route: &Route| format!("{} {} of {service}", method_name(route.method), route.path);
        for service in &routes.demanding {
            let types = outcome.handled.get(service).into_iter().flatten();
            tested.called.extend(types.map(|(taken, count)| (format!("`{taken}` at {service}"), *count)));
            let routes = routes.by_service.get(service).into_iter().flatten();
            tested.called.extend(routes.map(|route| (name(service, route), 0)));
        }
        for operation in operations {
            let Some(known) = routes.by_service.get(&operation.service) else { continue };
            let (path, query) = operation.path.split_once('?').unwrap_or((&operation.path, ""));
            match resolve(known, Some(operation.method), path, query) {
                Ok((route, _)) => {
                    if let Some(count) = tested.called.get_mut(&name(&operation.service, &route)) {
                        *count += 1;
                    }
                }
                // One of them says it; a workload has thousands.
                Err(_) if tested.nowhere.is_empty() => {
                    let method = method_name(operation.method);
                    tested.nowhere.insert(format!("{} has no route for {method} {path}", operation.service));
                }
                Err(_) => {}
            }
        }
        tested
    }

    /// Adds another run.
    pub fn add(&mut self, other: &Self) {
        self.operations += other.operations;
        self.succeeded += other.succeeded;
        for (name, count) in &other.called {
            *self.called.entry(name.clone()).or_default() += count;
        }
        if self.nowhere.is_empty() {
            self.nowhere.clone_from(&other.nowhere);
        }
    }

    /// What makes a pass of so many seeds worthless, in sentences.
    pub fn missed(&self, seeds: u64) -> Vec<String> {
        let mut missed: Vec<String> = self.nowhere.iter().cloned().collect();
        if self.operations > 0 && self.succeeded == 0 {
            missed.push("no request succeeded".to_owned());
        }
        if seeds >= SEEDS_FOR_HANDLERS {
            let never = self.called.iter().filter(|(_, count)| **count == 0);
            missed.extend(never.map(|(name, _)| format!("{name} was never called")));
        }
        missed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_never_called_counts_from_some_seeds_on() {
        let called = [("GET /a of shop".to_owned(), 0), ("GET /b of shop".to_owned(), 2)].into();
        let tested = Tested { operations: 3, succeeded: 2, called, nowhere: BTreeSet::new() };
        assert_eq!(tested.missed(SEEDS_FOR_HANDLERS), ["GET /a of shop was never called"]);
        assert!(tested.missed(1).is_empty());
        let mut sum = tested.clone();
        sum.add(&Tested { called: [("GET /a of shop".to_owned(), 1)].into(), ..Tested::default() });
        assert!(sum.missed(100).is_empty());
    }

    #[test]
    fn a_campaign_without_a_success_has_tested_nothing() {
        let tested = Tested { operations: 3, ..Tested::default() };
        assert_eq!(tested.missed(1), ["no request succeeded"]);
        assert!(Tested::default().missed(1).is_empty(), "a plan may have lost all of its operations");
        let nowhere = BTreeSet::from(["shop has no route for POST /shelfs/a".to_owned()]);
        let tested = Tested { operations: 3, succeeded: 2, nowhere, ..Tested::default() };
        assert_eq!(tested.missed(1), ["shop has no route for POST /shelfs/a"]);
    }
}
