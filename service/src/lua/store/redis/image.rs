//! An in-memory *image* of the strings that a Redis server holds for a state, and the *seal* (checksum) over them.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::{Key, Position, Version, digest::digest_of};
use serde::{Deserialize, Serialize};

use crate::lua::{
    gathered::{LINKED, MARKED_UNTIL},
    state_numbers::{from_json, to_json},
    store::{Change, Live, Snapshot},
};

/// The parts of a [`Snapshot`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    Values,
    Foreign,
    Versions,
    Live,
    /// The [marks](crate::lua::refolding) among the values. They are stored separately, since other programs read the values.
    Linked,
}

impl Part {
    /// The parts that can be rebuilt from the log.
    pub(super) const FOLDED: [Self; 4] = [Self::Values, Self::Foreign, Self::Versions, Self::Linked];
    /// The folded parts that the seal covers, as in releases without marks.
    const SEALED: [Self; 3] = [Self::Values, Self::Foreign, Self::Versions];
}

/// The checksums of a state. They are written with every transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Seal {
    pub(super) position: Position,
    /// The checksum of the folded parts, the code and the checkpoint.
    folded: u64,
    /// The checksum of what only listeners write, which is worth keeping when the rest is damaged.
    pub(super) live: u64,
}

#[derive(Default)]
struct Texts {
    by_key: BTreeMap<String, String>,
    /// The sum of the hashes of all entries, so that a change updates it without reading the others.
    sum: u64,
}

/// What a server holds, or should hold.
#[derive(Default)]
pub(super) struct Image {
    pub(super) code: u32,
    pub(super) position: Position,
    /// The checkpoint as JSON.
    pub(super) checkpoint: Option<String>,
    /// Whether the marks are complete.
    pub(super) has_marks: bool,
    parts: [Texts; 5],
}

impl Image {
    pub(super) fn empty(code: u32) -> Self {
        Self { code, ..Self::default() }
    }

    pub(super) fn texts(&self, part: Part) -> &BTreeMap<String, String> {
        &self.parts[part as usize].by_key
    }

    /// Sets or removes an entry.
    pub(super) fn put(&mut self, part: Part, key: &str, text: Option<String>) {
        let hash = |text: Option<&str>| text.map_or(0, |text| digest_of(digest_of(0, key), text));
        let Texts { by_key, sum } = &mut self.parts[part as usize];
        *sum = sum.wrapping_add(hash(text.as_deref()));
        let previous = match text {
            Some(text) => by_key.insert(key.to_owned(), text),
            None => by_key.remove(key),
        };
        *sum = sum.wrapping_sub(hash(previous.as_deref()));
    }

    pub(super) fn clear(&mut self, parts: &[Part]) {
        for part in parts {
            self.parts[*part as usize] = Texts::default();
        }
    }

    pub(super) fn seal(&self) -> Seal {
        let about = digest_of(u64::from(self.code), self.checkpoint.as_deref().unwrap_or_default());
        let folded = Part::SEALED.iter().fold(about, |hash, part| digest_of(hash, &self.parts[*part as usize].sum));
        Seal { position: self.position, folded, live: self.parts[Part::Live as usize].sum }
    }

    /// Returns a checksum that shows whether the marks that were read are those that were written.
    pub(super) fn hash_of_marks(&self) -> String {
        self.parts[Part::Linked as usize].sum.to_string()
    }

    /// Advances to the position of a change, and records whether the marks are complete there.
    pub(super) fn advance(&mut self, change: &Change) {
        if std::mem::replace(&mut self.position, change.position) != change.position {
            self.has_marks = change.values.iter().any(|(name, _)| name == MARKED_UNTIL);
        }
    }

    /// Parses the image. Returns `None` if a string is not valid for its part.
    pub(super) fn snapshot(&self) -> Option<Snapshot> {
        let mut snapshot = Snapshot { position: self.position, ..Snapshot::default() };
        for (key, text) in self.texts(Part::Values) {
            snapshot.values.insert(key.clone(), Arc::new(from_json(text).ok()?));
        }
        if self.has_marks {
            snapshot.values.insert(MARKED_UNTIL.to_owned(), Arc::new(self.position.0.into()));
            snapshot.values.extend(self.texts(Part::Linked).keys().map(|mark| (mark.clone(), Arc::new(true.into()))));
        }
        snapshot.foreign = self.texts(Part::Foreign).keys().cloned().collect();
        for (key, text) in self.texts(Part::Versions) {
            snapshot.versions.insert(Key::new(key.as_str()).ok()?, Version(text.parse().ok()?));
        }
        for (key, text) in self.texts(Part::Live) {
            let value = Some(from_json(text).ok()?).filter(|value| !value.is_null());
            snapshot.live.insert(key.clone(), value.map(Arc::new).into());
        }
        Some(snapshot)
    }
}

/// The entries that a change sets or removes.
pub(super) fn entries(change: &Change) -> impl Iterator<Item = (Part, &str, Option<String>)> {
    let text_of = |live: &Live| to_json(&live.value().unwrap_or_default());
    let values = change.values.iter().filter(|(name, _)| name != MARKED_UNTIL).map(|(name, value)| {
        if name.starts_with(LINKED) {
            return (Part::Linked, name.as_str(), Some(String::new()));
        }
        (Part::Values, name.as_str(), value.as_deref().map(to_json))
    });
    let foreign = change.foreign.iter().map(|key| (Part::Foreign, key.as_str(), Some(String::new())));
    let version = change.version.iter().map(|(key, it)| (Part::Versions, key.as_str(), Some(it.to_string())));
    let live = change.live.iter().map(move |(key, it)| (Part::Live, key.as_str(), it.as_ref().map(text_of)));
    values.chain(foreign).chain(version).chain(live)
}
