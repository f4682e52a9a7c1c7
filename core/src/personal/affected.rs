//! The keys that a forgetting changes, so that instances fold only those again.
//!
//! * They are in an attribute of `$Forgotten`, as a JSON list. Keys are never personal.
//! * The list may have more keys than are needed, and never fewer.
//! * Without the attribute, any key may be changed. It is left out if the keys are unknown or too many.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::parts;
use crate::{
    attributes::Attributes,
    event::{Data, Event},
    limits::FORGETTING_KEYS_MAX,
    names::{Key, Position},
};

const ATTRIBUTE: &str = "dacapokeys";

/// What a restore forgets when it drops all values. It has the form of a handle, so no release mistakes it for a person.
pub const ALL_VALUES: &str = "$copy/all";

/// The keys whose events have values of some persons.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AffectedKeys {
    /// A store stops when it has found more than [`FORGETTING_KEYS_MAX`].
    pub keys: BTreeSet<Key>,
    /// Where the log ended when they were read.
    pub read_at: Position,
}

impl AffectedKeys {
    /// `read_at` is where the log ended when the keys were read.
    pub fn new(keys: BTreeSet<Key>, read_at: Position) -> Self {
        Self { keys, read_at }
    }

    /// The keys that a `$Forgotten` names.
    pub fn named_in(forgetting: &Event) -> Option<BTreeSet<Key>> {
        serde_json::from_str(forgetting.attributes.get(ATTRIBUTE)?).ok()
    }

    /// Adds the key of an event, if that has a value of one of these persons.
    pub fn add(&mut self, event: &Event, persons: &[Key]) {
        let mut about = parts::values(event).flat_map(|value| value.about);
        if about.any(|person| persons.contains(person)) {
            self.keys.insert(event.key.clone());
        }
    }

    /// The attributes of the event that forgets these persons.
    pub fn attributes(&self, persons: &[Key]) -> Attributes {
        if self.keys.len() > FORGETTING_KEYS_MAX || persons.iter().any(|person| person.as_str() == ALL_VALUES) {
            return Attributes::default();
        }
        Attributes::default().with(ATTRIBUTE, Data::of(&self.keys).as_str()).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn too_many_keys_too_long_ones_and_all_values_are_not_named() {
        let is_named = |count: usize, width: usize, person: &str| {
            let keys = (0..count).map(|n| Key::of(format!("{n:0width$}"))).collect();
            !AffectedKeys::new(keys, Position(1)).attributes(&[Key::of(person)]).is_empty()
        };
        assert!(is_named(0, 4, "user-7") && is_named(FORGETTING_KEYS_MAX, 4, "user-7"));
        assert!(!is_named(FORGETTING_KEYS_MAX + 1, 4, "user-7"));
        assert!(!is_named(FORGETTING_KEYS_MAX, 200, "user-7"));
        assert!(!is_named(1, 4, ALL_VALUES));
    }
}
