//! Reads YAML maps by taking out their entries one by one. What is left in the end is refused, so nothing is silently ignored.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_harness::Family;

use super::{
    ComposeError,
    yaml::{Node, Value},
};

/// The keys that are ignored, each with the services that have it.
pub(super) type IgnoredKeys = BTreeMap<String, BTreeSet<String>>;

/// A value, with its path for messages.
#[derive(Debug, Clone)]
pub(super) struct Field {
    /// Such as `services.db.restart`.
    path: String,
    node: Node,
}

impl Field {
    pub(super) fn top(node: Node) -> Self {
        Self { path: String::new(), node }
    }

    pub(super) fn at(path: &str, node: Node) -> Self {
        Self { path: path.to_owned(), node }
    }

    /// The field as JSON, with all scalars as strings.
    pub(super) fn to_json(&self) -> serde_json::Value {
        self.node.to_json()
    }

    pub(super) fn to_written(&self) -> serde_json::Value {
        self.node.to_written()
    }

    /// Returns its entries in Compose's long syntax. A string is short for a map with `key` as its only key.
    pub(super) fn long_form(&self, key: &str) -> Result<Fields, ComposeError> {
        if self.is_text() { Ok(Fields(vec![(key.to_owned(), self.clone())])) } else { self.fields() }
    }

    /// Builds an error at this field's line. `rest` completes a sentence whose subject is the field.
    pub(super) fn error(&self, rest: impl std::fmt::Display) -> ComposeError {
        let subject = if self.path.is_empty() { "the file".to_owned() } else { format!("`{}`", self.path) };
        self.node.place.error(format!("{subject} {rest}"))
    }

    /// Removes an entry from this map. Returns whether it was there.
    pub(super) fn remove(&mut self, key: &str) -> bool {
        let Value::Map(entries) = &mut self.node.value else { return false };
        entries.iter().position(|(other, _)| other == key).map(|index| entries.remove(index)).is_some()
    }

    pub(super) fn is_null(&self) -> bool {
        matches!(self.node.value, Value::Null)
    }

    pub(super) fn is_text(&self) -> bool {
        matches!(self.node.value, Value::Text(_))
    }

    pub(super) fn text(&self) -> Result<&str, ComposeError> {
        match &self.node.value {
            Value::Text(text) if text.contains('\0') => Err(self.error("has a zero byte; take it out")),
            Value::Text(text) => Ok(text),
            _ => Err(self.error("must be a text")),
        }
    }

    pub(super) fn flag(&self) -> Result<bool, ComposeError> {
        match self.text().map(str::to_ascii_lowercase).as_deref() {
            Ok("true" | "y" | "yes" | "on") => Ok(true),
            Ok("false" | "n" | "no" | "off") => Ok(false),
            _ => Err(self.error("must be true or false")),
        }
    }

    pub(super) fn number(&self, min: usize, max: usize) -> Result<usize, ComposeError> {
        let number = self.text().ok().and_then(|text| text.parse().ok()).filter(|number| (min..=max).contains(number));
        number.ok_or_else(|| self.error(format!("must be a number from {min} to {max}")))
    }

    /// Returns its items. A string counts as a list of one.
    pub(super) fn items(&self) -> Result<Vec<Self>, ComposeError> {
        match &self.node.value {
            Value::Null => Ok(Vec::new()),
            Value::Text(_) => Ok(vec![self.clone()]),
            Value::List(items) => {
                Ok(items.iter().map(|node| Self { path: self.path.clone(), node: node.clone() }).collect())
            }
            Value::Map(_) => Err(self.error("must be a list")),
        }
    }

    /// Returns the words of a command: a list, or a string that is split as a shell would.
    pub(super) fn words(&self) -> Result<Vec<String>, ComposeError> {
        if self.is_text() {
            return shlex::split(self.text()?).ok_or_else(|| self.error("has a quotation mark that is not closed"));
        }
        self.items()?.iter().map(|item| item.text().map(str::to_owned)).collect()
    }

    pub(super) fn fields(&self) -> Result<Fields, ComposeError> {
        let entries = match &self.node.value {
            Value::Map(entries) => entries.as_slice(),
            Value::Null => &[],
            _ => return Err(self.error("must be a map, with lines such as `key: value`")),
        };
        let path = |key: &str| if self.path.is_empty() { key.to_owned() } else { format!("{}.{key}", self.path) };
        Ok(Fields(
            entries.iter().map(|(key, node)| (key.clone(), Self { path: path(key), node: node.clone() })).collect(),
        ))
    }
}

/// The entries of a map that have not been taken yet.
#[derive(Debug, Default)]
pub(super) struct Fields(pub(super) Vec<(String, Field)>);

impl Fields {
    /// Takes an entry out. An entry without a value counts as absent.
    pub(super) fn take(&mut self, key: &str) -> Option<Field> {
        let index = self.0.iter().position(|(other, _)| other == key)?;
        Some(self.0.remove(index).1).filter(|field| !field.is_null())
    }

    /// Takes an entry and reads it.
    pub(super) fn read<T>(
        &mut self,
        key: &str,
        read: impl FnOnce(&Field) -> Result<T, ComposeError>,
    ) -> Result<Option<T>, ComposeError> {
        self.take(key).as_ref().map(read).transpose()
    }

    pub(super) fn text(&mut self, key: &str) -> Result<Option<String>, ComposeError> {
        self.read(key, |field| field.text().map(str::to_owned))
    }

    pub(super) fn items(&mut self, key: &str) -> Result<Vec<Field>, ComposeError> {
        Ok(self.read(key, Field::items)?.unwrap_or_default())
    }

    /// Takes a list of kinds of faults.
    pub(super) fn fault_kinds(&mut self, key: &str) -> Result<Vec<Family>, ComposeError> {
        let kind = |field: &Field| {
            let found = Family::ALL.iter().copied().find(|it| field.text() == Ok(it.name()) && crate::can_meet(*it));
            found.ok_or_else(|| field.error("names a kind that programs do not meet; see `dacapo list faults`"))
        };
        self.items(key)?.iter().map(kind).collect()
    }

    pub(super) fn map(&mut self, key: &str) -> Result<Self, ComposeError> {
        Ok(self.read(key, Field::fields)?.unwrap_or_default())
    }

    /// Drops these entries without a note to the user.
    pub(super) fn discard(&mut self, keys: &[&str]) {
        self.0.retain(|(key, _)| !keys.contains(&key.as_str()));
    }

    /// Drops these entries, and records in `ignored` that they have no effect for `owner`.
    pub(super) fn ignore(&mut self, keys: &[&str], owner: &str, ignored: &mut IgnoredKeys) {
        for key in keys.iter().filter(|key| self.take(key).is_some()) {
            ignored.entry((*key).to_owned()).or_default().insert(owner.to_owned());
        }
    }

    /// Refuses any entry that is left, except for extensions (`x-…`).
    pub(super) fn finish(self) -> Result<(), ComposeError> {
        let left = self.0.into_iter().find(|(key, _)| !key.starts_with("x-"));
        left.map_or(Ok(()), |(_, field)| {
            Err(field.error("is unknown, or cannot be honoured in a simulation; correct it, or take it out in a second file with `!reset`"))
        })
    }

    /// Refuses any entry that is left of a map under `x-dacapo`. `keys` lists the valid ones for the message.
    pub(super) fn finish_ours(self, keys: &str) -> Result<(), ComposeError> {
        self.0.first().map_or(Ok(()), |(_, field)| Err(field.error(format!("is unknown; use one of: {keys}"))))
    }
}
