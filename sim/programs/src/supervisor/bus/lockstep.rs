//! Runs the handlers of two racing requests in lockstep, so that their steps overlap.
//!
//! Only one round trip lies between a handler's read and its commit, so a rival that lags by a few milliseconds misses it. So in
//! one timing of each race, the events that a step emits are held in the network for a moment. The rival's step runs
//! meanwhile, on the same state, and both continue together. That is one *round*.

use std::collections::BTreeSet;

use dacapo_core::finding::TrialKind;
use dacapo_harness::plans::plan::Trial;
use serde_json::Value;

use crate::{
    script::Part,
    supervisor::{Run, SECOND_NS},
};

/// A round has room for some reads with a cold cache, and is far shorter than any timeout.
const ROUND_NS: u64 = SECOND_NS / 40;

/// All rounds together take only a small part of the pause before the follow-up reads.
const ROUNDS_MAX: u32 = 20;

#[derive(Debug, Default)]
pub(super) struct Lockstep {
    rounds_left: u32,
    round_ends_ns: Option<u64>,
    /// The network's ids of the connections that are held until the round ends.
    held: BTreeSet<u64>,
}

impl Run<'_> {
    /// Called when a request is sent. Lockstep is on from the racing requests until the next request.
    pub(in crate::supervisor) fn switch_lockstep(&mut self, part: Part) {
        let Some(bus) = &mut self.bus else { return };
        // The timing with lockstep is the one in which both racers are sent at once.
        let is_at_once = |trial: &Trial| trial.kind() == TrialKind::Timing && trial.gap_us == 0;
        let switches_threads = self.details.linux.as_ref().is_some_and(|linux| linux.switch_every > 0);
        let is_on =
            matches!(part, Part::Tried(_)) && self.details.trial.as_ref().is_some_and(is_at_once) && !switches_threads;
        bus.lockstep.rounds_left = if is_on { ROUNDS_MAX } else { 0 };
    }

    /// Takes the report of a step, which a host writes before it sends the step's events.
    pub(in crate::supervisor) fn hold_emitted_events(&mut self, n: usize, report: &str) {
        let Some(bus) = &mut self.bus else { return };
        if bus.lockstep.rounds_left == 0 || !has_emitted(report) {
            return;
        }
        bus.lockstep.round_ends_ns.get_or_insert(self.now_ns + ROUND_NS);
        for peer in bus.peers.values().filter(|peer| peer.host == n && peer.service.is_some()) {
            self.network.hold(peer.stream, 0);
            bus.lockstep.held.insert(peer.stream);
        }
    }

    pub(in crate::supervisor) fn round_ends_ns(&self) -> Option<u64> {
        self.bus.as_ref()?.lockstep.round_ends_ns
    }

    pub(in crate::supervisor) fn end_round_if_due(&mut self) {
        let Some(lockstep) = self.bus.as_mut().map(|bus| &mut bus.lockstep) else { return };
        if lockstep.round_ends_ns.take_if(|ends_ns| *ends_ns <= self.now_ns).is_some() {
            lockstep.rounds_left = lockstep.rounds_left.saturating_sub(1);
            for stream in std::mem::take(&mut lockstep.held) {
                self.network.release(stream, self.now_ns);
            }
        }
    }
}

fn has_emitted(report: &str) -> bool {
    serde_json::from_str::<Value>(report).is_ok_and(|report| report.pointer("/dacapo_step/emits/0").is_some())
}
