//! Draws faults of external services, restores and rolling updates. They are drawn as for services in Lua, and after all other
//! faults, which they leave unchanged.
//!
//! * **Faults of calls** need a mock.
//! * **Faults that let deadlines pass** need a bus, and so do pauses of services and forgettings.
//! * **A restore** needs a bus. Its backup is made just before a request, so that there is something to lose. The user's own
//!   clients do not repeat what it has lost, so beside them it must be named.
//! * **A rolling update** needs a former release. It is then in every run with faults, unless other kinds are named.
//! * Some runs with a restore or an update have no faults of hosts and links. Those would restart the instances that are to live
//!   through a restore, and they excuse a parked key.

use std::collections::BTreeMap;

use dacapo_core::NodeName;
use dacapo_harness::{
    Family, Fault, Harm, Plan, Profile, Settings, Trigger,
    basics::{cast::Cast, draw::Stream},
    campaigns::mix,
    plans::{plan::planned, swarm},
};
use dacapo_properties::Scenario;

use super::MS;
use crate::{left_out, system::HostSpec};

/// One seed in this many has a restore or update without other faults.
const UNDISTURBED_EVERY: u64 = 3;

/// The turns of the seeds that have a restore, unless it is named. Runs of programs are few, so chance would often leave it out.
const RESTORE_TURNS: [u64; 2] = [2, 16];

/// A backup is made up to this long before its request.
const BEFORE_REQUEST_MS: u64 = 300;
/// The restore is delayed by this much, so that the request has had its effects.
const EFFECTS_US: u64 = 1_000 * MS;

/// Whether runs of this profile may have a fault of this kind.
pub(crate) fn is_met(family: Family, scenario: &dyn Scenario, hosts: &[HostSpec], profile: &Profile) -> bool {
    match family {
        Family::Restore | Family::PersonForgotten => scenario.has_programs_on_bus(),
        Family::RollingUpdate => {
            let is_implied = !profile.families.is_empty() && !names_kinds(profile);
            (is_implied || family.is_named_in(&profile.name)) && !updated_hosts(hosts).is_empty()
        }
        _ if family.is_of_deadlines() || family == Family::ServicePaused => scenario.has_programs_on_bus(),
        _ if family.is_of_outsides() => hosts.iter().any(|host| host.mock.is_some() && !host.without.contains(&family)),
        _ => false,
    }
}

/// Adds these faults to a plan that already has its other faults.
pub(super) fn add(plan: &mut Plan, scenario: &dyn Scenario, hosts: &[HostSpec], profile: &Profile) {
    let mut mask: BTreeMap<Family, u32> = swarm::mask(plan.seed, profile);
    // Whatever the mask says, a plan has one rolling update, unless it has a planned one.
    mask.remove(&Family::RollingUpdate);
    if !plan.faults.iter().any(|fault| matches!(fault.what, Harm::RollingUpdate { .. })) {
        mask.insert(Family::RollingUpdate, 1);
    }
    if !Family::Restore.is_named_in(&profile.name) {
        mask.remove(&Family::Restore);
        let is_due = RESTORE_TURNS.contains(&(plan.seed % mix::TURNS)) && scenario.clients().is_empty();
        mask.extend((is_due && profile.families.contains_key(&Family::Restore)).then_some((Family::Restore, 1)));
    }
    mask.retain(|family, _| is_met(*family, scenario, hosts, profile));
    let has_operation = mask.contains_key(&Family::RollingUpdate) || mask.contains_key(&Family::Restore);
    if has_operation && !names_kinds(profile) && plan.seed % UNDISTURBED_EVERY == 1 {
        plan.faults.retain(|fault| planned::is_planned(fault) || !super::disturbs_hosts(fault.family));
        plan.mask.retain(|family, _| !super::disturbs_hosts(*family));
    }
    // A long outage has lengthened the run, but not the time in which requests begin.
    let settings = Settings { duration_us: profile.duration_us, ..plan.settings.clone() };
    for mut fault in swarm::faults(plan.seed, &mask, &Cast::of(scenario, 0), &settings) {
        if let Harm::RollingUpdate { hosts: updated, .. } = &mut fault.what {
            *updated = updated_hosts(hosts);
        }
        if let Harm::ServicePaused { service } = &mut fault.what {
            // A program need not have the name of its service.
            *service = None;
        }
        if fault.family == Family::Restore {
            aim_at_request(&mut fault, plan);
        }
        // This takes spared hosts out of the fault, and returns whether anything is left of it.
        if left_out::narrow(&mut fault, hosts) {
            *plan.mask.entry(fault.family).or_default() += 1;
            plan.faults.push(fault);
        }
    }
    plan.name_waiting_outsides(scenario);
    dacapo_harness::plans::plan::forgettings::fit(plan);
}

/// Whether the user has listed the kinds of faults, at the command line or in Rust.
fn names_kinds(profile: &Profile) -> bool {
    let built_in = profile.name.split([':', '-']).next().and_then(Profile::named);
    built_in.is_none() || profile.name.contains(":faults=")
}

fn aim_at_request(restore: &mut Fault, plan: &Plan) {
    let mut times_us: Vec<u64> = plan.operations.iter().map(|operation| operation.at_us).collect();
    times_us.retain(|at_us| at_us + EFFECTS_US < plan.settings.duration_us);
    if times_us.is_empty() {
        return;
    }
    let mut stream = Stream::new(plan.seed, &format!("restore {}", restore.id));
    let request_us = *stream.pick(&times_us);
    restore.trigger = Trigger::At { us: request_us.saturating_sub(stream.between(0, BEFORE_REQUEST_MS) * MS) };
    restore.duration_us += EFFECTS_US;
}

/// The hosts with a former release, in the order in which they are updated.
fn updated_hosts(hosts: &[HostSpec]) -> Vec<NodeName> {
    let is_updated = |host: &&HostSpec| host.former.is_some() && !host.without.contains(&Family::RollingUpdate);
    let mut updated: Vec<&HostSpec> = hosts.iter().filter(is_updated).collect();
    updated.sort_by_key(|host| host.former.as_ref().map(|former| former.turn));
    updated.into_iter().map(|host| host.name.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ProgramScenario, program};

    #[test]
    fn a_mock_is_spared_and_its_calls_meet_all_their_faults() {
        let programs = [program("shop", 2, || ()), program("psp", 1, || ()).mock()];
        let scenario = ProgramScenario::of("test", &programs, &[], None);
        let mut kinds = std::collections::BTreeSet::new();
        for seed in 0..20 {
            let plan = crate::try_draw(&scenario, &programs, seed, &Profile::swarm()).unwrap().unwrap();
            assert!(!plan.faults.iter().any(|fault| fault.what.takes_down(&NodeName::of("psp-0"))));
            kinds.extend(plan.faults.iter().map(|fault| fault.family).filter(|kind| kind.is_of_outsides()));
        }
        assert!(kinds.iter().eq(Family::ALL.iter().filter(|kind| kind.is_of_outsides())));
    }
}
