//! Timers for keys: everything about them that does not depend on a store.
//!
//! * A timer is identified by its key, its name, and the source that set it. So services do not touch each other's timers.
//! * An event of the type [`SET`] sets it, and replaces any previous one. An event of the type [`CANCELLED`] ends it.
//! * When the bus's wall clock has reached its time, the bus appends the event that the timer holds, which also ends it.
//!
//! So the waiting timers are a fold over the log. A store keeps that fold as an index:
//!
//! | a store with timers | with |
//! |---|---|
//! | changes its index in the commit of each event | [`Change::of`] |
//! | answers which timers are next | [`NextTimers`] |
//! | tells a bus that there are some | [`Recovered::has_timers`](crate::store::Recovered::has_timers) |

use std::{sync::Arc, time::Duration};

use serde::{Deserialize, Deserializer, Serialize};

use crate::{
    bookkeeping::derived_id,
    event::{Data, Event, NewEvent},
    limits::{NAME_BYTES_MAX, PAGE_EVENTS_MAX, TIMER_TIME_MAX},
    lineage,
    names::{EventType, Key, Position, Source},
    store::{Page, Read},
    time::WallTime,
};

/// The type of the event that sets a timer for its key. Its data is a [`SetTimer`].
pub const SET: &str = "$TimerSet";

/// The type of the event that cancels a timer of its key. Its data is a [`CancelTimer`].
pub const CANCELLED: &str = "$TimerCancelled";

/// The type of the event that the bus appends if the log refuses a timer's own. Its data has `name` and `reason`.
pub const FAILED: &str = "$TimerFailed";

/// The attribute of a timer's event that has the timer's name.
pub const NAME: &str = "timer";

/// This attribute marks an event as history from another log. Such a [`SET`] ends the timer of its name, and sets none.
pub const IMPORTED: &str = "imported";

/// The prefix of the id of a timer's event. A publisher can use such an id only for what is [`IMPORTED`].
pub const ID_PREFIX: &str = "$timer/";

/// The data of a [`SET`] event.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with `name`, `type`, `data`, and `at` or `after_ms`")]
#[non_exhaustive]
pub struct SetTimer {
    /// A later event replaces or cancels the timer by this name.
    pub name: String,
    /// The type of its event.
    #[serde(rename = "type")]
    pub event_type: EventType,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "time_from_zero")]
    at: Option<WallTime>,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "from_zero")]
    after_ms: Option<u64>,
    /// The data of its event.
    #[serde(default = "Data::null")]
    pub data: Data,
}

impl SetTimer {
    /// A timer that is due at this time; at once, if that has passed.
    pub fn at(time: WallTime, name: &str, event_type: EventType, data: Data) -> Self {
        Self { name: name.to_owned(), event_type, at: Some(time), after_ms: None, data }
    }

    /// A timer that is due `delay` after its commit.
    pub fn after(delay: Duration, name: &str, event_type: EventType, data: Data) -> Self {
        let after_ms = u64::try_from(delay.as_micros().div_ceil(1_000)).unwrap_or(u64::MAX);
        Self { name: name.to_owned(), event_type, at: None, after_ms: Some(after_ms), data }
    }

    /// Parses the timer that an event of this type and data sets. Returns `None` if it sets no timer.
    pub fn read(event_type: &EventType, data: &Data) -> Option<Self> {
        (event_type.as_str() == SET).then(|| data.to().ok()).flatten()
    }

    /// When it is due, if it was committed at this time.
    pub fn due(&self, committed: WallTime) -> WallTime {
        let delay_us = self.after_ms.unwrap_or_default().saturating_mul(1_000);
        self.at.unwrap_or(WallTime(committed.0.saturating_add(delay_us)))
    }

    /// Refuses a time that is plausible only if it is read as seconds or milliseconds. Such a timer would be due at once.
    pub(crate) fn check_unit(&self, now: WallTime) -> Result<(), String> {
        const YEAR_2001_SECONDS: u64 = 1_000_000_000;
        // Read as microseconds, a time below a hundredth of `now` is in 1970. Times in seconds and milliseconds are below that.
        match self.at {
            Some(WallTime(at)) if (YEAR_2001_SECONDS..now.0 / 100).contains(&at) => {
                Err(format!("`at` is {at}, which is in 1970; give it in microseconds"))
            }
            _ => Ok(()),
        }
    }

    /// Validates the timer as a bus would.
    pub fn check(&self) -> Result<(), String> {
        check_name(&self.name)?;
        if self.event_type.is_reserved() {
            return Err(format!("the type {} begins with `$`, which is reserved for the bus", self.event_type));
        }
        if self.at.is_some() == self.after_ms.is_some() {
            return Err("a timer needs either `at`, in microseconds since 1970, or `after_ms`".to_owned());
        }
        if self.due(WallTime(0)) > TIMER_TIME_MAX {
            return Err("the timer would be due after the year 9999; check the unit of its time".to_owned());
        }
        Ok(())
    }
}

