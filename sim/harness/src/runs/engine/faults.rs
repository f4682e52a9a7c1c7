//! The active faults, and their combined effect.
//!
//! The state of links and hosts is computed from all active faults whenever it is needed, so the end of one fault
//! cannot end another one.

mod jumps;

use dacapo_core::{
    NodeName, ServiceName, Timestamp, WallTime,
    hooks::{Identity, Point},
    store::Commit,
};

use crate::{
    basics::cast,
    plans::{
        fault::{Fault, Harm, Trigger},
        plan::{Plan, planned::is_planned, releases::turns},
    },
    runs::engine::{
        chance::Chance,
        deadlines::Deadlines,
        disk_faults::{self, DiskFaults},
        identity::{self, Identities},
        wall_clocks::WallClocks,
    },
};

/// If a backup cannot be made, for example while the bus is down, it is retried after this time.
const BACKUP_RETRY_US: u64 = 50_000;

/// Overlapping faults never lose more packets than this, in thousandths.
const LOSS_MAX_PERMILLE: u32 = 900;

#[derive(Debug, Clone, Copy, Default)]
struct State {
    /// How often an `On` trigger's point was reached.
    counted: u64,
    begun_us: Option<u64>,
    ended: bool,
    /// When it ended, if it did.
    ended_us: u64,
    /// For a `Swizzle`: how many of its links are stalled.
    stage: usize,
}

/// Whether a directed link works.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LinkState {
    /// Messages pass.
    Open,
    /// Messages wait.
    Held,
    /// Messages are lost.
    Cut,
}

/// How a host is down.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Down {
    /// Asked to end.
    Leaving,
    /// Killed; its sockets are closed by the system.
    Killed,
    /// Gone without its peers being notified.
    Silent,
}

/// How far a host's clocks deviate from the run's time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ClocksOff {
    /// By how much the monotonic clock is ahead, at the time that was asked for.
    pub monotonic_us: i64,
    /// By how much more the wall clock is ahead.
    pub wall_us: i64,
    /// How many microseconds both gain per second.
    pub ppm: i64,
}

/// What a fault does to a completion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Completing {
    /// It is lost.
    Lost,
    /// It is sent twice.
    Twice,
    /// It is sent this many microseconds later.
    Late(u64),
}

/// All faults of a plan with their states.
#[derive(Debug)]
pub struct FaultTable {
    chance: Chance,
    faults: Vec<Fault>,
    /// The identities of deliveries, on which random draws depend.
    identities: Identities,
    /// In the order of `faults`.
    states: Vec<State>,
    /// The faults that begin at points, by index.
    at_points: Vec<usize>,
    /// The faults that concern a disk, by index. They are cached because every call of the store needs them.
    on_disk: Vec<usize>,
    /// The faults that change a clock, by index. They are cached because every input reads a clock.
    on_clocks: Vec<usize>,
    /// The active faults, as (index, time of beginning). Every message needs them, so they are cached, and rebuilt on changes.
    active: Vec<(usize, u64)>,
    wall_clocks: WallClocks,
    deadlines: Deadlines,
    runs_until_rest: bool,
    pauses_services: bool,
    healed: bool,
    /// A counter of changes, so that derived state needs to be recomputed only when it rises.
    changes: u64,
}

impl FaultTable {
    /// The faults of a plan, before any began.
    pub fn new(chance: Chance, faults: &[Fault]) -> Self {
        let indices = |of: fn(&Fault) -> bool| {
            faults.iter().enumerate().filter(|(_, fault)| of(fault)).map(|(index, _)| index).collect()
        };
        Self {
            chance,
            faults: faults.to_vec(),
            identities: Identities::default(),
            states: vec![State::default(); faults.len()],
            at_points: indices(|fault| matches!(fault.trigger, Trigger::On { .. })),
            on_disk: indices(disk_faults::concerns_disk),
            on_clocks: indices(|fault| {
                matches!(fault.what, Harm::ClockOffset { .. } | Harm::ClockDrift { .. } | Harm::ClockStep { .. })
            }),
            active: Vec::new(),
            wall_clocks: WallClocks::default(),
            deadlines: Deadlines::default(),
            runs_until_rest: false,
            pauses_services: faults.iter().any(|fault| matches!(fault.what, Harm::ServicePaused { .. })),
            healed: false,
            changes: 0,
        }
    }

