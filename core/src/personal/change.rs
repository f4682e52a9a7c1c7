//! The events on the key `$personal`: declarations, forgettings, and their lifting.

use std::hash::{Hash, Hasher};

use serde::{Deserialize, Serialize};

use super::{KEY, fields};
use crate::{
    bookkeeping::REQUEST_ANSWERED,
    event::{Data, Event, Expectation, NewEvent},
    limits::{PERSONAL_FIELD_BYTES_MAX, PERSONAL_FIELDS_MAX, PERSONS_AT_ONCE_MAX, PERSONS_OF_EVENT_MAX},
    names::{EventType, Key},
    store::SystemEvent,
};

const DECLARED: &str = "$PersonalDeclared";
const FORGOTTEN: &str = "$Forgotten";
const LIFTED: &str = "$ForgettingLifted";

/// A handle that no value is about.
const NEW_LOG: &str = "$copy/new-log";

/// The prefix of a *hint*: a handle that no value is about, and that tells read models the id by which a person was forgotten.
/// An event lists that id beside it, for programs that follow the log. Dacapo deletes nothing under the id.
const HINT: &str = "$copy/$id/";

/// Which fields of a type of events are personal, and whose they are.
///
/// ```
/// use dacapo_core::{EventType, personal::Rule};
///
/// let rule = Rule::new(EventType::of("OrderPlaced"), ["name", "address.street"]).about("user");
/// ```
///
/// Rules are compared and serialized by their public fields.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with type, fields and about")]
#[non_exhaustive]
pub struct Rule {
    /// The type.
    #[serde(rename = "type")]
    pub event_type: EventType,
    /// Names of members; a dot leads into an object.
    pub fields: Vec<String>,
    /// The field that names the person. Without it, and in events that lack it, the person is the event's key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub about: Option<String>,
    /// The rule applies only to keys with this prefix. In an event it is stored beside the rule, where older releases ignore
    /// it. They then apply the rule to all keys, so no value stays in clear text.
    #[serde(skip)]
    pub(super) prefix: String,
}

impl PartialEq for Rule {
    fn eq(&self, other: &Self) -> bool {
        (&self.event_type, &self.fields, &self.about) == (&other.event_type, &other.fields, &other.about)
    }
}

impl Eq for Rule {}

impl Hash for Rule {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.event_type, &self.fields, &self.about).hash(state);
    }
}

impl Rule {
    /// These fields are about the event's key.
    pub fn new(event_type: EventType, fields: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { event_type, fields: fields.into_iter().map(Into::into).collect(), about: None, prefix: String::new() }
    }

    /// They are about the person whom this field names: with `"user": 7` that is `user-7`, also known as `7`. The field
    /// may hold a list of persons, or an object with an `id`.
    #[must_use]
    pub fn about(self, field: impl Into<String>) -> Self {
        Self { about: Some(field.into()), ..self }
    }

    /// Limits it to the keys with this prefix.
    #[doc(hidden)]
    #[must_use]
    pub fn on_prefix(self, prefix: &str) -> Self {
        Self { prefix: prefix.to_owned(), ..self }
    }

    /// The prefix of the keys to which it applies. It is empty if the rule applies to all.
    #[doc(hidden)]
    pub fn prefix(&self) -> &str {
        &self.prefix
    }

    /// Whether it holds for an event of this type on this key.
    #[doc(hidden)]
    pub fn applies_to(&self, event_type: &EventType, key: &str) -> bool {
        self.event_type == *event_type && key.starts_with(&self.prefix)
    }

    /// Checks whether it can be declared. The error is a sentence that says why not.
    pub fn check(&self) -> Result<(), String> {
        let Self { event_type, fields, about, .. } = self;
        if event_type.is_reserved() || event_type.as_str() == REQUEST_ANSWERED {
            return Err(format!("Dacapo writes {event_type} for itself; name a type of your own"));
        }
        if !(1..=PERSONAL_FIELDS_MAX).contains(&fields.len()) {
            return Err(format!("{} fields are named; name 1 to {PERSONAL_FIELDS_MAX} at once", fields.len()));
        }
        let is_wrong = |field: &&String| {
            field.len() > PERSONAL_FIELD_BYTES_MAX
                || field.split('.').any(str::is_empty)
                || field.contains(|letter: char| letter.is_control() || ",*[".contains(letter))
        };
        match fields.iter().chain(about).find(is_wrong) {
            Some(field) => Err(format!(
                "{field:?} is not a field; name each by itself, such as email or address.street, in at most \
                 {PERSONAL_FIELD_BYTES_MAX} bytes"
            )),
            None => self.spares_about_of(self),
        }
    }

    /// Fails if this rule covers the `about` field of `other`. A person's name stays in clear text, so it cannot be personal.
    pub(super) fn spares_about_of(&self, other: &Self) -> Result<(), String> {
        let may_overlap =
            self.applies_to(&other.event_type, &other.prefix) || other.applies_to(&self.event_type, &self.prefix);
        let Some(about) = other.about.as_ref().filter(|_| may_overlap) else { return Ok(()) };
        // A field covers `about` if it is the same path, or an object that contains it.
        if self.fields.iter().any(|field| format!("{about}.").starts_with(&format!("{field}."))) {
            return Err(format!(
                "{about} names the person, so it cannot be forgotten itself; name the person by an id"
            ));
        }
        Ok(())
    }

