//! Which types and values leave the bus.

use std::sync::Arc;

use dacapo_core::{
    Attributes, Data, Event, EventType, WallTime,
    personal::{self, Book, Salts},
    store::EVERY_TYPE,
};

use crate::{
    kafka::Record,
    mapping::{is_internal, original, outgoing},
};

/// All types that a bus writes for itself. A permanent copy takes them, so that a missing position shows a missing event.
const TYPES_OF_THE_BUS: &[&str] = &[
    "$CallUnknown",
    "$Fenced",
    "$ForgettingLifted",
    "$Forgotten",
    "$Forked",
    "$Joined",
    "$Moved",
    "$OwnerLeft",
    "$Parked",
    "$PersonalDeclared",
    "$ReadModelReported",
    "$ReadingsNoted",
    "$Retired",
    "$RetirementCancelled",
    "$Retried",
    "$ServiceRegistered",
    "$Skipped",
    "$TickFailed",
    "$TimerCancelled",
    "$TimerFailed",
    "$TimerSet",
    "$TokenMade",
    "$TokenRevoked",
    "$TypeNotTaken",
    "$TypesChanged",
    "$UnreadableSkipped",
];

/// Which types and values leave the bus. All types with their personal values are a permanent copy.
#[derive(Debug)]
pub struct Selection {
    types: Option<Vec<EventType>>,
    has_personal_values: bool,
}

impl Selection {
    /// These types, or else all.
    pub fn new(types: Option<Vec<EventType>>, has_personal_values: bool) -> Self {
        Self { types, has_personal_values }
    }

    pub(super) fn is_copy(&self) -> bool {
        self.types.is_none() && self.has_personal_values
    }

    pub(super) fn types(&self) -> Vec<EventType> {
        let own = if self.is_copy() { TYPES_OF_THE_BUS } else { &[] };
        self.types.clone().unwrap_or_else(|| own.iter().copied().chain([EVERY_TYPE]).map(EventType::of).collect())
    }

    /// Whether a delivered event stays out of the topic at this address.
    pub(super) fn skips(&self, event: &Event, address: &str) -> bool {
        let is_unasked = self.types.is_none() && is_internal(&event.event_type);
        !self.is_copy() && (is_unasked || outgoing::came_from(event, address))
    }

    /// The record of an event, without what stays home. `log` is the time of the log's first event.
    pub(super) fn record(&self, event: &Arc<Event>, book: &Book, bus: &str, log: WallTime) -> Record {
        let reduced = if !self.has_personal_values {
            without_personal_values(event, book)
        } else if self.is_copy() && event.key.is_reserved() && event.key.as_str() != personal::KEY {
            // These tell of tokens and failures. A copy needs only their places.
            Some(Event { data: Data::null(), attributes: Attributes::default(), ..Event::clone(event) })
        } else {
            None
        };
        let event = reduced.as_ref().unwrap_or(event);
        let mut record = outgoing::record(event, bus);
        if self.is_copy() {
            original::add(&mut record, event, log);
        }
        record
    }
}

/// The event as if everybody were forgotten, also if it is older than its declaration. None if nothing is declared.
fn without_personal_values(event: &Arc<Event>, book: &Book) -> Option<Event> {
    if book.is_empty() {
        return None;
    }
    let mut separated = [Arc::clone(event)];
    // No hash leaves, so the salts need not be secret.
    book.separate_all(&mut separated, &mut Salts::default());
    let [separated] = separated;
    Some(personal::without(&separated, |_| true).unwrap_or_else(|| Arc::unwrap_or_clone(separated)))
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, fs, path::Path};

    use super::*;

    /// The texts below a folder that look like a reserved type, apart from those of tests.
    fn reserved_names(path: &Path) -> BTreeSet<String> {
        if let Ok(entries) = fs::read_dir(path) {
            let paths = entries.map(|entry| entry.unwrap().path());
            return paths
                .filter(|it| !it.ends_with("tests.rs") && !it.ends_with("cases.rs"))
                .flat_map(|it| reserved_names(&it))
                .collect();
        }
        let is_type = |name: &str| {
            name.starts_with(char::is_uppercase)
                && name.ends_with(char::is_lowercase)
                && name.chars().all(char::is_alphabetic)
        };
        let source = fs::read_to_string(path).unwrap();
        let texts = source.split("mod tests {").next().unwrap().split('"');
        texts.filter(|text| text.strip_prefix('$').is_some_and(is_type)).map(str::to_owned).collect()
    }

    #[test]
    fn a_copy_takes_every_type_that_the_bus_writes() {
        let written = &reserved_names(Path::new("../core/src")) | &reserved_names(Path::new("../backends/src"));
        assert_eq!(Vec::from_iter(written), TYPES_OF_THE_BUS);
    }
}