    /// The faults of a plan, with the time that it lets pass. Wall clocks begin at `epoch_us`.
    pub fn of_plan(chance: Chance, plan: &Plan, epoch_us: u64) -> Self {
        Self {
            wall_clocks: WallClocks::of(plan, epoch_us),
            deadlines: Deadlines::of(plan),
            runs_until_rest: plan.details.until_rest,
            ..Self::new(chance, &plan.faults)
        }
    }

    /// Makes the plan's time begin `delay_us` after the clocks have started.
    pub fn begin_after(&mut self, delay_us: u64) {
        self.wall_clocks.begin_after(delay_us);
    }

    /// What the wall clock of the bus shows; in a cluster, the one that is furthest behind.
    pub fn bus_time(&self, now_us: u64) -> WallTime {
        let shown = |bus| self.wall_clocks.shown(now_us, self.clocks(bus, now_us));
        self.wall_clocks.buses.iter().map(shown).min().unwrap_or_default()
    }

    /// Stops the wall clock of the bus at this time.
    pub fn stop_bus_time(&mut self, at: WallTime) {
        self.wall_clocks.stopped_at = Some(at);
    }

    /// Whether the bus's wall clock is stopped. What [`clocks`](Self::clocks) returns then holds only for an instant.
    pub fn is_bus_time_stopped(&self) -> bool {
        self.wall_clocks.stopped_at.is_some()
    }

    /// Updates the table with a durable commit.
    pub fn observe(&mut self, commit: &Commit) {
        self.identities.observe(commit);
        self.deadlines.observe(commit);
    }

    /// How often the table has changed. State that is derived from it stays valid while this number does.
    pub fn changes(&self) -> u64 {
        self.changes
    }

    /// A fault by its id in the plan.
    pub fn fault(&self, id: u32) -> Option<&Fault> {
        self.faults.iter().find(|fault| fault.id == id)
    }

    /// Begins the time-triggered faults that are due, and returns their ids.
    pub fn begin_due(&mut self, now_us: u64) -> Vec<u32> {
        if self.healed {
            return Vec::new();
        }
        let mut begun = Vec::new();
        for (fault, state) in self.faults.iter().zip(&mut self.states) {
            // A fault that awaits a workflow begins only when it meets a suitable event or request.
            let is_due = matches!(fault.trigger, Trigger::At { us } if us <= now_us) && !fault.awaits_workflow();
            if is_due && state.begun_us.is_none() {
                state.begun_us = Some(now_us);
                begun.push(fault.id);
            }
        }
        let jumps = self.wall_clocks.jump(now_us);
        self.record_changes(begun.len() + jumps);
        begun
    }

    /// Records `count` changes, and rebuilds the list of active faults.
    fn record_changes(&mut self, count: usize) {
        if count == 0 {
            return;
        }
        self.changes += count as u64;
        let states = self.states.iter().enumerate().filter(|(_, state)| !state.ended);
        self.active = states.filter_map(|(index, state)| state.begun_us.map(|begun_us| (index, begun_us))).collect();
    }

    /// Records that a host has reached a point `times` more times. Begins the faults that this triggers, and returns their ids.
    pub fn reach_times(&mut self, host: &NodeName, point: Point, times: u64, now_us: u64) -> Vec<u32> {
        if self.healed || times == 0 {
            return Vec::new();
        }
        let mut begun = Vec::new();
        for index in &self.at_points {
            let fault = &self.faults[*index];
            let Trigger::On { host: at, point: name, identity, nth } = &fault.trigger else { continue };
            let is_other_identity = identity.is_some_and(|identity| identity != point.identity);
            if at != host || name != point.name || is_other_identity {
                continue;
            }
            let state = &mut self.states[*index];
            let before = state.counted;
            state.counted += times;
            if before < *nth && *nth <= state.counted {
                state.begun_us = Some(now_us);
                begun.push(fault.id);
            }
        }
        self.record_changes(begun.len());
        begun
    }

    /// Ends the faults whose time is over, and returns their ids.
    pub fn end_due(&mut self, now_us: u64) -> Vec<u32> {
        let mut ended = Vec::new();
        for (fault, state) in self.faults.iter().zip(&mut self.states) {
            if let Some(begun) = state.begun_us
                && !state.ended
            {
                if begun + fault.duration_us <= now_us {
                    (state.ended, state.ended_us) = (true, now_us);
                    ended.push(fault.id);
                } else if let Harm::Swizzle { links, step_us } = &fault.what {
                    let stage = count_held(links.len(), *step_us, now_us - begun, begun + fault.duration_us - now_us);
                    self.changes += u64::from(stage != state.stage);
                    state.stage = stage;
                }
            }
        }
        self.deadlines.end(&ended);
        self.record_changes(ended.len());
        ended
    }

