//! First guesses at the smallest plan, from the request that the violation names.
//!
//! Each start of a program is expensive, so a plan with all its faults costs many times as much as a small one. Most failures
//! are of two kinds: the request overlapped another, or a host went down after it. The guesses for both keep the time distances of
//! the run, not those of the plan, since under faults customers send much later than planned.

use std::collections::BTreeMap;

use dacapo_core::trace::{Record, What};

use super::one_fault::with_only_fault;
use crate::plans::plan::Plan;

/// At most this many faults are tried, the nearest first.
const FAULTS_MAX: usize = 6;

/// Candidates for a plan whose run has these records, and whose violation names these operations, the closest first.
pub(super) fn candidates(plan: &Plan, records: &[Record], named: &[u64]) -> Vec<Plan> {
    let mut attempts = last_attempts(records);
    attempts.retain(|id, _| plan.operations.iter().any(|planned| planned.id == *id));
    let Some((&operation, &(sent_us, ended_us))) = named.iter().find_map(|id| attempts.get_key_value(id)) else {
        return Vec::new();
    };
    // The requests that overlapped the named one, itself included, as (id, time after the first of them was sent).
    let overlapping = attempts.iter().filter(|(_, (from_us, to_us))| *from_us <= ended_us && *to_us >= sent_us);
    let first_us = overlapping.clone().fold(sent_us, |first_us, (_, (from_us, _))| first_us.min(*from_us));
    let met: Vec<(u64, u64)> = overlapping.map(|(id, (from_us, _))| (*id, from_us - first_us)).collect();
    let takes_down = |id: u32| {
        plan.faults.iter().any(|it| it.id == id && it.what.hosts().into_iter().any(|host| it.what.takes_down(host)))
    };
    // The faults that took a host down after the request was sent, as (id, time after that).
    let later = records.iter().filter_map(|record| match record.what {
        What::FaultBegun { fault } if takes_down(fault) => Some((fault, record.at.0.checked_sub(sent_us)?)),
        _ => None,
    });
    let alone = later.take(FAULTS_MAX).map(|fault| with_only_fault(plan, &[(operation, 0)], Some(fault)));
    [with_only_fault(plan, &met, None)].into_iter().chain(alone).collect()
}

/// When the last attempt of each operation began and ended.
fn last_attempts(records: &[Record]) -> BTreeMap<u64, (u64, u64)> {
    let mut attempts = BTreeMap::new();
    for record in records {
        match record.what {
            What::OperationSent { operation, .. } => _ = attempts.insert(operation, (record.at.0, u64::MAX)),
            What::OperationAnswered { operation, .. } | What::OperationUnknown { operation, .. } => {
                attempts.entry(operation).and_modify(|(_, ended_us)| *ended_us = record.at.0);
            }
            _ => {}
        }
    }
    attempts
}

#[cfg(test)]
mod tests {
    use dacapo_core::{NodeName, ServiceName, Timestamp};
    use dacapo_properties::Operation;

    use super::*;
    use crate::plans::{
        fault::{Family, Fault, Harm, Trigger},
        plan::Settings,
    };

    #[test]
    fn the_named_request_is_tried_with_those_that_it_met_and_then_with_each_later_crash() {
        let host = || NodeName::of("shop-0");
        let crash = || Harm::Crash { host: host(), silent: true };
        let fault =
            |(what, id)| Fault { id, family: Family::PowerCut, trigger: Trigger::At { us: 0 }, duration_us: 0, what };
        let faults = [crash(), Harm::Isolate { host: host() }, crash()].into_iter().zip(1..).map(fault).collect();
        let operations = (1..=3).map(|id| Operation { id, ..Operation::get("shop", "/") }).collect();
        let plan = Plan { operations, faults, ..Plan::empty("", 1, Settings::plain()) };
        let sent = |operation| {
            let (attempt, method, path, body) = Default::default();
            What::OperationSent { operation, attempt, service: ServiceName::of("shop"), method, path, body }
        };
        let answered = |operation| What::OperationAnswered { operation, attempt: 0, status: 200, body: String::new() };
        let begun = |fault| What::FaultBegun { fault };
        let records = [
            (10, sent(2)),
            (20, begun(1)),
            (95, sent(1)),
            (100, sent(2)),
            (105, answered(1)),
            (110, answered(2)),
            (120, begun(2)),
            (130, sent(3)),
            (140, begun(3)),
            (200, sent(99)),
        ]
        .map(|(us, what)| Record { step: us, at: Timestamp(us), node: host(), what });
        let times = |plan: Plan| -> (Vec<_>, Vec<_>) {
            let operations = plan.operations.iter().map(|it| (it.id, it.at_us)).collect();
            (operations, plan.faults.into_iter().map(|it| (it.id, it.trigger)).collect())
        };
        // Operation 99 is a look at the end, and in no plan.
        let guesses: Vec<_> = candidates(&plan, &records, &[99, 2]).into_iter().map(times).collect();
        assert_eq!(guesses, [(vec![(1, 0), (2, 5)], vec![]), (vec![(2, 0)], vec![(3, Trigger::At { us: 40 })])]);
        assert!(candidates(&plan, &records, &[99]).is_empty());
    }
}
