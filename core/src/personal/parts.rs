//! Converts between the two forms of an event with personal values: *stored*, with salted hashes, and *shown*, with values.

use std::{borrow::Cow, cmp::Reverse, collections::BTreeMap, fmt, ops::Range};

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use sha2::{Digest as _, Sha256};

use super::{
    FORGOTTEN,
    annex::{self, Annex},
    fields::{self, Kind},
};
use crate::{
    access::hex,
    attributes::Attributes,
    event::{Data, Event},
    json,
    names::Key,
    store::StoreError,
};

/// The attribute of the stored form that lists its parts. No publisher can set one of this name.
const PARTS: &str = "$personal";

/// Hexadecimal digits of a salt.
const SALT_DIGITS: usize = 32;

/// The length of `"personal:…"`, which replaces a value in the stored form.
const HASH_BYTES: usize = 75;

/// A personal field of one event, or the [annex] of a recorded request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The field's path, as it was declared.
    pub field: String,
    /// It is forgotten when any of these persons is.
    pub about: Vec<Key>,
    /// Where its hash begins in the stored text.
    at: usize,
    kind: Kind,
    /// The salt, then the value's JSON text. `None` if the value is forgotten.
    #[serde(skip)]
    salted: Option<String>,
    #[serde(skip)]
    pub(super) annex: Option<Annex>,
}

impl Part {
    pub(super) fn of_annex(annex: Annex, about: Vec<Key>, salted: Option<String>) -> Self {
        Self { field: "request".to_owned(), about, at: 0, kind: Kind::Object, salted, annex: Some(annex) }
    }

    /// The paths of the fields that it holds.
    pub(super) fn paths(&self) -> impl Iterator<Item = &str> {
        let of_annex = self.annex.iter().flat_map(|_| annex::paths());
        of_annex.chain(self.field.split(',').filter(|_| self.annex.is_none()))
    }

    /// Its number in a store, if it is the part at this index of its event.
    pub fn number(&self, index: u16) -> u16 {
        self.annex.as_ref().map_or(index, |annex| annex.lifetime.part())
    }

    /// Its JSON text; none if it is forgotten.
    pub fn value(&self) -> Option<&str> {
        self.salted.as_ref()?.get(SALT_DIGITS..)
    }

    fn range(&self) -> Range<usize> {
        self.at..self.at.saturating_add(HASH_BYTES)
    }
}

/// A row of a store's table of values.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Value<'a> {
    /// Its number within its event.
    pub part: u16,
    /// It is deleted when any of these is forgotten.
    pub about: &'a [Key],
    /// The salt, then the value's JSON text.
    pub salted: &'a str,
}

/// What the data of the shown form carries.
pub(crate) struct SplitData {
    pub(crate) shown: Box<RawValue>,
    pub(super) stored: Data,
    pub(super) parts: Vec<Part>,
}

/// The generator of salts. Its state does not reveal earlier salts. The default is predictable, for simulations.
#[derive(Clone, Default)]
pub struct Salts([u8; 32]);

impl Salts {
    /// Seeds it with random bytes, which must come from an unpredictable source and be stored nowhere.
    pub fn of(random: [u8; 32]) -> Self {
        Self(random)
    }

    pub(super) fn draw(&mut self) -> String {
        let salt = Sha256::new_with_prefix("salt").chain_update(self.0).finalize();
        self.0 = Sha256::digest(self.0).into();
        hex(&salt[..SALT_DIGITS / 2])
    }
}

impl fmt::Debug for Salts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Salts(hidden)")
    }
}

/// The personal fields of an event that was read from a store. An event that came over the wire has none.
pub fn parts(event: &Event) -> &[Part] {
    event.data.separated().map_or(&[], |separated| &separated.parts)
}

/// The stored form: the event as its row has it, and as the checksum and the hash chain cover it.
pub fn stored(event: &Event) -> Cow<'_, Event> {
    let Some(SplitData { stored, parts, .. }) = event.data.separated() else { return Cow::Borrowed(event) };
    let attributes = event.attributes.set(FORGOTTEN, None);
    let attributes = match parts.first().and_then(|part| part.annex.as_ref()) {
        Some(Annex { label, .. }) => attributes.set(annex::ABSENCE, None).set(annex::LABEL, Some(label)),
        None => attributes.set(PARTS, Some(Data::of(parts).as_str())),
    };
    Cow::Owned(Event { data: stored.clone(), attributes, ..event.clone() })
}

/// The values of an event that still exist.
pub fn values(event: &Event) -> impl Iterator<Item = Value<'_>> {
    let numbered = parts(event).iter().zip(0..);
    numbered
        .filter_map(|(it, index)| Some(Value { part: it.number(index), about: &it.about, salted: it.salted.as_ref()? }))
}

