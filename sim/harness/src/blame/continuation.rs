//! A plan that shares the past of a run, and continues it differently.
//!
//! Everything up to a step stays the same: faults that have begun, and all random draws. Later draws use another seed
//! ([`Branch`](crate::engine::Branch)), and later faults are generated again, of the same kinds. Faults that would
//! begin before the step are left out. Operations do not change.

use std::collections::BTreeSet;

use dacapo_core::{
    NodeName,
    trace::{Record, What},
};

use crate::{
    cast::{self, Cast},
    fault::{Fault, Harm, Trigger},
    plan::Plan,
    swarm,
};

/// Faults of a future have ids of their own, so that none is taken for one of the past.
const FRESH_ID: u32 = 1_000_000;

/// What had happened by a step.
#[derive(Debug, Clone)]
pub(super) struct Past {
    /// The step.
    pub(super) step: u64,
    /// Its time.
    at_us: u64,
    /// The faults that had begun.
    begun: BTreeSet<u32>,
    /// All faults were over for good.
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

    fn is_open(&self, fault: &Fault) -> bool {
        match fault.trigger {
            // What begins at a point may have reached it; the run tells.
            Trigger::On { .. } => true,
            Trigger::At { us } => self.step == 0 || us > self.at_us,
        }
    }
}

/// A future.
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
        // No fault is to come, and how long the rest may take follows from those that were.
        return Future { plan: plan.clone(), left_out: 0, at_points: BTreeSet::new() };
    }
    let mut future = plan.clone();
    // Other faults must not change when the time of the plan begins.
    let mut details = plan.details();
    details.ready_within_us = Some(plan.ready_within().as_micros() as u64);
    future.set_details(&details);
    // An update decides with which release the run begins, so it is part of every past.
    let is_update = |fault: &Fault| matches!(fault.what, Harm::RollingUpdate { .. });
    future.faults.retain(|fault| past.begun.contains(&fault.id) || is_update(fault));
    let mut drawn = swarm::faults(seed, &plan.mask, cast, &plan.settings);
    drawn.retain(|fault| !is_update(fault));
    let (open, closed): (Vec<Fault>, Vec<Fault>) = drawn.into_iter().partition(|fault| past.is_open(fault));
    let mut hosts: BTreeSet<NodeName> = cast.hosts().into_iter().collect();
    hosts.extend(future.extra_instances().into_iter().map(|(_, host)| host));
    for mut fault in open {
        fault.id += FRESH_ID;
        if let Harm::ScaleOut { service, host } = &mut fault.what {
            // Its host is nobody else's.
            let mut number = 0;
            while hosts.contains(host) {
                *host = cast::instance(service, number);
                number += 1;
            }
            hosts.insert(host.clone());
        }
        future.faults.push(fault);
    }
    let at_point = |fault: &&Fault| fault.id >= FRESH_ID && matches!(fault.trigger, Trigger::On { .. });
    let at_points = future.faults.iter().filter(at_point).map(|fault| fault.id).collect();
    Future { plan: future, left_out: closed.len() as u64, at_points }
}
