//! Finds and fills in the `{name}` placeholders of an action. `{{name}}` is the text `{name}`; `${name}` and other braces stay.

use std::collections::BTreeMap;

use dacapo_core::uri::encoded;
use serde_json::Value;

use crate::runs::engine::fill::plain;

/// The name of the number that no other request has.
pub(super) const NUMBER: &str = "n";

/// The values of one request's placeholders, by name.
pub(super) struct Values(pub(super) BTreeMap<String, Value>);

impl Values {
    pub(super) fn fill_text(&self, text: &str) -> String {
        replaced(text, |name| self.0.get(name).map(plain))
    }

    pub(super) fn fill_path(&self, path: &str) -> String {
        replaced(path, |name| {
            let id = plain(self.0.get(name)?);
            // An id that comes from a response is encoded later, when it is known.
            Some(if id.starts_with("${") { id } else { encoded(&id) })
        })
    }

    /// A text that is nothing but a placeholder becomes the id itself, which may be a number.
    pub(super) fn fill_body(&self, body: &Value) -> Value {
        match body {
            Value::String(text) => {
                let name = text.strip_prefix('{').and_then(|rest| rest.strip_suffix('}'));
                let id = name.and_then(|name| self.0.get(name));
                id.cloned().unwrap_or_else(|| self.fill_text(text).into())
            }
            Value::Array(items) => items.iter().map(|item| self.fill_body(item)).collect(),
            Value::Object(fields) => {
                fields.iter().map(|(name, it)| (self.fill_text(name), self.fill_body(it))).collect()
            }
            other => other.clone(),
        }
    }
}

pub(super) fn is_name(text: &str) -> bool {
    text.starts_with(|letter: char| letter.is_ascii_alphabetic())
        && text.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_')
}

/// Returns the names of the placeholders in a text.
pub(super) fn in_text(text: &str) -> Vec<String> {
    let mut names = Vec::new();
    replaced(text, |name| {
        names.push(name.to_owned());
        None
    });
    names
}

pub(super) fn in_body(body: &Value) -> Vec<String> {
    match body {
        Value::String(text) => in_text(text),
        Value::Array(items) => items.iter().flat_map(in_body).collect(),
        Value::Object(fields) => fields.iter().flat_map(|(name, it)| [in_text(name), in_body(it)].concat()).collect(),
        _ => Vec::new(),
    }
}

/// Replaces each placeholder for which `value_of` returns a value.
fn replaced(text: &str, mut value_of: impl FnMut(&str) -> Option<String>) -> String {
    let (mut filled, mut rest) = (String::new(), text);
    while let Some((before, inside)) = rest.split_once('{') {
        filled.push_str(before);
        let escaped = inside.strip_prefix('{').and_then(|inner| inner.split_once("}}"));
        if let Some((name, after)) = escaped.filter(|(name, _)| is_name(name)) {
            filled.extend(["{", name, "}"]);
            rest = after;
        } else if let Some((name, after)) = inside.split_once('}')
            && is_name(name)
            && !before.ends_with('$')
            && let Some(value) = value_of(name)
        {
            filled.push_str(&value);
            rest = after;
        } else {
            filled.push('{');
            rest = inside;
        }
    }
    filled + rest
}
