//! Promise 27: a timer's event enters the log once, when it is due, unless the timer was replaced or cancelled before.
//!
//! The log alone shows most of this, since each event has the time of the bus's wall clock. A lost timer shows in two ways:
//! a timer that was set later, and is due no sooner, fires first; or the bus is still committing long after it was due.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::Hash as _,
    time::Duration,
};

use dacapo_core::{
    Event, Key, Position, Source, Timestamp,
    digest::StableHasher,
    trace::{Record, What},
};
use serde_json::Value;

use crate::{
    kinds::Kinds,
    known::Known,
    log::Log,
    observer::Observer,
    property::{Moment, Promise, Verdict},
};

/// What is promised.
pub(crate) const PROMISE: Promise = Promise {
    name: "timers_fire_once",
    sentence: "a timer's event enters the log once, not before it is due, in the correlation that set it; never after the \
               timer was replaced or cancelled",
    source: "ARCHITECTURE.md, promise 27",
};

/// Without faults, a bus that commits must fire the earliest due timer within this time.
const OVERDUE_MAX: Duration = Duration::from_secs(5);

/// When a timer is due, in microseconds since 1970, and the event that set it.
type Timer = (u64, Position);

/// Judges [`PROMISE`].
#[derive(Debug, Clone, Default)]
pub(crate) struct TimersFireOnce {
    by_name: BTreeMap<(Key, Source, String), Timer>,
    by_due: BTreeSet<Timer>,
    /// The run's faults have ended.
    is_healed: bool,
    /// The earliest timer that is due, and since when the log shows that.
    overdue: Option<(Position, Moment)>,
    checks: u64,
}

impl Observer for TimersFireOnce {
    fn promise(&self) -> &'static Promise {
        &PROMISE
    }

    fn looks_at(&self) -> Kinds {
        Kinds::COMMIT_DURABLE.and(Kinds::LOG_REPLACED).and(Kinds::HEALED).and(Kinds::RECOVERED)
    }

    fn observe(&mut self, known: &Known, record: &Record) -> Verdict {
        match &record.what {
            What::Healed { .. } => self.is_healed = true,
            What::Recovered { .. } => self.overdue = None,
            What::LogReplaced { .. } => {
                *self = Self { is_healed: self.is_healed, checks: self.checks, ..Self::default() };
                known.log().entries().iter().for_each(|entry| _ = self.apply(&entry.event));
            }
            What::CommitDurable { commit } => {
                for event in &commit.events {
                    let ended = self.apply(event);
                    if is_timer_event(event) {
                        self.check_fired(known.log(), record, event, ended)?;
                    }
                }
                if let Some(last) = commit.events.last() {
                    return self.check_overdue(record, last);
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// The timers follow from the log.
    fn memory(&self, _known: &Known, now: Timestamp, to: &mut StableHasher) {
        self.overdue.map(|(position, since)| (position, now.since(since.at))).hash(to);
    }

    fn checks(&self) -> u64 {
        self.checks
    }
}

impl TimersFireOnce {
    /// Updates the timers for an event. Returns the timer that the event has fired, replaced or cancelled.
    fn apply(&mut self, event: &Event) -> Option<Timer> {
        let (name, due) = match event.event_type.as_str() {
            _ if is_timer_event(event) => (event.attributes.get("timer")?.to_owned(), None),
            "$TimerSet" | "$TimerCancelled" => {
                let data: Value = event.data.to().ok()?;
                let unsigned = |field: &str| data[field].as_i64().map(|number| number.max(0).unsigned_abs());
                let after = unsigned("after_ms").map(|millis| event.time.0 + millis * 1_000);
                // A cancellation has no due time, and an imported event sets no timer.
                let due = unsigned("at").or(after).filter(|_| is_native(event));
                (data["name"].as_str()?.to_owned(), due)
            }
            _ => return None,
        };
        let name = (event.key.clone(), event.source.clone(), name);
        let ended = self.by_name.remove(&name).inspect(|ended| _ = self.by_due.remove(ended));
        if let Some(due) = due {
            self.by_name.insert(name, (due, event.position));
            self.by_due.insert((due, event.position));
        }
        ended
    }

    fn check_fired(&mut self, log: &Log, record: &Record, event: &Event, ended: Option<Timer>) -> Verdict {
        self.checks += 1;
        let what = format!("the timer's event {} ({} on {})", event.id, event.event_type, event.key);
        // The request is the `$TimerSet` of the timer that this event has ended. It must be the event's cause.
        let request = ended.and_then(|(due, position)| Some((due, log.at(position)?)));
        let Some((due, request)) = request.filter(|(_, it)| event.causation.as_ref() == Some(&it.event.id)) else {
            let message = format!("{what} enters the log, although its timer has fired, or was replaced or cancelled");
            return PROMISE.broken(record, message, &[]);
        };
        let set = &request.event;
        let data = set.data.to::<Value>().unwrap_or_default();
        let is_of_its_type = data["type"] == event.event_type.as_str() || event.event_type.as_str() == "$TimerFailed";
        let overtaken = self.by_due.range(..(due, set.position)).find(|(_, position)| *position < set.position);
        let flaw = if event.time.0 < due {
            format!("comes {} µs before it is due", due - event.time.0)
        } else if !is_of_its_type || event.correlation != set.correlation {
            format!("has not the type and correlation that {} has given it", set.id)
        } else if let Some((_, position)) = overtaken {
            format!("passes the timer that was set at position {position}, which is older and due before it")
        } else {
            return Ok(());
        };
        PROMISE.broken(record, format!("{what} {flaw}"), &[request.durable])
    }

    fn check_overdue(&mut self, record: &Record, last: &Event) -> Verdict {
        let earliest_due =
            self.by_due.first().filter(|(due, _)| self.is_healed && *due <= last.time.0).map(|(_, position)| *position);
        // If the same timer was overdue before, its wait goes on.
        let still_overdue = self.overdue.filter(|(position, _)| Some(*position) == earliest_due);
        self.overdue = still_overdue.or(earliest_due.map(|position| (position, record.into())));
        match self.overdue {
            Some((position, since)) if record.at.since(since.at) > OVERDUE_MAX => {
                let message =
                    format!("the timer that was set at position {position} is due since {since}, and has not fired");
                PROMISE.broken(record, message, &[since])
            }
            _ => Ok(()),
        }
    }
}

/// Returns whether the bus appended the event because a timer fired.
fn is_timer_event(event: &Event) -> bool {
    event.id.as_str().starts_with("$timer/") && is_native(event)
}

/// Returns whether the event was not imported.
fn is_native(event: &Event) -> bool {
    event.attributes.get("imported").is_none()
}
