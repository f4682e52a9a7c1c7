//! Finds the field in which two records differ. This is needed because their printed lines may look the same.

use std::fmt;

use dacapo_core::trace::Record;
use serde_json::Value;

/// This many characters are shown before and after the first one that differs.
const CONTEXT_CHARS: usize = 24;

/// Fields that differ because others do; they are named only if nothing else differs.
const DERIVED: [&str; 5] = [".id", ".digest", ".dacapofact", ".dacapokeyedfact", dacapo_core::lineage::ATTRIBUTE];

/// The first field in which two records of a step differ, and its value in each.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Field {
    /// Such as `operation_answered.body`.
    pub(crate) name: String,
    /// In one run.
    pub(crate) one: String,
    /// In the other.
    pub(crate) other: String,
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "they differ in {}: {} in one, {} in the other", self.name, self.one, self.other)
    }
}

impl Field {
    /// Compares two records.
    pub(crate) fn of(one: &Record, other: &Record) -> Option<Self> {
        let value = |record: &Record| serde_json::to_value(record).unwrap_or_default();
        let mut all = Vec::new();
        collect_differences(&value(one), &value(other), "", &mut all);
        // A field in an event's data is never derived, whatever its name.
        let is_derived =
            |field: &Self| !field.name.contains(".data") && DERIVED.iter().any(|name| field.name.ends_with(name));
        // `false` sorts first, so this is the first field that is not derived, or else the first of all.
        all.into_iter().min_by_key(is_derived)
    }
}

/// Adds to `all` every differing leaf field at or below the path `name`.
fn collect_differences(one: &Value, other: &Value, name: &str, all: &mut Vec<Field>) {
    match (one, other) {
        _ if one == other => {}
        (Value::Object(ones), Value::Object(others)) => {
            for field in ones.keys().chain(others.keys().filter(|field| !ones.contains_key(*field))) {
                collect_differences(&one[field], &other[field], &format!("{name}.{field}"), all);
            }
        }
        (Value::Array(ones), Value::Array(others)) => {
            for index in 0..ones.len().max(others.len()) {
                collect_differences(&one[index], &other[index], &format!("{name}.{}", index + 1), all);
            }
        }
        _ => {
            let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            let (one, other) = (text(one), text(other));
            let common = one.chars().zip(other.chars()).take_while(|(one, other)| one == other).count();
            let name = name.trim_start_matches(".what").trim_start_matches('.').to_owned();
            all.push(Field { name, one: excerpt(&one, common), other: excerpt(&other, common) });
        }
    }
}

/// Returns the text around the character at index `at`, with `…` where something is left out.
fn excerpt(text: &str, at: usize) -> String {
    let from = at.saturating_sub(CONTEXT_CHARS);
    let shown: String = text.chars().skip(from).take(at - from + CONTEXT_CHARS).collect();
    let (before, after) = (from > 0, text.chars().count() > at + CONTEXT_CHARS);
    format!("{}{shown}{}", if before { "…" } else { "" }, if after { "…" } else { "" })
}

#[cfg(test)]
mod tests {
    use dacapo_core::{NodeName, Timestamp, trace::What};

    use super::*;

    fn answered(body: &str) -> Record {
        let what = What::OperationAnswered { operation: 7, attempt: 1, status: 200, body: body.to_owned() };
        Record { step: 3, at: Timestamp(5), node: NodeName::of("customer-1"), what }
    }

    #[test]
    fn the_field_is_named_with_both_values() {
        let field = Field::of(&answered(r#"{"first":1}"#), &answered(r#"{"first":11}"#)).expect("they differ");
        assert_eq!(field.name, "operation_answered.body");
        assert_eq!((field.one.as_str(), field.other.as_str()), (r#"{"first":1}"#, r#"{"first":11}"#));
        assert_eq!(Field::of(&answered("a"), &answered("a")), None);
    }

    #[test]
    fn of_a_long_text_the_place_is_shown() {
        let long = |middle: &str| format!("{}{middle}{}", "a".repeat(100), "b".repeat(100));
        let field = Field::of(&answered(&long("1")), &answered(&long("2"))).expect("they differ");
        assert!(field.one.starts_with("…aaa") && field.one.contains("a1b") && field.one.ends_with('…'), "{field:?}");
    }
}
