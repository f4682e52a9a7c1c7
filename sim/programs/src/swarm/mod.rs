//! The faults of a run of programs: which kinds there are, and how they are drawn.
//!
//! | module | content |
//! |---|---|
//! | `hosts` | the hosts that faults may name, and who calls whom |
//! | `configuration`, `peers` | what the settings of a server say; which servers form a cluster |
//! | `drawing` | one fault of a kind |
//! | `style` | the kinds of runs under the default faults |
//! | `incidents` | faults that are aimed at a link |
//! | `operations` | faults of external services, restores and rolling updates |
//! | `splits` | partitions and pauses within a cluster |
//! | `unsplit` | the peers that only traffic shows |

mod configuration;
mod drawing;
mod hosts;
mod incidents;
pub(crate) mod operations;
mod peers;
mod splits;
mod style;
#[cfg(test)]
mod tests;
pub(crate) mod unsplit;

use dacapo_core::digest::digest_of;
use dacapo_harness::{
    Family, Fault, Harm, Plan, Profile, Trigger,
    basics::draw::Stream,
    plans::{
        plan::{Linux, REVISION, SharedStart, StoreKind, planned},
        swarm,
    },
};
use dacapo_properties::Scenario;

pub(crate) use self::configuration::PEERS;
use self::{
    drawing::{AIMED_ID, Drawing},
    hosts::FaultTargets,
    style::Style,
};
use crate::{left_out::leave_out, system::HostSpec};

const MS: u64 = 1_000;

/// The names that plans use for the system calls that a fault can wait for: any call, a file write, a sync, and a rename.
pub(crate) const POINTS: [&str; 4] = ["call", "write", "sync", "rename"];

/// How long faults last under the default profile, except in a run with a long outage.
pub(crate) const USUAL_RUN_US: u64 = 12_000 * MS;

/// On a bus, this many seeds in a row share the start of their programs. Each worker pays for each shared start once.
const SEEDS_PER_START: u64 = 100;

/// One seed in this many has a start of its own, which also meets its latencies and its variations of Linux.
const OWN_START_EVERY: u64 = 25;

/// The marker in the name of a profile whose user has set how long runs last.
pub(crate) const LASTING: &str = ":lasting=";

/// The marker in the name of a profile whose user has set how many operations a run has.
pub(crate) const OPERATIONS: &str = ":operations=";

/// The kinds of faults that apply to programs.
pub(crate) const FAMILIES: &[Family] = &[
    Family::Delay,
    Family::SlowPair,
    Family::Partition,
    Family::PartitionOneWay,
    Family::Isolate,
    Family::Hold,
    Family::Reset,
    Family::HalfOpen,
    Family::Refuse,
    Family::CrashInstance,
    Family::CrashLoop,
    Family::CrashSeveral,
    Family::Pause,
    Family::GracefulRestart,
    Family::RollingRestart,
    Family::ClockOffset,
    Family::ClockDrift,
    Family::ClockStep,
    Family::PacketLoss,
    Family::PowerCut,
    Family::SlowDisk,
    Family::DiskFull,
    Family::FsyncFails,
    Family::ReadError,
    Family::Lookup,
    Family::SectorNoise,
    Family::UnorderedNames,
];

/// Whether faults of this kind apply to the programs of a scenario.
pub(crate) fn is_met(family: Family, scenario: &dyn Scenario) -> bool {
    FAMILIES.contains(&family) || (family == Family::CrashBus && scenario.has_programs_on_bus())
}

/// Whether faults of this kind affect hosts, their disks or their links.
pub(crate) fn disturbs_hosts(family: Family) -> bool {
    FAMILIES.contains(&family) || family == Family::CrashBus
}

/// Whether a profile derives from the default one. Its name ends with the changes, such as `-hold` or `:lasting=5000ms`.
pub(crate) fn is_default(profile: &str) -> bool {
    profile.split([':', '-']).next() == Some("swarm")
}