    /// The rule that a service declares by publishing this.
    pub(crate) fn published(event: &NewEvent) -> Option<Self> {
        match Change::read(&event.key, &event.event_type, &event.data)? {
            Change::Declared(rule) => Some(rule),
            Change::Forgotten(_) | Change::Lifted(_) | Change::NewLog => None,
        }
    }

    /// The possible prefixes of its persons' keys: `user` for the fields `user`, `users`, `user_id`, `userIds`, `user.id` and
    /// `order.user`. The whole field without its id suffix is one too.
    pub(super) fn person_kinds(&self) -> Vec<&str> {
        let Some(about) = self.about.as_deref() else { return Vec::new() };
        let endings = ["_id", "Id", ".id", "_ids", "Ids"];
        let whole = endings.into_iter().find_map(|ending| about.strip_suffix(ending)).unwrap_or(about);
        let last = whole.rsplit('.').next().unwrap_or(whole);
        let mut kinds = vec![whole, last, last.strip_suffix('s').unwrap_or(last)];
        kinds.dedup();
        kinds
    }

    /// The names that an id has besides itself, the shortest last: `user-7` for `7`. An id with such a prefix has none.
    pub(super) fn full_names(&self, id: &str) -> Vec<Key> {
        let kinds = self.person_kinds();
        if kinds.iter().any(|kind| id_in(id, kind).is_some()) {
            return Vec::new();
        }
        kinds.into_iter().filter_map(|kind| Key::new(format!("{kind}-{id}")).ok()).collect()
    }

    /// The ids of which this is a full name.
    pub(super) fn ids_in<'a>(&self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.person_kinds().into_iter().filter_map(move |kind| id_in(name, kind))
    }

    /// Whether a name begins with its kind of person.
    pub(super) fn is_full_name(&self, name: &Key) -> bool {
        self.ids_in(name.as_str()).next().is_some()
    }

    /// Whether a name may be short for a full one under these rules, as `7` is for `user-7`.
    #[doc(hidden)]
    pub fn may_be_short(rules: &[Self], name: &Key) -> bool {
        rules.iter().any(|rule| rule.about.is_some()) && !rules.iter().any(|rule| rule.is_full_name(name))
    }

    /// The names of the persons whom this event is about.
    pub(super) fn persons(&self, event: &Event) -> Vec<Key> {
        let named = self.named_in(event.data.as_str()).ok().filter(|named| !named.is_empty());
        named.unwrap_or_else(|| vec![event.key.clone()])
    }

    /// The names of the persons in the field `about` of some data. The error says why its value names nobody.
    pub(super) fn named_in(&self, data: &str) -> Result<Vec<Key>, String> {
        let Some(about) = self.about.as_ref().filter(|_| data.starts_with(['{', '['])) else { return Ok(Vec::new()) };
        let invalid = || {
            format!(
                "its field {about} has to name whose personal fields it has; give a text or a number that can be a key, \
                 an object with such an id, or a list of up to {PERSONS_OF_EVENT_MAX} of them"
            )
        };
        let values = fields::get_all(data, about);
        let mut names = Vec::new();
        if values.len() > PERSONS_OF_EVENT_MAX {
            return Err(invalid());
        }
        for value in values {
            let value = if value.starts_with('{') { fields::get(value, "id").ok_or_else(invalid)? } else { value };
            let is_number = value.starts_with(|first: char| first.is_ascii_digit() || first == '-');
            let id = if is_number { Ok(value.trim_end_matches(".0").to_owned()) } else { serde_json::from_str(value) };
            let id: String = id.map_err(|_| invalid())?;
            if id.is_empty() {
                continue;
            }
            names.extend(self.full_names(&id));
            names.push(Key::new(id).map_err(|_| invalid())?);
        }
        let mut seen = std::collections::BTreeSet::new();
        names.retain(|name| seen.insert(name.clone()));
        Ok(names)
    }
}

/// The id in the full name of a person of this kind.
fn id_in<'a>(name: &'a str, kind: &str) -> Option<&'a str> {
    name.strip_prefix(kind)?.strip_prefix('-')
}

/// The hint of an id; none if that is too long for one.
pub(super) fn hint_of(id: &Key) -> Option<Key> {
    Key::new(format!("{HINT}{id}")).ok()
}

/// The id in a hint.
#[doc(hidden)]
pub fn hinted_id(name: &Key) -> Option<Key> {
    Key::new(name.as_str().strip_prefix(HINT)?).ok()
}

/// What an event on the key `$personal` says.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "StoredChange", into = "StoredChange")]
pub enum Change {
    /// Fields are personal from now on.
    Declared(Rule),
    /// The values of these persons are deleted, and those that arrive later are not stored.
    Forgotten(Vec<Key>),
    /// New values of these persons are stored again.
    Lifted(Vec<Key>),
    /// A fork or a join has made this log, and may have taken values from any key. It deletes nothing, but is obeyed like a
    /// forgetting that names no keys: instances drop all their states.
    NewLog,
}

