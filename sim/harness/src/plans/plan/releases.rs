//! The rolling updates of a plan: which hosts they replace, and when.

use dacapo_core::NodeName;
use dacapo_properties::Scenario;

use super::{Plan, PlanError};
use crate::{
    basics::cast::Cast,
    plans::fault::{Family, Fault, Harm, Trigger},
};

/// The time range in which each host is down during an update.
pub(crate) fn turns(
    hosts: &[NodeName],
    begun_us: u64,
    duration_us: u64,
) -> impl Iterator<Item = (&NodeName, std::ops::Range<u64>)> {
    let turn_us = duration_us / hosts.len().max(1) as u64;
    (0..).zip(hosts).map(move |(n, host)| (host, begun_us + n * turn_us..begun_us + n * turn_us + turn_us / 4))
}

/// Reduces a drawn plan to at most one update, which covers the services that have a former release.
pub(crate) fn fit(plan: &mut Plan, scenario: &dyn Scenario) {
    if plan.mask.remove(&Family::RollingUpdate).is_none() {
        return;
    }
    let mut updated = Some(updated_hosts(scenario)).filter(|hosts| !hosts.is_empty());
    plan.mask.extend(updated.is_some().then_some((Family::RollingUpdate, 1)));
    // The first update takes the hosts. Any other finds none left, and is dropped.
    plan.faults.retain_mut(|fault| match &mut fault.what {
        Harm::RollingUpdate { hosts, .. } => updated.take().map(|updated| *hosts = updated).is_some(),
        _ => true,
    });
}

/// Validates the updates of a plan. One that does not replace all of its hosts would leave work that no instance takes.
pub(crate) fn check(plan: &Plan, scenario: &dyn Scenario) -> Result<(), PlanError> {
    for (fault, hosts) in updates(plan) {
        let (updated, settings) = (updated_hosts(scenario), &plan.settings);
        let ends_in_time =
            matches!(fault.trigger, Trigger::At { us } if us.saturating_add(fault.duration_us) <= settings.duration_us);
        // Only their engine knows the former releases of programs.
        let why = if !plan.is_of_programs() && hosts.iter().any(|host| !updated.contains(host)) {
            "names a host without a former release; give the simulation one, or leave the host out"
        } else if !ends_in_time {
            "may not end in time; let it begin at a certain time, and end within the run"
        } else if turns(hosts, 0, fault.duration_us).any(|(_, down)| down.end - down.start < settings.tick_us) {
            "is too short for its hosts; let it, or the run, last longer"
        } else {
            continue;
        };
        return Err(PlanError::Malformed(format!("the rolling update of fault {} {why}", fault.id)));
    }
    Ok(())
}

pub(crate) fn updates(plan: &Plan) -> impl Iterator<Item = (&Fault, &[NodeName])> {
    plan.faults.iter().filter_map(|fault| match &fault.what {
        Harm::RollingUpdate { hosts, .. } => Some((fault, hosts.as_slice())),
        _ => None,
    })
}

fn updated_hosts(scenario: &dyn Scenario) -> Vec<NodeName> {
    let (former, mut cast) = (scenario.former_releases(), Cast::of(scenario, 0));
    cast.services.retain(|(name, _)| former.iter().any(|former| former.name == *name));
    cast.instances()
}
