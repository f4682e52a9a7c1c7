//! Extracts the comparable values from the data of events, calls and responses. Ids, times, positions and list order are ignored.

use std::collections::BTreeMap;

use serde_json::Value;

/// Numbers from this size on are taken for times or random numbers.
const AMOUNT_MAX: u64 = 1_000_000_000;

/// Faults change the fields whose names have these endings, even in correct runs.
const NOISY_NAMES: [&str; 18] = [
    ".id",
    "_id",
    "_at",
    "_ms",
    "time",
    "seconds",
    "minutes",
    "duration",
    "elapsed",
    ".tries",
    "position",
    "version",
    "checkpoint",
    "offset",
    "attempt",
    "attempts",
    "retries",
    "duplicates",
];

/// Stands for a value that is not compared.
const NOISE: &str = "an entry";

/// The sorted values of a JSON text, by their paths.
pub(super) type Values = BTreeMap<String, Vec<String>>;

/// Replaces each part of a path or name that contains a digit with `*`.
pub(super) fn without_ids(text: &str) -> String {
    let parts: Vec<&str> =
        text.split('/').map(|part| if part.contains(char::is_numeric) { "*" } else { part }).collect();
    parts.join("/")
}

/// The plain values of a JSON text, each with a path such as `.lines.*.amount`. Indices and ids are no part of a path.
pub(super) fn leaves_of(text: &str) -> Vec<(String, Value)> {
    let mut leaves = Vec::new();
    let mut pending = vec![(String::new(), serde_json::from_str(text).unwrap_or_else(|_| Value::from(text)))];
    while let Some((path, value)) = pending.pop() {
        match value {
            Value::Array(items) => pending.extend(items.into_iter().map(|item| (path.clone(), item))),
            Value::Object(fields) => {
                pending.extend(fields.into_iter().map(|(name, it)| (format!("{path}.{}", without_ids(&name)), it)));
            }
            _ => leaves.push((path, value)),
        }
    }
    leaves
}

pub(super) fn is_time(value: &Value) -> bool {
    value.as_f64().is_some_and(|number| number.abs() >= AMOUNT_MAX as f64)
}

pub(super) fn is_noise(path: &str, value: &Value) -> bool {
    let is_noisy_value = match value {
        Value::Number(number) => !number.is_i64() || is_time(value),
        Value::String(text) => text.contains(char::is_numeric),
        _ => false,
    };
    let path = path.to_lowercase();
    is_noisy_value || path == "id" || NOISY_NAMES.iter().any(|ending| path.ends_with(ending))
}

pub(super) fn values_of(text: &str) -> Values {
    values_keeping(text, &|_| false)
}

/// Like `values_of`, but strings that `is_kept` accepts are compared even if they look like ids.
pub(super) fn values_keeping(text: &str, is_kept: &dyn Fn(&str) -> bool) -> Values {
    let mut values = Values::new();
    for (path, value) in leaves_of(text) {
        let is_compared = !is_noise(&path, &value) || value.as_str().is_some_and(is_kept);
        values.entry(path).or_default().push(if is_compared { value.to_string() } else { NOISE.to_owned() });
    }
    for list in values.values_mut() {
        list.sort();
    }
    values
}

/// Only the values that are neither numbers nor noise, such as a status.
pub(super) fn words_of(text: &str) -> Values {
    let mut values = values_of(text);
    values.retain(|_, values| values.iter().all(|value| value != NOISE && value.parse::<i64>().is_err()));
    values
}
