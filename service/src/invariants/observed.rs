//! The argument (`Observed`) and the error (`Objection`) of an invariant's functions. Tracks reads of forgotten values.

use std::{
    collections::BTreeMap,
    ops::Deref,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Mutex, MutexGuard, OnceLock, PoisonError},
};

use dacapo_core::{CorrelationId, Event, EventId, EventType, Key, Position, Source, Version, WallTime};
use serde::de::DeserializeOwned;
use serde_json::{Value, value::RawValue};

use super::{
    Answered, OpenCall, Unmet,
    forgotten::{self, CALL, DATA, Forgotten},
};

/// An event as it is stored. All fields of an [`Event`] can be named directly: `event.key`.
///
/// Read its data by [`field`](Self::field). A closure that takes `event.data`, or the whole event, counts as having read
/// all of its forgotten values; see [`Invariant::ignoring`](super::Invariant::ignoring).
#[derive(Debug)]
#[non_exhaustive]
pub struct Observed<'a> {
    /// The call, if the event is its response.
    pub call: Option<Answered>,
    /// The original time of an imported event, and otherwise `time`.
    pub happened: WallTime,
    /// Its position in the log.
    pub position: Position,
    /// Its id.
    pub id: EventId,
    /// Its type.
    pub event_type: EventType,
    /// Its key.
    pub key: Key,
    /// Its version within its key.
    pub version: Version,
    /// Its correlation.
    pub correlation: CorrelationId,
    /// The event that has caused it.
    pub causation: Option<EventId>,
    /// When the bus accepted it.
    pub time: WallTime,
    /// Who published it.
    pub source: Source,
    /// The stored event. Access through this field does not count as a read.
    pub(crate) event: &'a Event,
    pub(crate) forgotten: Vec<Forgotten>,
    /// The parsed data, shared by all invariants.
    json: OnceLock<Value>,
    reads: Mutex<Reads>,
}

/// What the running function has read.
#[derive(Debug, Default)]
pub(super) struct Reads {
    /// The index of each forgotten value that was reached, and whether the function has certainly used it.
    forgotten: Vec<(usize, bool)>,
    /// The absent fields that a closure has asked for.
    pub(super) missed: Vec<String>,
}

impl<'a> Observed<'a> {
    pub(crate) fn new(event: &'a Event) -> Self {
        Self {
            call: None,
            happened: event.happened(),
            position: event.position,
            id: event.id.clone(),
            event_type: event.event_type.clone(),
            key: event.key.clone(),
            version: event.version,
            correlation: event.correlation.clone(),
            causation: event.causation.clone(),
            time: event.time,
            source: event.source.clone(),
            event,
            forgotten: Vec::new(),
            json: OnceLock::new(),
            reads: Mutex::default(),
        }
    }

    /// Wraps an event together with its forgotten values, and with the call that it responds to.
    pub(super) fn with_context(event: &'a Event, call: Option<OpenCall>) -> Self {
        let (mut observed, fields) = (Self::new(event), forgotten::fields_of(event));
        observed.forgotten = fields.iter().map(|field| Forgotten::in_data(field, observed.parsed())).collect();
        if let Some(call) = call {
            observed.forgotten.extend(Forgotten::in_call(&call.forgotten, &fields));
            observed.call = Some(call.with_outcome(observed.parsed()));
        }
        observed
    }

    /// Reads a field of the data. If it is missing or no `T`, the invariant has a mistake; read an `Option` where it may be missing.
    pub fn field<T: DeserializeOwned>(&self, name: &str) -> Result<T, Objection> {
        let (value, event_type) = (self.parsed().get(name), &self.event_type);
        self.record_access(&[DATA, name]);
        if value.is_none_or(Value::is_null) {
            self.reads().missed.push(name.to_owned());
        }
        T::deserialize(value.unwrap_or(&Value::Null)).or_else(|error| {
            self.field_from_raw(name).ok_or_else(|| {
                Objection::mistake(match value {
                    None => format!("{event_type} has no field `{name}`"),
                    Some(_) => format!("the field `{name}` of {event_type} cannot be read: {error}"),
                })
            })
        })
    }

