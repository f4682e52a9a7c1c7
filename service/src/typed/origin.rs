//! Traces the name of an event type back to the enum that it has come from.
//!
//! Workflows and invariants take the types of enums as plain strings, and their released signatures cannot change. So each
//! variant hands out a string of its own, whose address in memory identifies it. An equal string from elsewhere has no origin.

use std::{
    any::TypeId,
    sync::{Mutex, PoisonError},
};

use dacapo_core::EventType;

use super::{Events, probe};

/// Has one entry for each variant that the program names.
static ORIGINS: Mutex<Vec<Origin>> = Mutex::new(Vec::new());

/// The variant that a string has come from.
#[derive(Clone, Copy)]
pub(crate) struct Origin {
    events: TypeId,
    name: &'static str,
    pub(crate) prefix: &'static str,
    types_of: fn(&'static str) -> Vec<EventType>,
}

impl Origin {
    pub(crate) fn of(name: &str) -> Option<Self> {
        let origins = ORIGINS.lock().unwrap_or_else(PoisonError::into_inner);
        origins.iter().find(|origin| std::ptr::eq(origin.name, name)).copied()
    }

    /// The variant's type and its aliases.
    pub(crate) fn types(self) -> Vec<EventType> {
        (self.types_of)(self.name)
    }
}

/// Returns this variant's own copy of the name, whose address `Origin::of` recognises.
pub(super) fn intern<V: Events>(name: &str) -> &'static str {
    let events = TypeId::of::<V>();
    let mut origins = ORIGINS.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(origin) = origins.iter().find(|origin| origin.events == events && origin.name == name) {
        return origin.name;
    }
    let name: &'static str = Box::leak(name.into());
    origins.push(Origin { events, name, prefix: V::PREFIX, types_of: types_of::<V> });
    name
}

/// Returns all names of the variant that has this name.
pub(super) fn types_of<V: Events>(name: &'static str) -> Vec<EventType> {
    let names = probe::variants::<V>().into_iter().find(|names| names.contains(&name));
    names.into_iter().flatten().map(EventType::of).collect()
}