/// What is stored beside the event's row: its values, or an empty text for an annex that was forgotten. A forgetting leaves
/// that text too, since an annex without a row has expired.
pub fn rows(event: &Event) -> impl Iterator<Item = Value<'_>> {
    let is_forgotten = |it: &&Part| it.salted.is_none() && it.annex.as_ref().is_some_and(|annex| !annex.is_expired);
    let forgotten = parts(event).iter().filter(is_forgotten);
    values(event).chain(forgotten.map(|it| Value { part: it.number(0), about: &[], salted: "" }))
}

/// Reads the attributes of a row from JSON.
pub fn stored_attributes(text: &str) -> Result<Attributes, String> {
    let mut all: BTreeMap<String, String> = serde_json::from_str(text).map_err(|error| error.to_string())?;
    let (parts, label) = (all.remove(PARTS), all.remove(annex::LABEL));
    let attributes = Attributes::of(all).map_err(|error| error.to_string())?;
    Ok(attributes.set(PARTS, parts.as_deref()).set(annex::LABEL, label.as_deref()))
}

/// Whether the event of a row must go through [`shown`].
pub fn has_parts(stored: &Event) -> bool {
    stored.attributes.get(PARTS).is_some() || has_annex(stored)
}

/// Whether the event of a row is a record with an annex.
pub fn has_annex(stored: &Event) -> bool {
    stored.attributes.get(annex::LABEL).is_some()
}

/// Builds the shown form from a row's event and its [`rows`], each with its [`Value::part`].
///
/// # Errors
/// [`StoreError::Damaged`] if a value does not match its hash.
pub fn shown(stored: Event, values: impl IntoIterator<Item = (u16, String)>) -> Result<Event, StoreError> {
    let damaged = |why: &str| StoreError::Damaged(format!("the event at position {} {why}", stored.position));
    if let Some(label) = stored.attributes.get(annex::LABEL) {
        return annex::shown(&stored, label, values.into_iter().next().map(|(_, row)| row)).map_err(damaged);
    }
    let Some(listed) = stored.attributes.get(PARTS) else { return Ok(stored) };
    let unreadable = || damaged("has personal fields that cannot be decoded");
    let mut parts: Vec<Part> = serde_json::from_str(listed).map_err(|_| unreadable())?;
    let text = stored.data.as_str();
    let are_in_order = parts.is_sorted_by(|one, next| one.range().end <= next.at);
    let are_within_text = parts.iter().all(|it| text.get(it.range()).is_some());
    if !are_in_order || !are_within_text {
        return Err(unreadable());
    }
    for (number, salted) in values {
        let part = parts.get_mut(usize::from(number)).filter(|part| text[part.range()] == hash(&salted));
        let Some(part) = part else { return Err(damaged("has a personal value that does not match its hash")) };
        part.salted = Some(salted);
    }
    assemble(&stored, stored.data.clone(), parts).ok_or_else(unreadable)
}

/// The event without the values of some persons; none if it has none of them.
pub fn without(event: &Event, is_forgotten: impl Fn(&Key) -> bool) -> Option<Event> {
    without_parts(event, |part| part.about.iter().any(&is_forgotten))
}

/// The event without any personal value, and with its annex as expired; none if it has neither.
pub fn without_all(event: &Event) -> Option<Event> {
    values(event).next()?;
    annex::expired(event).or_else(|| without_parts(event, |_| true))
}

/// The event without the values of some parts; none if it has none of them.
pub(super) fn without_parts(event: &Event, is_forgotten: impl Fn(&Part) -> bool) -> Option<Event> {
    let is_dropped = |part: &Part| part.salted.is_some() && is_forgotten(part);
    let SplitData { stored, parts, .. } = event.data.separated().filter(|it| it.parts.iter().any(is_dropped))?;
    let mut parts = parts.clone();
    parts.iter_mut().filter(|part| is_dropped(part)).for_each(|part| part.salted = None);
    Some(assemble(event, stored.clone(), parts).expect("a value took the place of a value"))
}

/// Moves these fields out of the event, in addition to those that already are. `None` if it has none of them.
pub(super) fn separated(event: &Event, wanted: &[(&str, Vec<Key>)], salts: &mut Salts) -> Option<Event> {
    let text = event.data.as_str().to_owned();
    let text = wanted.iter().fold(text, |text, (field, _)| fields::without_overridden(text, field));
    // Each field as its path, its persons, and whether its value still exists. `found` pairs it with its range in the text.
    let existing = parts(event).iter().map(|part| (part.field.as_str(), &part.about, part.salted.is_some()));
    let all = existing.chain(wanted.iter().map(|(field, about)| (*field, about, true)));
    let mut found: Vec<_> = all.filter_map(|it| Some((fields::find(&text, it.0)?, it))).collect();
    if found.is_empty() && text == event.data.as_str() {
        return None;
    }
    // In the order of the text, and a field before those that are nested in it.
    found.sort_by_key(|(range, _)| (range.start, Reverse(range.end)));

    // The stored text is built from left to right. `end` is how far `text` has been copied or replaced.
    let (mut stored, mut end, mut parts) = (String::new(), 0, Vec::<Part>::new());
    for (range, (field, about, has_value)) in found {
        // A field within the previous part gets no part of its own. That part is then about its persons too.
        if let Some(outer) = parts.last_mut().filter(|_| range.start < end) {
            outer.about.extend_from_slice(about);
            outer.about.sort_unstable();
            outer.about.dedup();
            continue;
        }
        stored.push_str(&text[end..range.start]);
        end = range.end;
        let (at, value) = (stored.len(), &text[range]);
        let salted = salts.draw() + value;
        stored.push_str(&hash(&salted));
        let (field, about) = (field.to_owned(), about.clone());
        parts.push(Part { field, about, at, kind: Kind::of(value), salted: has_value.then_some(salted), annex: None });
    }
    let result = Data::from_text(stored + &text[end..]).ok().and_then(|stored| assemble(event, stored, parts));
    Some(result.expect("values took the places of values"))
}