    /// Parses a field from the raw text, because a `Value` cannot hold integers beyond 64 bits.
    fn field_from_raw<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        let fields: BTreeMap<String, &RawValue> = serde_json::from_str(self.event.data.as_str()).ok()?;
        serde_json::from_str(fields.get(name)?.get()).ok()
    }

    pub(crate) fn parsed(&self) -> &Value {
        self.json.get_or_init(|| self.event.data.to().unwrap_or(Value::Null))
    }

    /// Returns the data, if a function has already needed it.
    pub(super) fn parsed_so_far(&self) -> Option<&Value> {
        self.json.get()
    }

    /// Returns this event with its data converted by a *form*: a script's function that brings old data up to date.
    ///
    /// If the form has read a forgotten value, only the fields that it left unchanged are known. If it has failed on one,
    /// nothing is known, and the stored data serves only to find the ids.
    pub(super) fn formed(&self, form: impl FnOnce(&Value) -> Result<Value, Objection>) -> Result<Self, Objection> {
        let (in_data, mut forgotten): (Vec<_>, Vec<_>) =
            self.forgotten.iter().cloned().partition(|it| it.is_reached_by(&[DATA]));
        let mut marked = self.parsed().clone();
        for value in &in_data {
            value.mark_in(&mut marked);
        }
        let formed = form(&marked);
        let read = self.take_reads().forgotten.first().map(|(index, _)| &self.forgotten[*index]);
        let data = match (formed, in_data.first(), read) {
            // The data has no forgotten value.
            (formed, None, _) => formed?,
            // The form has read none, so at most it has moved their placeholders.
            (Ok(data), Some(_), None) => {
                forgotten.extend(Forgotten::in_formed(&data));
                data
            }
            (Ok(Value::Object(mut fields)), Some(_), Some(read)) => {
                fields.retain(|name, field| marked.get(name) == Some(field));
                let data = Value::Object(fields);
                forgotten.extend(Forgotten::in_formed(&data));
                forgotten.push(read.as_all_absent_fields());
                data
            }
            // The form has failed, or has read a forgotten value and returned no object.
            (_, Some(first), read) => {
                forgotten.push(read.unwrap_or(first).as_whole_event());
                marked
            }
        };
        Ok(Self { call: self.call.clone(), forgotten, json: data.into(), ..Self::new(self.event) })
    }

    /// Records that a script has read the forgotten value at this index.
    #[cfg(feature = "lua")]
    pub(crate) fn record_read(&self, index: usize) {
        self.reads().forgotten.push((index, true));
    }

    /// Records that a closure gets the call. What it reads of the call cannot be observed.
    pub(super) fn record_call_access(&self) {
        self.record_access(&[CALL]);
    }

    /// Records that a closure has obtained everything below this path.
    fn record_access(&self, path: &[&str]) {
        for (index, value) in self.forgotten.iter().enumerate().filter(|(_, it)| it.is_reached_by(path)) {
            // If the forgotten value lies deeper than the path, the closure may have used only what lies beside it.
            let is_sure = value.path.len() <= path.len();
            self.reads().forgotten.push((index, is_sure));
        }
    }

    /// Returns what was read since the last call.
    pub(super) fn take_reads(&self) -> Reads {
        std::mem::take(&mut *self.reads())
    }

    /// Describes a forgotten value among these reads, unless all of them are ignored.
    pub(super) fn forgotten_among(&self, reads: &Reads, ignored: &[String]) -> Option<String> {
        let mut values = reads.forgotten.iter().map(|(index, is_sure)| (&self.forgotten[*index].field, *is_sure));
        let (field, is_sure) = values.find(|(field, is_sure)| *is_sure || !ignored.contains(field))?;
        let event_type = &self.event_type;
        Some(if is_sure {
            format!("it reads the forgotten `{field}` of {event_type}")
        } else {
            format!(
                "it gets the forgotten `{field}` of {event_type}; if it does not use that, add `.ignoring([{field:?}])`"
            )
        })
    }

    fn reads(&self) -> MutexGuard<'_, Reads> {
        self.reads.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Deref for Observed<'_> {
    type Target = Event;

    fn deref(&self) -> &Event {
        self.record_access(&[DATA]);
        self.event
    }
}

/// Why a function of an invariant has not accepted something. A text converts into a violation, a serde error into a mistake.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
#[non_exhaustive]
pub struct Objection {
    /// What is wrong.
    pub message: String,
    /// The function itself has failed, and so says nothing about the log.
    #[doc(hidden)]
    pub is_mistake: bool,
    /// Where it has objected, as in `invariants.lua:12`.
    #[doc(hidden)]
    pub line: Option<String>,
    /// The function was ended, since it took too long.
    #[doc(hidden)]
    pub is_endless: bool,
    /// Set if the objection is an unmet need of a rule. That is harmless if the request was refused.
    pub(crate) unmet: Option<Unmet>,
}

impl Objection {
    pub(crate) fn mistake(message: String) -> Self {
        Self { is_mistake: true, ..message.into() }
    }

    /// Calls a user's closure. A panic, as by `assert!`, is a violation.
    pub(super) fn catch_panic<T>(call: impl FnOnce() -> Result<T, Self>) -> Result<T, Self> {
        catch_unwind(AssertUnwindSafe(call)).unwrap_or_else(|panic| {
            let formatted = panic.downcast_ref::<String>().map(String::as_str);
            Err(formatted.or(panic.downcast_ref::<&str>().copied()).unwrap_or("the invariant panics").into())
        })
    }
}

impl From<String> for Objection {
    fn from(message: String) -> Self {
        Self { message, is_mistake: false, line: None, is_endless: false, unmet: None }
    }
}

impl From<&str> for Objection {
    fn from(message: &str) -> Self {
        message.to_owned().into()
    }
}

impl From<serde_json::Error> for Objection {
    fn from(error: serde_json::Error) -> Self {
        Self::mistake(error.to_string())
    }
}

/// Returns a violation with this message, unless the condition holds.
#[track_caller]
pub fn ensure(condition: bool, message: impl Into<String>) -> Result<(), Objection> {
    if condition { Ok(()) } else { Err(Objection { line: Some(line_of_caller()), ..message.into().into() }) }
}

#[track_caller]
pub(super) fn line_of_caller() -> String {
    let caller = std::panic::Location::caller();
    format!("{}:{}", caller.file(), caller.line())
}
