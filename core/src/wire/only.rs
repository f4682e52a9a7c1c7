//! The field `only` of a batch, which limits its expectations and guards to types.
//!
//! An expectation or guard on one of its keys holds if the key has reached that version, and has no later event of its types.
//! The rest of the batch is unaffected.

use std::collections::BTreeSet;

use serde::{Deserialize, Deserializer, Serialize};

use crate::{
    names::{EventType, Key},
    store::EVERY_TYPE,
};

/// The keys of a batch whose expectations and guards count only events of some types.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize)]
pub struct Only {
    keys: BTreeSet<Key>,
    types: BTreeSet<EventType>,
}

impl Only {
    /// Limits the demands on these keys to these types. Returns `None` if that limits nothing: without keys, with every
    /// type, or without types, which means all, as in a read.
    pub fn new(keys: impl IntoIterator<Item = Key>, types: impl IntoIterator<Item = EventType>) -> Option<Self> {
        let only = Self { keys: keys.into_iter().collect(), types: types.into_iter().collect() };
        let counts_every_type = only.types.is_empty() || only.types.contains(EVERY_TYPE);
        (!only.keys.is_empty() && !counts_every_type).then_some(only)
    }

    /// The keys whose demands are limited. Those on other keys count every event.
    pub fn keys(&self) -> &BTreeSet<Key> {
        &self.keys
    }

    /// The types that count on those keys.
    pub fn types(&self) -> &BTreeSet<EventType> {
        &self.types
    }
}

/// Reads the field. One that limits nothing is the same as none.
pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Only>, D::Error> {
    #[derive(Default, Deserialize)]
    #[serde(default, expecting = "an object with keys and types")]
    struct WireOnly {
        keys: Vec<Key>,
        types: Vec<EventType>,
    }
    Ok(Option::deserialize(deserializer)?.and_then(|WireOnly { keys, types }| Only::new(keys, types)))
}

#[cfg(test)]
mod tests {
    use crate::wire::ToBus;

    fn publish(fields: &str) -> String {
        format!(r#"{{"kind":"publish","request":1,"events":[]{fields}}}"#)
    }

    fn written_again(fields: &str) -> String {
        ToBus::decode(&publish(fields)).expect("is a frame")[0].encode()
    }

    #[test]
    fn only_is_a_field_beside_the_guards() {
        let (guards, only) =
            (r#","guards":[{"key":"a","version":2}]"#, r#","only":{"keys":["a","b"],"types":["T","U"]}"#);
        for fields in ["", guards, only, &format!("{guards}{only}")] {
            assert_eq!(written_again(fields), publish(fields));
        }
    }

    #[test]
    fn only_limits_nothing_without_keys_without_types_or_with_every_type() {
        for only in ["{}", r#"{"keys":["a"]}"#, r#"{"types":["T"]}"#, r#"{"keys":["a"],"types":["$*","T"]}"#] {
            assert_eq!(written_again(&format!(r#","only":{only}"#)), publish(""));
        }
    }
}