    /// Ends all faults for good. Returns the ids of (those that end now, those that never began).
    pub fn heal(&mut self, now_us: u64) -> (Vec<u32>, Vec<u32>) {
        self.healed = true;
        self.deadlines.heal();
        self.wall_clocks.heal();
        let (mut ended, mut never) = (Vec::new(), Vec::new());
        for (fault, state) in self.faults.iter().zip(&mut self.states) {
            match state.begun_us {
                None => never.push(fault.id),
                Some(_) if !state.ended => {
                    (state.ended, state.ended_us) = (true, now_us);
                    ended.push(fault.id);
                }
                Some(_) => {}
            }
        }
        self.record_changes(ended.len() + 1);
        (ended, never)
    }

    /// When a fault next begins, ends or changes its effect; `None` once all faults have healed.
    pub fn next_change_us(&self, now_us: u64) -> Option<u64> {
        if self.healed {
            return None;
        }
        let next = |(fault, state): (&Fault, &State)| match (state.begun_us, &fault.trigger) {
            (None, Trigger::At { us }) if !fault.awaits_workflow() => Some(*us),
            (None, _) => None,
            (Some(_), _) if state.ended => None,
            (Some(begun), _) => {
                let end = begun + fault.duration_us;
                Some(next_phase_us(&fault.what, (begun, end), now_us).map_or(end, |within| within.min(end)))
            }
        };
        let jumps = self.wall_clocks.next_jump_us().into_iter().chain(self.deadlines.next_step_us());
        self.faults.iter().zip(&self.states).filter_map(next).chain(jumps).min()
    }

    /// Whether some fault has yet to begin at a point.
    pub fn waits_for_points(&self) -> bool {
        !self.healed && self.at_points.iter().any(|index| self.states[*index].begun_us.is_none())
    }

    /// Whether a fault is active that may affect completions.
    pub fn may_affect_completions(&self) -> bool {
        self.active().any(|(fault, _)| {
            matches!(
                fault.what,
                Harm::CompletionLost { .. }
                    | Harm::CompletionTwice { .. }
                    | Harm::CompletionLate { .. }
                    | Harm::SlowHandler { .. }
            )
        })
    }

    /// How many in a thousand packets between two hosts are lost, and retransmitted later.
    pub fn loss_permille(&self, from: &NodeName, to: &NodeName) -> u32 {
        let lost = |(fault, _): (&Fault, u64)| match &fault.what {
            Harm::PacketLoss { a, b, share_permille } if is_pair(a, b, from, to) => *share_permille,
            _ => 0,
        };
        self.active().map(lost).sum::<u32>().min(LOSS_MAX_PERMILLE)
    }

    /// Whether all faults have ended for good.
    pub fn is_healed(&self) -> bool {
        self.healed
    }

    /// In a cluster, directs a fault of the host `bus` that has just begun at this particular bus.
    pub fn aim(&mut self, id: u32, bus: &NodeName) {
        if let Some(fault) = self.faults.iter_mut().find(|fault| fault.id == id) {
            fault.what = crate::plans::cluster::retargeted(&fault.what, bus);
        }
    }

    /// The active faults, and when each began.
    pub fn active(&self) -> impl Iterator<Item = (&Fault, u64)> {
        self.active.iter().map(|(index, begun_us)| (&self.faults[*index], *begun_us))
    }

    fn stage(&self, fault: u32) -> usize {
        let states = self.faults.iter().zip(&self.states);
        states.into_iter().find(|(of, _)| of.id == fault).map_or(0, |(_, state)| state.stage)
    }

    /// What is added to the latency between two hosts.
    pub fn extra_latency_us(&self, one: &NodeName, other: &NodeName) -> u64 {
        let extra = |(fault, _): (&Fault, u64)| match &fault.what {
            Harm::Delay { extra_us } => *extra_us,
            Harm::SlowPair { a, b, extra_us } if is_pair(a, b, one, other) => *extra_us,
            _ => 0,
        };
        self.active().map(extra).sum()
    }

