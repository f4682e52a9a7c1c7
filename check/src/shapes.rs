//! Notices a field that the events of a type have had, and no longer have. A rule that reads it passes whatever happens.
//!
//! * Optional fields come and go. So a field is *lost* only after ten times as many events as it was usually apart.
//! * A field that is null is absent.
//! * Only the tables that a script names are looked into.

use std::collections::BTreeMap;

use dacapo_core::WallTime;
use serde::{Deserialize, Serialize};
use serde_json::Value;

const GAPS_UNTIL_LOST: u64 = 10;

/// A table may have ids as its keys. Beyond so many, only names of the script are kept.
const NAMES_MAX: usize = 200;

/// The fields of one type's events.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Shape {
    events: u64,
    data: Place,
}

/// What has been in one field.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Place {
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    fields: BTreeMap<String, Field>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    items: Option<Box<Place>>,
}

/// The events of a type are numbered from 1.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Field {
    count: u64,
    first: u64,
    last: u64,
    last_time: WallTime,
    is_named: bool,
    below: Place,
}

/// A field that has stopped coming.
pub(crate) struct LostField {
    /// It is written as in `event.data.items[].price`.
    pub(crate) path: String,
    pub(crate) last_time: WallTime,
    /// The newest field beside it that all events since then have had.
    pub(crate) successor: Option<String>,
}

/// The event that is being noted.
struct Noting<'a> {
    number: u64,
    time: WallTime,
    script: &'a str,
}

impl Shape {
    /// `script` is the text of the rules.
    pub(crate) fn note(&mut self, data: &Value, time: WallTime, script: &str) {
        self.events += 1;
        self.data.note(data, &Noting { number: self.events, time, script });
    }

    pub(crate) fn lost(&self) -> Vec<LostField> {
        let mut lost = Vec::new();
        self.data.find_lost("event.data", self.events, &mut lost);
        lost
    }
}

impl Place {
    fn note(&mut self, value: &Value, event: &Noting<'_>) {
        for item in value.as_array().into_iter().flatten().filter(|item| item.is_object() || item.is_array()) {
            self.items.get_or_insert_default().note(item, event);
        }
        for (name, value) in value.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null()) {
            if let Some(field) = self.fields.get_mut(name) {
                field.note(value, event);
                continue;
            }
            let is_named = event.script.contains(name);
            if is_named || self.fields.len() < NAMES_MAX {
                let new = Field { first: event.number, is_named, ..Field::default() };
                self.fields.entry(name.clone()).or_insert(new).note(value, event);
            }
        }
    }

    fn find_lost(&self, path: &str, events: u64, lost: &mut Vec<LostField>) {
        for (name, field) in &self.fields {
            let path = format!("{path}.{name}");
            // A few events do not show that a field is new, and not rare.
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

    fn successor_of(&self, lost: &Field, events: u64) -> Option<String> {
        let newer = self.fields.iter().filter(|(_, it)| it.first > lost.first && it.count >= events - lost.last);
        let newest = newer.max_by_key(|(_, it)| it.first).map(|(name, _)| name.clone());
        // A table may have names or addresses of persons as its keys, and no forgetting reaches a printed warning.
        newest.filter(|name| name.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_'))
    }
}

impl Field {
    fn note(&mut self, value: &Value, event: &Noting<'_>) {
        // Each item of a list may have it.
        self.count += u64::from(self.last != event.number);
        (self.last, self.last_time) = (event.number, event.time);
        if self.is_named {
            self.below.note(value, event);
        }
    }
}
