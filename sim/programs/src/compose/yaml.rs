//! Parses a YAML file into a tree whose nodes know their lines. Aliases and merge keys are resolved; every scalar is a string.

use std::{collections::BTreeMap, fmt, sync::Arc};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use saphyr_parser::{Event, Parser, ScalarStyle, Tag};

use super::{ComposeError, lenient};

/// These limits are far above any real file. Without them, aliases of aliases could fill the memory.
const NODES_MAX: usize = 200_000;
const DEPTH_MAX: usize = 64;

/// A line of a file.
#[derive(Debug, Clone)]
pub(super) struct Location {
    pub(super) file: Arc<str>,
    pub(super) line: usize,
}

impl Location {
    pub(super) fn error(&self, message: impl fmt::Display) -> ComposeError {
        ComposeError(format!("{}:{}: {message}", self.file, self.line))
    }
}

#[derive(Debug, Clone)]
pub(super) enum Value {
    Null,
    Text(String),
    List(Vec<Node>),
    /// The entries, in the order of the file.
    Map(Vec<(String, Node)>),
}

/// How a node of a later file is merged with that of an earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Merging {
    Usual,
    /// `!override`
    Replaces,
    /// `!reset`
    Removes,
}

/// A value with its location. The value of a map's entry has the location of its key.
#[derive(Debug, Clone)]
pub(super) struct Node {
    pub(super) value: Value,
    pub(super) place: Location,
    pub(super) merging: Merging,
    /// Whether it is unquoted or tagged, so that it may be a number, a boolean or a date.
    pub(super) has_type: bool,
    /// Its text before interpolation. It is kept only if an override file beside the first file could use the same text.
    pub(super) written: Option<String>,
}

impl Node {
    /// Returns a node with another value at the same location.
    pub(super) fn with(&self, value: Value) -> Self {
        Self { value, place: self.place.clone(), merging: self.merging, has_type: false, written: None }
    }

    /// Returns its entries, or nothing if it is not a map.
    pub(super) fn entries_mut(&mut self) -> impl Iterator<Item = &mut (String, Self)> {
        match &mut self.value {
            Value::Map(entries) => entries.iter_mut(),
            _ => [].iter_mut(),
        }
    }

    pub(super) fn get_mut(&mut self, key: &str) -> Option<&mut Self> {
        self.entries_mut().find(|(name, _)| name == key).map(|(_, node)| node)
    }

    pub(super) fn get(&self, key: &str) -> Option<&Self> {
        let Value::Map(entries) = &self.value else { return None };
        entries.iter().find(|(name, _)| name == key).map(|(_, node)| node)
    }

    pub(super) fn remove(&mut self, key: &str) -> Option<Self> {
        let Value::Map(entries) = &mut self.value else { return None };
        Some(entries.remove(entries.iter().position(|(name, _)| name == key)?).1)
    }

    /// Sets an entry, if it is a map.
    pub(super) fn insert(&mut self, key: &str, node: Self) {
        self.remove(key);
        if let Value::Map(entries) = &mut self.value {
            entries.push((key.to_owned(), node));
        }
    }

    pub(super) fn text(&self) -> Option<&str> {
        if let Value::Text(text) = &self.value { Some(text) } else { None }
    }

    pub(super) fn to_json(&self) -> serde_json::Value {
        match &self.value {
            Value::Null => serde_json::Value::Null,
            Value::Text(text) => text.as_str().into(),
            Value::List(items) => items.iter().map(Self::to_json).collect(),
            Value::Map(entries) => entries.iter().map(|(key, node)| (key.as_str(), node.to_json())).collect(),
        }
    }

    /// The node as JSON, as an override file would have to write it.
    pub(super) fn to_written(&self) -> serde_json::Value {
        match &self.value {
            Value::Text(text) => self.written.clone().unwrap_or_else(|| text.replace('$', "$$")).into(),
            Value::Map(entries) => entries.iter().map(|(key, node)| (key.as_str(), node.to_written())).collect(),
            Value::Null | Value::List(_) => self.to_json(),
        }
    }

    pub(super) fn forget_written(&mut self) {
        self.written = None;
        match &mut self.value {
            Value::List(items) => items.iter_mut().for_each(Self::forget_written),
            _ => self.entries_mut().for_each(|(_, node)| node.forget_written()),
        }
    }

    /// Returns its number of nodes and its depth. A long string counts as several nodes.
    fn extent(&self) -> (usize, usize) {
        let add = |(count, depth): (usize, usize), node: &Self| {
            let (more, below) = node.extent();
            (count + more, depth.max(below + 1))
        };
        match &self.value {
            Value::Null => (1, 1),
            Value::Text(text) => (1 + text.len() / 256, 1),
            Value::List(items) => items.iter().fold((1, 1), add),
            Value::Map(entries) => entries.iter().map(|(_, node)| node).fold((1, 1), add),
        }
    }
}