    /// What happens to messages from one host to another.
    pub fn link_state(&self, from: &NodeName, to: &NodeName) -> LinkState {
        let (mut cut, mut held) = (false, false);
        for (fault, _) in self.active() {
            match &fault.what {
                Harm::Partition { a, b } => {
                    cut |= (a.contains(from) && b.contains(to)) || (b.contains(from) && a.contains(to));
                }
                Harm::PartitionOneWay { from: mute, to: deaf } => cut |= mute.contains(from) && deaf.contains(to),
                Harm::Isolate { host } => cut |= host == from || host == to,
                Harm::Hold { a, b } => held |= is_pair(a, b, from, to),
                // This fault may keep a request waiting until a timer has fired.
                Harm::TimerFirst { .. } => held |= self.hold().is_some_and(|hold| hold.holds_messages_of(from)),
                Harm::Swizzle { links, .. } => {
                    let stalled = links.iter().take(self.stage(fault.id));
                    held |= stalled.into_iter().any(|(a, b)| is_pair(a, b, from, to));
                }
                _ => {}
            }
        }
        if cut {
            LinkState::Cut
        } else if held {
            LinkState::Held
        } else {
            LinkState::Open
        }
    }

    /// `Some` if new connections to the host fail: `true` if they hang, `false` if they are refused.
    pub fn refuses(&self, to: &NodeName) -> Option<bool> {
        let refused = |(fault, _): (&Fault, u64)| match &fault.what {
            Harm::Refuse { host, hang } if host == to => Some(*hang),
            _ => None,
        };
        self.active().filter_map(refused).max()
    }

    /// Whether and how the host is down.
    pub fn down(&self, name: &NodeName, now_us: u64) -> Option<Down> {
        let down = |(fault, begun): (&Fault, u64)| match &fault.what {
            Harm::Crash { host, silent } if host == name => Some(if *silent { Down::Silent } else { Down::Killed }),
            Harm::StateDestroyed { host } if host == name => Some(Down::Killed),
            Harm::StatesDestroyed { hosts } if hosts.contains(name) => Some(Down::Killed),
            Harm::CrashLoop { host, down_us, up_us } if host == name => {
                let phase = now_us.saturating_sub(begun) % (down_us + up_us).max(1);
                (phase < *down_us).then_some(Down::Killed)
            }
            Harm::Leave { host } if host == name => Some(Down::Leaving),
            Harm::RollingRestart { hosts, each_us } => {
                let turn = now_us.saturating_sub(begun) / (*each_us).max(1);
                let whose = usize::try_from(turn).ok().and_then(|turn| hosts.get(turn));
                (whose == Some(name)).then_some(Down::Leaving)
            }
            Harm::RollingUpdate { hosts, killed } => turns(hosts, begun, fault.duration_us)
                .any(|(host, down)| host == name && down.contains(&now_us))
                .then_some(if *killed { Down::Killed } else { Down::Leaving }),
            Harm::CrashSeveral { hosts, silent } if hosts.contains(name) => {
                Some(if *silent { Down::Silent } else { Down::Killed })
            }
            Harm::PowerCut { host, .. } if host == name => Some(Down::Silent),
            // The bus is asked to end `asked_us` before the restore, which comes at the fault's end.
            Harm::Restore { asked_us } if *name == cast::bus() && now_us + asked_us >= begun + fault.duration_us => {
                Some(Down::Leaving)
            }
            _ => None,
        };
        self.active().filter_map(down).max()
    }

    /// Whether an extra instance is wanted now.
    pub(crate) fn is_wanted(&self, name: &NodeName) -> bool {
        self.active().any(|(fault, _)| matches!(&fault.what, Harm::ScaleOut { host, .. } if host == name))
    }

    /// Whether the host's next incarnation begins by replaying the log.
    pub fn destroys_state(&self, name: &NodeName) -> bool {
        self.active().any(|(fault, _)| match &fault.what {
            Harm::StateDestroyed { host } => host == name,
            Harm::StatesDestroyed { hosts } => hosts.contains(name),
            _ => false,
        })
    }

    /// Until when the host is frozen.
    pub fn paused_until(&self, name: &NodeName) -> Option<Timestamp> {
        let until = |(fault, begun): (&Fault, u64)| match &fault.what {
            Harm::Pause { host } if host == name => Some(Timestamp(begun + fault.duration_us)),
            _ => None,
        };
        self.active().filter_map(until).max()
    }

