//! Finds out who is meant by the names that a search was given: `7` may be short for `customer-7` or `driver-7`, or a key.

use std::collections::{BTreeMap, BTreeSet};

use super::Book;
use crate::names::Key;

/// Those who bear one name, each with all spellings of their full name.
type Persons = BTreeMap<Key, BTreeSet<Key>>;

/// The persons who bear each of the given names.
#[derive(Debug, Default)]
pub(super) struct Bearers {
    /// Those who have values in events.
    owners: BTreeMap<Key, Persons>,
    /// Those whom an event or a request only names. They count for a number, and for a name without an owner.
    mentioned: BTreeMap<Key, Persons>,
}

impl Bearers {
    /// Notes who bears the `given` names among the names of a value's person. Without a fuller name, it is that name itself.
    pub(super) fn note_owner(&mut self, book: &Book, given: &BTreeSet<Key>, about: &[Key]) {
        for name in about.iter().filter(|name| given.contains(*name)) {
            let mut persons = persons_among(book, name, about);
            if persons.is_empty() {
                persons.push((name.clone(), vec![name.clone()]));
            }
            note(&mut self.owners, name, persons);
        }
    }

    /// Notes the full names of the `given` ones that are in `about`.
    pub(super) fn note_mention(&mut self, book: &Book, given: &BTreeSet<Key>, about: &[Key]) {
        for name in about.iter().filter(|name| given.contains(*name)) {
            note(&mut self.mentioned, name, persons_among(book, name, about));
        }
    }

    /// Whether the log has this name as somebody's id, so that it is not misspelt.
    pub(super) fn is_mentioned(&self, name: &Key) -> bool {
        self.mentioned.contains_key(name)
    }

    fn by_name(&self) -> BTreeMap<Key, Persons> {
        let mut all = self.owners.clone();
        for (name, mentioned) in
            self.mentioned.iter().filter(|(name, _)| is_number(name) || !self.owners.contains_key(*name))
        {
            all.entry(name.clone()).or_default().extend(mentioned.clone());
        }
        all
    }

    /// The `given` names, with the full names that they certainly mean. A number is left out if another kind of person may
    /// get it too: were `7` forgotten with `customer-7`, the values of a later `driver-7` would not be stored.
    pub(super) fn resolve(&self, book: &Book, given: &BTreeSet<Key>) -> BTreeSet<Key> {
        let mut names = given.clone();
        for (name, bearers) in self.by_name().iter().filter(|(name, bearers)| !is_ambiguous(book, given, name, bearers))
        {
            names.extend(bearers.values().flatten().cloned());
            let mut possible = book.rules().filter_map(|rule| rule.full_names(name.as_str()).pop());
            if is_number(name) && !bearers.contains_key(name) && possible.any(|person| !bearers.contains_key(&person)) {
                names.remove(name);
            }
        }
        names
    }

    /// The names of the persons who share one of the `given` names, unless all of them are given.
    pub(super) fn namesakes(&self, book: &Book, given: &BTreeSet<Key>) -> BTreeSet<Key> {
        let ambiguous = self.by_name().into_iter().filter(|(name, bearers)| is_ambiguous(book, given, name, bearers));
        ambiguous.flat_map(|(_, bearers)| bearers.into_values().flatten()).collect()
    }
}

/// The persons in `about` whose id is `name`: the shortest spelling of each, and all spellings.
fn persons_among(book: &Book, name: &Key, about: &[Key]) -> Vec<(Key, Vec<Key>)> {
    let by_rule = book.rules().map(|rule| rule.full_names(name.as_str()));
    let fitting = by_rule.filter(|spellings| spellings.iter().all(|it| about.contains(it)));
    fitting.filter_map(|spellings| Some((spellings.last()?.clone(), spellings))).collect()
}

fn note(bearers: &mut BTreeMap<Key, Persons>, name: &Key, persons: Vec<(Key, Vec<Key>)>) {
    for (person, spellings) in persons {
        bearers.entry(name.clone()).or_default().entry(person).or_default().extend(spellings);
    }
}

/// Each kind of person may be counted by itself, so a number says least about who is meant.
fn is_number(name: &Key) -> bool {
    name.as_str().bytes().all(|byte| byte.is_ascii_digit())
}

/// Whether a name may mean several persons, not all of whom are given.
fn is_ambiguous(book: &Book, given: &BTreeSet<Key>, name: &Key, bearers: &Persons) -> bool {
    !book.has_kind(name) && bearers.len() > 1 && bearers.values().any(|spellings| spellings.is_disjoint(given))
}