/// Parses the documents of a file.
pub(super) fn read(file: &str, text: &str) -> Result<Vec<Node>, ComposeError> {
    let file: Arc<str> = file.into();
    let (mut anchors, mut count) = (BTreeMap::<usize, Node>::new(), 0);
    // `open` is the stack of unfinished lists and maps, each with its anchor and its nodes so far.
    let (mut open, mut documents) = (Vec::<(Node, usize, Vec<Node>)>::new(), Vec::new());
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    for event in Parser::new_from_str(&lenient::repaired(&text)) {
        let (event, span) = event.map_err(|error| {
            let place = Location { file: file.clone(), line: error.marker().line() };
            place.error(format!("this is no YAML: {}", error.info()))
        })?;
        let place = Location { file: file.clone(), line: span.start.line() };
        let new = |value, tag: Option<&Tag>| Node {
            value,
            place: place.clone(),
            merging: merging(tag),
            has_type: false,
            written: None,
        };
        // The parser numbers anchors from 1; 0 means that a node has none.
        let (node, anchor) = match event {
            Event::Scalar(text, style, anchor, tag) => {
                let (value, has_type) = scalar(&text, style, tag.as_deref());
                (Node { has_type, ..new(value, tag.as_deref()) }, anchor)
            }
            Event::Alias(anchor) => {
                (anchors.get(&anchor).ok_or_else(|| place.error("an alias lies within its anchor"))?.clone(), 0)
            }
            Event::SequenceStart(anchor, tag) if open.len() < DEPTH_MAX => {
                open.push((new(Value::List(Vec::new()), tag.as_deref()), anchor, Vec::new()));
                continue;
            }
            Event::MappingStart(anchor, tag) if open.len() < DEPTH_MAX => {
                open.push((new(Value::Map(Vec::new()), tag.as_deref()), anchor, Vec::new()));
                continue;
            }
            Event::SequenceStart(..) | Event::MappingStart(..) => return Err(too_large(&place)),
            Event::SequenceEnd | Event::MappingEnd => {
                let (node, anchor, nodes) = open.pop().expect("the parser ends only what has begun");
                let is_list = matches!(node.value, Value::List(_));
                (node.with(if is_list { Value::List(nodes) } else { Value::Map(entries(nodes)?) }), anchor)
            }
            _ => continue,
        };
        let (nodes, depth) = node.extent();
        count += nodes;
        if count > NODES_MAX || depth + open.len() > DEPTH_MAX + 1 {
            return Err(too_large(&place));
        }
        if anchor > 0 {
            anchors.insert(anchor, node.clone());
        }
        open.last_mut().map_or(&mut documents, |(.., nodes)| nodes).push(node);
    }
    Ok(documents)
}

/// Converts a scalar. The `bool` says whether it may have another type than string.
fn scalar(text: &str, style: ScalarStyle, tag: Option<&Tag>) -> (Value, bool) {
    let decoded = || String::from_utf8(BASE64_STANDARD.decode(text.replace(char::is_whitespace, "")).ok()?).ok();
    let is_plain = style == ScalarStyle::Plain;
    match tag.map(|tag| tag.suffix.as_str()) {
        Some("str") => (Value::Text(text.to_owned()), false),
        Some("binary") => (Value::Text(decoded().unwrap_or(text.to_owned())), false),
        _ if is_plain && matches!(text, "" | "~" | "null" | "Null" | "NULL") => (Value::Null, false),
        kind => (Value::Text(text.to_owned()), is_plain || matches!(kind, Some("int" | "float" | "bool"))),
    }
}

fn too_large(place: &Location) -> ComposeError {
    place.error(format!("the file is too large, or nested more than {DEPTH_MAX} times; look for aliases of aliases"))
}

fn merging(tag: Option<&Tag>) -> Merging {
    match tag.map(|tag| tag.suffix.as_str()) {
        Some("override") => Merging::Replaces,
        Some("reset") => Merging::Removes,
        _ => Merging::Usual,
    }
}

/// Builds a map's entries from alternating keys and values. Entries merged in by `<<` apply only to keys that it lacks.
fn entries(nodes: Vec<Node>) -> Result<Vec<(String, Node)>, ComposeError> {
    let (mut own, mut merged, mut nodes) = (Vec::new(), Vec::new(), nodes.into_iter());
    let mut lines = BTreeMap::new();
    while let Some((key, value)) = nodes.next().zip(nodes.next()) {
        let Value::Text(name) = key.value else { return Err(key.place.error("a key must be a text")) };
        if name == "<<" {
            let maps = if let Value::List(maps) = value.value { maps } else { vec![value] };
            for map in maps {
                let Value::Map(entries) = map.value else { return Err(key.place.error("`<<` takes only maps")) };
                merged.extend(entries);
            }
        } else if let Some(line) = lines.insert(name.clone(), key.place.line) {
            return Err(key.place.error(format!("`{name}` is in line {line} already; keep one of them")));
        } else {
            own.push((name, Node { place: key.place, ..value }));
        }
    }
    // `lines` has the keys so far. Nothing reads their lines any more.
    own.extend(merged.into_iter().filter(|(name, _)| lines.insert(name.clone(), 0).is_none()));
    Ok(own)
}
