//! The enums that a service reads, from which its types and its forms follow.

use std::{any::TypeId, collections::BTreeMap};

use dacapo_core::{Data, Event, EventType};

use super::{
    Events,
    events::{FormCheck, check_form},
};

/// For each type, the enums that have it, in the order in which they were added.
#[doc(hidden)]
#[derive(Debug, Clone, Default)]
pub struct Subscriptions(BTreeMap<EventType, Vec<(TypeId, FormCheck)>>);

impl Subscriptions {
    pub(crate) fn add<V: Events>(&mut self) {
        self.add_some::<V>(V::types());
    }

    pub(super) fn add_some<V: Events>(&mut self, types: Vec<EventType>) {
        for event_type in types {
            let enums = self.0.entry(event_type).or_default();
            if enums.iter().all(|(known, _)| *known != TypeId::of::<V>()) {
                enums.push((TypeId::of::<V>(), check_form::<V>));
            }
        }
    }

    pub(crate) fn types(&self) -> Vec<EventType> {
        self.0.keys().cloned().collect()
    }

    /// The event's data in today's form, which all enums in these subscriptions can read.
    pub(crate) fn form<'a>(all: impl IntoIterator<Item = &'a Self>, stored: &Event) -> Result<Data, String> {
        let (mut asked, mut upgraded) = (Vec::new(), None);
        for (events, check) in all.into_iter().filter_map(|one| one.0.get(&stored.event_type)).flatten() {
            if !asked.contains(events) {
                asked.push(*events);
                upgraded = check(stored)?;
            }
        }
        // One enum's form may lack fields of another's. Then each upgrades the stored data for itself.
        Ok(upgraded.filter(|_| asked.len() == 1).unwrap_or_else(|| stored.data.clone()))
    }
}
