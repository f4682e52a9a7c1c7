//! `{name}` in the texts of an action. `{{name}}` is the text `{name}`, and `${name}` and all other braces stay as they are.

use std::collections::BTreeMap;

use dacapo_core::uri::encoded;
use serde_json::Value;

use crate::engine::fill::plain;

/// The name of the number that no other request has.
pub(super) const NUMBER: &str = "n";

/// What the names of one request stand for.
pub(super) struct Values(pub(super) BTreeMap<String, Value>);

impl Values {
    pub(super) fn in_text(&self, text: &str) -> String {
        replaced(text, |name| self.0.get(name).map(plain))
    }

    pub(super) fn in_path(&self, path: &str) -> String {
        replaced(path, |name| {
            let id = plain(self.0.get(name)?);
            // An id from a response is encoded when it is known.
            Some(if id.starts_with("${") { id } else { encoded(&id) })
        })
    }

    /// A text that is nothing but a placeholder becomes the id itself, which may be a number.
    pub(super) fn in_body(&self, body: &Value) -> Value {
        match body {
            Value::String(text) => {
                let name = text.strip_prefix('{').and_then(|rest| rest.strip_suffix('}'));
                let id = name.and_then(|name| self.0.get(name));
                id.cloned().unwrap_or_else(|| self.in_text(text).into())
            }
            Value::Array(items) => items.iter().map(|item| self.in_body(item)).collect(),
            Value::Object(fields) => fields.iter().map(|(name, it)| (self.in_text(name), self.in_body(it))).collect(),
            other => other.clone(),
        }
    }
}

pub(super) fn is_name(text: &str) -> bool {
    text.starts_with(|letter: char| letter.is_ascii_alphabetic())
        && text.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_')
}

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

/// Replaces each placeholder that `by` knows.
fn replaced(text: &str, mut by: impl FnMut(&str) -> Option<String>) -> String {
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
            && let Some(value) = by(name)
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
