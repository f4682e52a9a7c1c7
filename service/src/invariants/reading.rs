//! Tracks which fields and variables invariants have read. An invariant that reads a field which is never there always passes.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// The reads of one run, or of many.
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Reading {
    /// The types that each invariant names, unless it has a [`Declaration`](super::Declaration).
    pub types: BTreeMap<String, BTreeSet<String>>,
    /// The types that occurred, and that the source text of such an invariant mentions.
    pub mentioned: BTreeSet<String>,
    /// The fields that were read, by invariant, and then by the function or state that they belong to.
    pub fields: BTreeMap<String, BTreeMap<String, Fields>>,
    /// Each invariant with a field of its state that is written, and named nowhere else.
    pub unread: BTreeSet<(String, String)>,
    pub shared: BTreeSet<SharedVariable>,
    /// Each function with the number of a variable that it has changed.
    pub written: BTreeSet<(String, usize)>,
}

/// The paths of fields, such as `event.data.amount`.
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Fields {
    /// The paths that were read where they were absent.
    pub missed: BTreeSet<String>,
    pub present: BTreeSet<String>,
}

/// An invariant uses a variable of its script, and so does another function. Each has its own copy.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SharedVariable {
    pub reader: String,
    pub name: String,
    /// Distinguishes variables of the same name.
    pub number: usize,
    /// The other function, in words.
    pub writer: String,
    /// Both are functions that may use the variable as a counter of their own.
    pub may_be_own: bool,
    /// Both are invariants. A reader that has never written may only have lacked the events for it, so that is no gap.
    #[serde(default)]
    pub(crate) is_between_invariants: bool,
}

impl Reading {
    pub fn add(&mut self, other: &Self) {
        self.types.extend(other.types.clone());
        self.mentioned.extend(other.mentioned.iter().cloned());
        for (invariant, groups) in &other.fields {
            for (group, more) in groups {
                let fields = self.fields.entry(invariant.clone()).or_default().entry(group.clone()).or_default();
                fields.missed.extend(more.missed.iter().cloned());
                fields.present.extend(more.present.iter().cloned());
            }
        }
        self.unread.extend(other.unread.iter().cloned());
        self.shared.extend(other.shared.iter().cloned());
        self.written.extend(other.written.iter().cloned());
    }

    /// Removes the fields that are absent on purpose.
    pub fn excuse(&mut self, is_intended: impl Fn(&str) -> bool) {
        for fields in self.fields.values_mut().flat_map(BTreeMap::values_mut) {
            fields.missed.retain(|path| !is_intended(path));
        }
    }

    /// Each invariant with each path that it has read, and that was never there.
    pub fn never_there(&self) -> impl Iterator<Item = (&String, &String)> {
        self.fields.iter().flat_map(|(invariant, groups)| {
            groups.values().flat_map(|it| it.missed.difference(&it.present)).map(move |path| (invariant, path))
        })
    }

    /// Returns warnings about fields that were never there or are never read, and variables that only another invariant wrote.
    pub fn slips(&self) -> Vec<String> {
        let mut sentences = BTreeSet::new();
        for (invariant, groups) in &self.fields {
            for Fields { missed, present } in groups.values() {
                for path in missed.difference(present) {
                    let hint = Self::hint(path, present);
                    sentences.insert(format!("`{invariant}` reads {path}, which was never there{hint}"));
                }
            }
        }
        for (invariant, path) in &self.unread {
            sentences.insert(format!("`{invariant}` sets {path}, and never reads it"));
        }
        let mut named = BTreeSet::new();
        for SharedVariable { reader, name, writer, is_between_invariants, .. } in self.unseen_writes() {
            if *is_between_invariants && named.insert((reader, name)) {
                sentences.insert(format!(
                    "{reader} has never changed its own copy of `{name}`, and does not see what {writer} writes; if \
                     it needs that, count from events, and else give it a variable of its own"
                ));
            }
        }
        sentences.into_iter().collect()
    }

    /// Returns warnings about invariants that rely on a variable which does not hold what it seems to, being a private copy.
    pub fn copies(&self) -> Vec<String> {
        let mut sentences = BTreeMap::new();
        for SharedVariable { reader, name, writer, is_between_invariants, .. } in self.unseen_writes() {
            if *is_between_invariants {
                continue;
            }
            let sentence = if reader == writer {
                format!("{reader} changes the variable `{name}`, but only `state` lasts; keep the value there")
            } else {
                format!(
                    "{reader} reads its own copy of `{name}`, and never sees what {writer} writes; count from events, \
                     or use the third argument of bus:at_the_end"
                )
            };
            sentences.entry((reader, name)).or_insert(sentence);
        }
        sentences.into_values().collect()
    }

    /// Suggests the real name that is nearest to a wrong one, if any is near. Paths are compared by their last parts.
    pub fn hint(wrong: &str, real: &BTreeSet<String>) -> String {
        let last_part = |path: &str| path.rsplit('.').next().unwrap_or(path).to_lowercase();
        let wrong = last_part(wrong);
        let mut near = Vec::new();
        for name in real {
            let part = last_part(name);
            let distance = strsim::osa_distance(&wrong, &part);
            let is_misspelt = distance <= wrong.len().div_ceil(3);
            // A name of up to three letters is part of too many others.
            let has_name_in_it = part.len() > 3 && wrong.contains(&part);
            if is_misspelt || part.contains(&wrong) || has_name_in_it {
                near.push((distance, name));
            }
        }
        near.into_iter().min().map_or_default(|(_, name)| format!(" (the nearest is {name})"))
    }

    /// Returns the variables that their writer has changed, unless their reader uses its copy as a counter of its own.
    fn unseen_writes(&self) -> impl Iterator<Item = &SharedVariable> {
        self.shared.iter().filter(|variable| {
            let writes = |function: &String| self.written.contains(&(function.clone(), variable.number));
            let is_own = variable.may_be_own && writes(&variable.reader);
            writes(&variable.writer) && !is_own
        })
    }
}
