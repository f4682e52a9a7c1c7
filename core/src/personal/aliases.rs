//! Which names mean one person. `"user": 7` is stored under the *full name* `user-7`, and under the id `7`.
//!
//! Each kind of person may be counted by itself, so a *short* id, such as `7` or `A12`, may be a user's and a driver's. It is
//! therefore forgotten only under its full name.

use std::collections::BTreeSet;

use super::{Book, Change, Rule, change::hint_of};
use crate::names::Key;

/// Every 64-bit number fits in this. A longer id, such as a UUID, is not counted but drawn.
const SHORT_ID_BYTES_MAX: usize = 20;

impl Book {
    /// Whether a key is named like the persons of some rule.
    pub(crate) fn is_person(&self, key: &Key) -> bool {
        self.rules().any(|rule| rule.is_full_name(key))
    }

    /// Whether a name is the same person in any field: it is long, an address, or begins as `user-7` does.
    pub(super) fn is_unique(&self, name: &Key) -> bool {
        let is_word = |text: &str| !text.is_empty() && text.chars().all(char::is_alphabetic);
        name.as_str().len() > SHORT_ID_BYTES_MAX
            || name.as_str().split_once('-').is_some_and(|(kind, _)| is_word(kind))
            || name.as_str().contains('@')
            || self.is_person(name)
    }

    /// How many persons are [forgotten](Self::forgotten). `7` and `user-7` are one.
    pub fn count_forgotten(&self) -> u64 {
        let names: BTreeSet<&str> = self.forgotten().map(Key::as_str).collect();
        // A person counts under the shortest of their names.
        let has_shorter = |name: &str, rule: &Rule| {
            let is_shorter = |other: &str| other.len() < name.len() && names.contains(other);
            rule.ids_in(name).any(|id| is_shorter(id) || rule.full_names(id).iter().any(|it| is_shorter(it.as_str())))
        };
        names.iter().filter(|name| !self.rules().any(|rule| has_shorter(name, rule))).count() as u64
    }

    /// The change that lifts the forgetting of a person, under all names that they are forgotten by.
    pub fn lifting(&self, person: &Key) -> Change {
        let mut names = self.forgotten_with_id(person);
        let mut unvisited: Vec<Key> = names.iter().chain([person]).cloned().collect();
        names.extend(self.is_forgotten(person).then(|| person.clone()));
        while let Some(name) = unvisited.pop() {
            let others = self.other_names(&name).into_iter().filter(|other| self.is_forgotten(other));
            unvisited.extend(others.filter(|other| names.insert(other.clone())));
        }
        Change::Lifted(if names.is_empty() { vec![person.clone()] } else { names.into_iter().collect() })
    }

    /// Why a name that was never forgotten cannot be lifted.
    pub(super) fn refusal_to_lift(&self, name: &Key) -> String {
        let known: BTreeSet<Key> = self.full_names(name).filter(|it| self.forgotten_at(it).is_some()).collect();
        let known: Vec<&str> = known.iter().map(Key::as_str).collect();
        if known.is_empty() {
            format!("{name} was never forgotten; check the name")
        } else {
            format!("{name} was forgotten as {}; give the full name", known.join(", "))
        }
    }

    /// The forgotten persons whom an id means: the only one who ever was, or else those who were forgotten in one event with it.
    fn forgotten_with_id(&self, id: &Key) -> BTreeSet<Key> {
        let known = |rule: &Rule| rule.full_names(id.as_str()).into_iter().rfind(|it| self.forgotten_at(it).is_some());
        let mut persons: BTreeSet<Key> = self.rules().filter_map(known).collect();
        // Among several kinds, an id that was forgotten itself may be anybody's.
        let is_certain = persons.len() == 1 && (self.has_one_kind() || self.forgotten_at(id).is_none());
        let events = [self.forgotten_at(id), hint_of(id).and_then(|hint| self.forgotten_at(&hint))];
        persons.retain(|it| is_certain || (self.is_forgotten(it) && events.contains(&self.forgotten_at(it))));
        persons
    }

    /// The other spellings of a full name, its id, and the names that it has in other fields, such as `sender-user-7`.
    fn other_names(&self, name: &Key) -> Vec<Key> {
        // Among several kinds, a forgotten id may be somebody else's.
        let owns_id = self.has_one_kind() || self.is_forgotten(name);
        let mut names = Vec::new();
        for rule in self.rules() {
            for id in rule.ids_in(name.as_str()) {
                names.extend(rule.full_names(id));
                names.extend(Key::new(id).ok().filter(|_| owns_id));
            }
        }
        if self.is_unique(name) {
            names.extend(self.full_names(name));
        }
        names
    }

    /// The full names of an id under all rules.
    pub(super) fn full_names(&self, id: &Key) -> impl Iterator<Item = Key> {
        self.rules().flat_map(|rule| rule.full_names(id.as_str()))
    }

    fn has_one_kind(&self) -> bool {
        self.rules().filter_map(|rule| rule.person_kinds().pop()).collect::<BTreeSet<_>>().len() == 1
    }
}
