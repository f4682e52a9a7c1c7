//! The *book*: the fold of the events on the key `$personal`. It says which fields are personal, and who is forgotten.
//!
//! A *copy* is a field in which Dacapo itself repeats a service's data, such as a cached request or a call. It is stored
//! under a *handle*, a key that acts as one more of its persons.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::{Change, Rule, Salts, annex, copies, fields, parts};
use crate::{
    bookkeeping::REQUEST_ANSWERED,
    event::{Event, NewEvent},
    limits::{FORGOTTEN_PERSONS_MAX, PERSONAL_RULES_MAX},
    names::{EventType, Key, Position, Version},
    store::{Query, Reader, StoreError},
    timer::{self, SetTimer},
};

/// Which fields are personal, and who is forgotten.
#[derive(Debug, Clone, Default)]
pub struct Book {
    /// The rules that declared something new, each with its event.
    rules: Vec<(Rule, Arc<Event>)>,
    /// Each declared field, and its path in an event that sets a timer.
    timer_paths: BTreeMap<String, String>,
    persons: BTreeMap<Key, Forgotten>,
    last_forgetting: Option<Arc<Event>>,
    version: Version,
}

/// A field of an event that would be personal if its rule were not limited to other keys.
pub(super) struct UncoveredField<'a> {
    pub(super) rule: &'a Rule,
    pub(super) path: &'a str,
    pub(super) persons: Vec<Key>,
}

#[derive(Debug, Clone, Copy)]
struct Forgotten {
    /// The position of the forgetting. Values from before it stay hidden even if it is lifted.
    at: Position,
    is_lifted: bool,
}

impl Book {
    /// The book of a store.
    pub fn read(store: &mut (impl Reader + ?Sized)) -> Result<Self, StoreError> {
        let (mut book, mut query) = (Self::default(), Self::query());
        loop {
            let page = store.query(&query)?;
            book.extend(&page.events);
            query.cursor = page.next;
            if query.cursor.is_none() {
                return Ok(book);
            }
        }
    }

    /// The query for the events that it is folded from.
    pub fn query() -> Query {
        Query { key: Some(super::key()), ..Query::default() }
    }

    /// Applies the next event, and returns the change that it holds, if any.
    pub fn apply(&mut self, event: &Arc<Event>) -> Option<Change> {
        let change = Change::of(event)?;
        self.version = event.version;
        match &change {
            Change::Declared(rule) if self.covers(rule) => {}
            Change::Declared(rule) => {
                self.timer_paths.extend(rule.fields.iter().map(|field| (field.clone(), format!("data.{field}"))));
                self.rules.push((rule.clone(), Arc::clone(event)));
            }
            Change::Forgotten(_) | Change::NewLog => {
                let forgotten = Forgotten { at: event.position, is_lifted: false };
                self.persons.extend(change.forgotten_names().into_iter().map(|name| (name, forgotten)));
                self.last_forgetting = Some(Arc::clone(event));
            }
            Change::Lifted(persons) => {
                for person in persons {
                    self.persons.entry(person.clone()).and_modify(|forgotten| forgotten.is_lifted = true);
                }
            }
        }
        Some(change)
    }

    /// Checks whether this change may come next. The error is a sentence that says why not.
    pub fn check(&self, change: &Change) -> Result<(), String> {
        change.check()?;
        match change {
            Change::Declared(rule) if self.covers(rule) => Ok(()),
            Change::Declared(_) if self.rules.len() >= PERSONAL_RULES_MAX => {
                Err(format!("the log has {PERSONAL_RULES_MAX} declarations, which is the limit; use a declared type"))
            }
            Change::Declared(rule) => {
                self.rules().try_for_each(|other| rule.spares_about_of(other).and(other.spares_about_of(rule)))
            }
            Change::Forgotten(_) | Change::NewLog if self.is_empty() => {
                Err("no field of this log is personal; name them with \
                 `dacapo personal`, and move those of earlier events out with `dacapo fork --personal`"
                    .to_owned())
            }
            Change::Forgotten(_) | Change::NewLog if self.persons.len() >= FORGOTTEN_PERSONS_MAX => Err(format!(
                "{FORGOTTEN_PERSONS_MAX} persons are forgotten, which is the limit of a log; begin another"
            )),
            Change::Forgotten(_) | Change::NewLog => Ok(()),
            Change::Lifted(persons) => match persons.iter().find(|person| !self.persons.contains_key(*person)) {
                Some(person) => Err(self.refusal_to_lift(person)),
                None => Ok(()),
            },
        }
    }