/// Whether data that is sent again is that of this event. Forgotten fields are left out of the comparison.
pub(crate) fn is_repeated(known: &Event, sent: &Data) -> bool {
    if known.data == *sent {
        return true;
    }
    if annex::Lifetime::of(known).is_some() || known.attributes.get(annex::ABSENCE).is_some() {
        return has_data(known, sent);
    }
    let mut text = Cow::Borrowed(sent.as_str());
    for part in parts(known).iter().filter(|part| part.salted.is_none()) {
        text = fields::replaced(text.into_owned(), &part.field, |_| part.kind.placeholder()).into();
    }
    json::same(&text, known.data.as_str())
}

/// Whether an event has this data, apart from the values that it lists as forgotten. It needs no parts.
pub fn has_data(event: &Event, data: &Data) -> bool {
    if event.data == *data {
        return true;
    }
    let text = annex::as_recorded(&event.event_type, data).unwrap_or_else(|| data.as_str().to_owned());
    let forgotten = event.attributes.get(FORGOTTEN).into_iter().flat_map(|fields| fields.split(','));
    let hide = |text, field| fields::replaced(text, field, |value| Kind::of(value).placeholder());
    json::same(&forgotten.fold(text, hide), event.data.as_str())
}

/// Whether two events are the same, apart from the values that the second lists as forgotten.
pub fn is_shown_by(known: &Event, shown: &Event) -> bool {
    let Some(forgotten) = shown.attributes.get(FORGOTTEN) else { return known == shown };
    let attributes =
        known.attributes.set(FORGOTTEN, Some(forgotten)).set(annex::ABSENCE, shown.attributes.get(annex::ABSENCE));
    has_data(shown, &known.data) && *shown == Event { data: shown.data.clone(), attributes, ..known.clone() }
}

/// Replaces an event's personal values in a text, such as a handler's error, with the names of their fields.
pub(crate) fn redacted(text: &str, event: &Event) -> String {
    let mut leaves = Vec::new();
    for part in parts(event) {
        leaves.extend(fields::leaves(part.value().unwrap_or_default()).into_iter().map(|leaf| (leaf, &part.field)));
    }
    leaves.retain(|(leaf, _)| text.contains(leaf));
    leaves.sort_by_key(|(leaf, _)| Reverse(leaf.len()));
    let (mut redacted, mut rest) = (String::new(), text);
    while let Some(letter) = rest.chars().next() {
        if let Some((leaf, field)) = leaves.iter().find(|(leaf, _)| rest.starts_with(leaf)) {
            redacted.extend(["<", field, ">"]);
            rest = &rest[leaf.len()..];
        } else {
            redacted.push(letter);
            rest = &rest[letter.len_utf8()..];
        }
    }
    redacted
}

fn hash(salted: &str) -> String {
    format!("\"personal:{}\"", hex(&Sha256::digest(salted)))
}

/// Builds the shown form; `None` if it would not be JSON.
fn assemble(event: &Event, stored: Data, mut parts: Vec<Part>) -> Option<Event> {
    if let Some(part) = parts.pop_if(|part| part.annex.is_some()) {
        return annex::assemble(event, stored, part);
    }
    let pieces = parts.iter().map(|part| (part.range(), part.value().unwrap_or(part.kind.placeholder())));
    let shown = RawValue::from_string(fields::spliced(stored.as_str(), pieces)).ok()?;
    let lost: Vec<&str> = parts.iter().filter(|part| part.salted.is_none()).map(|part| part.field.as_str()).collect();
    let mut attributes = event.attributes.set(PARTS, None).set(FORGOTTEN, None);
    if !lost.is_empty() {
        // If the attribute exceeds the limit, it is left out, because no client could read the event otherwise.
        attributes = attributes.clone().with(FORGOTTEN, &lost.join(",")).unwrap_or(attributes);
    }
    Some(Event { data: Data::of_separated(SplitData { shown, stored, parts }), attributes, ..event.clone() })
}
