//! Tries lies on the functions of a script that see responses.
//!
//! Each try needs a new interpreter that reads the whole run. So a function gets all lies at once, and they are split into groups
//! only if it objects. A lie that is still undecided when the tries run out counts as neither noticed nor unnoticed.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::trace::{Record, What};
use dacapo_properties::{Property, Scenario};
use dacapo_service::invariants::body_value;

use super::{Lie, LieKind, fields};
use crate::plans::plan::requests::INSPECTIONS_FROM;

/// At most this many tries per run are spent on splitting the lies that a function has objected to.
const SPLITS_MAX: usize = 48;

/// A false request has the operation number of its true one plus this offset, so a false final read is still a final read.
const FALSE_OFFSET: u64 = INSPECTIONS_FROM / 2;

/// Returns the lies that a function notices. Those that certainly no function notices stay in `open`.
pub(super) fn try_out<'a>(scenario: &dyn Scenario, records: &[Record], open: &mut Vec<Lie<'a>>) -> Vec<Lie<'a>> {
    let records = of_present_log(records);
    let (mut noticed, mut tries_left) = (Vec::new(), SPLITS_MAX);
    for make in scenario.judges_of_responses() {
        let mut groups = vec![std::mem::take(open)];
        // The first try of each function is free.
        tries_left += 1;
        while let Some(mut group) = groups.pop().filter(|group| tries_left > 0 && !group.is_empty()) {
            tries_left -= 1;
            if !objects(make(), &with_lies(&records, &group)) {
                open.append(&mut group);
            } else if group.len() == 1 {
                noticed.append(&mut group);
            } else {
                groups.extend(split(group));
            }
        }
    }
    noticed
}

/// Splits a group in two. A function mostly notices one kind of lie, or the lies of one route, so those stay together.
fn split(mut group: Vec<Lie<'_>>) -> [Vec<Lie<'_>>; 2] {
    group.sort_by(|one, other| (one.kind, &one.route).cmp(&(other.kind, &other.route)));
    let (middle, cuts) = (group.len() / 2, 1..group.len());
    let nearest = |differ: fn(&Lie<'_>, &Lie<'_>) -> bool| {
        cuts.clone().filter(|it| differ(&group[it - 1], &group[*it])).min_by_key(|it| it.abs_diff(middle))
    };
    let border = nearest(|one, next| one.kind != next.kind).or(nearest(|one, next| one.route != next.route));
    let rest = group.split_off(border.unwrap_or(middle));
    [rest, group]
}

fn objects(mut function: Box<dyn Property>, records: &[Record]) -> bool {
    records.iter().try_for_each(|record| function.observe(record)).and_then(|()| function.finish()).is_err()
}

/// The records without those that a restore has undone, which a function does not see.
fn of_present_log(records: &[Record]) -> Vec<&Record> {
    let mut present: Vec<&Record> = Vec::new();
    for record in records {
        match record.what {
            What::LogReplaced { as_of, .. } => present.retain(|earlier| earlier.step <= as_of),
            _ => present.push(record),
        }
    }
    present
}

/// Applies lies to the records. A wrong field replaces the true one. Any other lie is an extra request before the true one.
fn with_lies(records: &[&Record], lies: &[Lie<'_>]) -> Vec<Record> {
    let mut by_operation = BTreeMap::<u64, Vec<_>>::new();
    for lie in lies {
        for answer in &lie.requests {
            by_operation.entry(answer.operation).or_default().push((lie, &*answer.request));
        }
    }
    let (mut altered, mut begun) = (Vec::new(), BTreeSet::new());
    for &record in records {
        let mut record = record.clone();
        match &mut record.what {
            What::OperationSent { operation, .. } if begun.insert(*operation) => {
                let own = by_operation.get(operation).into_iter().flatten();
                for (lie, truth) in own.filter(|(lie, _)| lie.kind != LieKind::WrongField) {
                    let request = lie.apply(truth);
                    altered.extend(false_request(&record, request.status, request.response.to_string()));
                }
            }
            What::OperationAnswered { operation, body, .. } => {
                let own = by_operation.get(operation).into_iter().flatten();
                for (lie, _) in own.filter(|(lie, _)| lie.kind == LieKind::WrongField) {
                    let mut response = body_value(body);
                    fields::falsify(&mut response, &lie.field);
                    *body = response.to_string();
                }
            }
            _ => {}
        }
        altered.push(record);
    }
    altered
}

/// The records of a false request: a copy of `sending`, and the false response.
fn false_request(sending: &Record, status: u16, body: String) -> [Record; 2] {
    let mut sending = sending.clone();
    let What::OperationSent { operation, .. } = &mut sending.what else { unreachable!("the caller has matched it") };
    *operation += FALSE_OFFSET;
    let what = What::OperationAnswered { operation: *operation, attempt: 1, status, body };
    let response = Record { what, ..sending.clone() };
    [sending, response]
}
