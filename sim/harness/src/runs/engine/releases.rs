//! Rolling updates, for all engines: which release a host runs, and what is left to give up afterwards.
//!
//! The hosts of an update share its time equally. Each is down for the first quarter of its turn.

use dacapo_core::{
    EventType, NodeName, Now, ServiceName, Timestamp, WallTime,
    wire::{Hello, ToBus},
};
use dacapo_properties::{Scenario, ServiceSpec, releases::of_former_release};
use dacapo_service::{Input, InstanceConfig, Machine, Output, read_model::DataDirectory};

use super::forgettings::Persons;
use crate::{
    plans::{
        fault::Trigger,
        plan::{
            Plan,
            releases::{turns, updates},
        },
    },
    runs::liveness::LogProgress,
};

/// Creates the instances of a run, each of the release that its host runs at the time.
#[derive(Clone, Default)]
pub struct Releases {
    previous: Vec<ServiceSpec>,
    /// Each host that begins with a previous release, and the time at which its turn to be updated begins.
    until_us: Vec<(NodeName, u64)>,
    /// The files of read models outlast crashes and updates, and end with the run.
    data: DataDirectory,
    /// Whether any rule is declared. Rules can ask for the time that a route saw, so that must be recorded.
    has_rules: bool,
    forgets_persons: bool,
}

impl Releases {
    /// Has previous releases only if the plan has a rolling update.
    pub fn of(scenario: &dyn Scenario, plan: &Plan) -> Self {
        let mut until_us = Vec::new();
        for (fault, hosts) in updates(plan) {
            let Trigger::At { us } = fault.trigger else { continue };
            until_us.extend(turns(hosts, us, fault.duration_us).map(|(host, down)| (host.clone(), down.start)));
        }
        Self {
            previous: if until_us.is_empty() { Vec::new() } else { scenario.former_releases() },
            until_us,
            forgets_persons: plan.forgets_persons(),
            has_rules: scenario.declarations().rules().next().is_some(),
            ..Self::default()
        }
    }

    /// Creates an instance of the release that its host runs at `now_us`.
    pub fn make(&self, present: &ServiceSpec, config: InstanceConfig, now_us: u64) -> Box<dyn Machine> {
        let is_old =
            self.until_us.iter().any(|(host, until_us)| host.as_str() == config.name.as_str() && now_us < *until_us);
        let mut machine = match self.previous.iter().find(|former| is_old && former.name == present.name) {
            Some(former) => {
                (former.make)(InstanceConfig { incarnation: of_former_release(config.incarnation), ..config })
            }
            None => (present.make)(config),
        };
        machine.keep_data_in(&self.data);
        if self.has_rules {
            machine.record_times();
        }
        if self.forgets_persons {
            machine.record_forgettings();
        }
        machine
    }

    /// The progress of an empty log, which knows what the administrator has to do after the update.
    pub fn progress(&self, scenario: &dyn Scenario) -> LogProgress {
        let mut progress = LogProgress::new(scenario.may_be_skipped()).giving_up(self.obsolete(scenario));
        progress.persons = self.forgets_persons.then(|| Persons::new(scenario.personal_fields()));
        // If an update takes `retry_parked` away, the bus no longer retries that service's parked lanes by itself.
        for former in self.previous.iter().filter(|former| retries_parked(former)) {
            if !scenario.services().iter().any(|present| present.name == former.name && retries_parked(present)) {
                progress.stop_probing.insert(former.name.clone());
            }
        }
        progress
    }

    /// The types that only a previous release takes. A type that the service itself moves away from needs no administrator.
    pub(crate) fn obsolete(&self, scenario: &dyn Scenario) -> Vec<(ServiceName, EventType)> {
        let mut obsolete = Vec::new();
        for former in &self.previous {
            let hello = scenario.services().iter().find(|it| it.name == former.name).and_then(hello_of);
            let (types, moves) = hello.map_or_default(|hello| (hello.types, hello.moves));
            let replaced: Vec<EventType> = moves.into_iter().map(|it| it.old).collect();
            let dropped = types_of(former).into_iter().filter(|it| !types.contains(it) && !replaced.contains(it));
            obsolete.extend(dropped.map(|event_type| (former.name.clone(), event_type)));
        }
        obsolete
    }
}

/// What a release declares in its `hello`.
fn types_of(release: &ServiceSpec) -> Vec<EventType> {
    hello_of(release).map_or_default(|hello| hello.types)
}

fn retries_parked(release: &ServiceSpec) -> bool {
    hello_of(release).is_some_and(|hello| hello.capabilities.retry_parked)
}

fn hello_of(release: &ServiceSpec) -> Option<Hello> {
    let mut machine = release.sample();
    for input in [Input::Started, Input::Connected] {
        machine.handle_input(Now { monotonic: Timestamp::ZERO, wall: WallTime(0) }, input);
        while let Some(output) = machine.poll_output() {
            if let Output::Send(ToBus::Hello(hello)) = output {
                return Some(hello);
            }
        }
    }
    None
}
