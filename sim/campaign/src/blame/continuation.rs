//! A plan that shares the past of a run, and continues it differently.
//!
//! Everything up to a step stays the same: faults that have begun, and all random draws. Later draws use another seed
//! ([`Branch`](dacapo_harness::runs::engine::Branch)), and later faults are generated again, of the same kinds. Faults that would
//! begin before the step are left out. Operations do not change.

use std::collections::BTreeSet;

use dacapo_core::{
    NodeName,
    trace::{Record, What},
};
use dacapo_harness::{
    basics::cast::{self, Cast},
    plans::{
        fault::{Fault, Harm, Trigger},
        plan::Plan,
        swarm,
    },
};

/// Added to the ids of a future's faults, so that none is mistaken for a fault of the past.
const FUTURE_ID_BASE: u32 = 1_000_000;

/// What had happened by a step.
#[derive(Debug, Clone)]
pub(super) struct Past {
    /// The step.
    pub(super) step: u64,
    /// Its time.
    at_us: u64,
    /// The faults that had begun.
    begun: BTreeSet<u32>,
    /// Whether all faults had ended for good.
    healed: bool,
}

impl Past {
    /// What had happened after this step of a run; after step 0, nothing.
    pub(super) fn of(records: &[Record], step: u64) -> Self {
        let past = &records[..usize::try_from(step).map_or(records.len(), |step| step.min(records.len()))];
        let begun = past.iter().filter_map(|record| match record.what {
            What::FaultBegun { fault } => Some(fault),
            _ => None,
        });
        let healed = past.iter().any(|record| matches!(record.what, What::Healed { .. }));
        let at_us = past.iter().map(|record| record.at.0).max().unwrap_or(0);
        Self { step, at_us, begun: begun.collect(), healed }
    }

    fn may_begin_later(&self, fault: &Fault) -> bool {
        match fault.trigger {
            // A fault that begins at a point may have reached it already. Only the run shows that.
            Trigger::On { .. } => true,
            Trigger::At { us } => self.step == 0 || us > self.at_us,
        }
    }
}

/// One continuation of a run.
#[derive(Debug)]
pub(super) struct Future {
    /// The plan.
    pub(super) plan: Plan,
    /// Faults that were drawn and left out, since they would have begun in the past.
    pub(super) left_out: u64,
    /// Those of its faults that begin at a point of the run, which may lie in the past.
    pub(super) at_points: BTreeSet<u32>,
}

/// Draws a future.
pub(super) fn draw(plan: &Plan, cast: &Cast, past: &Past, seed: u64) -> Future {
    if past.healed {
        // No more faults can come, and the time limit for the rest of the run derives from the past faults.
        return Future { plan: plan.clone(), left_out: 0, at_points: BTreeSet::new() };
    }
    let mut future = plan.clone();
    // Pins the wait for readiness, so that the new faults do not change when the plan's time begins.
    future.details.ready_within_us = Some(plan.ready_within().as_micros() as u64);
    // An update decides with which release the run begins, so it is part of every past.
    let is_update = |fault: &Fault| matches!(fault.what, Harm::RollingUpdate { .. });
    future.faults.retain(|fault| past.begun.contains(&fault.id) || is_update(fault));
    let mut drawn = swarm::faults(seed, &plan.mask, cast, &plan.settings);
    drawn.retain(|fault| !is_update(fault));
    let (open, closed): (Vec<Fault>, Vec<Fault>) = drawn.into_iter().partition(|fault| past.may_begin_later(fault));
    let mut hosts: BTreeSet<NodeName> = cast.hosts().into_iter().collect();
    hosts.extend(future.extra_instances().into_iter().map(|(_, host)| host));
    for mut fault in open {
        fault.id += FUTURE_ID_BASE;
        if let Harm::ScaleOut { service, host } = &mut fault.what {
            // The extra instance needs a host name that is not in use.
            let mut number = 0;
            while hosts.contains(host) {
                *host = cast::instance(service, number);
                number += 1;
            }
            hosts.insert(host.clone());
        }
        future.faults.push(fault);
    }
    let at_point = |fault: &&Fault| fault.id >= FUTURE_ID_BASE && matches!(fault.trigger, Trigger::On { .. });
    let at_points = future.faults.iter().filter(at_point).map(|fault| fault.id).collect();
    Future { plan: future, left_out: closed.len() as u64, at_points }
}
