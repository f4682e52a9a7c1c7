//! Finds a final read that differs from a baseline's, although the requests that it is about had the same steps.
//!
//! * A read is about the keys that a segment of its path names. If it names none, it is about all keys.
//! * Steps count as equal if their types and words are. So the read shows an order that matters, or a wrong amount. Amounts may
//!   follow from times, so where an event has a time, they must agree too.
//! * A read is correct if the requests give it when sent in the order of the run's decisions, unless `after` forbids that order.
//! * A value that differs between a baseline and its control is not compared. Nor is one that another interleaving explains.

use std::collections::BTreeSet;

use dacapo_core::Key;
use dacapo_picture::words::clipped;
use serde_json::Value;

use super::{Deviation, interleaving::Interleaving};
use crate::{
    plan::Plan,
    workflows::frozen_comparison::{
        requests::Request,
        run::{Run, TracedStep},
        values::{Values, is_time, leaves_of, values_keeping, without_ids},
    },
};

const SHOWN_CHARS_MAX: usize = 200;

/// The key under which a response's status is stored among the paths of its body.
const STATUS_PATH: &str = "'s status";

/// A final read of a run.
pub(in super::super) struct FinalRead<'a> {
    run: &'a Run,
    read: &'a Request,
    /// The keys that the read is about. If this is empty, it is about all keys.
    keys: Vec<&'a Key>,
}

impl<'a> FinalRead<'a> {
    pub(in super::super) fn new(run: &'a Run, read: &'a Request) -> Self {
        let parts: Vec<&str> = read.path.split(['/', '?', '=', '&']).filter(|part| !part.is_empty()).collect();
        // A key is named by a part that is all of it, or its end after a separator, as `7` names `order-7`.
        let is_named = |key: &&Key| {
            let mut prefixes = parts.iter().filter_map(|part| key.as_str().strip_suffix(part));
            prefixes.any(|prefix| !prefix.ends_with(char::is_alphanumeric))
        };
        Self { run, read, keys: run.by_key.keys().filter(is_named).collect() }
    }

    /// Returns whether the baseline's response differs, or `None` if the baseline lacks this read.
    pub(in super::super) fn differs_in(&self, baseline: &Run) -> Option<bool> {
        let other = self.read_in(baseline)?;
        let is_same = other.status == self.read.status && other.response == self.read.response;
        Some(!is_same && self.values(other) != self.values(self.read))
    }

    /// Whether the requests that the read is about had the same steps in the baseline.
    pub(in super::super) fn is_comparable_with(&self, baseline: &Run) -> bool {
        let requests = self.requests(self.run);
        if requests != self.requests(baseline) {
            return false;
        }
        let has_time = |step: &TracedStep| leaves_of(step.event.data.as_str()).iter().any(|(_, it)| is_time(it));
        let has_times = self.steps(self.run).any(has_time);
        let summary = |run: &Run| {
            let mut all = Vec::new();
            for step in run.steps.iter().filter(|step| requests.contains(&step.request)) {
                let data = if has_times || !step.is_decision() { step.values() } else { step.words() };
                all.push(format!("{:?} {} {data:?}", step.request, step.name()));
            }
            all.sort();
            all
        };
        summary(self.run) == summary(baseline)
    }

    /// Whether the baseline sent the requests that the read is about in an order that the workload allows.
    pub(in super::super) fn is_in_order(&self, plan: &Plan, baseline: &Run) -> bool {
        let requests = self.requests(self.run);
        let sent_us = |id: u64| baseline.requests.get(&id).map(|request| request.sent_us);
        for operation in plan.operations.iter().filter(|it| requests.contains(&Some(it.id))) {
            // Collect all that the operation waits for, also indirectly. One pass suffices, from the last operation to the first.
            let mut earlier: BTreeSet<u64> = operation.after.iter().copied().collect();
            for other in plan.operations.iter().rev() {
                if earlier.contains(&other.id) {
                    earlier.extend(&other.after);
                }
            }
            if earlier.iter().any(|id| requests.contains(&Some(*id)) && sent_us(*id) > sent_us(operation.id)) {
                return false;
            }
        }
        true
    }

