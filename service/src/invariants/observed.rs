//! What the function of an invariant gets, and what it returns.

use std::{
    ops::Deref,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::OnceLock,
};

use dacapo_core::{Event, WallTime};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::Answered;

/// An event as it is stored. Its fields can be named directly: `event.key`.
#[derive(Debug)]
#[non_exhaustive]
pub struct Observed<'a> {
    /// The call, if the event is its response.
    pub call: Option<Answered>,
    /// The own time of an imported event, and else `time`.
    pub happened: WallTime,
    event: &'a Event,
    /// All invariants share one parse.
    data: OnceLock<Value>,
}

impl<'a> Observed<'a> {
    pub(super) fn new(event: &'a Event) -> Self {
        Self { call: None, happened: super::happened(event), event, data: OnceLock::new() }
    }

    /// Reads a field of the data. If it is missing or no `T`, the invariant has a mistake; read an `Option` where it may be missing.
    pub fn field<T: DeserializeOwned>(&self, name: &str) -> Result<T, Objection> {
        let (value, event_type) = (self.parsed().get(name), &self.event.event_type);
        T::deserialize(value.unwrap_or(&Value::Null)).map_err(|error| {
            Objection::mistake(match value {
                None => format!("{event_type} has no field `{name}`"),
                Some(_) => format!("the field `{name}` of {event_type} cannot be read: {error}"),
            })
        })
    }

    pub(crate) fn parsed(&self) -> &Value {
        self.data.get_or_init(|| self.event.data.to().unwrap_or(Value::Null))
    }
}

impl Deref for Observed<'_> {
    type Target = Event;

    fn deref(&self) -> &Event {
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
        Self { message, is_mistake: false, line: None }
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
