//! The forms of events: every set of fields that a type was written with.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{Event, EventType, Position};
use serde::Serialize;
use serde_json::Value;

/// At most this many forms of one type are counted. If field names are data, their number has no limit.
pub const FORMS_MAX: usize = 1_000;

/// One way in which a type was written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Form {
    /// The type.
    #[serde(rename = "type")]
    pub event_type: EventType,
    /// Each field with the kind of its value: `pence: number`, `owner.name: text`, `items[].price: number`.
    pub fields: Vec<String>,
    /// How many events have it.
    pub count: u64,
    /// The first of them.
    pub first: Position,
    /// The last.
    pub last: Position,
}

/// Counts events by form.
#[derive(Debug, Default)]
pub struct Forms {
    by_type: BTreeMap<EventType, BTreeMap<BTreeSet<String>, Form>>,
    /// Events that have none of the first [`FORMS_MAX`] forms of their type.
    pub others: u64,
}

impl Forms {
    /// Counts the next event of the log.
    pub fn add(&mut self, event: &Event) {
        let mut fields = BTreeSet::new();
        collect_fields("", &event.data.to().unwrap_or_default(), &mut fields);
        let forms = self.by_type.entry(event.event_type.clone()).or_default();
        if forms.len() == FORMS_MAX && !forms.contains_key(&fields) {
            self.others += 1;
            return;
        }
        let form = forms.entry(fields).or_insert_with_key(|fields| {
            let (event_type, fields) = (event.event_type.clone(), fields.iter().cloned().collect());
            Form { event_type, fields, count: 0, first: event.position, last: event.position }
        });
        form.count += 1;
        form.last = event.position;
    }

    /// Returns all forms, sorted by type and then by first use.
    pub fn list(&self) -> Vec<&Form> {
        let mut all: Vec<&Form> = self.by_type.values().flat_map(BTreeMap::values).collect();
        all.sort_by_key(|form| (&form.event_type, form.first));
        all
    }
}

fn collect_fields(path: &str, value: &Value, found: &mut BTreeSet<String>) {
    let kind = match value {
        Value::Object(fields) if !fields.is_empty() => {
            let dot = if path.is_empty() { "" } else { "." };
            return fields.iter().for_each(|(name, value)| {
                collect_fields(&format!("{path}{dot}{}", name.escape_debug()), value, found);
            });
        }
        Value::Array(items) if !items.is_empty() => {
            return items.iter().for_each(|item| collect_fields(&format!("{path}[]"), item, found));
        }
        Value::Object(_) => "{}",
        Value::Array(_) => "[]",
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "text",
    };
    found.insert(if path.is_empty() { kind.to_owned() } else { format!("{path}: {kind}") });
}
