//! Remembers what a value was before a write. For a large value only the difference is stored, so that a growing list is not
//! in memory once for each recent event.

use std::{ops::Range, sync::Arc};

use serde_json::{Map, Value};

/// A value with more entries than this counts as large.
const SMALL_ENTRIES_MAX: usize = 128;

/// This many bytes of a string count as one entry.
const BYTES_PER_ENTRY: usize = 64;

/// The value before a write.
#[derive(Debug, Clone)]
pub(super) enum Former {
    Whole(Option<Arc<Value>>),
    /// Used if the value is large both before and after the write.
    Difference(Box<Undo>),
}

impl Former {
    pub(super) fn of(before: Option<Arc<Value>>, after: Option<&Arc<Value>>) -> Self {
        match (&before, after) {
            (Some(before), Some(after)) if is_large(before) && is_large(after) => {
                Self::Difference(Box::new(Undo::of(before, after)))
            }
            _ => Self::Whole(before),
        }
    }

    /// Returns the value before the first of `writes`. These must be all writes since then, oldest first.
    pub(super) fn restore<'a>(
        writes: impl Iterator<Item = &'a Self>,
        present: impl FnOnce() -> Option<Arc<Value>>,
    ) -> Option<Arc<Value>> {
        // Start from the first value that was kept whole, or else from the present one, and undo the writes before it.
        let (mut undos, mut whole) = (Vec::new(), None);
        for write in writes {
            match write {
                Self::Difference(undo) => undos.push(undo),
                Self::Whole(value) => {
                    whole = Some(value.clone());
                    break;
                }
            }
        }
        let mut value = whole.unwrap_or_else(present)?;
        for undo in undos.into_iter().rev() {
            undo.apply(Arc::make_mut(&mut value));
        }
        Some(value)
    }
}

/// The change that reverts a write.
#[derive(Debug, Clone)]
pub(super) enum Undo {
    Set(Value),
    /// A field whose undo is `None` was added by the write.
    Fields(Vec<(String, Option<Self>)>),
    /// For a list that has kept its length: the undo of each item that has changed.
    Items(Vec<(usize, Self)>),
    /// For any other list: a range of its present items, and those that stood there before.
    Splice(Range<usize>, Vec<Value>),
}

impl Undo {
    fn of(before: &Value, after: &Value) -> Self {
        match (before, after) {
            (Value::Object(before), Value::Object(after)) => Self::of_fields(before, after),
            (Value::Array(before), Value::Array(after)) => Self::of_items(before, after),
            _ => Self::Set(before.clone()),
        }
    }

    fn of_fields(before: &Map<String, Value>, after: &Map<String, Value>) -> Self {
        let mut fields = Vec::new();
        // Walking both maps side by side avoids nearly all look-ups.
        let mut in_order = after.iter().peekable();
        for (name, old) in before {
            while let Some((added, _)) = in_order.next_if(|(next, _)| *next != name && !before.contains_key(*next)) {
                fields.push((added.clone(), None));
            }
            let beside = in_order.next_if(|(next, _)| *next == name).map(|(_, value)| value);
            match beside.or_else(|| after.get(name)) {
                Some(present) if present == old => {}
                present => fields.push((name.clone(), Some(Self::of(old, present.unwrap_or(&Value::Null))))),
            }
        }
        fields.extend(in_order.filter(|(name, _)| !before.contains_key(*name)).map(|(name, _)| (name.clone(), None)));
        Self::Fields(fields)
    }

    fn of_items(before: &[Value], after: &[Value]) -> Self {
        let is_same = |(former, present): &(&Value, &Value)| former == present;
        if before.len() == after.len() {
            let changed = before.iter().zip(after).enumerate().filter(|(_, pair)| !is_same(pair));
            return Self::Items(changed.map(|(index, (former, present))| (index, Self::of(former, present))).collect());
        }
        let head = before.iter().zip(after).take_while(is_same).count();
        let tail = before[head..].iter().rev().zip(after[head..].iter().rev()).take_while(is_same).count();
        Self::Splice(head..after.len() - tail, before[head..before.len() - tail].to_vec())
    }

    fn apply(&self, value: &mut Value) {
        match (self, value) {
            (Self::Set(former), value) => value.clone_from(former),
            (Self::Fields(undos), Value::Object(fields)) => {
                for (name, undo) in undos {
                    match undo {
                        Some(undo) => undo.apply(fields.entry(name).or_insert(Value::Null)),
                        None => drop(fields.remove(name)),
                    }
                }
            }
            (Self::Items(undos), Value::Array(items)) => {
                for (index, undo) in undos {
                    undo.apply(&mut items[*index]);
                }
            }
            (Self::Splice(range, former), Value::Array(items)) => drop(items.splice(range.clone(), former.clone())),
            _ => unreachable!("an undo is applied to the value that it was made for"),
        }
    }
}

pub(super) fn is_large(value: &Value) -> bool {
    has_more_entries(value, SMALL_ENTRIES_MAX)
}

/// Whether a value has more than `limit` entries, at any depth. Counting stops at the limit.
pub(super) fn has_more_entries(value: &Value, limit: usize) -> bool {
    fn room_left(room: usize, value: &Value) -> Option<usize> {
        match value {
            Value::Array(items) => items.iter().try_fold(room.checked_sub(items.len())?, room_left),
            Value::Object(fields) => fields.values().try_fold(room.checked_sub(fields.len())?, room_left),
            Value::String(text) => room.checked_sub(text.len() / BYTES_PER_ENTRY),
            _ => Some(room),
        }
    }
    room_left(limit, value).is_none()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_undo_leads_from_any_value_back_to_any_other() {
        let values = json!([
            1, 1.0, null, [], [1], [1, 1], [1, 2], [2, 1, 2], [[1], 2], [[1, 3], 2], {}, {"a": 1}, {"a": null}, {"b": 1},
            {"a": {"b": [1]}, "d": 1}, {"a": {"b": [1, 2]}, "c": 1}, {"b": 2, "c": 1, "e": {}},
        ]);
        for before in values.as_array().unwrap() {
            for after in values.as_array().unwrap() {
                let mut value = after.clone();
                Undo::of(before, after).apply(&mut value);
                assert_eq!(value, *before, "from {after}");
            }
        }
    }
}
