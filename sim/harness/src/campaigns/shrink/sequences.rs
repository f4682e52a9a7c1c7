//! The first try for a large plan whose failure names no id, or needs more than that id's requests.
//!
//! Requests that wait for each other form a *sequence*. Sequences seldom interact, so all without a suspect are removed at once.

use std::collections::BTreeSet;

use dacapo_core::trace::{Record, What};
use dacapo_properties::Operation;

use crate::{plans::plan::Plan, stories::explain::FailingId};

/// Only plans of at least this size are tried. A smaller plan is soon halved anyway.
const OPERATIONS_MIN: usize = 100;

/// The requests in the sequences of the named requests, and of the failing id or else the open requests. Empty if not worth a run.
pub(super) fn of_failure(plan: &Plan, records: &[Record], id: Option<&FailingId>, named: &[u64]) -> Vec<u64> {
    if plan.operations.len() < OPERATIONS_MIN {
        return Vec::new();
    }
    // The id's first set of requests has those that caused its events.
    let mut suspects = id.map_or_else(|| open_requests(records), |id| id.request_sets[0].iter().copied().collect());
    suspects.extend(named);
    around(&plan.operations, &suspects)
}

/// The requests that had no response yet when the run ended.
fn open_requests(records: &[Record]) -> BTreeSet<u64> {
    let mut open = BTreeSet::new();
    for record in records {
        match record.what {
            What::OperationSent { operation, .. } => _ = open.insert(operation),
            What::OperationAnswered { operation, .. } => _ = open.remove(&operation),
            _ => {}
        }
    }
    open
}

/// All requests in the same sequences as `suspects`. Empty if those are just the suspects, or the whole plan.
fn around(operations: &[Operation], suspects: &BTreeSet<u64>) -> Vec<u64> {
    let (mut members, mut before) = (suspects.clone(), 0);
    while members.len() > before {
        before = members.len();
        for Operation { id, after, .. } in operations {
            if members.contains(id) || after.iter().any(|earlier| members.contains(earlier)) {
                members.extend(after.iter().chain([id]));
            }
        }
    }
    let is_worth_a_run = members.len() > suspects.len() && operations.iter().any(|it| !members.contains(&it.id));
    if is_worth_a_run { members.into_iter().collect() } else { Vec::new() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sequence_has_what_a_suspect_waits_for_and_what_else_waits_for_that() {
        let request = |id| Operation::post("shop", "/").numbered(id);
        let all = [request(1), request(2).after(1), request(3).after(1), request(4), request(5).after(4), request(6)];
        assert_eq!(around(&all, &[3].into()), [1, 2, 3]);
        assert!(around(&all, &[6].into()).is_empty() && around(&all, &[2, 5, 6].into()).is_empty());
    }
}