    /// How far the host's clocks are off at a time of the run.
    pub fn clocks(&self, name: &NodeName, now_us: u64) -> ClocksOff {
        let mut off = ClocksOff::default();
        for (fault, state) in self.on_clocks.iter().map(|index| (&self.faults[*index], &self.states[*index])) {
            let Some(begun) = state.begun_us else { continue };
            let wall_before_us = off.monotonic_us + off.wall_us;
            match &fault.what {
                Harm::ClockOffset { host, offset_us } if host == name && !state.ended => off.wall_us += offset_us,
                Harm::ClockDrift { host, ppm } if host == name => {
                    let until = if state.ended { state.ended_us } else { now_us };
                    off.monotonic_us += (until.saturating_sub(begun) as i64).saturating_mul(*ppm) / 1_000_000;
                    off.ppm += if state.ended { 0 } else { *ppm };
                }
                Harm::ClockStep { host, wall_us, monotonic_us } if host == name => {
                    off.wall_us += wall_us;
                    off.monotonic_us += *monotonic_us as i64;
                }
                _ => {}
            }
            // The wall clock is corrected, as by NTP. The monotonic clock keeps what it has gained.
            if self.healed && self.wall_clocks.recovers && !is_planned(fault) {
                off.wall_us = wall_before_us - off.monotonic_us;
            }
        }
        self.wall_clocks.adjust(name, now_us, off)
    }

    /// Whether the host reads what is sent to it.
    pub fn reads(&self, name: &NodeName) -> bool {
        !self.active().any(|(fault, _)| matches!(&fault.what, Harm::SlowReader { host } if host == name))
    }

    /// Whether this attempt of a customer arrives twice.
    pub fn duplicates(&self, operation: u64, attempt: u32) -> bool {
        self.active().any(|(fault, _)| match &fault.what {
            Harm::DuplicateAttempt { share_permille } => {
                self.chance.happens("attempt twice", &(fault.id, operation, attempt), *share_permille)
            }
            _ => false,
        })
    }

    /// How much longer the store takes.
    pub fn extra_store_us(&self) -> u64 {
        let extra =
            |(fault, _): (&Fault, u64)| if let Harm::SlowStore { extra_us } = fault.what { extra_us } else { 0 };
        self.active().map(extra).sum()
    }

    /// `Some` if this commit fails: `true` if it is applied nevertheless.
    pub fn fails_commit(&self, commit: &Commit) -> Option<bool> {
        self.active().find_map(|(fault, _)| match &fault.what {
            Harm::StoreFails { share_permille, applied } => self
                .chance
                .happens("commit fails", &(fault.id, identity::of_commit(commit)), *share_permille)
                .then_some(*applied),
            _ => None,
        })
    }

    /// How often the follower crashes, in thousandths of its steps; `None` while there is no follower.
    pub fn follower(&self) -> Option<u32> {
        self.active().find_map(|(fault, _)| fault.what.follower_crashes())
    }

    /// Whether an operator pauses a service at some time of the run.
    pub fn pauses_services(&self) -> bool {
        self.pauses_services
    }

    /// Whether a fault of the run is the work of an administrator.
    pub fn wants_administrator(&self) -> bool {
        self.pauses_services || self.faults.iter().any(|fault| matches!(fault.what, Harm::PersonForgotten {}))
    }

    /// Whether persons are being forgotten now.
    pub fn is_forgetting(&self) -> bool {
        self.active().any(|(fault, _)| matches!(fault.what, Harm::PersonForgotten {}))
    }

    /// A random number for this fault, for a choice that can only be made during the run.
    pub(super) fn number_of(&self, fault: &Fault) -> u64 {
        self.chance.number("choice of a fault", &fault.id)
    }

    /// Whether a fault that asks for a backup is active.
    pub fn wants_backup(&self) -> bool {
        self.active().any(|(fault, _)| matches!(fault.what, Harm::Backup { .. }))
    }

    /// The active faults that will replace the store with a backup.
    pub fn will_restore(&self) -> Vec<u32> {
        let restores = self.active().filter(|(fault, _)| matches!(fault.what, Harm::Restore { .. }));
        restores.map(|(fault, _)| fault.id).collect()
    }

    /// Whether the disk has filled up.
    pub fn fills_disk(&self) -> bool {
        self.active().any(|(fault, _)| matches!(fault.what, Harm::DiskFull { .. }))
    }

    /// How much longer a host takes to look up a name, and whether it fails.
    pub fn lookup(&self, name: &NodeName) -> (u64, bool) {
        let harms = self.active().filter_map(|(fault, _)| match &fault.what {
            Harm::Lookup { host, extra_us, fails } if host == name => Some((*extra_us, *fails)),
            _ => None,
        });
        harms.fold((0, false), |(longer_us, in_vain), (extra_us, fails)| (longer_us + extra_us, in_vain || fails))
    }

