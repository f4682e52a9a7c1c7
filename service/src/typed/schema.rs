//! What a typed service knows of events. It is not generic, so its code is compiled here, and not for each service.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
};

use dacapo_core::{Data, Event, EventType, Key, personal::Rule};

use super::{
    Subscriptions,
    events::Content,
    subscriptions::{AnyEnum, distinct},
};
use crate::{known_types::KnownTypes, read_model::AnyReadModel};

#[derive(Clone)]
pub(super) struct Schema {
    /// The events that the entities and handlers subscribe to.
    pub(super) taken: Subscriptions,
    /// What all its enums say of their keys.
    pub(super) known: KnownTypes,
    /// The events that the view subscribes to.
    pub(super) viewed: Subscriptions,
    pub(super) read_models: Vec<AnyReadModel>,
    pub(super) personal: Vec<Rule>,
    /// The types and prefixes about which a warning has been logged.
    pub(super) warned_of: Arc<Mutex<BTreeSet<String>>>,
}

impl Schema {
    /// The schema of a service whose entities fold these enums.
    pub(super) fn from_folded(taken: Subscriptions) -> Self {
        let mut known = KnownTypes::default();
        for folded in taken.enums() {
            known.add(folded.prefix, (folded.types)());
            known.add_folded(folded.prefix, (folded.types)());
        }
        Self {
            taken,
            known,
            viewed: Subscriptions::default(),
            read_models: Vec::new(),
            personal: Vec::new(),
            warned_of: Arc::default(),
        }
    }

    /// Returns the enums that read this type, each once.
    pub(super) fn enums_with(&self, event_type: &EventType) -> Vec<AnyEnum> {
        distinct(self.subscriptions().flat_map(|one| one.enums_with(event_type)).copied())
    }

    /// The enums that read the events of a type on a key.
    pub(super) fn readers(&self, event_type: &EventType, key: &Key) -> impl Iterator<Item = AnyEnum> {
        self.enums_with(event_type).into_iter().filter(|reader| self.known.owns(reader.prefix, key.as_str()))
    }

    /// Returns the event's data in its current form, or why an enum cannot read it.
    pub(super) fn form(&self, event: &Event) -> Result<Data, String> {
        let (mut readers, mut upgraded) = (0, None);
        for reader in self.readers(&event.event_type, &event.key) {
            readers += 1;
            upgraded = (reader.check)(Content::of(event))?;
        }
        // One enum's form may lack fields of another's. Then each upgrades the stored data for itself.
        Ok(upgraded.filter(|_| readers == 1).unwrap_or_else(|| event.data.clone()))
    }

    pub(super) fn read_models_on_own_keys(&self) -> Vec<AnyReadModel> {
        let known = Arc::new(self.known.clone());
        self.read_models.iter().map(|read_model| read_model.clone().limit_to_own_keys(&known)).collect()
    }

    /// Returns the complete `KnownTypes`. Only here are all enums and rules known, so a service refuses to start here.
    pub(super) fn checked_types(&self) -> KnownTypes {
        let mut known = self.known.clone();
        known.taken.extend(self.taken.types());
        known.aliases = self.taken.enums().into_iter().map(|taken| taken.aliases).collect();
        let unforgettable = self.unforgettable_fields();
        assert!(unforgettable.is_empty(), "{}", unforgettable.join("\n"));
        known
    }

    fn subscriptions(&self) -> impl Iterator<Item = &Subscriptions> {
        [&self.taken, &self.viewed].into_iter().chain(self.read_models.iter().map(|read_model| &read_model.types))
    }
}
