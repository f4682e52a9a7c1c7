//! Detects a field that the events of a type once had, and no longer have. A rule that reads it passes whatever happens.
//!
//! * Optional fields come and go. So a field is *lost* only when it is absent for ten times its usual gap, counted in events.
//! * A field that is null is absent.
//! * Nested fields are tracked only below fields that a script names.

use std::collections::BTreeMap;

use dacapo_core::WallTime;
use serde::{Deserialize, Serialize};
use serde_json::Value;

const GAPS_UNTIL_LOST: u64 = 10;

/// An object may have ids as its keys. Beyond this many names, only those that occur in the script are tracked.
const NAMES_MAX: usize = 200;

/// The fields of one type's events.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Shape {
    events: u64,
    data: Place,
}

/// The fields and list items that have been seen in one JSON value.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Place {
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    fields: BTreeMap<String, Field>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    items: Option<Box<Place>>,
}

/// Statistics on one field. `first` and `last` are numbers of events, counted from 1 within the type.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Field {
    count: u64,
    first: u64,
    last: u64,
    last_time: WallTime,
    /// Whether the script mentions the field's name. Only then are the fields `below` it tracked.
    is_named: bool,
    below: Place,
}

/// A field that events no longer have.
pub(crate) struct LostField {
    /// It is written as in `event.data.items[].price`.
    pub(crate) path: String,
    pub(crate) last_time: WallTime,
    /// The newest sibling field that all events since then have had. It may be the lost field's new name.
    pub(crate) successor: Option<String>,
}

/// The event whose fields are being recorded.
struct CurrentEvent<'a> {
    number: u64,
    time: WallTime,
    script: &'a str,
}

impl Shape {
    /// Records the fields of one event. `script` is the source text of the rules.
    pub(crate) fn record(&mut self, data: &Value, time: WallTime, script: &str) {
        self.events += 1;
        self.data.record(data, &CurrentEvent { number: self.events, time, script });
    }

    pub(crate) fn lost_fields(&self) -> Vec<LostField> {
        let mut lost = Vec::new();
        self.data.find_lost("event.data", self.events, &mut lost);
        lost
    }
}

impl Place {
    fn record(&mut self, value: &Value, event: &CurrentEvent<'_>) {
        for item in value.as_array().into_iter().flatten().filter(|item| item.is_object() || item.is_array()) {
            self.items.get_or_insert_default().record(item, event);
        }
        for (name, value) in value.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null()) {
            if let Some(field) = self.fields.get_mut(name) {
                field.record(value, event);
                continue;
            }
            let is_named = event.script.contains(name);
            if is_named || self.fields.len() < NAMES_MAX {
                let new = Field { first: event.number, is_named, ..Field::default() };
                self.fields.entry(name.clone()).or_insert(new).record(value, event);
            }
        }
    }

    fn find_lost(&self, path: &str, events: u64, lost: &mut Vec<LostField>) {
        for (name, field) in &self.fields {
            let path = format!("{path}.{name}");
            // With only a few occurrences, a field may be rare rather than new, so its gap is measured from the first event.
            let since = if field.count < GAPS_UNTIL_LOST { 1 } else { field.first };
            let usual_gap = (field.last - since + 1).div_ceil(field.count);
            if events - field.last >= usual_gap * GAPS_UNTIL_LOST {
                let successor = self.successor_of(field, events);
                lost.push(LostField { path: path.clone(), last_time: field.last_time, successor });
            }
            field.below.find_lost(&path, events, lost);
        }
        if let Some(items) = &self.items {
            items.find_lost(&format!("{path}[]"), events, lost);
        }
    }

    /// The newest sibling that began after `lost`, and has occurred at least as often as `lost` has been absent since.
    fn successor_of(&self, lost: &Field, events: u64) -> Option<String> {
        let newer = self.fields.iter().filter(|(_, it)| it.first > lost.first && it.count >= events - lost.last);
        let newest = newer.max_by_key(|(_, it)| it.first).map(|(name, _)| name.clone());
        // An object may have personal names or addresses as its keys, and a printed warning cannot be forgotten.
        newest.filter(|name| name.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_'))
    }
}

impl Field {
    fn record(&mut self, value: &Value, event: &CurrentEvent<'_>) {
        // Count each event once, although every item of a list may have the field.
        self.count += u64::from(self.last != event.number);
        (self.last, self.last_time) = (event.number, event.time);
        if self.is_named {
            self.below.record(value, event);
        }
    }
}
