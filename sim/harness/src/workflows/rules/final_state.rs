//! The log agrees with the baseline's, and what lies outside of it does not: the final reads, or what mocks have carried out.
//!
//! Ids, times, positions and the order of lists are not compared. Nor is a value that differs between two baselines.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_picture::words::clipped;
use serde_json::Value;

use super::Deviation;
use crate::workflows::{
    requests::Request,
    run::{Run, without_ids},
};

/// Larger numbers are times or random.
const AMOUNT_MAX: u64 = 1_000_000_000;

/// Faults change fields whose names end so, also where all is well.
const NOISY_NAMES: [&str; 12] = [
    "_id",
    "_at",
    "_ms",
    "time",
    "position",
    "version",
    "checkpoint",
    "offset",
    "attempt",
    "attempts",
    "retries",
    "duplicates",
];

const SHOWN_CHARS_MAX: usize = 200;

/// The sorted values of a JSON text, by their paths. Indices and ids are no part of a path.
pub(super) type Values = BTreeMap<String, Vec<String>>;

pub(super) fn is_noise(name: &str, value: &Value) -> bool {
    let lower = name.to_lowercase();
    let is_by_value = match value {
        Value::Number(number) => number.as_i64().is_none_or(|whole| whole.unsigned_abs() >= AMOUNT_MAX),
        Value::String(text) => text.contains(char::is_numeric),
        _ => false,
    };
    is_by_value || lower == "id" || NOISY_NAMES.iter().any(|ending| lower.ends_with(ending))
}

pub(super) fn values_of(text: &str) -> Values {
    let mut values = Values::new();
    let mut open = vec![(String::new(), serde_json::from_str(text).unwrap_or_else(|_| Value::from(text)))];
    while let Some((path, value)) = open.pop() {
        match value {
            Value::Array(items) => open.extend(items.into_iter().map(|item| (path.clone(), item))),
            Value::Object(fields) => {
                open.extend(fields.into_iter().map(|(name, it)| (format!("{path}.{}", without_ids(&name)), it)));
            }
            _ => {
                let is_noise = is_noise(path.rsplit('.').next().unwrap_or_default(), &value);
                values.entry(path).or_default().push(if is_noise { "an entry".to_owned() } else { value.to_string() });
            }
        }
    }
    for alike in values.values_mut() {
        alike.sort();
    }
    values
}

/// Whether each key has the same steps in the same order, with the same data.
pub(in crate::workflows) fn logs_agree(run: &Run, baseline: &Run) -> bool {
    let histories = |run: &Run| {
        let mut all: Vec<Vec<_>> = Vec::new();
        for key in run.by_key.keys() {
            all.push(run.on_key(key).map(|step| (step.name(), values_of(step.event.data.as_str()))).collect());
        }
        all.sort();
        all
    };
    let confirmed = |run: &Run| run.requests.values().filter(|it| it.is_confirmed_write()).count();
    run.steps.len() == baseline.steps.len()
        && confirmed(run) == confirmed(baseline)
        && histories(run) == histories(baseline)
}

/// What differs from the baseline, and is the same in its control.
pub(in crate::workflows) fn find(run: &Run, baseline: &Run, control: &Run) -> Vec<Deviation> {
    let mut found = Vec::new();
    for read in &run.final_reads {
        let same = |run: &Run| {
            run.final_reads.iter().find(|it| it.service == read.service && it.path == read.path).map(values_read)
        };
        let (own, Some(expected), Some(control)) = (values_read(read), same(baseline), same(control)) else { continue };
        let paths: BTreeSet<&String> = own.keys().chain(expected.keys()).collect();
        let differs =
            |path: &&String| own.get(*path) != expected.get(*path) && expected.get(*path) == control.get(*path);
        if let Some(path) = paths.into_iter().find(differs) {
            let what = format!("the final read {} of {} differs", without_ids(&read.path), read.service);
            let lines = vec![
                format!("  this run       body{path} has {}", only_in(&own, &expected, path)),
                format!("  its baseline   body{path} has {}", only_in(&expected, &own, path)),
                "Their logs agree".to_owned(),
            ];
            let place = differing_key(run, read, baseline).unwrap_or_else(|| read.path.clone());
            found.push(Deviation { what, place, lines, ..Deviation::default() });
        }
    }
    for (route, expected) in &baseline.direct_calls {
        let own = run.direct_calls.get(route).copied().unwrap_or_default();
        if own != *expected && control.direct_calls.get(route) == Some(expected) {
            let what = format!("{route} {}", if own > *expected { "takes effect twice" } else { "is lost" });
            let lines = vec![format!("The logs agree, and the mock has carried out {own} calls instead of {expected}")];
            found.push(Deviation { what, place: route.clone(), lines, ..Deviation::default() });
        }
    }
    found
}

fn values_read(read: &Request) -> Values {
    let mut values = values_of(&read.response);
    values.insert("'s status".to_owned(), vec![read.status.to_string()]);
    values
}

/// The values at a path that the other side lacks.
fn only_in(one: &Values, other: &Values, path: &str) -> String {
    let mut rest = one.get(path).cloned().unwrap_or_default();
    for value in other.get(path).into_iter().flatten() {
        if let Ok(index) = rest.binary_search(value) {
            rest.remove(index);
        }
    }
    if rest.is_empty() { "nothing in its place".to_owned() } else { clipped(&rest.join(", "), SHOWN_CHARS_MAX) }
}

/// A key of the log that is named in a row which only one of the two responses has.
fn differing_key(run: &Run, read: &Request, baseline: &Run) -> Option<String> {
    let rows = |read: &Request| match serde_json::from_str(&read.response) {
        Ok(Value::Array(rows)) => rows.iter().map(Value::to_string).collect(),
        Ok(Value::Object(rows)) => rows.iter().map(|(name, row)| format!("\"{name}\" {row}")).collect(),
        _ => BTreeSet::new(),
    };
    let (own, expected) = (rows(read), rows(baseline.final_reads.iter().find(|it| it.path == read.path)?));
    let mut names = own.symmetric_difference(&expected).flat_map(|row| row.split('"'));
    names.find(|name| run.by_key.keys().any(|key| key.as_str() == *name)).map(str::to_owned)
}
