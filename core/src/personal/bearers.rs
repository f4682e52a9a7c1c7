//! Finds out who is meant by the names that a search was given: `7` may be short for `customer-7` or `driver-7`, or a key.

use std::collections::{BTreeMap, BTreeSet};

use super::Book;
use crate::names::Key;

/// Those who bear one name: the shortest spelling of each one's full name, with all spellings that were seen.
type Persons = BTreeMap<Key, BTreeSet<Key>>;

/// The persons who bear each of the given names.
#[derive(Debug)]
pub(super) struct Bearers {
    given: BTreeSet<Key>,
    /// Each full name that a given one may be short for, with that given name and the full name's shortest spelling.
    candidates: BTreeMap<Key, (Key, Key)>,
    /// Those who have values under the given name.
    owners: BTreeMap<Key, Persons>,
    /// Those whose full name occurs at all.
    mentioned: BTreeMap<Key, Persons>,
}

impl Bearers {
    pub(super) fn new(book: &Book, given: &BTreeSet<Key>) -> Self {
        let mut candidates = BTreeMap::new();
        for name in given {
            for spellings in book.rules().map(|rule| rule.full_names(name.as_str())) {
                let Some(shortest) = spellings.last().cloned() else { continue };
                candidates.extend(spellings.into_iter().map(|full| (full, (name.clone(), shortest.clone()))));
            }
        }
        Self { given: given.clone(), candidates, owners: BTreeMap::new(), mentioned: BTreeMap::new() }
    }

    /// Notes the names of a value's person. A given name without a fuller one is borne by a person of just that name.
    pub(super) fn note_owner(&mut self, about: &[Key]) {
        for name in about.iter().filter(|name| self.given.contains(*name)) {
            let candidates = about.iter().filter_map(|full| Some((full, self.candidates.get(full)?)));
            let mut fuller = candidates.filter(|(_, (given, _))| given == name).peekable();
            if fuller.peek().is_none() {
                note(&mut self.owners, name, name, name);
            }
            for (full, (_, person)) in fuller {
                note(&mut self.owners, name, person, full);
            }
        }
    }

    /// Notes the names of somebody whom an event or a request is about.
    pub(super) fn note_mention(&mut self, about: &[Key]) {
        for (full, (given, person)) in about.iter().filter_map(|full| Some((full, self.candidates.get(full)?))) {
            note(&mut self.mentioned, given, person, full);
        }
    }

    /// Whether the log has this name as somebody's id, so that it is not misspelt.
    pub(super) fn is_mentioned(&self, name: &Key) -> bool {
        self.mentioned.contains_key(name)
    }

    /// The given names, with the full names that they certainly mean. A short id is left out unless it is an owner's key:
    /// were `7` forgotten with `customer-7`, the values of a later `driver-7` would not be stored.
    pub(super) fn resolve(&self, book: &Book) -> BTreeSet<Key> {
        let mut names = self.given.clone();
        for (name, bearers) in self.by_name().iter().filter(|(name, bearers)| !self.is_ambiguous(book, name, bearers)) {
            names.extend(bearers.values().flatten().cloned());
            if !book.is_unique(name) && !bearers.contains_key(name) {
                names.remove(name);
            }
        }
        names
    }

    /// The names of the persons who share a given name, unless all of them are given.
    pub(super) fn namesakes(&self, book: &Book) -> BTreeSet<Key> {
        let ambiguous = self.by_name().into_iter().filter(|(name, bearers)| self.is_ambiguous(book, name, bearers));
        ambiguous.flat_map(|(_, bearers)| bearers.into_values().flatten()).collect()
    }

    /// The owners, and those who are only mentioned unless the name is an owner's key. A number that nobody has yet will be
    /// given out, so it may mean each kind of person.
    fn by_name(&self) -> BTreeMap<Key, Persons> {
        let mut all = self.owners.clone();
        for (full, (given, person)) in &self.candidates {
            let (owners, mentioned) = (self.owners.get(given), self.mentioned.get(given));
            let counts = match mentioned {
                _ if owners.is_some_and(|owners| owners.contains_key(given)) => false,
                Some(mentioned) => mentioned.get(person).is_some_and(|spellings| spellings.contains(full)),
                None => given.as_str().bytes().all(|byte| byte.is_ascii_digit()),
            };
            if counts {
                note(&mut all, given, person, full);
            }
        }
        all
    }

    fn is_ambiguous(&self, book: &Book, name: &Key, bearers: &Persons) -> bool {
        !book.is_unique(name) && bearers.len() > 1 && bearers.values().any(|names| names.is_disjoint(&self.given))
    }
}

fn note(bearers: &mut BTreeMap<Key, Persons>, given: &Key, person: &Key, spelling: &Key) {
    bearers.entry(given.clone()).or_default().entry(person.clone()).or_default().insert(spelling.clone());
}