/// Whether a run is longer than usual although nobody has asked for that.
pub(crate) fn is_lengthened(plan: &Plan) -> bool {
    let is_longer = plan.settings.duration_us > USUAL_RUN_US;
    let may_grow = is_default(&plan.profile) || plan.faults.iter().any(splits::is_split);
    is_longer && may_grow && !plan.profile.contains(LASTING)
}

/// Whether some host is unreachable while this fault lasts.
pub(crate) fn is_outage(harm: &Harm) -> bool {
    matches!(
        harm,
        Harm::Partition { .. }
            | Harm::PartitionOneWay { .. }
            | Harm::Isolate { .. }
            | Harm::Hold { .. }
            | Harm::HalfOpen { .. }
            | Harm::Refuse { .. }
            | Harm::Crash { .. }
            | Harm::CrashSeveral { .. }
            | Harm::PowerCut { .. }
            | Harm::Pause { .. }
            | Harm::Leave { .. }
    )
}

/// Draws the plan of a seed: its workload, its faults, and the variations of the simulated Linux. The operations are divided
/// among the clients. `hosts` say who calls whom, and which faults each host is spared. An error is the workload script's.
pub(crate) fn draw(scenario: &dyn Scenario, hosts: &[HostSpec], seed: u64, profile: &Profile) -> Result<Plan, String> {
    let mut plan = draw_for_hosts(scenario, hosts, seed, profile)?;
    operations::add(&mut plan, scenario, hosts, profile);
    if scenario.has_programs_on_bus() && seed % OWN_START_EVERY != 2 && can_share_start(&plan) {
        let awaited = plan.operations.iter().map(|operation| operation.service.clone()).collect();
        let seed = digest_of(seed.saturating_sub(1) / SEEDS_PER_START, "shared start");
        plan.details.shared_start = Some(SharedStart { seed, awaited });
    }
    Ok(plan)
}

/// Whether nothing else of a plan matters until the programs are ready. An update and clients decide what is started.
pub(crate) fn can_share_start(plan: &Plan) -> bool {
    let has_update = plan.faults.iter().any(|fault| matches!(fault.what, Harm::RollingUpdate { .. }));
    !(has_update || plan.has_trial() || plan.ready_within().is_zero()) && plan.details.clients.is_empty()
}

/// Draws a plan with the faults that [disturb hosts](disturbs_hosts).
fn draw_for_hosts(scenario: &dyn Scenario, hosts: &[HostSpec], seed: u64, profile: &Profile) -> Result<Plan, String> {
    let mut plan = Plan::draw_workload(scenario, seed, profile)?;
    // Unlike a bus, a program always has a disk.
    plan.settings.store = StoreKind::Disk;
    plan.add_planned(scenario);
    plan.mask = swarm::mask(seed, profile);
    let cast = &FaultTargets::of(&plan, scenario, hosts);
    let details = &mut plan.details;
    details.revision = REVISION;
    let clients = hosts::cast_of(scenario, |name| scenario.clients().contains(name)).instances();
    let each = profile.operations.div_ceil(clients.len().max(1)) as u64;
    details.clients = clients.into_iter().map(|client| (client, each)).collect();
    details.whole_sectors = true;
    // A power cut that is asked for, by its kind or as a planned fault, does all that POSIX allows.
    let has_named_kinds = profile.family_permille >= 1_000;
    details.unordered_names = has_named_kinds
        || plan.mask.contains_key(&Family::UnorderedNames)
        || plan.faults.iter().any(|planned| matches!(planned.what, Harm::PowerCut { .. }));
    details.linux = Some(Linux::draw(plan.seed, !profile.families.is_empty()));
    let can_begin = |family: Family| {
        profile.families.contains_key(&family)
            && is_met(family, scenario)
            && (family != Family::RollingRestart || !cast.programs.services.is_empty())
    };
    plan.mask.retain(|family, _| can_begin(*family) && !cast.servers().is_empty());
    // Some seeds split a cluster. If no split is left once spared hosts are left out, the seed is drawn like any other.
    if !cast.clusters.is_empty() && style::nth_split(seed).is_some() {
        let mut split = with_splits(plan.clone(), cast, profile);
        leave_out(&mut split, hosts);
        if split.faults.iter().any(splits::is_split) {
            splits::spread_work(&mut split, scenario, profile)?;
            return Ok(split);
        }
    }
    let masked = draw_by_mask(&plan, cast);
    let Some(style) = Style::of(seed, profile, cast).filter(|_| !cast.servers().is_empty()) else {
        plan.faults.extend(masked);
        leave_out(&mut plan, hosts);
        return Ok(plan);
    };
    let may_lengthen = can_move_end(&plan) && profile.duration_us == USUAL_RUN_US;
    let in_style = |style: Style| {
        let mut plan = plan.clone();
        let mut faults = style.faults(&mut plan, cast, masked.clone(), may_lengthen);
        // Kinds are drawn whether they are wanted or not, so that leaving one out changes no other fault.
        faults.retain(|fault| can_begin(fault.family));
        add_drawn(&mut plan, faults);
        leave_out(&mut plan, hosts);
        plan
    };
    // If all faults that make up the style were left out, the run would be calm. Use the mixed style then.
    let interrupts =
        |fault: &Fault| !planned::is_planned(fault) && (is_outage(&fault.what) || fault.family == Family::Reset);
    let styled = in_style(style);
    Ok(if styled.faults.iter().any(interrupts) { styled } else { in_style(Style::Mixed) })
}

