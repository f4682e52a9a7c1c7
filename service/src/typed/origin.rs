//! Which enum the name of a type has come from.
//!
//! Workflows and invariants take the types of enums as plain texts, and their released signatures cannot change. So each
//! variant hands out a text of its own, whose address identifies it. An equal text from elsewhere has no origin.

use std::{
    any::TypeId,
    sync::{Mutex, PoisonError},
};

use dacapo_core::EventType;

use super::{Events, probe};

/// It has one entry for each variant that the program names.
static ORIGINS: Mutex<Vec<Origin>> = Mutex::new(Vec::new());

/// The variant that a text has come from.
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

    /// Its type and its aliases.
    pub(crate) fn types(self) -> Vec<EventType> {
        (self.types_of)(self.name)
    }
}

/// Returns the name as the text of this enum's variant.
pub(super) fn marked<V: Events>(name: &str) -> &'static str {
    let (events, mut origins) = (TypeId::of::<V>(), ORIGINS.lock().unwrap_or_else(PoisonError::into_inner));
    if let Some(origin) = origins.iter().find(|origin| origin.events == events && origin.name == name) {
        return origin.name;
    }
    let name: &'static str = Box::leak(name.into());
    origins.push(Origin { events, name, prefix: V::PREFIX, types_of: types_of::<V> });
    name
}

/// All names of the variant that has this one.
pub(super) fn types_of<V: Events>(name: &'static str) -> Vec<EventType> {
    let names = probe::variants::<V>().into_iter().find(|names| names.contains(&name));
    names.into_iter().flatten().map(EventType::of).collect()
}