/// A change as logs and lists store it. A new log is the forgetting of [`NEW_LOG`], and a [`HINT`] is followed by its id.
#[derive(Serialize, Deserialize)]
#[serde(rename = "Change", rename_all = "snake_case")]
enum StoredChange {
    Declared(Rule),
    Forgotten(Vec<Key>),
    Lifted(Vec<Key>),
}

impl From<StoredChange> for Change {
    fn from(stored: StoredChange) -> Self {
        match stored {
            StoredChange::Declared(rule) => Self::Declared(rule),
            StoredChange::Forgotten(names) if matches!(&names[..], [name] if name.as_str() == NEW_LOG) => Self::NewLog,
            StoredChange::Forgotten(mut names) => {
                names.dedup_by(|next, name| hinted_id(name).as_ref() == Some(next));
                Self::Forgotten(names)
            }
            StoredChange::Lifted(persons) => Self::Lifted(persons),
        }
    }
}

impl From<Change> for StoredChange {
    fn from(change: Change) -> Self {
        match change {
            Change::Declared(rule) => Self::Declared(rule),
            Change::Forgotten(_) | Change::NewLog => {
                let with_id = |name: Key| [Some(name.clone()), hinted_id(&name)];
                Self::Forgotten(change.forgotten_names().into_iter().flat_map(with_id).flatten().collect())
            }
            Change::Lifted(persons) => Self::Lifted(persons),
        }
    }
}

impl Change {
    /// Whether instances have to drop states for it.
    pub fn is_forgetting(&self) -> bool {
        matches!(self, Self::Forgotten(_) | Self::NewLog)
    }

    /// The persons and handles that its event lists as forgotten.
    pub fn forgotten_names(&self) -> Vec<Key> {
        match self {
            Self::Forgotten(persons) => persons.clone(),
            Self::NewLog => vec![Key::of(NEW_LOG)],
            Self::Declared(_) | Self::Lifted(_) => Vec::new(),
        }
    }

    /// What this event says, if it is on that key.
    pub fn of(event: &Event) -> Option<Self> {
        Self::read(&event.key, &event.event_type, &event.data)
    }

    pub(crate) fn read(key: &Key, event_type: &EventType, data: &Data) -> Option<Self> {
        #[derive(Deserialize)]
        struct Said {
            #[serde(flatten)]
            change: Change,
            #[serde(default)]
            prefix: String,
        }
        if key.as_str() != KEY {
            return None;
        }
        let Said { mut change, prefix } = data.to::<Said>().ok()?;
        if let Self::Declared(rule) = &mut change {
            rule.prefix = prefix;
        }
        (change.event_type() == event_type.as_str()).then_some(change)
    }

    /// The event for this change. `by` names who made it.
    pub fn event(&self, by: Option<&str>) -> SystemEvent {
        let mut data = serde_json::json!(self);
        if let Self::Declared(Rule { prefix, .. }) = self
            && !prefix.is_empty()
        {
            data["prefix"] = prefix.as_str().into();
        }
        if let Some(by) = by {
            data["by"] = by.into();
        }
        let event_type = EventType::of(self.event_type());
        SystemEvent { key: super::key(), event_type, expectation: Expectation::Any, data: Data::of(&data) }
    }

    /// Checks what is invalid in any log. The error is a sentence that says why.
    pub fn check(&self) -> Result<(), String> {
        match self {
            Self::Declared(rule) => rule.check(),
            Self::NewLog => Ok(()),
            Self::Forgotten(persons) | Self::Lifted(persons) => match persons.len() {
                1..=PERSONS_AT_ONCE_MAX => Ok(()),
                named => Err(format!("{named} persons are named; name 1 to {PERSONS_AT_ONCE_MAX} at once")),
            },
        }
    }

    fn event_type(&self) -> &'static str {
        match self {
            Self::Declared(_) => DECLARED,
            Self::Forgotten(_) | Self::NewLog => FORGOTTEN,
            Self::Lifted(_) => LIFTED,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_log_is_stored_as_the_forgetting_of_a_handle() {
        let SystemEvent { key, event_type, data, .. } = Change::NewLog.event(None);
        assert_eq!((event_type.as_str(), data.as_str()), ("$Forgotten", r#"{"forgotten":["$copy/new-log"]}"#));
        assert_eq!(Change::read(&key, &event_type, &data), Some(Change::NewLog));
    }

    #[test]
    fn the_id_of_a_hint_is_listed_but_not_forgotten() {
        let change = Change::Forgotten(vec![Key::of("user-7"), Key::of("$copy/$id/7"), Key::of("8")]);
        let SystemEvent { key, event_type, data, .. } = change.event(None);
        assert_eq!(data.as_str(), r#"{"forgotten":["user-7","$copy/$id/7","7","8"]}"#);
        assert_eq!(Change::read(&key, &event_type, &data), Some(change));
    }
}
