//! Removes the kinds of faults that are left out, for all hosts or for some. This is done after drawing, so other faults stay.

use dacapo_core::NodeName;
use dacapo_harness::{Family, Fault, Harm, Plan, plans::plan::planned};

use crate::system::HostSpec;

/// Whether `kind` is in `left_out`, or is a special form of a kind that is.
fn is_among(kind: Family, left_out: &[Family]) -> bool {
    let general = match kind {
        Family::SectorNoise | Family::UnorderedNames => Family::PowerCut,
        Family::CrashLoop | Family::CrashSeveral => Family::CrashInstance,
        Family::PartitionOneWay | Family::Isolate => Family::Partition,
        Family::RollingRestart => Family::GracefulRestart,
        Family::SlowPair => Family::Delay,
        Family::ClockOffset => Family::ClockStep,
        Family::HalfOpen => Family::Reset,
        other => other,
    };
    left_out.contains(&kind) || left_out.contains(&general)
}

/// Takes the drawn faults out of a plan that these hosts are to be [without](crate::Program::without).
pub(crate) fn leave_out(plan: &mut Plan, hosts: &[HostSpec]) {
    if hosts.iter().all(|host| host.without.is_empty()) {
        return;
    }
    plan.faults.retain_mut(|fault| planned::is_planned(fault) || narrow(fault, hosts));
    plan.mask.retain(|kind, _| plan.faults.iter().any(|fault| fault.family == *kind));
}

/// Narrows a fault so that it spares the hosts that exclude its kind. Returns whether anything is left of the fault.
pub(crate) fn narrow(fault: &mut Fault, hosts: &[HostSpec]) -> bool {
    let kind = fault.family;
    let is_exempt = |host: &HostSpec| is_among(kind, &host.without);
    let may_hit = |name: &NodeName| !hosts.iter().any(|host| host.name == *name && is_exempt(host));
    // All hosts of a machine lose their power together.
    let may_lose_power = |name: &NodeName| {
        let own = hosts.iter().find(|host| host.name == *name);
        let mut neighbours = hosts.iter().filter(|host| own.is_some_and(|own| own.shares_power(host)));
        !neighbours.any(|host| is_exempt(host) || host.without.contains(&Family::PowerCut))
    };
    let keep = |names: &mut Vec<NodeName>| {
        names.retain(may_hit);
        !names.is_empty()
    };
    match &mut fault.what {
        _ if hosts.iter().all(is_exempt) => false,
        Harm::PowerCut { host, .. } => may_lose_power(host),
        // To the unaware host it looks as if the other had lost its power.
        Harm::HalfOpen { unaware, other } => may_hit(unaware) && may_lose_power(other),
        // A silent crash is a power cut. Where that is excluded, it becomes a kill.
        Harm::Crash { host, silent } => {
            *silent &= may_lose_power(host);
            may_hit(host)
        }
        Harm::CrashSeveral { hosts, silent } => {
            let is_left = keep(hosts);
            *silent &= hosts.iter().all(may_lose_power);
            is_left
        }
        Harm::RollingRestart { hosts, .. } => keep(hosts),
        Harm::Partition { a, b } | Harm::PartitionOneWay { from: a, to: b } => keep(a) && keep(b),
        // A delay slows all links, so it cannot spare single hosts.
        Harm::Delay { .. } => !hosts.iter().any(is_exempt),
        // Disk faults name no host. The supervisor keeps those away from exempt hosts.
        other => other.hosts().into_iter().all(may_hit),
    }
}

#[cfg(test)]
mod tests {
    use dacapo_harness::Profile;

    use super::*;
    use crate::{Program, ProgramScenario, program};

    fn faults(programs: &[Program]) -> Vec<Fault> {
        let scenario = ProgramScenario::of("test", programs, &[], None);
        let of_seed = |seed| {
            let plan = crate::try_draw(&scenario, programs, seed, &Profile::swarm()).unwrap().unwrap();
            assert_eq!(plan.check(&scenario), Ok(()));
            plan.faults
        };
        (0..60).flat_map(of_seed).collect()
    }

    #[test]
    fn a_host_without_power_cuts_is_still_killed_and_others_still_lose_their_power() {
        let faults = faults(&[program("db", 1, || ()).without([Family::PowerCut]), program("app", 1, || ())]);
        let cuts = |harm: &Harm| {
            matches!(
                harm,
                Harm::PowerCut { .. } | Harm::Crash { silent: true, .. } | Harm::CrashSeveral { silent: true, .. }
            )
        };
        let meets =
            |host, is_cut| faults.iter().any(|it| it.what.takes_down(&NodeName::of(host)) && cuts(&it.what) == is_cut);
        assert_eq!([meets("db-0", true), meets("db-0", false), meets("app-0", true)], [false, true, true]);
    }

    #[test]
    fn no_form_of_a_kind_names_a_host_that_is_without_it() {
        for kind in crate::swarm::FAMILIES {
            let faults = faults(&[program("db", 2, || ()).without([*kind]), program("app", 1, || ())]);
            let mut named = faults.iter().filter(|it| is_among(it.family, &[*kind])).flat_map(|it| it.what.hosts());
            assert!(!faults.is_empty() && !named.any(|host| host.as_str().starts_with("db")), "{kind}");
        }
    }
}
