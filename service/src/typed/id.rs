//! `Id<V>`: a key that is typed by the enum of its events.

use std::{
    cmp::Ordering,
    fmt,
    hash::{Hash, Hasher},
    marker::PhantomData,
    str::FromStr,
};

use dacapo_core::Key;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::Events;

/// A key that takes only the events `V`. It is shown and serialized without its [prefix](Events::PREFIX).
///
/// As an argument of a route, it takes the next `{…}` of the path.
///
/// A [strict](super::Typed::strict) service refuses an id whose key has the longer prefix of another of its enums, such as the order
/// `line-7` beside the prefix `order-line-`. A route then responds with 400.
pub struct Id<V> {
    key: Key,
    events: PhantomData<fn(V)>,
}

/// A text that cannot be an [`Id`]. In a route, `?` turns it into a 400.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid id: {0}")]
pub struct InvalidId(pub(super) String);

impl<V: Events> Id<V> {
    /// The id of the key `PREFIX` + `id`. It fails if that is too long, or has a control character.
    pub fn new(id: impl AsRef<str>) -> Result<Self, InvalidId> {
        let key = Key::new([V::PREFIX, id.as_ref()].concat()).map_err(|error| InvalidId(error.to_string()))?;
        if key.is_reserved() {
            return Err(InvalidId("keys that begin with `$` are reserved for the bus; choose another".to_owned()));
        }
        Ok(Self { key, events: PhantomData })
    }

    /// An id that is written in the code, as in a test.
    ///
    /// # Panics
    /// Where [`new`](Self::new) fails.
    #[track_caller]
    pub fn of(id: impl AsRef<str>) -> Self {
        match Self::new(id) {
            Ok(id) => id,
            Err(error) => panic!("{error}"),
        }
    }

    /// The id in a key, if the key has the prefix of `V`.
    pub fn from_key(key: &Key) -> Option<Self> {
        key.as_str().starts_with(V::PREFIX).then(|| Self { key: key.clone(), events: PhantomData })
    }

    /// This id for other events, such as `ticket-7` for `order-7`. It fails if a longer prefix makes the key too long.
    pub fn cast<W: Events>(&self) -> Result<Id<W>, InvalidId> {
        Id::new(self.as_str())
    }

    /// The id without its prefix.
    pub fn as_str(&self) -> &str {
        &self.key.as_str()[V::PREFIX.len()..]
    }

    /// The whole key.
    pub fn key(&self) -> &Key {
        &self.key
    }
}

impl<V: Events> FromStr for Id<V> {
    type Err = InvalidId;

    fn from_str(id: &str) -> Result<Self, InvalidId> {
        Self::new(id)
    }
}

impl<V: Events> fmt::Display for Id<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl<V: Events> Serialize for Id<V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl<'de, V: Events> Deserialize<'de> for Id<V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::new(String::deserialize(deserializer)?).map_err(de::Error::custom)
    }
}

// These traits are written by hand, since deriving them would demand the same traits of `V`.

impl<V> fmt::Debug for Id<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.key.as_str())
    }
}

impl<V> Clone for Id<V> {
    fn clone(&self) -> Self {
        Self { key: self.key.clone(), events: PhantomData }
    }
}

impl<V> PartialEq for Id<V> {
    fn eq(&self, other: &Self) -> bool {
        self.key == other.key
    }
}

impl<V> Eq for Id<V> {}

impl<V> PartialOrd for Id<V> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<V> Ord for Id<V> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.key.cmp(&other.key)
    }
}

impl<V> Hash for Id<V> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.key.hash(state);
    }
}
