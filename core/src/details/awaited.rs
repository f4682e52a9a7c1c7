//! What a request of a workload waits for in the log.

use std::{collections::BTreeMap, fmt, time::Duration};

use serde::{Deserialize, Serialize};

use crate::EventType;

/// An event that a request waits for, such as `AwaitedEvent::of("Approved").key("order-7")`.
///
/// The first such event in the log counts, also if it came long before. Key and fields may name a response, as a path does:
/// `order-${before.id}`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct AwaitedEvent {
    /// Its type.
    #[serde(rename = "type")]
    pub event_type: EventType,
    /// Its key; none if any key will do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// Fields that its data must have. Values are compared as texts.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub data: BTreeMap<String, String>,
    /// The request is sent at least this many microseconds after the event.
    #[serde(default)]
    pub delay_us: u64,
}

impl AwaitedEvent {
    /// Any event of this type.
    ///
    /// # Panics
    /// When this is no name of a type.
    #[track_caller]
    pub fn of(event_type: &str) -> Self {
        Self { event_type: EventType::of(event_type), key: None, data: BTreeMap::new(), delay_us: 0 }
    }

    /// Only an event with this key counts.
    #[must_use]
    pub fn key(mut self, key: impl Into<String>) -> Self {
        self.key = Some(key.into());
        self
    }

    /// Only an event whose data has this value in this field counts.
    #[must_use]
    pub fn field(mut self, name: &str, value: impl fmt::Display) -> Self {
        self.data.insert(name.to_owned(), value.to_string());
        self
    }

    /// The request is sent at least `delay` after the event.
    #[must_use]
    pub fn delay(mut self, delay: Duration) -> Self {
        self.delay_us = u64::try_from(delay.as_micros()).unwrap_or(u64::MAX);
        self
    }

    /// A copy in which `fill` has replaced the key and the value of each field.
    #[doc(hidden)]
    #[must_use]
    pub fn filled(&self, mut fill: impl FnMut(&str) -> String) -> Self {
        let mut filled = self.clone();
        for text in filled.key.iter_mut().chain(filled.data.values_mut()) {
            *text = fill(text);
        }
        filled
    }
}

impl fmt::Display for AwaitedEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.event_type)?;
        if let Some(key) = &self.key {
            write!(f, " of {key}")?;
        }
        for (index, (name, value)) in self.data.iter().enumerate() {
            write!(f, " {} {name} = {value}", if index == 0 { "with" } else { "and" })?;
        }
        Ok(())
    }
}

/// Timers that a request lets fire first. Without such a timer it does not wait.
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct AwaitedTimers {
    /// A timer counts if its key or its name has one of these as a word.
    pub ids: Vec<String>,
    /// How many of them must fire first.
    pub count: usize,
    /// The request is sent at least this many microseconds after the last of them.
    #[serde(default)]
    pub delay_us: u64,
}
