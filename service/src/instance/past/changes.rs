//! Compares two JSON values, field by field.

use std::fmt;

use dacapo_core::json;
use serde::Serialize;
use serde_json::{Map, Value};

/// A field that differs. It is shown as `balance 1000 → 600`.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Change {
    /// Such as `owner.name`; `entries[]` is an item of a list; empty for the whole value.
    pub field: String,
    /// `None` if the field was added.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<Value>,
    /// `None` if the field was removed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<Value>,
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = |value: Option<&Value>| value.map_or_else(|| "none".to_owned(), Value::to_string);
        match (self.field.strip_suffix("[]"), self.before.as_ref(), self.after.as_ref()) {
            (Some(list), None, Some(item)) => write!(f, "{list} gains {item}"),
            (Some(list), Some(item), None) => write!(f, "{list} loses {item}"),
            (_, before, after) if self.field.is_empty() => write!(f, "{} → {}", shown(before), shown(after)),
            (_, before, after) => write!(f, "{} {} → {}", self.field, shown(before), shown(after)),
        }
    }
}

/// The fields that differ.
pub fn changes(before: &Value, after: &Value) -> Vec<Change> {
    let mut found = Vec::new();
    let empty = Value::Object(Map::new());
    // An object that replaces `null` is compared with an empty one, so that each of its fields is listed.
    let is_new = before.is_null() && after.as_object().is_some_and(|fields| !fields.is_empty());
    collect_changes("", Some(if is_new { &empty } else { before }), Some(after), &mut found);
    found
}

fn collect_changes(field: &str, before: Option<&Value>, after: Option<&Value>, found: &mut Vec<Change>) {
    match (before, after) {
        _ if before == after => {}
        (Some(Value::Number(one)), Some(Value::Number(other))) if json::same(&one.to_string(), &other.to_string()) => {}
        (Some(Value::Object(before)), Some(Value::Object(after))) => {
            for name in before.keys().chain(after.keys().filter(|name| !before.contains_key(*name))) {
                let path = if field.is_empty() { name.clone() } else { format!("{field}.{name}") };
                collect_changes(&path, before.get(name), after.get(name), found);
            }
        }
        (Some(Value::Array(before)), Some(Value::Array(after))) => {
            // A list of the latest items loses some at its beginning. That does not count as a change to the other items.
            let lost_count = (0..before.len()).find(|skipped| after.starts_with(&before[*skipped..])).unwrap_or(0);
            let (lost, kept) = before.split_at(lost_count);
            let item_path = format!("{field}[]");
            for index in 0..kept.len().max(after.len()) {
                collect_changes(&item_path, kept.get(index), after.get(index), found);
            }
            for item in lost {
                collect_changes(&item_path, Some(item), None, found);
            }
        }
        _ => found.push(Change { field: field.to_owned(), before: before.cloned(), after: after.cloned() }),
    }
}
