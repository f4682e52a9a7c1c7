//! The *styles* of runs under the default fault profile: each style draws a different number and mix of faults.
//!
//! Restarts are the largest cost of a run, and one may heal what an earlier fault has broken. Faults of the network and idle
//! time cost next to nothing. So only some runs have many faults of all kinds. `benches/wild` measures what a style is worth.

use dacapo_core::NodeName;
use dacapo_harness::{
    Fault, Harm, Plan, Profile,
    basics::{cast, draw::Stream},
};

use super::{MS, drawing::Drawing, hosts::FaultTargets, incidents::Incidents, is_default};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    /// Half of all kinds of faults, anywhere. Some services are not restarted.
    Mixed,
    /// One to three faults.
    Few,
    /// Several faults of links, and no restart.
    Links,
    /// Long outages of one server.
    Long,
}

/// Seeds rotate through these, so that a short campaign has each style. Seed 1 is cheap, since it is run after every edit.
const ROTATION: [Style; 10] = {
    use Style::{Few, Links, Long, Mixed};
    [Long, Few, Links, Long, Mixed, Few, Mixed, Long, Links, Few]
};

/// The rotation if no server calls another. Outages and link faults then only test the time-outs of customers and clients.
const ROTATION_ALONE: [Style; 10] = {
    use Style::{Few, Links, Long, Mixed};
    [Few, Few, Few, Mixed, Links, Mixed, Mixed, Few, Mixed, Long]
};

/// The positions in the rotation at which a cluster is split instead. Each style keeps at least one position.
const SPLIT_POSITIONS: [u64; 4] = [0, 2, 5, 7];

/// The timers of libraries run for 5 to 60 s, and some must run out twice.
const OUTAGE_MS: (u64, u64) = (6_000, 120_000);

/// The time between two outages, in which callers come back.
const BETWEEN_US: u64 = 5_000 * MS;

/// Whether the profile is the default one, of any size and perhaps without some kinds.
pub(super) fn has_styles(profile: &Profile) -> bool {
    let has_named_kinds = profile.family_permille >= 1_000;
    is_default(&profile.name) && !has_named_kinds
}

/// If this seed splits a cluster, returns how many lower seeds do.
pub(super) fn nth_split(seed: u64) -> Option<u64> {
    let turns = ROTATION.len() as u64;
    let index = SPLIT_POSITIONS.iter().position(|turn| *turn == seed % turns)?;
    Some(seed / turns * SPLIT_POSITIONS.len() as u64 + index as u64)
}

impl Style {
    /// The style of a seed. `None` unless the profile has styles.
    pub(super) fn of(seed: u64, profile: &Profile, cast: &FaultTargets) -> Option<Self> {
        let turns = if cast.inner_links.is_empty() { ROTATION_ALONE } else { ROTATION };
        has_styles(profile).then(|| turns[(seed % turns.len() as u64) as usize])
    }

    /// The faults of a plan. `mixed` are those of its mask. If the plan may be lengthened, long outages are added to its time.
    pub(super) fn faults(
        self,
        plan: &mut Plan,
        cast: &FaultTargets,
        mixed: Vec<Fault>,
        may_lengthen: bool,
    ) -> Vec<Fault> {
        let (mut stream, settings) = (Stream::new(plan.seed, "style"), plan.settings.clone());
        let drawing = Drawing { stream: Stream::new(plan.seed, "incidents"), cast, settings: &settings };
        let mut incidents = Incidents::new(drawing);
        match self {
            Self::Mixed => return spare_some_services(mixed, cast, &mut stream),
            Self::Few => incidents.add_few(),
            Self::Links => incidents.add_link_faults(stream.between(3, 8)),
            Self::Long if may_lengthen => {
                // One outage is short, and the other may be long. Either may come first.
                let most_ms = *stream.pick(&[OUTAGE_MS.1 / 4, OUTAGE_MS.1]);
                let mut lengths_us =
                    [most_ms, OUTAGE_MS.1 / 8].map(|most_ms| stream.between(OUTAGE_MS.0, most_ms) * MS);
                lengths_us.rotate_left(stream.chance(500).into());
                plan.settings.duration_us += lengths_us[0] + BETWEEN_US + lengths_us[1];
                incidents.two_outages(settings.duration_us / 2, lengths_us, BETWEEN_US);
            }
            Self::Long => {
                let run_ms = settings.duration_us / MS;
                let outage_us = stream.between(run_ms / 4, run_ms / 3 * 2) * MS;
                incidents.one_outage(settings.duration_us / 4, outage_us);
            }
        }
        incidents.clock_step();
        incidents.into_faults()
    }
}

/// Removes the restarts of about half of the services. One service always keeps them.
fn spare_some_services(mut faults: Vec<Fault>, cast: &FaultTargets, stream: &mut Stream) -> Vec<Fault> {
    let instances = |(service, count): &(_, usize)| (0..*count).map(|n| cast::instance(service, n)).collect();
    let mut services: Vec<Vec<NodeName>> = cast.programs.services.iter().map(instances).collect();
    services.extend(cast.has_bus.then(|| vec![cast::bus()]));
    services.remove(stream.between(0, services.len() as u64 - 1) as usize);
    let spared: Vec<NodeName> = services.into_iter().filter(|_| stream.chance(667)).flatten().collect();
    faults.retain_mut(|fault| match &mut fault.what {
        Harm::Crash { host, .. }
        | Harm::CrashLoop { host, .. }
        | Harm::PowerCut { host, .. }
        | Harm::Leave { host } => !spared.contains(host),
        Harm::CrashSeveral { hosts, .. } | Harm::RollingRestart { hosts, .. } => {
            hosts.retain(|host| !spared.contains(host));
            !hosts.is_empty()
        }
        _ => true,
    });
    faults
}
