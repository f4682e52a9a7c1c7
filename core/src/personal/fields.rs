//! Finding and replacing fields in a JSON text, so that every other byte stays as it is.

use std::{fmt, ops::Range};

use serde::{
    Deserialize, Deserializer as _, Serialize,
    de::{MapAccess, Visitor},
};
use serde_json::value::RawValue;

/// The JSON type of a personal value. `null` reveals nothing, and so is never personal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Kind {
    String,
    Number,
    Boolean,
    Array,
    Object,
}

impl Kind {
    pub(super) fn of(value: &str) -> Self {
        match value.as_bytes().first() {
            Some(b'"') => Self::String,
            Some(b't' | b'f') => Self::Boolean,
            Some(b'[') => Self::Array,
            Some(b'{') => Self::Object,
            _ => Self::Number,
        }
    }

    pub(super) fn placeholder(self) -> &'static str {
        match self {
            Self::String => "\"(forgotten)\"",
            Self::Number => "0",
            Self::Boolean => "false",
            Self::Array => "[]",
            Self::Object => "{}",
        }
    }
}

/// The byte range of a field's value. If the path meets a value that is not an object, that whole value counts.
pub(super) fn find(text: &str, field: &str) -> Option<Range<usize>> {
    descend(text, field, &mut |_| ()).map(|(value, _)| range_of(text, value))
}

/// The value of a field, only if the whole path exists.
pub(super) fn get<'a>(text: &'a str, field: &str) -> Option<&'a str> {
    descend(text, field, &mut |_| ()).and_then(|(value, is_end)| is_end.then_some(value))
}

/// The values at the end of a path that may lead through lists. A list at its end counts as its items.
pub(super) fn get_all<'a>(text: &'a str, path: &str) -> Vec<&'a str> {
    if let Some(items) = items(text) {
        return items.into_iter().flat_map(|item| get_all(item, path)).collect();
    }
    if path.is_empty() {
        return Vec::from_iter((text != "null").then_some(text));
    }
    let members = members(text);
    let last_named = |wanted: &str| members.iter().rfind(|(name, _)| name == wanted).map(|(_, value)| value.get());
    // A member's own name may have a dot, so the whole path is tried as a name before it is split.
    let (value, rest) = match (last_named(path), path.split_once('.')) {
        (None, Some((first, rest))) => (last_named(first), rest),
        (value, _) => (value, ""),
    };
    value.map_or_default(|value| get_all(value, rest))
}

/// The objects in a value, at any depth.
pub(super) fn objects(value: &str) -> Vec<&str> {
    let children = items(value).unwrap_or_else(|| members(value).into_iter().map(|(_, value)| value.get()).collect());
    let itself = value.starts_with('{').then_some(value);
    itself.into_iter().chain(children.into_iter().flat_map(objects)).collect()
}

/// The items of a list; `None` for any other value.
fn items(value: &str) -> Option<Vec<&str>> {
    if !value.starts_with('[') {
        return None;
    }
    let items: Vec<&RawValue> = serde_json::from_str(value).ok()?;
    Some(items.into_iter().map(RawValue::get).collect())
}

pub(super) fn members(value: &str) -> Vec<(String, &RawValue)> {
    serde_json::Deserializer::from_str(value).deserialize_map(Members).unwrap_or_default()
}

/// Replaces with `null` each member along a field's path that a later member of the same name overrides. No reader sees
/// such members, so they would otherwise stay in clear text.
pub(super) fn without_overridden(text: String, field: &str) -> String {
    let mut overridden = Vec::new();
    descend(&text, field, &mut |value| overridden.push(range_of(&text, value)));
    if overridden.is_empty() {
        return text;
    }
    overridden.sort_by_key(|range| range.start);
    spliced(&text, overridden.into_iter().map(|range| (range, "null")))
}

/// Replaces a field's value by the result of `with`, if the text has the field.
pub(super) fn replaced(text: String, field: &str, with: impl FnOnce(&str) -> &'static str) -> String {
    match find(&text, field) {
        Some(range) => spliced(&text, [(range.clone(), with(&text[range]))]),
        None => text,
    }
}

/// Replaces these ranges of the text, which must be in ascending order.
pub(super) fn spliced<'a>(text: &str, pieces: impl IntoIterator<Item = (Range<usize>, &'a str)>) -> String {
    let (mut whole, mut end) = (String::with_capacity(text.len()), 0);
    for (range, piece) in pieces {
        whole.extend([&text[end..range.start], piece]);
        end = range.end;
    }
    whole + &text[end..]
}

/// The texts and numbers in a value that are long enough to be recognised elsewhere.
pub(super) fn leaves(value: &str) -> Vec<String> {
    use serde_json::Value;
    const TEXT_BYTES_MIN: usize = 3;
    const DIGITS_MIN: usize = 6;
    let (mut stack, mut leaves) = (vec![serde_json::from_str(value).unwrap_or(Value::Null)], Vec::new());
    while let Some(value) = stack.pop() {
        match value {
            Value::String(text) if text.len() >= TEXT_BYTES_MIN && text != super::STAND_IN => leaves.push(text),
            Value::Number(number) => leaves.extend(Some(number.to_string()).filter(|it| it.len() >= DIGITS_MIN)),
            Value::Array(items) => stack.extend(items),
            Value::Object(members) => stack.extend(members.into_iter().map(|(_, value)| value)),
            _ => {}
        }
    }
    leaves
}

/// Follows a path. Returns the value reached, and whether the whole path was used. Reports overridden members on the way.
fn descend<'a>(value: &'a str, path: &str, overridden: &mut dyn FnMut(&'a str)) -> Option<(&'a str, bool)> {
    let Ok(members) = serde_json::Deserializer::from_str(value).deserialize_map(Members) else {
        return (value != "null").then_some((value, false));
    };
    // A member's own name may have a dot, so the path is split only if no member has all of it as its name.
    let split = path.split_once('.').filter(|_| members.iter().all(|(name, _)| name != path));
    let first = split.map_or(path, |(first, _)| first);
    let mut values = members.into_iter().filter(|(name, _)| name == first).map(|(_, value)| value.get());
    // Of several members with one name, the last counts, and overrides the others.
    let last = values.next_back()?;
    values.for_each(&mut *overridden);
    match split {
        Some((_, rest)) => descend(last, rest, overridden),
        None => (last != "null").then_some((last, true)),
    }
}

/// The range of `slice` within `text`, of which it must be a part.
pub(super) fn range_of(text: &str, slice: &str) -> Range<usize> {
    let start = slice.as_ptr().addr() - text.as_ptr().addr();
    start..start + slice.len()
}

/// Reads all members of an object, also several of one name.
struct Members;

impl<'a> Visitor<'a> for Members {
    type Value = Vec<(String, &'a RawValue)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        std::iter::from_fn(|| map.next_entry().transpose()).collect()
    }
}