    /// Whether a hostile client is active.
    pub(crate) fn wants_stranger(&self) -> bool {
        self.active().any(|(fault, _)| matches!(fault.what, Harm::Hostile {}))
    }

    /// What is wrong with a host's disk.
    pub fn disk(&self, name: &NodeName) -> DiskFaults {
        let mut disk = DiskFaults::default();
        for (fault, state) in self.on_disk.iter().map(|index| (&self.faults[*index], self.states[*index])) {
            if state.begun_us.is_some() && !state.ended {
                disk.add(fault, name);
            }
            match (&fault.what, &fault.trigger) {
                (Harm::BitRot { bits }, _) if state.begun_us.is_some() => disk.rotten.push((fault.id, *bits)),
                // A fault that has yet to take the host down at a point of its disk. The disk counts down to that point.
                (what, Trigger::On { host, point, identity: None, nth })
                    if host == name && state.begun_us.is_none() && !self.healed && what.takes_down(name) =>
                {
                    disk.arm(point, nth.saturating_sub(state.counted));
                }
                _ => {}
            }
        }
        disk
    }

    /// What the faults do to a completion that the host is about to send.
    pub fn completing(&self, name: &NodeName, service: &ServiceName, identity: Identity) -> Option<Completing> {
        let (mut late_us, mut twice) = (0, false);
        let identity = self.identities.of(identity);
        for (fault, _) in self.active() {
            let hit = |permille| self.chance.happens("completion", &(fault.id, name.as_str(), identity), permille);
            match &fault.what {
                Harm::CompletionLost { host, share_permille } if host == name && hit(*share_permille) => {
                    return Some(Completing::Lost);
                }
                Harm::CompletionLate { host, share_permille, delay_us } if host == name && hit(*share_permille) => {
                    late_us = late_us.max(*delay_us);
                }
                Harm::CompletionTwice { host, share_permille } if host == name => twice |= hit(*share_permille),
                Harm::SlowHandler { service: of, extra_us } if of == service => late_us = late_us.max(*extra_us),
                _ => {}
            }
        }
        match late_us {
            0 => twice.then_some(Completing::Twice),
            late_us => Some(Completing::Late(late_us)),
        }
    }
}

/// How many links of a `Swizzle` are stalled, `since_us` after it began and `left_us` before it ends.
fn count_held(links: usize, step_us: u64, since_us: u64, left_us: u64) -> usize {
    let step_us = step_us.max(1);
    let (stalled, unreleased) = (since_us / step_us + 1, left_us.div_ceil(step_us));
    usize::try_from(stalled.min(unreleased)).map_or(links, |count| count.min(links))
}

/// When an active fault next changes its effect by itself, after `now_us`.
fn next_phase_us(what: &Harm, (begun_us, end_us): (u64, u64), now_us: u64) -> Option<u64> {
    match what {
        Harm::Swizzle { links, step_us } => {
            let steps = || (1..links.len() as u64).map(|n| n * step_us);
            let edges =
                steps().map(|after| begun_us + after).chain(steps().map(|before| end_us.saturating_sub(before)));
            edges.filter(|at_us| *at_us > now_us).min()
        }
        Harm::Restore { asked_us } => {
            // Making the backup is retried until it succeeds.
            let again_us = begun_us + (now_us.saturating_sub(begun_us) / BACKUP_RETRY_US + 1) * BACKUP_RETRY_US;
            [end_us.saturating_sub(*asked_us), again_us].into_iter().filter(|at_us| *at_us > now_us).min()
        }
        Harm::RollingRestart { each_us, .. } => {
            let each_us = (*each_us).max(1);
            Some(begun_us + (now_us.saturating_sub(begun_us) / each_us + 1) * each_us)
        }
        Harm::RollingUpdate { hosts, .. } => turns(hosts, begun_us, end_us - begun_us)
            .flat_map(|(_, down)| [down.start, down.end])
            .find(|at_us| *at_us > now_us),
        Harm::CrashLoop { down_us, up_us, .. } => {
            let period = (down_us + up_us).max(1);
            let into = now_us.saturating_sub(begun_us) % period;
            let phase_ends = if into < *down_us { *down_us } else { period };
            Some(now_us - into + phase_ends)
        }
        _ => None,
    }
}

fn is_pair(a: &NodeName, b: &NodeName, one: &NodeName, other: &NodeName) -> bool {
    (a, b) == (one, other) || (b, a) == (one, other)
}

#[cfg(test)]
mod tests;
