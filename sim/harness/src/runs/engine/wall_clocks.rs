//! Shifts that apply to wall clocks jointly: time that the workload or simulator skips, and the stop at the end of a busy run.

use dacapo_core::{NodeName, WallTime};

use super::faults::ClocksOff;
use crate::{
    basics::cast,
    plans::{
        cluster,
        plan::{Plan, TimeJump},
    },
};

#[derive(Debug, Default)]
pub(super) struct WallClocks {
    epoch_us: u64,
    pub(super) buses: Vec<NodeName>,
    /// The jumps that are to come, the next one last.
    jumps: Vec<TimeJump>,
    passed_us: u64,
    /// How much more time the simulator may skip.
    skippable_us: u64,
    skippable_at_rest_us: u64,
    /// Whether the clocks are corrected when the faults end.
    pub(super) recovers: bool,
    /// The wall clocks of the buses show this for the rest of the run.
    pub(super) stopped_at: Option<WallTime>,
}

impl WallClocks {
    pub(super) fn of(plan: &Plan, epoch_us: u64) -> Self {
        let details = &plan.details;
        let (skippable_at_rest_us, recovers) = (details.skippable_at_rest_us(), details.clocks_recover);
        let (skippable_us, mut jumps) = (details.skippable_us(), details.time_jumps.clone());
        jumps.sort_by_key(|jump| std::cmp::Reverse(jump.at_us.unwrap_or(u64::MAX)));
        let buses = if plan.is_of_cluster() { cluster::buses().into() } else { vec![cast::bus()] };
        Self { epoch_us, buses, jumps, passed_us: 0, skippable_us, skippable_at_rest_us, recovers, stopped_at: None }
    }

    pub(super) fn next_jump_us(&self) -> Option<u64> {
        self.jumps.last()?.at_us
    }

    /// Makes the jumps that are due, and returns their number. Those after the faults are due at `u64::MAX`.
    pub(super) fn jump(&mut self, now_us: u64) -> usize {
        let before = self.jumps.len();
        while let Some(jump) = self.jumps.pop_if(|jump| jump.at_us.unwrap_or(u64::MAX) <= now_us) {
            self.passed_us += jump.by_us;
        }
        before - self.jumps.len()
    }

    /// Called when the faults end. Makes the workload's remaining jumps, and allows the skips that a run until rest needs.
    pub(super) fn heal(&mut self) {
        self.jump(u64::MAX);
        self.skippable_us += std::mem::take(&mut self.skippable_at_rest_us);
    }

    /// The latest time to which the simulator may jump from `now`.
    pub(super) fn limit(&self, now: WallTime) -> WallTime {
        WallTime(now.0 + self.skippable_us)
    }

    /// Makes a jump of the simulator, within that limit.
    pub(super) fn skip(&mut self, by_us: u64) {
        self.passed_us += by_us;
        self.skippable_us -= by_us;
    }

    /// Adds the jumps, and any stop of the bus's clock, to the offsets that faults have given a host's clocks.
    pub(super) fn adjust(&self, host: &NodeName, now_us: u64, mut off: ClocksOff) -> ClocksOff {
        off.wall_us += self.passed_us as i64;
        if let Some(stopped_at) = self.stopped_at.filter(|_| self.buses.contains(host)) {
            off.wall_us += stopped_at.0 as i64 - self.shown(now_us, off).0 as i64;
        }
        off
    }

    pub(super) fn shown(&self, now_us: u64, off: ClocksOff) -> WallTime {
        WallTime((self.epoch_us + now_us).saturating_add_signed(off.monotonic_us + off.wall_us))
    }

    /// Makes the plan's time begin `delay_us` after the clocks have started.
    pub(super) fn begin_after(&mut self, delay_us: u64) {
        self.epoch_us += delay_us;
    }
}
