//! Selects which event types and values are sent to Kafka.

use std::sync::Arc;

use dacapo_core::{
    Attributes, Data, Event, EventType, WallTime,
    access::is_repeated_revocation,
    personal::{self, Book, Salts},
    store::EVERY_TYPE,
    system_types,
};

use crate::{
    kafka::Record,
    mapping::{is_internal, original, outgoing},
};

/// Which types and values leave the bus. All types with their personal values are a permanent copy.
#[derive(Debug)]
pub struct Selection {
    types: Option<Vec<EventType>>,
    pub(super) has_personal_values: bool,
}

impl Selection {
    /// Selects these types, or all types if `None`.
    pub fn new(types: Option<Vec<EventType>>, has_personal_values: bool) -> Self {
        Self { types, has_personal_values }
    }

    pub(super) fn is_copy(&self) -> bool {
        self.types.is_none() && self.has_personal_values
    }

    pub(super) fn types(&self) -> Vec<EventType> {
        if let Some(types) = &self.types {
            return types.clone();
        }
        let mut names = vec![EVERY_TYPE];
        if self.is_copy() {
            // A copy takes these too, so that a missing position shows a missing event.
            names.push(system_types::EVERY);
        }
        names.into_iter().map(EventType::of).collect()
    }

    /// Whether a delivered event must not be sent to the topic at this address.
    pub(super) fn skips(&self, event: &Event, address: &str) -> bool {
        let is_unwanted = self.types.is_none() && is_internal(&event.event_type);
        !self.is_copy() && (is_unwanted || outgoing::came_from(event, address))
    }

    /// Builds an event's record, without the values that must not leave the bus. `log` is the time of the log's first event.
    pub(super) fn record(&self, event: &Arc<Event>, book: &Book, bus: &str, log: WallTime) -> Record {
        let reduced = if !self.has_personal_values {
            without_personal_values(event, book)
        } else if self.is_copy()
            && event.key.is_reserved()
            && event.key.as_str() != personal::KEY
            && !is_repeated_revocation(event)
        {
            // The bus's own events describe tokens and failures. A copy needs only their positions.
            Some(Event { data: Data::null(), attributes: Attributes::default(), ..Event::clone(event) })
        } else {
            None
        };
        let event = reduced.as_ref().unwrap_or(event);
        let mut record = outgoing::encode(event, bus);
        if self.is_copy() {
            original::add(&mut record, event, log);
        }
        record
    }
}

/// The event as if every person were forgotten, even if it predates its declaration. `None` if no personal field is declared.
fn without_personal_values(event: &Arc<Event>, book: &Book) -> Option<Event> {
    if book.is_empty() {
        return None;
    }
    let mut separated = [Arc::clone(event)];
    // No hash is sent to Kafka, so the salts need not be secret.
    book.separate_all(&mut separated, &mut Salts::default());
    let [separated] = separated;
    Some(personal::without(&separated, |_| true).unwrap_or_else(|| Arc::unwrap_or_clone(separated)))
}
