//! Searches a log for the values of some persons. It finds Dacapo's own copies of them, which are forgotten with the persons,
//! and the places where they occur in clear text, which a forgetting does not reach.
//!
//! A *copy* is a cached request, a call or an error text, and is forgotten by its *handle*, a key of its own. A *namesake*
//! is another person who has the same value. [Requests](super::links) and [calls](super::linked_calls) are also found by their keys.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{
    Book, Change, KEY, Rule,
    bearers::Bearers,
    book::{UncoveredField, caller_of},
    change::hint_of,
    copies, fields,
    linked_calls::LinkedCalls,
    links::Links,
    parts,
    words::{Decodings, Words},
};
use crate::{
    bookkeeping::{CALL_REQUESTED, REQUEST_ANSWERED},
    event::Event,
    limits::{PERSONS_AT_ONCE_MAX, PLACES_NAMED_MAX, VALUES_SEARCHED_MAX},
    names::{CorrelationId, EventType, Key, Position},
    store::{Query, QueryPage},
};

/// A value that is shorter than this may occur in a stranger's copy as a word with another meaning.
const DISTINCTIVE_BYTES: usize = 6;

/// At most this many doubtful copies are decided at the end of a search. Further ones are not deleted, only reported.
const DOUBTFUL_MAX: usize = 100_000;

/// A search names at most this many keys.
const KEYS_NAMED_MAX: usize = 1_000;

/// A search in two passes: the first collects the values, the second looks for them. Pass the result of each
/// [`query`](Self::query) to [`take`](Self::take), until there is no query left.
#[derive(Debug)]
pub struct Search {
    book: Book,
    persons: BTreeSet<Key>,
    next_query: Option<Query>,
    /// The values to look for, each with its person and field.
    values: BTreeSet<(Words, Key, String)>,
    /// Values of fields that no declaration covers. They may be a namesake's, so their copies are reported, not deleted.
    uncovered: BTreeSet<(Words, Key, String)>,
    /// The values that other persons have in their declared fields as well, such as the name of a town.
    shared: BTreeSet<String>,
    /// The correlations of the events about the persons.
    correlations: BTreeSet<CorrelationId>,
    /// Copies that have a value and may be a namesake's: the handle, the value, and the place.
    doubtful: Vec<(Key, String, Place)>,
    links: Links,
    calls: LinkedCalls,
    bearers: Bearers,
    /// The places that only a search of texts has found, each with its values.
    text_matches: Vec<(Place, BTreeSet<String>)>,
    findings: Findings,
}

/// What a [`Search`] found.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Findings {
    /// How many values of declared fields forgetting deletes.
    pub values: u64,
    /// The first keys that have those values.
    #[serde(default)]
    pub keys: BTreeSet<Key>,
    /// The persons who share a given name, such as `customer-7` and `driver-7` for `7`. Such a name is refused.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub namesakes: BTreeSet<Key>,
    /// The full names of the persons who were given by a short one, such as `user-7` for `7`. They are forgotten too.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub full_names: BTreeSet<Key>,
    /// The given ids that are forgotten only under their full names, since another kind of person may get them too.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub shared_ids: BTreeSet<Key>,
    /// The persons of whom no event has a declared field.
    pub unknown: BTreeSet<Key>,
    /// The first places where a value stays, or may stay.
    pub places: Vec<Place>,
    /// How many more there are.
    pub more_places: u64,
    /// How many values were beyond the limit, and not looked for.
    pub unsearched: u64,
    /// The handles of Dacapo's own copies that hold a value, and are not stored as those persons'.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub copies: BTreeSet<Key>,
    /// The declarations that hold only on the keys of a prefix, while a place on another key needs them too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub needed_on_all_keys: Vec<Rule>,
}

