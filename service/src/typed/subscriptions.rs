//! The enums of events that a service reads. They determine which types it subscribes to, and how it upgrades old data.

use std::{any::TypeId, collections::BTreeMap};

use dacapo_core::{Data, EventType};

use super::{
    Events,
    events::{Content, check_form, try_encode},
    flaw::Flaw,
    naming, probe,
};

/// A type-erased enum of events.
#[derive(Debug, Clone, Copy)]
pub(super) struct AnyEnum {
    pub(super) id: TypeId,
    pub(super) prefix: &'static str,
    pub(super) types: fn() -> Vec<EventType>,
    pub(super) aliases: fn() -> Vec<EventType>,
    /// Reads an event in any form. If it had to be upgraded, returns its data in the current form.
    pub(super) check: fn(Content<'_>) -> Result<Option<Data>, String>,
    /// Tries to read JSON data as the current variant, without an upgrade.
    pub(super) try_read: fn(&EventType, &str) -> Result<(), Flaw>,
    /// Returns the data of some value of a variant, if one can be built.
    pub(super) sample: fn(&EventType) -> Option<Data>,
}

impl AnyEnum {
    pub(super) fn of<V: Events>() -> Self {
        Self {
            id: TypeId::of::<V>(),
            prefix: V::PREFIX,
            types: V::types,
            aliases: naming::aliases::<V>,
            check: check_form::<V>,
            try_read: |event_type, data| Flaw::read_variant::<V>(event_type, data).map(drop),
            sample: |event_type| {
                let name = probe::names::<V>().iter().find(|name| **name == event_type.as_str())?;
                Some(try_encode(&probe::sample::<V>(name)?).ok()?.1)
            },
        }
    }
}

/// For each type, the enums that have it, in the order in which they were added.
#[doc(hidden)]
#[derive(Debug, Clone, Default)]
pub struct Subscriptions(BTreeMap<EventType, Vec<AnyEnum>>);

impl Subscriptions {
    pub(crate) fn add<V: Events>(&mut self) {
        self.add_some::<V>(V::types());
    }

    pub(super) fn add_some<V: Events>(&mut self, types: Vec<EventType>) {
        self.add_reader(AnyEnum::of::<V>(), types);
    }

    fn add_reader(&mut self, reader: AnyEnum, types: Vec<EventType>) {
        for event_type in types {
            let enums = self.0.entry(event_type).or_default();
            if enums.iter().all(|known| known.id != reader.id) {
                enums.push(reader);
            }
        }
    }

    pub(crate) fn types(&self) -> Vec<EventType> {
        self.0.keys().cloned().collect()
    }

    pub(super) fn has(&self, event_type: &EventType) -> bool {
        self.0.contains_key(event_type)
    }

    pub(super) fn enums_with(&self, event_type: &EventType) -> &[AnyEnum] {
        self.0.get(event_type).map_or(&[], Vec::as_slice)
    }

    /// Returns each enum once.
    pub(super) fn enums(&self) -> Vec<AnyEnum> {
        distinct(self.0.values().flatten().copied())
    }
}

pub(super) fn distinct(enums: impl Iterator<Item = AnyEnum>) -> Vec<AnyEnum> {
    let mut distinct: Vec<AnyEnum> = Vec::new();
    for candidate in enums {
        if distinct.iter().all(|other| other.id != candidate.id) {
            distinct.push(candidate);
        }
    }
    distinct
}
