//! Strips the personal values from a log, for simulations that begin with it.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{
    Book, STAND_IN, annex,
    fields::{self, Kind},
};
use crate::{
    bookkeeping::REQUEST_ANSWERED,
    event::{Data, Event},
    names::CorrelationId,
};

/// Replaces everybody's personal values with placeholders, also in events that are older than their declaration.
///
/// A recorded request keeps its shape, so that it can be sent again. It loses the members that are named like a personal
/// field, and the personal values of the events that it produced.
#[derive(Debug, Clone)]
pub struct LeaveOut {
    book: Book,
    correlation: Option<CorrelationId>,
    /// The personal values seen so far in that correlation.
    values: BTreeSet<String>,
}

impl LeaveOut {
    /// For the log of this book.
    pub fn new(book: Book) -> Self {
        Self { book, correlation: None, values: BTreeSet::new() }
    }

    /// Strips the next event of the log.
    pub fn event(&mut self, event: &Event) -> Event {
        if self.correlation.as_ref() != Some(&event.correlation) {
            self.correlation = Some(event.correlation.clone());
            self.values.clear();
        }
        let mut text = annex::masked(event).as_ref().unwrap_or(event).data.as_str().to_owned();
        for (field, _) in self.book.fields_of(event) {
            text = fields::replaced(fields::without_overridden(text, field), field, |value| {
                self.values.extend(fields::leaves(value));
                Kind::of(value).placeholder()
            });
        }
        if event.event_type.as_str() == REQUEST_ANSWERED && !self.book.is_empty() {
            for field in annex::paths() {
                let Some(range) = fields::find(&text, field) else { continue };
                let value = self.strip_text(&text[range.clone()]);
                text = fields::spliced(&text, [(range, value.as_str())]);
            }
            // A digest of the request could confirm a guess of what was stripped.
            if text != event.data.as_str() {
                for digest in annex::DIGESTS {
                    text = fields::replaced(text, digest, |_| Kind::String.placeholder());
                }
            }
        }
        Event { data: Data::from_text(text).expect("values took the places of values"), ..event.clone() }
    }

    /// Strips a text. If it is JSON, the result is JSON too.
    fn strip_text(&self, text: &str) -> String {
        let Ok(before) = serde_json::from_str::<Value>(text) else {
            let is_personal = self.values.iter().any(|value| text.contains(value));
            return if is_personal { STAND_IN } else { text }.to_owned();
        };
        let mut value = before.clone();
        self.strip(&mut value, false);
        if value == before { text.to_owned() } else { value.to_string() }
    }

    /// Replaces the values that were seen in this correlation, and all values within a member that `is_personal` by its name.
    fn strip(&self, value: &mut Value, is_personal: bool) {
        match value {
            Value::String(text) if is_personal || self.values.contains(text) => STAND_IN.clone_into(text),
            Value::String(text) => *text = self.strip_text(text),
            Value::Number(number) if is_personal || self.values.contains(&number.to_string()) => *number = 0.into(),
            Value::Bool(truth) if is_personal => *truth = false,
            Value::Array(items) => items.iter_mut().for_each(|item| self.strip(item, is_personal)),
            Value::Object(members) => {
                for (name, member) in members {
                    let mut declared = self.book.rules().flat_map(|rule| &rule.fields);
                    self.strip(member, is_personal || declared.any(|field| field.rsplit('.').next() == Some(name)));
                }
            }
            _ => {}
        }
    }
}
