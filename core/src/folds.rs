//! The record in the log of which event types the releases of a service have folded into their states.
//!
//! A release that lacks such a type would compute states from a part of their events, so it refuses the keys that have one.
//! The record begins in `$ServiceRegistered`, and only grows. Each `$FoldsAdded` has all of it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{
    names::{EventType, Key, Version},
    store::{KeyHead, Page, Read},
};

/// The type of the event that extends the record.
pub const FOLDS_ADDED: &str = "$FoldsAdded";

/// Folded types, by the prefix of the keys on which they are folded. The empty prefix stands for all keys.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Folds(BTreeMap<String, BTreeSet<EventType>>);

/// What the log knows of the folds of a service's releases.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct FoldRecord {
    /// What any release has folded since the record began.
    pub folds: Folds,
    /// The types that only releases from before the record took. Nobody knows whether those folded them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub unknown: BTreeSet<EventType>,
}

impl Folds {
    /// Whether nothing is folded.
    pub fn is_empty(&self) -> bool {
        self.iter().next().is_none()
    }

    /// Each prefix with each of its types.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &EventType)> {
        self.0.iter().flat_map(|(prefix, types)| types.iter().map(move |event_type| (prefix.as_str(), event_type)))
    }

    /// Those that `other` does not have.
    pub fn without<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = (&'a str, &'a EventType)> {
        self.iter().filter(|(prefix, event_type)| other.0.get(*prefix).is_none_or(|types| !types.contains(*event_type)))
    }

    /// Whether this type is folded on this key.
    pub fn has(&self, event_type: &EventType, key: &str) -> bool {
        self.0.iter().any(|(prefix, types)| key.starts_with(prefix.as_str()) && types.contains(event_type))
    }
}

impl<'a> FromIterator<(&'a str, &'a EventType)> for Folds {
    fn from_iter<I: IntoIterator<Item = (&'a str, &'a EventType)>>(pairs: I) -> Self {
        let mut folds = Self::default();
        for (prefix, event_type) in pairs {
            folds.0.entry(prefix.to_owned()).or_default().insert(event_type.clone());
        }
        folds
    }
}

impl FoldRecord {
    /// The query for the record on a service's reserved key. Without a `$FoldsAdded`, it reads the registration.
    pub fn read(key: Key, head: &KeyHead) -> Read {
        let latest = head.by_type.iter().find(|(event_type, _)| event_type.as_str() == FOLDS_ADDED);
        let after = latest.map_or(Version::ZERO, |(_, version)| Version(version.0 - 1));
        Read::Key { key, after, types: Vec::new(), limit: 1 }
    }

    /// The record in the response to that query.
    pub(crate) fn in_page(page: &Page) -> Self {
        let Page::Key { events, .. } = page else { return Self::default() };
        events.first().and_then(|event| event.data.to().ok()).unwrap_or_default()
    }
}