/// A place where a personal value occurs in clear text. The value itself is not included.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Place {
    /// The first such event.
    pub position: Position,
    /// How many more events of this type have the field's value there.
    #[serde(default)]
    pub more: u64,
    /// It may be another's value, such as the name of a town.
    #[serde(default)]
    pub is_doubtful: bool,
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
        let types: BTreeSet<EventType> = book.types();
        let next_query = (!types.is_empty()).then(|| Query { types: types.into_iter().collect(), ..Query::default() });
        let findings = Findings { unknown: persons.clone(), ..Findings::default() };
        let (values, uncovered, shared, correlations, doubtful, text_matches) = Default::default();
        let bearers = Bearers::new(&book, &persons);
        let links = Links::new(&persons);
        Self {
            book,
            persons,
            next_query,
            values,
            uncovered,
            shared,
            correlations,
            doubtful,
            links,
            calls: LinkedCalls::default(),
            bearers,
            text_matches,
            findings,
        }
    }

    /// What to ask the store next.
    pub fn query(&self) -> Option<Query> {
        self.next_query.clone()
    }

    /// Takes the store's answer.
    pub fn take(&mut self, page: &QueryPage) {
        let Some(query) = self.next_query.take() else { return };
        // The first pass reads only the types with personal fields, and the second reads all events.
        let is_first_pass = !query.types.is_empty();
        for event in &page.events {
            if is_first_pass { self.collect_values(event) } else { self.scan_event(event) }
        }
        if page.next.is_none()
            && let Some(again) = self.with_full_names()
        {
            *self = again;
            return;
        }
        if is_first_pass && page.next.is_none() {
            // A value that is also in a declared field no longer counts as uncovered.
            let declared: BTreeSet<&Words> = self.values.iter().map(|(words, ..)| words).collect();
            self.uncovered.retain(|(words, ..)| !declared.contains(words));
        }
        self.next_query = match page.next {
            Some(_) => Some(Query { cursor: page.next, ..query }),
            None => is_first_pass.then(Query::default),
        };
    }

    /// A new search with the full name for each short one, if it lacks some. Values may be stored under only that name.
    fn with_full_names(&self) -> Option<Self> {
        let names = self.bearers.resolve(&self.book);
        (names != self.persons).then(|| {
            let mut again = Self::new(self.book.clone(), &Vec::from_iter(names));
            again.findings.full_names = &self.findings.full_names | &(&again.persons - &self.persons);
            again.findings.shared_ids = &self.findings.shared_ids | &(&self.persons - &again.persons);
            let unseen = again.findings.shared_ids.intersection(&self.findings.unknown);
            again.findings.unknown.extend(unseen.filter(|id| !self.bearers.is_mentioned(id)).cloned());
            again
        })
    }

    /// What it has found.
    pub fn findings(mut self) -> Findings {
        self.findings.namesakes = self.bearers.namesakes(&self.book);
        let Findings { unknown, full_names, .. } = &mut self.findings;
        let seen = &*full_names - &*unknown;
        let is_id =
            |name: &Key| self.bearers.is_mentioned(name) || self.book.full_names(name).any(|it| seen.contains(&it));
        unknown.retain(|name| !full_names.contains(name) && !is_id(name));
        // A doubtful copy is the person's after all if its value is long and nobody else's. The others are only reported.
        let is_distinctive = |value: &String| value.len() >= DISTINCTIVE_BYTES && !self.shared.contains(value);
        let theirs = self.doubtful.iter().filter(|(_, value, _)| is_distinctive(value));
        self.findings.copies.extend(theirs.map(|(handle, ..)| handle.clone()));
        let open_calls = self.calls.finish(&self.links, &mut self.findings.copies);
        let unlinked = self.links.finish(&mut self.findings.copies);
        for (place, values) in self.text_matches {
            self.findings.report(Place { is_doubtful: !values.iter().any(is_distinctive), ..place });
        }
        for (handle, _, place) in self.doubtful {
            if !self.findings.copies.contains(&handle) {
                self.findings.report(Place { is_doubtful: true, ..place });
            }
        }
        for read in unlinked {
            let within = format!("a request that has only read {}, where others have values too", read.key);
            self.findings
                .report(Place { is_doubtful: true, ..Place::of(&read.record, &within, &read.person, "anything") });
        }
        for call in open_calls {
            let within = "a call that has no response yet; forget again when it has one";
            self.findings.report(Place::of(&call.event, within, &call.person, "anything"));
        }
        self.findings
    }

    /// Reports the persons' values that are in clear text because their rule holds only on other keys, and keeps them.
    fn collect_uncovered(&mut self, event: &Event) {
        for UncoveredField { rule, path, persons } in self.book.uncovered_fields_of(event) {
            self.bearers.note_mention(&persons);
            let Some(person) = persons.iter().find(|person| self.persons.contains(*person)) else { continue };
            if !is_in_clear(event, path) {
                continue;
            }
            self.findings.unknown.retain(|unknown| !persons.contains(unknown));
            self.bearers.note_owner(&persons);
            let within = format!("the data on the key {}, which no declaration covers", event.key);
            self.findings.report(Place::of(event, &within, person, path));
            let text = event.data.as_str();
            for leaf in fields::find(text, path).into_iter().flat_map(|range| fields::leaves(&text[range])) {
                self.findings.keep_for_search(&mut self.uncovered, (Words::of(&leaf), person.clone(), path.to_owned()));
            }
            if !self.findings.needed_on_all_keys.contains(rule) {
                self.findings.needed_on_all_keys.push(rule.clone().on_prefix(""));
            }
        }
    }

    /// The first pass: counts and keeps the persons' values in an event, and reports those that forgetting would not delete.
    fn collect_values(&mut self, event: &Event) {
        self.collect_uncovered(event);
        let is_theirs = |about: &[Key]| about.iter().any(|person| self.persons.contains(person));
        self.findings.values += parts::values(event).filter(|value| is_theirs(value.about)).count() as u64;
        let text = event.data.as_str();
        for (field, about) in self.book.fields_of(event) {
            self.bearers.note_mention(&about);
            let Some(person) = about.iter().find(|person| self.persons.contains(*person)) else { continue };
            let Some(range) = fields::find(text, field) else { continue };
            self.findings.unknown.retain(|unknown| !about.contains(unknown));
            self.correlations.insert(event.correlation.clone());
            self.links.add_key(&event.key, person);
            if self.findings.keys.len() < KEYS_NAMED_MAX {
                self.findings.keys.insert(event.key.clone());
            }
            self.bearers.note_owner(&about);
            let stays = |part: &parts::Part| part.field == field && part.value().is_some() && !is_theirs(&part.about);
            if is_in_clear(event, field) {
                self.findings.report(Place::of(event, "the data, which is older than the declaration", person, field));
            } else if parts::parts(event).iter().any(stays) {
                let within = format!("a field that was stored as that of {}; forget that, too", event.key);
                self.findings.report(Place::of(event, &within, person, field));
            }
            for leaf in fields::leaves(&text[range]) {
                self.findings.keep_for_search(&mut self.values, (Words::of(&leaf), person.clone(), field.to_owned()));
            }
        }
    }

    /// The second pass: looks for the values in what would be left of an event after the forgetting.
    fn scan_event(&mut self, original: &Event) {
        if original.key.as_str() == KEY {
            return;
        }
        let stripped = parts::without(original, |person| self.persons.contains(person));
        if stripped.is_some() {
            self.findings.unknown.retain(|person| parts::values(original).all(|value| !value.about.contains(person)));
            for value in parts::values(original) {
                self.bearers.note_mention(value.about);
            }
        }
        let event = stripped.as_ref().unwrap_or(original);
        let within = match event.event_type.as_str() {
            REQUEST_ANSWERED => "a kept request or response, and the digest and ids that were derived from it",
            "$Parked" | "$Retried" | "$Skipped" => "an error text",
            name if name.starts_with(CALL_REQUESTED) => "a call to another system",
            _ => "the data, in a field that is not declared",
        };
        self.scan_request(event, within);
        let owners: Vec<bool> = self
            .book
            .fields_of(event)
            .iter()
            .map(|(_, about)| about.iter().any(|it| self.persons.contains(it)))
            .collect();
        let (has_own, has_others) = (owners.contains(&true), owners.contains(&false));
        self.links.follow(event, has_own, has_others);
        self.calls.follow(event, &self.links, has_own, has_others);
        if self.values.is_empty() && self.uncovered.is_empty() {
            return;
        }
        let data = self.without_declared(event);
        let data = self.without_copies(event, data, within);
        let names = [
            (within, data.as_str()),
            ("the key", event.key.as_str()),
            ("the id", event.id.as_str()),
            ("the correlation", event.correlation.as_str()),
            ("the source", event.source.as_str()),
        ];
        for (within, text) in names.into_iter().chain(event.attributes.iter().map(|(_, text)| ("an attribute", text))) {
            let readings = Decodings::of(text);
            let sought = self.values.iter().chain(&self.uncovered);
            let mut places: Vec<(Place, BTreeSet<String>)> = Vec::new();
            for (value, person, field) in sought.filter(|(value, ..)| readings.contain(value)) {
                // A field may have several values, and still counts once in an event.
                match places.iter_mut().find(|(place, _)| (&place.person, &place.field) == (person, field)) {
                    Some((_, values)) => drop(values.insert(value.joined.clone())),
                    None => places.push((Place::of(event, within, person, field), [value.joined.clone()].into())),
                }
            }
            for (place, values) in places {
                if let Some((known, all)) = self.text_matches.iter_mut().find(|(known, _)| known.is_like(&place)) {
                    known.more += 1;
                    all.extend(values);
                } else {
                    self.text_matches.push((place, values));
                }
            }
        }
    }

    /// A refused request may hold values that no declared field ever had.
    fn scan_request(&mut self, event: &Event, within: &str) {
        if event.event_type.as_str() != REQUEST_ANSWERED {
            return;
        }
        let (named, callers) = (self.book.persons_of_request(event), self.book.full_names_of_caller(event));
        let Some(person) = named.iter().chain(&callers).find(|it| self.persons.contains(*it)) else { return };
        // The search has found nobody else with a shared id.
        let is_only_theirs = |id: Key| self.book.is_unique(&id) || self.findings.shared_ids.contains(&id);
        let others: Vec<&str> = callers.difference(&self.persons).map(Key::as_str).collect();
        if !named.contains(person) && !others.is_empty() && !caller_of(event).is_some_and(is_only_theirs) {
            let within = format!("a request whose caller may be {}; it stays until it expires", others.join(" or "));
            let place = Place::of(event, &within, person, "anything");
            return self.findings.report(Place { is_doubtful: true, ..place });
        }
        let handle = parts::values(event).flat_map(|value| value.about).find(|key| copies::is_handle(key));
        for field in copies::match_rules(event, self.book.rules()).into_iter().flat_map(|it| it.fields) {
            self.findings.unknown.remove(person);
            match handle {
                Some(handle) => drop(self.findings.copies.insert(handle.clone())),
                None => self.findings.report(Place::of(event, within, person, field)),
            }
        }
    }

    /// The event's data with `0` for each declared field. The first pass has seen the persons' own, and the rest belong to
    /// others. A sought value that another person has too is recorded in `shared`.
    fn without_declared(&mut self, event: &Event) -> String {
        let mut data = event.data.as_str().to_owned();
        for (field, about) in self.book.fields_of(event) {
            data = fields::replaced(data, field, |value| {
                if !about.iter().any(|person| self.persons.contains(person)) {
                    let values = fields::leaves(value).into_iter().map(|leaf| Words::of(&leaf).joined);
                    self.shared.extend(values.filter(|value| self.values.iter().any(|(own, ..)| own.joined == *value)));
                }
                "0"
            });
        }
        for uncovered in self.book.uncovered_fields_of(event) {
            if uncovered.persons.iter().any(|person| self.persons.contains(person)) {
                data = fields::replaced(data, uncovered.path, |_| "0");
            }
        }
        data
    }

    /// Scans the copies that can be forgotten by their handles, and returns the data without them.
    fn without_copies(&mut self, event: &Event, mut data: String, within: &str) -> String {
        let is_theirs = self.correlations.contains(&event.correlation) || self.persons.contains(&event.key);
        for part in parts::parts(event) {
            let Some(handle) = part.about.iter().find(|key| copies::is_handle(key)) else { continue };
            let readings = Decodings::of(part.value().unwrap_or_default());
            for (value, person, field) in self.values.iter().filter(|(value, ..)| readings.contain(value)) {
                let place = Place::of(event, &format!("{within}; it may be a namesake's"), person, field);
                if is_theirs {
                    self.findings.copies.insert(handle.clone());
                } else if self.doubtful.len() < DOUBTFUL_MAX {
                    self.doubtful.push((handle.clone(), value.joined.clone(), place));
                } else {
                    self.findings.report(place);
                }
            }
            for (_, person, field) in self.uncovered.iter().filter(|(value, ..)| readings.contain(value)) {
                self.findings.report(Place::of(event, within, person, field));
            }
            data = part.paths().fold(data, |data, path| fields::replaced(data, path, |_| "0"));
        }
        data
    }
}

