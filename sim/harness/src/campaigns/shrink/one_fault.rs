//! Plans in which one fault hits one request at the right moment.
//!
//! A power cut between a write and its sync has a window of milliseconds. In a long plan each request shifts the later ones, so
//! none can be removed, although the failure needs only the one that the fault hit.

use std::collections::BTreeMap;

use dacapo_core::trace::{Record, What};

use super::items;
use crate::plans::{fault::Trigger, plan::Plan};

/// At most this many overlaps of a fault and a request are tried, the latest first.
const OVERLAPS_MAX: usize = 3;

/// The fault is moved by up to this many steps of `STEP_US` in each direction.
const STEPS: i64 = 12;
const STEP_US: i64 = 3_000;

/// A fault that began while a request was in flight.
struct Overlap {
    fault: u32,
    fault_us: u64,
    operation: u64,
    sent_us: u64,
    /// The (id, time of sending) of the last request answered before the fault, which may undo that request's effect.
    before: Option<(u64, u64)>,
}

/// Candidates for a plan whose run has these records.
pub(super) fn candidates<'a>(plan: &'a Plan, records: &[Record]) -> impl Iterator<Item = Plan> + use<'a> {
    overlaps(records).into_iter().rev().take(OVERLAPS_MAX).flat_map(move |overlap| {
        let Overlap { fault, fault_us, operation, sent_us, before } = overlap;
        let alone = vec![(operation, sent_us)];
        let with_before = before.map(|before| vec![before, (operation, sent_us)]);
        [alone].into_iter().chain(with_before).flat_map(move |operations| {
            // The nearest moments come first: 0, -1, +1, -2, +2 steps, and so on.
            let moves = (0..=STEPS * 2).map(|n| if n % 2 == 0 { n / 2 } else { -(n + 1) / 2 } * STEP_US);
            moves.map(move |by_us| {
                with_only_fault(plan, &operations, Some((fault, fault_us.saturating_add_signed(by_us))))
            })
        })
    })
}

fn overlaps(records: &[Record]) -> Vec<Overlap> {
    let (mut in_flight, mut before, mut found) = (BTreeMap::new(), None, Vec::new());
    for record in records {
        match record.what {
            What::OperationSent { operation, .. } => drop(in_flight.insert(operation, record.at.0)),
            What::OperationUnknown { operation, .. } => drop(in_flight.remove(&operation)),
            What::OperationAnswered { operation, .. } => before = in_flight.remove_entry(&operation),
            What::FaultBegun { fault } => found.extend(in_flight.iter().map(|(operation, sent_us)| Overlap {
                fault,
                fault_us: record.at.0,
                operation: *operation,
                sent_us: *sent_us,
                before,
            })),
            _ => {}
        }
    }
    found
}

/// The plan with only these operations and this fault, each given as (id, time).
/// The fault `Cluster` always stays, since it only sets up the buses.
pub(super) fn with_only_fault(plan: &Plan, operations: &[(u64, u64)], fault: Option<(u32, u64)>) -> Plan {
    let mut plan = items::with_only_operations(plan, operations.iter().map(|(id, _)| *id).collect());
    for operation in &mut plan.operations {
        operation.at_us = operations.iter().find(|(id, _)| *id == operation.id).map_or(operation.at_us, |(_, us)| *us);
    }
    plan.faults.retain_mut(|other| match fault {
        Some((id, us)) if id == other.id => {
            other.trigger = Trigger::At { us };
            true
        }
        _ => other.family == crate::plans::fault::Family::Cluster,
    });
    items::adjust_mask(&mut plan);
    plan
}
