//! What the function of an invariant gets, and what it returns.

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
    /// The own time of an imported event, and else `time`.
    pub happened: WallTime,
    /// Its place in the log.
    pub position: Position,
    /// Its id.
    pub id: EventId,
    /// Its type.
    pub event_type: EventType,
    /// Its key.
    pub key: Key,
    /// Its place on its key.
    pub version: Version,
    /// Its correlation.
    pub correlation: CorrelationId,
    /// The event that has caused it.
    pub causation: Option<EventId>,
    /// When the bus accepted it.
    pub time: WallTime,
    /// Who published it.
    pub source: Source,
    /// Taking it from here counts as no read.
    pub(crate) event: &'a Event,
    pub(crate) forgotten: Vec<Forgotten>,
    /// All invariants share one parse.
    parse: OnceLock<Value>,
    reads: Mutex<Reads>,
}

/// What the running function has read.
#[derive(Debug, Default)]
pub(super) struct Reads {
    /// The index of each forgotten value, and whether the function has surely used it.
    forgotten: Vec<(usize, bool)>,
    /// The absent fields that a closure has asked for.
    pub(super) missed: Vec<String>,
}

impl<'a> Observed<'a> {
    pub(crate) fn new(event: &'a Event) -> Self {
        Self {
            call: None,
            happened: super::happened(event),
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
            parse: OnceLock::new(),
            reads: Mutex::default(),
        }
    }

    /// The event with its forgotten values, and with the call that it responds to.
    pub(super) fn whole(event: &'a Event, call: Option<OpenCall>) -> Self {
        let (mut observed, fields) = (Self::new(event), forgotten::fields_of(event));
        observed.forgotten = fields.iter().map(|field| Forgotten::in_data(field, observed.parsed())).collect();
        if let Some(call) = call {
            observed.forgotten.extend(Forgotten::in_call(&call.forgotten, &fields));
            observed.call = Some(call.answered_by(observed.parsed()));
        }
        observed
    }

    /// Reads a field of the data. If it is missing or no `T`, the invariant has a mistake; read an `Option` where it may be missing.
    pub fn field<T: DeserializeOwned>(&self, name: &str) -> Result<T, Objection> {
        let (value, event_type) = (self.parsed().get(name), &self.event_type);
        self.note_taking(&[DATA, name]);
        if value.is_none_or(Value::is_null) {
            self.reads().missed.push(name.to_owned());
        }
        T::deserialize(value.unwrap_or(&Value::Null)).or_else(|error| {
            self.field_from_digits(name).ok_or_else(|| {
                Objection::mistake(match value {
                    None => format!("{event_type} has no field `{name}`"),
                    Some(_) => format!("the field `{name}` of {event_type} cannot be read: {error}"),
                })
            })
        })
    }

    /// The parse has no whole number beyond 64 bits.
    fn field_from_digits<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        let fields: BTreeMap<String, &RawValue> = serde_json::from_str(self.event.data.as_str()).ok()?;
        serde_json::from_str(fields.get(name)?.get()).ok()
    }

    pub(crate) fn parsed(&self) -> &Value {
        self.parse.get_or_init(|| self.event.data.to().unwrap_or(Value::Null))
    }

    /// The data, if a function has needed it.
    pub(super) fn parsed_so_far(&self) -> Option<&Value> {
        self.parse.get()
    }

    /// This event with the data that a form makes of it.
    ///
    /// If the form has read a forgotten value, only the fields that it has left alone are known. If it has failed on one,
    /// nothing is known, and the stored data serves only to name the ids.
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
            (formed, None, _) => formed?,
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
            (_, Some(first), read) => {
                forgotten.push(read.unwrap_or(first).as_whole_event());
                marked
            }
        };
        Ok(Self { call: self.call.clone(), forgotten, parse: data.into(), ..Self::new(self.event) })
    }

    /// A script has read the forgotten value at this index.
    #[cfg(feature = "lua")]
    pub(crate) fn note_read(&self, index: usize) {
        self.reads().forgotten.push((index, true));
    }

    /// A closure gets the call, and nobody sees what it reads of that.
    pub(super) fn note_call_given(&self) {
        self.note_taking(&[CALL]);
    }

    /// A closure has taken all below this path.
    fn note_taking(&self, path: &[&str]) {
        for (index, value) in self.forgotten.iter().enumerate().filter(|(_, it)| it.is_reached_by(path)) {
            self.reads().forgotten.push((index, value.path.len() <= path.len()));
        }
    }

    /// Returns what was read since the last call.
    pub(super) fn take_reads(&self) -> Reads {
        std::mem::take(&mut *self.reads())
    }

    /// Names a forgotten value among these reads, unless all of them are ignored.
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
        self.note_taking(&[DATA]);
        self.event
    }
}

/// Why a function of an invariant has not agreed. A text converts into a violation, and an error of serde into a mistake.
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
    /// It is a need of a rule, so a refusal makes it harmless.
    pub(crate) unmet: Option<Unmet>,
}

impl Objection {
    pub(crate) fn mistake(message: String) -> Self {
        Self { is_mistake: true, ..message.into() }
    }

    /// Calls a closure of a user. A panic, as by `assert!`, is a violation.
    pub(super) fn catching<T>(call: impl FnOnce() -> Result<T, Self>) -> Result<T, Self> {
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