/// Whether the end of the faults may be postponed. Planned faults, time jumps and late requests rely on that end.
fn can_move_end(plan: &Plan) -> bool {
    plan.faults.is_empty()
        && !plan.profile.contains(LASTING)
        && plan.details.time_jumps.iter().all(|jump| jump.at_us.is_none())
        && plan.operations.iter().all(|operation| operation.at_us < plan.settings.duration_us)
}

/// Gives a plan the faults that split a cluster. Unless the profile is the default one, its other kinds occur beside them.
fn with_splits(mut plan: Plan, cast: &FaultTargets, profile: &Profile) -> Plan {
    let may_lengthen = can_move_end(&plan) && profile.duration_us == USUAL_RUN_US;
    let mut faults;
    if style::has_styles(profile) {
        faults = splits::draw(&mut plan, cast, &splits::KINDS, may_lengthen);
        faults.retain(|fault| profile.families.contains_key(&fault.family));
    } else {
        let kinds: Vec<Family> = profile.families.keys().copied().collect();
        faults = splits::draw(&mut plan, cast, &kinds, may_lengthen);
        plan.mask.retain(|family, _| faults.iter().all(|fault| fault.family != *family));
        faults.extend(draw_by_mask(&plan, cast));
    }
    add_drawn(&mut plan, faults);
    plan
}

/// Adds all drawn faults to a plan, and makes its mask count them.
fn add_drawn(plan: &mut Plan, faults: Vec<Fault>) {
    plan.mask.clear();
    for fault in &faults {
        *plan.mask.entry(fault.family).or_default() += 1;
    }
    plan.faults.extend(faults);
}

/// Draws as many faults of each kind as the mask of the plan says.
fn draw_by_mask(plan: &Plan, cast: &FaultTargets) -> Vec<Fault> {
    let mut faults = Vec::new();
    for (family, count) in &plan.mask {
        let stream = Stream::new(plan.seed, &format!("faults of programs {family}"));
        let mut drawing = Drawing { stream, cast, settings: &plan.settings };
        let stream = Stream::new(plan.seed, &format!("harsher faults of programs {family}"));
        let mut harsher = Drawing { stream, cast, settings: &plan.settings };
        for n in 0..*count {
            let (at_us, duration_us, what) = drawing.fault(*family);
            // Each kind has a hundred ids, whose upper half is for aimed copies.
            let (id, trigger) = (*family as u32 * 100 + n + 1, Trigger::At { us: at_us });
            let fault = Fault { id, family: *family, trigger, duration_us, what };
            faults.extend(harsher.aimed_copy(&fault).filter(|_| *count < AIMED_ID));
            faults.push(harsher.lengthened(fault));
        }
    }
    faults
}
