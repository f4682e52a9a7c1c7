//! The state of one id as JSON. A script's large state is *split* into parts, so that it costs what is touched of it.
//!
//! * Each large object or list of a split state is a persistent map. A copy shares all parts, and a change copies one path.
//! * So a rule gets a copy for nothing, and a simulated run keeps every earlier state at the cost of its changes.
//! * A list numbers its items from a moving offset, so both of its ends are cheap.
#![cfg_attr(not(feature = "lua"), allow(dead_code, reason = "only scripts change single parts"))]

use std::{borrow::Cow, fmt, sync::Arc};

use rpds::RedBlackTreeMapSync;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value;

/// An object or a list with more values than this, at any depth, is large. Smaller ones are converted faster as a whole.
const WHOLE_VALUES_MAX: usize = 64;
/// A string counts as one more value per this many bytes.
const VALUE_BYTES: usize = 100;
/// The offset of a new list. It leaves room for any number of items before the first.
const FIRST_OFFSET: usize = usize::MAX / 4;

/// The state of an id, or a field of it. Both forms are stored as the same JSON.
#[doc(hidden)]
#[derive(Debug, Clone, Deserialize)]
#[serde(from = "Value")]
pub enum FoldState {
    Whole(Value),
    Split(Parts),
}

/// The fields of an object, or the items of a list.
#[doc(hidden)]
#[derive(Debug, Clone)]
pub struct Parts(Arc<Fields>);

#[derive(Debug, Clone)]
struct Fields {
    by_key: RedBlackTreeMapSync<Key, FoldState>,
    /// What is added to the index of an item to give its key. `None` for an object.
    offset: Option<usize>,
    /// The number of values in all fields, at any depth.
    values: usize,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    /// A list index, counted from 1.
    Index(usize),
    Name(String),
}

impl FoldState {
    pub(crate) fn is_null(&self) -> bool {
        matches!(self, Self::Whole(Value::Null))
    }

    pub(crate) fn is_large(&self) -> bool {
        let Self::Whole(json) = self else { return true };
        (json.is_object() || json.is_array()) && !fits(json, &mut { WHOLE_VALUES_MAX })
    }

    /// Splits it, if it is large.
    pub(crate) fn split(&mut self) {
        if self.is_large()
            && let Self::Whole(json) = self
        {
            let offset = json.is_array().then_some(FIRST_OFFSET);
            let mut parts = Parts(Arc::new(Fields { by_key: RedBlackTreeMapSync::new_sync(), offset, values: 0 }));
            for (key, field) in fields_of(json.take()) {
                parts.set(key, field.into());
            }
            *self = Self::Split(parts);
        }
    }

    /// Replaces it. Unless a field is gone, the parts that have not changed stay shared.
    pub(crate) fn assign(&mut self, json: Value) {
        match self {
            Self::Split(parts) if parts.are_all_in(&json) => {
                for (key, field) in fields_of(json) {
                    let mut part = match parts.get(&key) {
                        Some(split @ Self::Split(_)) => split.clone(),
                        _ => Self::default(),
                    };
                    part.assign(field);
                    parts.set(key, part);
                }
            }
            _ => *self = json.into(),
        }
    }

    /// Whether it is `earlier` without any change. Split states are not compared by their content.
    pub(crate) fn is_unchanged_from(&self, earlier: &Self) -> bool {
        match (self, earlier) {
            (Self::Whole(json), Self::Whole(earlier)) => json == earlier,
            (Self::Split(parts), Self::Split(earlier)) => Arc::ptr_eq(&parts.0, &earlier.0),
            _ => false,
        }
    }

    pub(crate) fn json(&self) -> Cow<'_, Value> {
        match self {
            Self::Whole(json) => Cow::Borrowed(json),
            Self::Split(_) => Cow::Owned(self.beginning(&mut { usize::MAX })),
        }
    }

    /// Copies it as JSON. Of a split state, the fields after the first `room` values are left out.
    pub(crate) fn beginning(&self, room: &mut usize) -> Value {
        let parts = match self {
            Self::Whole(json) => {
                *room = room.saturating_sub(value_count(json));
                return json.clone();
            }
            Self::Split(parts) => parts,
        };
        let copies = parts.0.by_key.iter().map_while(|(key, field)| (*room > 0).then(|| (key, field.beginning(room))));
        if parts.is_list() {
            copies.map(|(_, item)| item).collect()
        } else {
            copies.map(|(key, field)| (key.name(), field)).collect()
        }
    }

    pub(super) fn value_count(&self) -> usize {
        match self {
            Self::Whole(json) => value_count(json),
            Self::Split(parts) => 1 + parts.0.values,
        }
    }
}

impl Parts {
    pub(crate) fn is_list(&self) -> bool {
        self.0.offset.is_some()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.by_key.size()
    }

