//! Removes [variations](Linux) from a plan: first whole kinds, and then single ones.

use std::collections::BTreeSet;

use dacapo_core::trace::{InProgram, Record, What};

use crate::plans::plan::{Linux, Plan};

/// The plan without any variation, and then without each kind.
pub(super) fn without_kinds(plan: &Plan) -> impl Iterator<Item = Plan> + use<> {
    let changes: [fn(&mut Linux); 4] = [
        |linux| *linux = Linux::default(),
        |linux| (linux.switch_every, linux.switch_us) = (0, 0),
        |linux| linux.file_call_us = 0,
        |linux| linux.pieces_permille = 0,
    ];
    changes.map(|change| changed(plan, change)).into_iter().flatten()
}

/// The plan with a record of each variation; none if it has no variations.
pub(super) fn recorded(plan: &Plan) -> Option<Plan> {
    changed(plan, |linux| linux.records_all = linux.only.is_empty())
}

/// The ids of the variations in these records, each once. If there are too many, the latest are kept.
pub(super) fn ids(records: &[Record]) -> Vec<u32> {
    let mut seen = BTreeSet::new();
    let all = records.iter().rev().filter_map(|record| match record.what {
        What::Program(InProgram::Variation { id, .. }) => Some(id),
        _ => None,
    });
    all.filter(|id| seen.insert(*id)).take(Linux::ONLY_MAX).collect()
}

/// The plan with these variations alone.
pub(super) fn with_only(plan: &Plan, ids: &[u32]) -> Plan {
    let only = |linux: &mut Linux| match ids {
        [] => *linux = Linux::default(),
        ids => linux.only = ids.to_vec(),
    };
    changed(plan, only).unwrap_or_else(|| plan.clone())
}

fn changed(plan: &Plan, change: impl FnOnce(&mut Linux)) -> Option<Plan> {
    let mut plan = plan.clone();
    change(plan.details.linux.as_mut().filter(|linux| **linux != Linux::default())?);
    Some(plan)
}