    /// Finds the first value on which the baseline and all `others` agree, that the run lacks, and that no interleaving explains.
    pub(in super::super) fn deviation(&self, baseline: &Run, others: &[&Run]) -> Option<Deviation> {
        let (read, expected_read) = (self.read, self.read_in(baseline)?);
        let (own, expected) = (self.values(read), self.values(expected_read));
        let others: Vec<Values> = others.iter().filter_map(|run| self.read_in(run)).map(|it| self.values(it)).collect();
        let interleaving = Interleaving::of(self.run, baseline, &self.requests(self.run));
        let has_race = interleaving.has_mattered(self.run, baseline);
        // Another interleaving can explain different values, but not a different number of entries.
        let is_explained = |path: &str| {
            let (Some(own), Some(expected)) = (own.get(path), expected.get(path)) else { return false };
            let are_amounts = path != STATUS_PATH && own.iter().chain(expected).all(|it| it.parse::<i64>().is_ok());
            let may_be_running_totals = interleaving.has_swap && own.len() > 1 && !self.keys.is_empty();
            let may_amounts_differ = interleaving.has_jump || may_be_running_totals;
            own.len() == expected.len() && (has_race || (are_amounts && may_amounts_differ))
        };
        let path = own.keys().chain(expected.keys()).find(|path| {
            own.get(*path) != expected.get(*path)
                && !is_explained(path)
                && others.iter().all(|other| other.get(*path) == expected.get(*path))
        })?;
        let what = format!("the final read {} of {} differs", self.route(), read.service);
        let lines = vec![
            format!("  this run       body{path} has {}", only_in(&own, &expected, path)),
            format!("  its baseline   body{path} has {}", only_in(&expected, &own, path)),
            format!("That is {} {}, after the same steps", read.method, read.path),
        ];
        let key = self.keys.last().map(ToString::to_string).or_else(|| self.key_of_differing_row(expected_read));
        let requests = if self.keys.is_empty() { BTreeSet::new() } else { self.requests(self.run) };
        let requests = requests.into_iter().flatten().collect();
        Some(Deviation { what, place: key.unwrap_or_else(|| read.path.clone()), lines, requests, records: Vec::new() })
    }

    /// The read's path, with `*` for each id and each name of a key.
    fn route(&self) -> String {
        let path = self.read.path.split('?').next().unwrap_or_default();
        let mut parts: Vec<&str> = path.split('/').collect();
        // The empty part before the first `/`, and the first segment, stay as they are.
        for part in parts.iter_mut().skip(2) {
            if !part.is_empty() && self.keys.iter().any(|key| key.as_str().ends_with(*part)) {
                *part = "*";
            }
        }
        without_ids(&parts.join("/"))
    }

    fn read_in<'b>(&self, run: &'b Run) -> Option<&'b Request> {
        run.final_reads.iter().find(|it| it.service == self.read.service && it.path == self.read.path)
    }

    fn steps<'b>(&'b self, run: &'b Run) -> impl Iterator<Item = &'b TracedStep> {
        run.steps.iter().filter(|step| self.keys.is_empty() || self.keys.contains(&&step.key))
    }

    /// The requests that may have changed what is read. `None` stands for ticks.
    fn requests(&self, run: &Run) -> BTreeSet<Option<u64>> {
        let mut requests: BTreeSet<Option<u64>> = self.steps(run).map(|step| step.request).collect();
        if self.keys.is_empty() {
            requests.extend(run.requests.iter().filter(|(_, it)| it.is_confirmed_write()).map(|(id, _)| Some(*id)));
        }
        requests
    }

    /// Returns the values of a response. A string that the workload sent is compared, since it is not an id that the service chose.
    fn values(&self, read: &Request) -> Values {
        let was_sent = |text: &str| {
            let quoted = Value::from(text).to_string();
            self.run.requests.values().any(|request| request.body.contains(&quoted))
        };
        let mut values = values_keeping(&read.response, &|text| !self.keys.is_empty() && was_sent(text));
        values.insert(STATUS_PATH.to_owned(), vec![read.status.to_string()]);
        values
    }

    /// A key of the log that is named in a row which only one of the two responses has.
    fn key_of_differing_row(&self, expected: &Request) -> Option<String> {
        let rows = |read: &Request| match serde_json::from_str(&read.response) {
            Ok(Value::Array(rows)) => rows.iter().map(Value::to_string).collect(),
            Ok(Value::Object(rows)) => rows.iter().map(|(name, row)| format!("\"{name}\" {row}")).collect(),
            _ => BTreeSet::new(),
        };
        let (own, expected) = (rows(self.read), rows(expected));
        let mut names = own.symmetric_difference(&expected).flat_map(|row| row.split('"'));
        names.find(|name| self.run.by_key.keys().any(|key| key.as_str() == *name)).map(str::to_owned)
    }
}

/// Formats the values at `path` that `one` has and `other` lacks.
fn only_in(one: &Values, other: &Values, path: &str) -> String {
    let mut rest = one.get(path).cloned().unwrap_or_default();
    for value in other.get(path).into_iter().flatten() {
        if let Ok(index) = rest.binary_search(value) {
            rest.remove(index);
        }
    }
    if rest.is_empty() { "nothing in its place".to_owned() } else { clipped(&rest.join(", "), SHOWN_CHARS_MAX) }
}