impl Findings {
    /// Why the persons cannot be forgotten under these names, if that is so.
    pub fn ambiguity(&self) -> Option<String> {
        let names: Vec<&str> = self.namesakes.iter().map(Key::as_str).collect();
        (!names.is_empty()).then(|| {
            format!("a name fits several persons: {}; give the full name, or all that you mean", names.join(", "))
        })
    }

    /// Whether a value is known to stay, or a name is unknown, and so perhaps misspelt.
    pub fn leaves_values(&self) -> bool {
        let is_unknown = self.unknown.iter().any(|name| !copies::is_handle(name));
        is_unknown || self.places.iter().any(|place| !place.is_doubtful) || self.more_places + self.unsearched > 0
    }

    /// The changes that forget these persons, under their full names too, and the copies. Usually that is one. Otherwise commit
    /// them in this order, since a further search needs the persons' values.
    pub fn forgettings(&self, persons: &[Key]) -> Vec<Change> {
        let given =
            persons.iter().filter_map(|it| if self.shared_ids.contains(it) { hint_of(it) } else { Some(it.clone()) });
        let names: Vec<Key> = self.copies.iter().chain(&self.full_names).cloned().chain(given).collect();
        names.rchunks(PERSONS_AT_ONCE_MAX).rev().map(|some| Change::Forgotten(some.to_vec())).collect()
    }