    /// Whether new values under this name are not stored.
    pub fn is_forgotten(&self, name: &Key) -> bool {
        self.persons.get(name).is_some_and(|it| !it.is_lifted)
    }

    /// Where this name was last forgotten, even if that is lifted.
    pub(super) fn forgotten_at(&self, name: &Key) -> Option<Position> {
        self.persons.get(name).map(|it| it.at)
    }

    /// Whether no field is personal.
    pub fn is_empty(&self) -> bool {
        self.rules.is_empty()
    }

    /// A book with only the declarations of this one.
    #[must_use]
    pub fn declarations(&self) -> Self {
        Self { rules: self.rules.clone(), timer_paths: self.timer_paths.clone(), ..Self::default() }
    }

    /// The version of the last event that was applied.
    pub fn version(&self) -> Version {
        self.version
    }

    /// The declarations, in their order.
    pub fn rules(&self) -> impl Iterator<Item = &Rule> {
        self.rules.iter().map(|(rule, _)| rule)
    }

    /// Whether a type has personal fields. The one that sets a timer may have those of any other.
    pub fn declares(&self, event_type: &EventType) -> bool {
        self.rules().any(|rule| rule.event_type == *event_type || event_type.as_str() == timer::SET)
    }

    /// All types that it [declares](Self::declares).
    pub fn types(&self) -> BTreeSet<EventType> {
        self.rules().flat_map(|rule| [rule.event_type.clone(), EventType::of(timer::SET)]).collect()
    }

    /// Whether all that a rule says is declared.
    pub fn covers(&self, rule: &Rule) -> bool {
        let similar = || {
            self.rules().filter(|other| other.applies_to(&rule.event_type, &rule.prefix) && other.about == rule.about)
        };
        rule.fields.iter().all(|field| similar().any(|other| other.fields.contains(field)))
    }

    /// The persons whose new values are not stored.
    pub fn forgotten(&self) -> impl Iterator<Item = &Key> {
        let persons = self.persons.iter().filter(|(_, forgotten)| !forgotten.is_lifted).map(|(person, _)| person);
        persons.filter(|person| !copies::is_handle(person))
    }

    /// The persons of an event's declared fields.
    #[doc(hidden)]
    pub fn persons_of(&self, event: &Event) -> impl Iterator<Item = Key> {
        self.fields_of(event).into_iter().filter_map(|(_, names)| names.into_iter().next())
    }

    /// The latest event that forgot somebody.
    pub fn last_forgetting(&self) -> Option<&Arc<Event>> {
        self.last_forgetting.as_ref()
    }

    /// The event without the values of those who are forgotten; none if it has none of them.
    pub fn hidden(&self, event: &Event) -> Option<Event> {
        parts::without(event, |person| {
            self.persons.get(person).is_some_and(|it| !it.is_lifted || event.position < it.at)
        })
    }

    /// Moves the personal fields out of events that follow each other in a log.
    pub fn separate_all(&self, events: &mut [Arc<Event>], salts: &mut Salts) {
        for batch in events.chunk_by_mut(|one, next| one.correlation == next.correlation) {
            self.separate(batch, BTreeSet::new(), None, salts);
        }
    }

