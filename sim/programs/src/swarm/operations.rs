//! Faults of external services, restores and rolling updates. They are drawn as for services in Lua, and after all other faults,
//! which they leave as they are.
//!
//! * **Faults of calls** need a mock. All are new kinds for programs, so a profile has them only if it names them, or if it has
//!   been given the new kinds.
//! * **Faults that let deadlines pass** need a bus.
//! * **A restore** needs a bus, and a profile that names it. It loses events, which few workloads allow for.
//! * **A rolling update** needs a former release. It is then in every run with faults, unless other kinds are named. Some of
//!   these runs have no faults of hosts and links, since those excuse a parked key.

use std::collections::BTreeMap;

use dacapo_core::NodeName;
use dacapo_harness::{Family, Harm, Plan, Profile, Settings, cast::Cast, simulation::planned, swarm};
use dacapo_properties::Scenario;

use crate::{left_out, system::HostSpec};

/// One in so many seeds has an undisturbed update.
const UNDISTURBED_EVERY: u64 = 3;

/// Whether runs of this profile may have a fault of such a kind.
pub(crate) fn is_met(family: Family, scenario: &dyn Scenario, hosts: &[HostSpec], profile: &Profile) -> bool {
    let is_named = profile.name.contains(family.name());
    match family {
        Family::Restore => is_named && scenario.has_programs_on_bus(),
        Family::RollingUpdate => {
            let is_implied = !profile.families.is_empty() && !profile.name.contains(":faults=");
            (is_named || is_implied) && !updated_hosts(hosts).is_empty()
        }
        _ if family.is_of_deadlines() => scenario.has_programs_on_bus(),
        _ if family.is_of_outsides() => {
            let has_new_kinds = profile.families.keys().any(|kind| kind.is_of_providers());
            (is_named || has_new_kinds)
                && hosts.iter().any(|host| host.mock.is_some() && !host.without.contains(&family))
        }
        _ => false,
    }
}

/// Adds them to a plan that has its other faults.
pub(super) fn add(plan: &mut Plan, scenario: &dyn Scenario, hosts: &[HostSpec], profile: &Profile) {
    let mut mask: BTreeMap<Family, u32> = swarm::mask(plan.seed, profile);
    mask.remove(&Family::RollingUpdate);
    if !plan.faults.iter().any(|fault| matches!(fault.what, Harm::RollingUpdate { .. })) {
        mask.insert(Family::RollingUpdate, 1);
    }
    mask.retain(|family, _| is_met(*family, scenario, hosts, profile));
    if mask.contains_key(&Family::RollingUpdate)
        && profile.family_permille < 1_000
        && plan.seed % UNDISTURBED_EVERY == 1
    {
        plan.faults.retain(|fault| planned::is_planned(fault) || !super::disturbs_hosts(fault.family));
        plan.mask.retain(|family, _| !super::disturbs_hosts(*family));
    }
    // A long outage has lengthened the run, but not the time in which requests begin.
    let settings = Settings { duration_us: profile.duration_us, ..plan.settings.clone() };
    for mut fault in swarm::faults(plan.seed, &mask, &Cast::of(scenario, 0), &settings) {
        if let Harm::RollingUpdate { hosts: updated, .. } = &mut fault.what {
            *updated = updated_hosts(hosts);
        }
        if left_out::narrow(&mut fault, hosts) {
            *plan.mask.entry(fault.family).or_default() += 1;
            plan.faults.push(fault);
        }
    }
    plan.name_waiting_outsides(scenario);
}

/// The hosts with a former release, in the order of their turns.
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
    fn a_mock_is_spared_and_the_faults_of_its_calls_are_new() {
        let programs = [program("shop", 2, || ()), program("psp", 1, || ()).mock()];
        let scenario = ProgramScenario::of("test", &programs, &[], None);
        let strict = Profile::swarm().with_new_faults(&scenario).unwrap();
        let mut kinds = std::collections::BTreeSet::new();
        for seed in 0..20 {
            let draw = |profile| crate::try_draw(&scenario, &programs, seed, &profile).unwrap().unwrap();
            let (usual, wider) = (draw(Profile::swarm()), draw(strict.clone()));
            assert!(usual.faults.iter().chain(wider.new_faults()).eq(&wider.faults));
            assert!(!wider.faults.iter().any(|fault| fault.what.takes_down(&NodeName::of("psp-0"))));
            kinds.extend(wider.new_faults().map(|fault| fault.family));
        }
        assert!(kinds.iter().eq(Family::ALL.iter().filter(|kind| kind.is_of_outsides())));
    }
}
