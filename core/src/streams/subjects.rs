//! Normalises keys for the names that all versions of a public event share: what differs by version is replaced by a mark.

use super::has_version;
use crate::{event::Event, names::EventType};

/// The mark for the key of the handled event. No key has such a character, so a step's keys stay distinct.
const OWN_KEY: &str = "\n";

/// The mark for the version of the handled event.
pub const OWN_VERSION: &str = "\t";

/// The characters between the parts of a type or key.
pub const SEPARATORS: [char; 4] = ['.', '-', '_', '/'];

/// A call's key, with marks in the place of what differs between the versions of the public event that causes it.
pub fn in_any_version(key: &str, public: &Event) -> String {
    let own = public.key.as_str();
    // The event's key may differ between versions. It is marked as a whole key, or as a part of one if it has a version.
    let key = if key == own || has_version(own) { key.replace(own, OWN_KEY) } else { key.to_owned() };
    mark_version(&key, &public.event_type)
}

/// A key with a mark in the place of the type's version.
pub fn mark_version(key: &str, event_type: &EventType) -> String {
    let version = event_type.as_str().split(SEPARATORS).find(|part| has_version(part));
    let mut marked = String::new();
    for piece in key.split_inclusive(SEPARATORS) {
        let part = piece.trim_end_matches(SEPARATORS);
        marked.extend([if Some(part) == version { OWN_VERSION } else { part }, &piece[part.len()..]]);
    }
    marked
}