    fn keep_for_search(&mut self, sought: &mut BTreeSet<(Words, Key, String)>, value: (Words, Key, String)) {
        if sought.len() >= VALUES_SEARCHED_MAX {
            self.unsearched += 1;
        } else if !value.0.joined.is_empty() {
            sought.insert(value);
        }
    }

    fn report(&mut self, place: Place) {
        if let Some(known) = self.places.iter_mut().find(|known| known.is_like(&place)) {
            known.more += place.more + u64::from(known.position != place.position);
            known.is_doubtful &= place.is_doubtful;
        } else if self.places.len() >= PLACES_NAMED_MAX {
            self.more_places += 1 + place.more;
        } else {
            self.places.push(place);
        }
    }
}

impl Place {
    fn of(event: &Event, within: &str, person: &Key, field: &str) -> Self {
        let (position, event_type) = (event.position, event.event_type.clone());
        let (within, person, field) = (within.to_owned(), person.clone(), field.to_owned());
        Self { position, more: 0, is_doubtful: false, event_type, within, person, field }
    }

    /// Whether both are told in one line.
    fn is_like(&self, other: &Self) -> bool {
        (&self.event_type, &self.within, &self.person, &self.field)
            == (&other.event_type, &other.within, &other.person, &other.field)
    }
}

/// Whether a field is stored with its value, and not as a salted hash.
fn is_in_clear(event: &Event, field: &str) -> bool {
    let stored = parts::stored(event);
    let text = stored.data.as_str();
    fields::find(text, field).is_some_and(|range| !text[range].starts_with("\"personal:"))
}
