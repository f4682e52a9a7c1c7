//! The tree into which every response, table and list of calls is converted for comparison, from JSON, forms or lines.
//!
//! A tree is at most a few times as deep as `serde_json` allows. Deeper JSON is read as lines, and a page is flat.

use std::{collections::BTreeMap, ops::Range};

use dacapo_core::digest::StableHasher;
use dacapo_harness::plans::plan::{FieldPath, PathStep};
use serde_json::Value;

use super::{markup, places::is_token};

/// The placeholders for *noise* (a value that differs between runs for no relevant reason), and for an identifier.
pub(crate) const NOISE: &str = "~";
pub(crate) const ID: &str = "#";

/// A map key of at least this length that looks machine-generated is data, and not the name of a field.
const KEY_BYTES_MIN: usize = 16;

#[derive(Debug, Clone)]
pub(crate) enum Node {
    Null,
    Leaf(Leaf),
    Record(Vec<(PathStep, Node)>),
    /// The order of its items does not count.
    List(Vec<Node>),
    /// The lines of a text or the elements of a page. Their order does not count either.
    Lines(Vec<Node>),
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Leaf {
    pub(crate) text: String,
    pub(crate) syntax: Syntax,
    pub(crate) is_noise: bool,
    /// Whether the whole text is the identifier of an object.
    pub(crate) is_identifier: bool,
    /// The identifiers that were taken out of its text, each with the word before it.
    pub(crate) issued: Vec<(String, String)>,
    /// How many identifiers of its record have the same value.
    pub(crate) equal_identifiers: usize,
    /// Its text with renumbered identifiers replaced by labels, which are the same in both runs.
    pub(crate) relabelled: Option<String>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(crate) enum Syntax {
    /// A number or a boolean of JSON.
    Literal,
    /// One value, which is noise as a whole or not at all, unless it is a link.
    #[default]
    Quoted,
    /// Text of which single words may be noise.
    Prose,
}

/// How much of its leaves the digest of a node covers.
#[derive(Clone, Copy)]
pub(crate) enum Detail {
    All,
    WithoutIdentifiers,
    WithoutNumbers,
}

impl Leaf {
    pub(crate) fn shown(&self) -> &str {
        if self.is_noise { NOISE } else { &self.text }
    }

    /// The small numbers here and in `Node::digest` only keep the cases apart.
    fn digest(&self, detail: Detail) -> u64 {
        match detail {
            _ if self.is_noise => 1,
            Detail::All => StableHasher::digest(2, &(self.syntax, self.relabelled.as_ref().unwrap_or(&self.text))),
            _ if self.is_identifier => 3,
            Detail::WithoutIdentifiers => StableHasher::digest(4, &self.text),
            Detail::WithoutNumbers => StableHasher::digest(5, &self.text.replace(char::is_numeric, "")),
        }
    }
}

impl Node {
    pub(crate) fn leaf(text: impl Into<String>, syntax: Syntax) -> Self {
        Self::Leaf(Leaf { text: text.into(), syntax, ..Leaf::default() })
    }

    pub(crate) fn of_json(value: &Value) -> Self {
        match value {
            Value::Null => Self::Null,
            Value::Bool(_) | Value::Number(_) => Self::leaf(value.to_string(), Syntax::Literal),
            Value::String(text) => Self::leaf(text, Syntax::Quoted),
            Value::Array(items) => Self::List(items.iter().map(Self::of_json).collect()),
            Value::Object(entries) if !entries.is_empty() && entries.keys().all(|key| is_data_key(key)) => {
                Self::List(entries.iter().map(|(key, value)| Self::entry(key, value)).collect())
            }
            Value::Object(fields) => Self::Record(
                fields.iter().map(|(name, value)| (PathStep::Field(name.clone()), Self::of_json(value))).collect(),
            ),
        }
    }

    fn entry(key: &str, value: &Value) -> Self {
        Self::Record(vec![(PathStep::Key, Self::leaf(key, Syntax::Quoted)), (PathStep::Content, Self::of_json(value))])
    }

    /// Reads the fields of a form. A name may come several times, and a value may be JSON.
    pub(crate) fn of_form(fields: Vec<(String, String)>) -> Self {
        let mut by_name: BTreeMap<String, Vec<Self>> = BTreeMap::new();
        for (name, text) in fields {
            let value = match serde_json::from_str(&text) {
                Ok(json @ (Value::Object(_) | Value::Array(_))) => Self::of_json(&json),
                _ => Self::leaf(text, Syntax::Quoted),
            };
            by_name.entry(name).or_default().push(value);
        }
        let mut record = Vec::new();
        for (name, mut values) in by_name {
            record.push((PathStep::Field(name), if values.len() == 1 { values.remove(0) } else { Self::List(values) }));
        }
        Self::Record(record)
    }

    /// Reads a page, or else lines.
    pub(crate) fn of_text(text: &str) -> Self {
        let is_markup = text.trim_start().starts_with('<') || text.contains("</");
        let elements = if is_markup { markup::elements(text) } else { None };
        Self::Lines(elements.unwrap_or_else(|| lines(text).map(|line| Self::leaf(line, Syntax::Prose)).collect()))
    }

    pub(crate) fn items(&self) -> &[Self] {
        if let Self::List(items) | Self::Lines(items) = self { items } else { &[] }
    }

    pub(crate) fn fields(&self) -> &[(PathStep, Self)] {
        if let Self::Record(fields) = self { fields } else { &[] }
    }

    pub(crate) fn field(&self, step: &PathStep) -> Option<&Self> {
        self.fields().iter().find(|(own, _)| own == step).map(|(_, node)| node)
    }

    pub(crate) fn children(&self) -> impl Iterator<Item = (&PathStep, &Self)> {
        let items = self.items().iter().map(|item| (&PathStep::Item, item));
        self.fields().iter().map(|(step, node)| (step, node)).chain(items)
    }

    pub(crate) fn children_mut(&mut self) -> Vec<(&PathStep, &mut Self)> {
        match self {
            Self::Null | Self::Leaf(_) => Vec::new(),
            Self::Record(fields) => fields.iter_mut().map(|(step, node)| (&*step, node)).collect(),
            Self::List(items) | Self::Lines(items) => items.iter_mut().map(|item| (&PathStep::Item, item)).collect(),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        if let Self::Leaf(leaf) = self { leaf.text.is_empty() } else { self.children().next().is_none() }
    }

    /// Equal nodes have equal digests, whatever the order of their children. A field that is null counts as missing.
    pub(crate) fn digest(&self, detail: Detail) -> u64 {
        let mut sum: u64 = match self {
            Self::Null => return 0,
            Self::Leaf(leaf) => return leaf.digest(detail),
            Self::Record(_) => 6,
            Self::List(_) | Self::Lines(_) => 7,
        };
        for (step, child) in self.children() {
            sum = sum.wrapping_add(match (step, child) {
                (PathStep::Field(_), Self::Null) => 0,
                // A selector only classifies. The surrounding elements that it names are compared on their own.
                (PathStep::Element { .. }, _) => child.digest(detail),
                _ => StableHasher::digest(8, &(step, child.digest(detail))),
            });
        }
        sum
    }

    /// All its leaves by their paths.
    pub(crate) fn leaves(&mut self) -> BTreeMap<FieldPath, Vec<&mut Leaf>> {
        let mut all = BTreeMap::new();
        self.collect_leaves(&mut Vec::new(), &mut all);
        all
    }

    fn collect_leaves<'a>(&'a mut self, path: &mut FieldPath, all: &mut BTreeMap<FieldPath, Vec<&'a mut Leaf>>) {
        if let Self::Leaf(leaf) = self {
            if let Some(leaves) = all.get_mut(path) {
                leaves.push(leaf);
            } else {
                all.insert(path.clone(), vec![leaf]);
            }
            return;
        }
        for (step, child) in self.children_mut() {
            path.push(step.clone());
            child.collect_leaves(path, all);
            path.pop();
        }
    }
}

/// The name of the field, column, attribute or element to which a path leads. A bare value is called `body`.
pub(crate) fn name_of(path: &[PathStep]) -> &str {
    for step in path.iter().rev() {
        match step {
            PathStep::Attribute(name) if name == "value" || name == "content" => {}
            PathStep::Field(name) | PathStep::Attribute(name) | PathStep::Element { name, .. } => return name,
            _ => {}
        }
    }
    "body"
}

/// The names of the fields on a path, each after a dot.
pub(crate) fn dotted(path: &[PathStep]) -> String {
    let mut text = String::new();
    for step in path {
        if let PathStep::Field(name) = step {
            text.extend([".", name]);
        }
    }
    text
}

pub(crate) fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().map(str::trim).filter(|line| !line.is_empty())
}

/// Returns the text with these ranges replaced. The ranges must be in order.
pub(crate) fn replaced(text: &str, replacements: &[(Range<usize>, impl AsRef<str>)]) -> String {
    let (mut result, mut end) = (String::new(), 0);
    for (range, word) in replacements {
        result.extend([&text[end..range.start], word.as_ref()]);
        end = range.end;
    }
    result + &text[end..]
}

fn is_data_key(key: &str) -> bool {
    let looks_generated = key.len() >= KEY_BYTES_MIN && is_token(key) && key.contains(char::is_numeric);
    key.parse::<u64>().is_ok() || looks_generated
}