    /// Moves the personal values out of one batch, which may result from handling the event `handled`. A record's annex is
    /// about `persons` and all persons of its batch. Any other copy is about those whose values it has from the batch or event.
    pub(crate) fn separate<'a>(
        &self,
        batch: impl IntoIterator<Item = &'a mut Arc<Event>>,
        mut persons: BTreeSet<Key>,
        handled: Option<&Arc<Event>>,
        salts: &mut Salts,
    ) {
        // The events whose personal values a later copy may repeat.
        let mut sources = Vec::from_iter(handled.cloned());
        for event in batch {
            if event.event_type.as_str() == REQUEST_ANSWERED {
                let mut about = BTreeSet::new();
                if !self.is_empty() {
                    about = &persons | &self.persons_of_request(event);
                    about.extend(self.forgotten_caller(event));
                }
                if let Some(separated) = annex::separated(event, about, salts) {
                    *event = Arc::new(self.hidden(&separated).unwrap_or(separated));
                }
                continue;
            }
            if self.is_empty() {
                continue;
            }
            let mut to_separate = self.fields_of(event);
            persons.extend(to_separate.iter().flat_map(|(_, about)| about).cloned());
            persons.extend(self.is_person(&event.key).then(|| event.key.clone()));
            for (field, handle) in copies::in_event(event) {
                let mut about = copies::persons_in(event, field, sources.iter().map(|source| &**source));
                about.insert(handle);
                to_separate.push((field, about.into_iter().collect()));
            }
            if !to_separate.is_empty()
                && let Some(separated) = parts::separated(event, &to_separate, salts)
            {
                let separated =
                    handled.and_then(|request| self.hidden_as_in_timer(&separated, request)).unwrap_or(separated);
                *event = Arc::new(self.hidden(&separated).unwrap_or(separated));
                sources.push(Arc::clone(event));
            }
        }
    }

    /// A timer's event without the values that its request has lost. They stay forgotten even if the forgetting is lifted.
    fn hidden_as_in_timer(&self, event: &Event, request: &Event) -> Option<Event> {
        if !event.id.as_str().starts_with(timer::ID_PREFIX) {
            return None;
        }
        let hidden = self.hidden(request);
        // The request has the same fields as its timer's event, under their `timer_paths`.
        let held = parts::parts(hidden.as_ref().unwrap_or(request));
        let lost: Vec<&String> = held.iter().filter(|part| part.value().is_none()).map(|part| &part.field).collect();
        parts::without_parts(event, |part| self.timer_paths.get(&part.field).is_some_and(|field| lost.contains(&field)))
    }

    /// The persons whom a cached request names, who sent it, or whose keys it has read. If it has a personal field but names
    /// nobody for it, every key that it has read counts as a person.
    pub(super) fn persons_of_request(&self, answer: &Event) -> BTreeSet<Key> {
        let matches = copies::match_rules(answer, self.rules());
        let is_unnamed = matches.iter().any(|it| it.persons.is_empty() && !it.fields.is_empty());
        let read = keys_read(answer).chain(caller_of(answer)).filter(|key| is_unnamed || self.is_person(key));
        matches.into_iter().flat_map(|it| it.persons).chain(read).collect()
    }

    /// Who a cached request's caller may be, if the request has a personal field and names nobody for it.
    pub(super) fn full_names_of_caller(&self, answer: &Event) -> BTreeSet<Key> {
        let Some(caller) = caller_of(answer) else { return BTreeSet::new() };
        let matches = copies::match_rules(answer, self.rules());
        let is_named = |field: &&str| matches.iter().any(|it| !it.persons.is_empty() && it.fields.contains(field));
        let unnamed: Vec<&Rule> = self
            .rules()
            .zip(&matches)
            .filter(|(_, it)| !it.fields.iter().all(is_named))
            .map(|(rule, _)| rule)
            .collect();
        // A rule about keys does not tell the kind of person.
        let may_be_any = unnamed.iter().any(|rule| rule.about.is_none());
        let rules = if may_be_any { self.rules().collect() } else { unnamed };
        rules.into_iter().filter_map(|rule| rule.full_names(caller.as_str()).pop()).collect()
    }

    /// The caller of a cached request, if all whom it may be are forgotten.
    fn forgotten_caller(&self, answer: &Event) -> BTreeSet<Key> {
        let may_be_forgotten =
            caller_of(answer).is_some_and(|id| self.full_names(&id).any(|it| self.is_forgotten(&it)));
        let names = if may_be_forgotten { self.full_names_of_caller(answer) } else { BTreeSet::new() };
        if names.iter().all(|name| self.is_forgotten(name)) { names } else { BTreeSet::new() }
    }

    /// Why an event cannot be stored, if it has personal fields but the person whom they are about cannot be read.
    pub(crate) fn flaw_of(&self, event: &NewEvent) -> Option<String> {
        if self.is_empty() {
            return None;
        }
        // A timer has the fields of the event that it holds.
        let timer = SetTimer::read(&event.event_type, &event.data);
        let (event_type, data) =
            timer.as_ref().map_or((&event.event_type, &event.data), |it| (&it.event_type, &it.data));
        let data = data.as_str();
        let has_field_of = |rule: &Rule| rule.fields.iter().any(|field| fields::find(data, field).is_some());
        self.rules()
            .filter(|rule| rule.applies_to(event_type, event.key.as_str()) && has_field_of(rule))
            .find_map(|rule| rule.named_in(data).err())
    }

    /// The events that are sent to instances, in the order of the log: the declarations and the latest forgetting.
    pub(crate) fn notice(&self) -> Vec<Arc<Event>> {
        let mut events: Vec<_> =
            self.rules.iter().map(|(_, event)| event).chain(&self.last_forgetting).cloned().collect();
        events.sort_by_key(|event| event.position);
        events
    }

    /// The declared fields of an event's type, each with its person. A timer has those of the event that it holds.
    pub(super) fn fields_of(&self, event: &Event) -> Vec<(&str, Vec<Key>)> {
        let Some(SetTimer { event_type, data, .. }) = SetTimer::read(&event.event_type, &event.data) else {
            return self.own_fields_of(event);
        };
        let inner = self.own_fields_of(&Event { event_type, data, ..event.clone() });
        inner.into_iter().map(|(field, persons)| (self.timer_paths[field].as_str(), persons)).collect()
    }

    /// The fields that are declared for an event's type, but only on other keys. A timer has those of the event that it holds.
    pub(super) fn uncovered_fields_of(&self, event: &Event) -> Vec<UncoveredField<'_>> {
        let timer = SetTimer::read(&event.event_type, &event.data);
        let inner = timer.map(|SetTimer { event_type, data, .. }| Event { event_type, data, ..event.clone() });
        let own = inner.as_ref().unwrap_or(event);
        let mut uncovered = Vec::new();
        for rule in self.rules().filter(|rule| rule.event_type == own.event_type) {
            for field in rule.fields.iter().filter(|field| !self.is_declared(own, field)) {
                let path = if inner.is_some() { &self.timer_paths[field] } else { field };
                uncovered.push(UncoveredField { rule, path, persons: rule.persons(own) });
            }
        }
        uncovered
    }

    /// Whether a field is declared for an event's type on its key.
    fn is_declared(&self, event: &Event, field: &String) -> bool {
        self.rules().any(|rule| rule.applies_to(&event.event_type, event.key.as_str()) && rule.fields.contains(field))
    }

    fn own_fields_of(&self, event: &Event) -> Vec<(&str, Vec<Key>)> {
        let mut fields = Vec::new();
        for rule in self.rules().filter(|rule| rule.applies_to(&event.event_type, event.key.as_str())) {
            let persons = rule.persons(event);
            fields.extend(rule.fields.iter().map(|field| (field.as_str(), persons.clone())));
        }
        fields
    }
}

impl<'a> Extend<&'a Arc<Event>> for Book {
    fn extend<I: IntoIterator<Item = &'a Arc<Event>>>(&mut self, events: I) {
        for event in events {
            self.apply(event);
        }
    }
}

pub(super) fn caller_of(answer: &Event) -> Option<Key> {
    serde_json::from_str(fields::get(answer.data.as_str(), "request.caller")?).ok()
}

/// The keys that a recorded request has read.
fn keys_read(answer: &Event) -> impl Iterator<Item = Key> {
    let text = answer.data.as_str();
    let read = fields::find(text, "request.read").and_then(|range| serde_json::from_str(&text[range]).ok());
    read.into_iter().flat_map(BTreeMap::<Key, Version>::into_keys)
}
