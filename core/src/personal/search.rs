//! Searching a log for the places where the values of some persons stand in clear, which forgetting does not reach.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Book, KEY, fields, parts};
use crate::{
    bookkeeping::REQUEST_ANSWERED,
    event::Event,
    json,
    limits::{PLACES_NAMED_MAX, VALUES_SEARCHED_MAX},
    names::{EventType, Key, Position},
    store::{Query, QueryPage},
};

/// A value of so many letters is also found inside of a word; a shorter one would be found by chance.
const DISTINCT_LETTERS: usize = 8;

/// A search in two passes: one gathers the values, one looks for them. Answer [`query`](Self::query) with
/// [`take`](Self::take) until there is none.
#[derive(Debug)]
pub struct Search {
    book: Book,
    persons: BTreeSet<Key>,
    next: Option<Query>,
    /// Each with its person and field.
    values: BTreeSet<(Words, Key, String)>,
    findings: Findings,
}

/// What a [`Search`] found.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Findings {
    /// How many values of declared fields forgetting deletes.
    pub values: u64,
    /// The persons of whom no event has a declared field.
    pub unknown: BTreeSet<Key>,
    /// The first places where a value stays.
    pub places: Vec<Place>,
    /// How many more there are.
    pub more_places: u64,
    /// How many values were beyond the limit, and not looked for.
    pub unsearched: u64,
}

/// A place where a personal value stands in clear. The value itself is not told.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Place {
    /// The event.
    pub position: Position,
    /// Its type.
    #[serde(rename = "type")]
    pub event_type: EventType,
    /// Where in the event, in words.
    pub within: String,
    /// Whose value.
    pub person: Key,
    /// The field that it was declared in.
    pub field: String,
}

impl Search {
    /// For these persons, in the log of this book.
    pub fn new(book: Book, persons: &[Key]) -> Self {
        let persons: BTreeSet<Key> = persons.iter().cloned().collect();
        let types: BTreeSet<EventType> = book.rules().map(|rule| rule.event_type.clone()).collect();
        let next = (!types.is_empty()).then(|| Query { types: types.into_iter().collect(), ..Query::default() });
        let findings = Findings { unknown: persons.clone(), ..Findings::default() };
        Self { book, persons, next, values: BTreeSet::new(), findings }
    }

    /// What to ask the store next.
    pub fn query(&self) -> Option<Query> {
        self.next.clone()
    }

    /// Takes the store's answer.
    pub fn take(&mut self, page: &QueryPage) {
        let Some(query) = self.next.take() else { return };
        let gathers = !query.types.is_empty();
        for event in &page.events {
            if gathers { self.gather(event) } else { self.look_into(event) }
        }
        self.next = match page.next {
            Some(_) => Some(Query { cursor: page.next, ..query }),
            None => (gathers && !self.values.is_empty()).then(Query::default),
        };
    }

    /// What it has found.
    pub fn findings(self) -> Findings {
        self.findings
    }

    fn gather(&mut self, event: &Event) {
        let is_theirs = |about: &[Key]| about.iter().any(|person| self.persons.contains(person));
        self.findings.values += parts::values(event).filter(|value| is_theirs(value.about)).count() as u64;
        let text = event.data.as_str();
        for (field, about) in self.book.fields_of(event) {
            let Some(person) = about.iter().find(|person| self.persons.contains(*person)) else { continue };
            let Some(range) = fields::find(text, field) else { continue };
            self.findings.unknown.retain(|unknown| !about.contains(unknown));
            if stands_in_clear(event, field) {
                self.findings.note(event, "the data, which is older than the declaration", person, field);
            }
            for words in fields::leaves(&text[range]).iter().map(|leaf| Words::of(leaf)) {
                if self.values.len() >= VALUES_SEARCHED_MAX {
                    self.findings.unsearched += 1;
                } else if !words.joined.is_empty() {
                    self.values.insert((words, person.clone(), field.to_owned()));
                }
            }
        }
    }

    fn look_into(&mut self, event: &Event) {
        if event.key.as_str() == KEY {
            return;
        }
        let left = parts::without(event, |person| self.persons.contains(person));
        let mut data = left.as_ref().unwrap_or(event).data.as_str().to_owned();
        // The first pass has seen their declared fields, and those of others belong to namesakes.
        for (field, _) in self.book.fields_of(event) {
            data = fields::replaced(data, field, |_| "0");
        }
        // A kept body is JSON inside of a JSON string.
        let data = json::unescaped(&json::unescaped(&data)).into_owned();
        let within = match event.event_type.as_str() {
            REQUEST_ANSWERED => "a kept request or answer, and the digest and ids that were derived from it",
            "$Parked" | "$Retried" | "$Skipped" => "an error text",
            _ => "the data, in a field that is not declared",
        };
        let names = [
            (within, data.as_str()),
            ("the key", event.key.as_str()),
            ("the id", event.id.as_str()),
            ("the correlation", event.correlation.as_str()),
            ("the source", event.source.as_str()),
        ];
        for (within, text) in names.into_iter().chain(event.attributes.iter().map(|(_, text)| ("an attribute", text))) {
            let words = Words::of(text);
            for (_, person, field) in self.values.iter().filter(|(value, ..)| words.contain(value)) {
                self.findings.note(event, within, person, field);
            }
        }
    }
}

impl Findings {
    fn note(&mut self, event: &Event, within: &str, person: &Key, field: &str) {
        if self.places.len() >= PLACES_NAMED_MAX {
            self.more_places += 1;
            return;
        }
        let (position, event_type) = (event.position, event.event_type.clone());
        let (within, person, field) = (within.to_owned(), person.clone(), field.to_owned());
        self.places.push(Place { position, event_type, within, person, field });
    }
}

fn stands_in_clear(event: &Event, field: &str) -> bool {
    let stored = parts::stored(event);
    let text = stored.data.as_str();
    fields::find(text, field).is_some_and(|range| !text[range].starts_with("\"personal:"))
}

/// A text without capitals and punctuation, so that `Ada Lovelace` is found in `user-ada-lovelace`.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Words {
    /// With a space around each word.
    apart: String,
    joined: String,
}

impl Words {
    fn of(text: &str) -> Self {
        let text = percent_encoding::percent_decode_str(text).decode_utf8_lossy().to_lowercase();
        let words: Vec<&str> =
            text.split(|letter: char| !letter.is_alphanumeric()).filter(|it| !it.is_empty()).collect();
        Self { apart: format!(" {} ", words.join(" ")), joined: words.concat() }
    }

    fn contain(&self, value: &Self) -> bool {
        // Some scripts put no space between words.
        if value.joined.len() >= DISTINCT_LETTERS || !value.joined.is_ascii() {
            self.joined.contains(&value.joined)
        } else {
            self.apart.contains(&value.apart)
        }
    }
}