    pub(crate) fn get(&self, key: &Key) -> Option<&FoldState> {
        self.0.by_key.get(&*self.stored_key(Cow::Borrowed(key)))
    }

    /// The keys of the fields that are not null, in order.
    pub(crate) fn keys(&self) -> impl Iterator<Item = Key> {
        let fields = (1..).zip(self.0.by_key.iter()).filter(|(_, (_, field))| !field.is_null());
        fields.map(|(index, (key, _))| if self.is_list() { Key::Index(index) } else { key.clone() })
    }

    /// Sets a field. In a list, that is an item or the place after the last.
    pub(crate) fn set(&mut self, key: Key, mut field: FoldState) {
        field.split();
        let replaced = match self.get(&key) {
            Some(former) if field.is_unchanged_from(former) => return,
            Some(former) => key.values_with(former),
            None => 0,
        };
        let key = self.stored_key(Cow::Owned(key)).into_owned();
        let fields = Arc::make_mut(&mut self.0);
        fields.values = fields.values - replaced + key.values_with(&field);
        fields.by_key.insert_mut(key, field);
    }

    /// Removes a field, or the last item.
    pub(crate) fn remove(&mut self, key: &Key) {
        let Some(removed) = self.get(key).map(|field| key.values_with(field)) else { return };
        let key = self.stored_key(Cow::Borrowed(key));
        let fields = Arc::make_mut(&mut self.0);
        fields.values -= removed;
        fields.by_key.remove_mut(&*key);
    }

    pub(crate) fn remove_first(&mut self) {
        self.remove(&Key::Index(1));
        Arc::make_mut(&mut self.0).offset = self.0.offset.map(|offset| offset + 1);
    }

    pub(crate) fn insert_first(&mut self, item: FoldState) {
        Arc::make_mut(&mut self.0).offset = self.0.offset.map(|offset| offset - 1);
        self.set(Key::Index(1), item);
    }

    fn stored_key<'k>(&self, key: Cow<'k, Key>) -> Cow<'k, Key> {
        match (&*key, self.0.offset) {
            (Key::Index(index), Some(offset)) => Cow::Owned(Key::Index(index.saturating_add(offset))),
            _ => key,
        }
    }

    /// Whether the JSON is of the same kind, and has each of their keys.
    fn are_all_in(&self, json: &Value) -> bool {
        match json {
            Value::Array(items) => self.is_list() && self.len() <= items.len(),
            Value::Object(fields) => !self.is_list() && self.0.by_key.keys().all(|key| fields.contains_key(key.name())),
            _ => false,
        }
    }
}

impl Key {
    /// An index has an empty name.
    fn name(&self) -> &str {
        if let Self::Name(name) = self { name } else { "" }
    }

    fn values_with(&self, field: &FoldState) -> usize {
        self.name().len() / VALUE_BYTES + field.value_count()
    }
}

impl Default for FoldState {
    fn default() -> Self {
        Self::Whole(Value::Null)
    }
}

impl From<Value> for FoldState {
    fn from(json: Value) -> Self {
        Self::Whole(json)
    }
}

impl PartialEq for FoldState {
    fn eq(&self, other: &Self) -> bool {
        self.json() == other.json()
    }
}

impl Eq for FoldState {}

impl Serialize for FoldState {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Whole(json) => json.serialize(serializer),
            Self::Split(parts) if parts.is_list() => serializer.collect_seq(parts.0.by_key.values()),
            Self::Split(parts) => serializer.collect_map(parts.0.by_key.iter().map(|(key, field)| (key.name(), field))),
        }
    }
}

impl fmt::Display for FoldState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.json().fmt(f)
    }
}

fn fields_of(json: Value) -> Vec<(Key, Value)> {
    match json {
        Value::Array(items) => (1..).map(Key::Index).zip(items).collect(),
        Value::Object(fields) => fields.into_iter().map(|(name, field)| (Key::Name(name), field)).collect(),
        _ => Vec::new(),
    }
}

/// Takes its values from `room`, and stops as soon as that is used up.
fn fits(json: &Value, room: &mut usize) -> bool {
    let Some(left) = room.checked_sub(1 + json.as_str().map_or(0, str::len) / VALUE_BYTES) else { return false };
    *room = left;
    match json {
        Value::Array(items) => items.iter().all(|item| fits(item, room)),
        Value::Object(fields) => fields.values().all(|field| fits(field, room)),
        _ => true,
    }
}

fn value_count(json: &Value) -> usize {
    1 + match json {
        Value::Array(items) => items.iter().map(value_count).sum(),
        Value::Object(fields) => fields.iter().map(|(name, field)| name.len() / VALUE_BYTES + value_count(field)).sum(),
        Value::String(text) => text.len() / VALUE_BYTES,
        _ => 0,
    }
}
