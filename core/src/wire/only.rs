//! The field `only` of a batch, which limits its expectations and guards to types.
//!
//! An expectation or guard on one of its keys holds if the key has reached that version, and has no later event of its types.
//! The rest of the batch is unaffected. So a bus that does not know the field is stricter, and never more lenient.
//!
//! A released struct cannot get a field. In memory it is therefore the first entry of `guards`, with its names in a key
//! that no client can send. That entry is never sent, and the bus reads it only when a key's head has advanced.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize, Serializer};

use super::{Complete, Publish, Token};
use crate::{
    event::{Guard, NewEvent},
    names::{EventType, Key, Position, Version},
    store::EVERY_TYPE,
};

/// Separators that no name can contain. `LIST` precedes each of the two lists, and `BETWEEN` separates their names.
const LIST: char = '\u{1e}';
const BETWEEN: &str = "\u{1f}";

/// The keys of a batch whose expectations and guards count only events of some types.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, expecting = "an object with keys and types")]
#[non_exhaustive]
pub struct Only {
    /// The demands on other keys count every event.
    pub keys: BTreeSet<Key>,
    /// Empty for all, as in a read.
    pub types: BTreeSet<EventType>,
}

impl Only {
    /// Limits the demands on these keys to these types.
    pub fn new(keys: impl IntoIterator<Item = Key>, types: impl IntoIterator<Item = EventType>) -> Self {
        Self { keys: keys.into_iter().collect(), types: types.into_iter().collect() }
    }

    /// What the `guards` of a frame carry; none if all demands count every event.
    pub fn of(guards: &[Guard]) -> Option<Self> {
        let (keys, types) = guards.first()?.key.as_str().strip_prefix(LIST)?.split_once(LIST)?;
        Some(Self::new(keys.split(BETWEEN).map(Key::of), types.split(BETWEEN).map(EventType::of)))
    }

    /// Those entries of a frame's `guards` that are guards.
    pub fn guards(guards: &[Guard]) -> &[Guard] {
        match guards {
            [first, rest @ ..] if first.key.as_str().starts_with(LIST) => rest,
            all => all,
        }
    }

    /// The `guards` of a frame that has these guards, and this field unless it limits nothing.
    pub fn with_guards(&self, mut guards: Vec<Guard>) -> Vec<Guard> {
        let old_entries = guards.len() - Self::guards(&guards).len();
        guards.drain(..old_entries);
        if self.keys.is_empty() || self.types.is_empty() || self.types.contains(EVERY_TYPE) {
            return guards;
        }
        let keys = self.keys.iter().map(Key::as_str).collect::<Vec<_>>().join(BETWEEN);
        let types = self.types.iter().map(EventType::as_str).collect::<Vec<_>>().join(BETWEEN);
        guards.insert(0, Guard { key: Key::unchecked(&format!("{LIST}{keys}{LIST}{types}")), version: Version::ZERO });
        guards
    }

    /// Writes the fields `guards` and `only`.
    #[doc(hidden)]
    pub fn write<S: Serializer>(guards: &[Guard], serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct Fields<'a> {
            #[serde(skip_serializing_if = "<[Guard]>::is_empty")]
            guards: &'a [Guard],
            #[serde(skip_serializing_if = "Option::is_none")]
            only: Option<Only>,
        }
        Fields { guards: Self::guards(guards), only: Self::of(guards) }.serialize(serializer)
    }
}

fn merge_only(guards: Vec<Guard>, only: Option<Only>) -> Vec<Guard> {
    match only {
        Some(only) => only.with_guards(guards),
        None => guards,
    }
}

/// A `publish` as it is on the wire.
#[derive(Deserialize)]
#[serde(rename = "Publish", expecting = "struct Publish")]
pub(super) struct WrittenPublish {
    request: u64,
    events: Vec<NewEvent>,
    #[serde(default)]
    guards: Vec<Guard>,
    #[serde(default)]
    only: Option<Only>,
}

impl From<WrittenPublish> for Publish {
    fn from(WrittenPublish { request, events, guards, only }: WrittenPublish) -> Self {
        Self { request, events, guards: merge_only(guards, only) }
    }
}

/// A `complete` as it is on the wire.
#[derive(Deserialize)]
#[serde(rename = "Complete", expecting = "struct Complete")]
pub(super) struct WrittenComplete {
    position: Position,
    token: Token,
    #[serde(default)]
    events: Vec<NewEvent>,
    #[serde(default)]
    guards: Vec<Guard>,
    #[serde(default)]
    only: Option<Only>,
}

impl From<WrittenComplete> for Complete {
    fn from(WrittenComplete { position, token, events, guards, only }: WrittenComplete) -> Self {
        Self { position, token, events, guards: merge_only(guards, only) }
    }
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

    #[test]
    fn no_guard_of_a_client_is_taken_for_the_field() {
        assert!(ToBus::decode(&publish(r#","guards":[{"key":"\u001ea\u001eT","version":0}]"#)).is_err());
    }
}