/// Deserializes an integer, and clamps a negative one to 0. A late publisher may compute one, and the timer is then due at once.
fn from_zero<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u64>, D::Error> {
    let Some(number) = Option::<serde_json::Number>::deserialize(deserializer)? else { return Ok(None) };
    let whole = number.as_u64().or(number.is_i64().then_some(0));
    whole.map(Some).ok_or_else(|| serde::de::Error::custom(format!("{number} is no whole number of 64 bits")))
}

fn time_from_zero<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<WallTime>, D::Error> {
    Ok(from_zero(deserializer)?.map(WallTime))
}

/// The data of a [`CANCELLED`] event. Cancelling a timer that does not wait has no effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with `name`")]
#[non_exhaustive]
pub struct CancelTimer {
    /// The timer's name.
    pub name: String,
}

impl CancelTimer {
    /// Cancels the timer of this name.
    pub fn new(name: &str) -> Self {
        Self { name: name.to_owned() }
    }

    /// Validates the cancellation as a bus would.
    pub fn check(&self) -> Result<(), String> {
        check_name(&self.name)
    }
}

/// Whether events of this type set or cancel timers.
pub fn is_request(event_type: &EventType) -> bool {
    matches!(event_type.as_str(), SET | CANCELLED)
}

/// The identity of a timer.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct TimerId {
    /// Its key.
    pub key: Key,
    /// Who set it.
    pub source: Source,
    /// Its name.
    pub name: String,
}

/// What an event does to a timer.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Change {
    /// The timer.
    pub timer: TimerId,
    /// When the timer is due from now on, or `None` if it has ended.
    pub due: Option<WallTime>,
}

impl Change {
    /// Returns what `event` does to a timer, or `None` if it has nothing to do with timers.
    pub fn of(event: &Event) -> Option<Self> {
        let is_local = || event.attributes.get(IMPORTED).is_none();
        let has_fired = event.id.as_str().starts_with(ID_PREFIX) && is_local();
        let (name, due) = if has_fired {
            (event.attributes.get(NAME)?.to_owned(), None)
        } else if !is_request(&event.event_type) {
            return None;
        } else if let Some(set) = SetTimer::read(&event.event_type, &event.data) {
            let due = set.due(event.time);
            (set.name, is_local().then_some(due))
        } else {
            (event.data.to::<CancelTimer>().ok()?.name, None)
        };
        Some(Self { timer: TimerId { key: event.key.clone(), source: event.source.clone(), name }, due })
    }
}

/// A [read](Read::NextTimers) of the next timers.
///
/// The answer has the [`SET`] events of the waiting timers, ordered by their due times and then by position: all that are
/// due by `until`, and one more. It has the limits of any page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct NextTimers {
    /// Inclusive.
    pub until: WallTime,
    /// As it was asked for, so 0 stands for the largest page.
    pub(crate) limit: usize,
}

impl NextTimers {
    /// Asks for at most `limit` timers. A limit of 0 means the largest page.
    pub fn read(until: WallTime, limit: usize) -> Read {
        Read::NextTimers(Self { until, limit })
    }

    /// The most timers to return; never 0.
    pub fn limit(self) -> usize {
        if self.limit == 0 { PAGE_EVENTS_MAX } else { PAGE_EVENTS_MAX.min(self.limit) }
    }

    /// Selects the positions for the answer. `waiting` has the due time and position of each waiting timer, in order.
    pub fn select(self, waiting: impl IntoIterator<Item = (WallTime, Position)>) -> Vec<Position> {
        let mut positions = Vec::new();
        for (due, position) in waiting.into_iter().take(self.limit()) {
            positions.push(position);
            if due > self.until {
                break;
            }
        }
        positions
    }

    /// Builds the page that answers the request, for a log that ends at `end`.
    pub fn page(events: Vec<Arc<Event>>, end: Position) -> Page {
        Page::Log { events, through: end, more: false }
    }

    /// Returns the events of an answer, or `None` if it is from a store that keeps no timers.
    pub fn answered_by(page: Page) -> Option<Vec<Arc<Event>>> {
        if let Page::Log { events, .. } = page { Some(events) } else { None }
    }
}

/// Builds the event of the timer that `request` has set. Its id derives from the request's, so it is the same after a restore.
pub fn event_of(request: &Event) -> Option<NewEvent> {
    let set = SetTimer::read(&request.event_type, &request.data)?;
    let id = derived_id(ID_PREFIX, &request.id);
    let mut event = NewEvent::new(id, set.event_type, request.key.clone(), set.data)
        .with_source(request.source.clone())
        .with_correlation(request.correlation.clone())
        .with_causation(request.id.clone());
    event.attributes = event.attributes.set(NAME, Some(&set.name));
    lineage::follow(request, &mut event);
    Some(event)
}

fn check_name(name: &str) -> Result<(), String> {
    if name.is_empty() || name.len() > NAME_BYTES_MAX || name.contains(char::is_control) {
        return Err(format!("the name of a timer has 1 to {NAME_BYTES_MAX} bytes, and no control character"));
    }
    Ok(())
}
