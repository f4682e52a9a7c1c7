//! Finds where a JSON value lacks the fields that a rule demands.
//!
//! * An object may have further fields, at any depth. A list must have the same items, in the same order.
//! * An empty object or list within the demand requires an empty one. Lua cannot tell the two apart, so they count as equal.
//! * An absent field is null, and `5` is `5.0`.

use std::fmt;

use serde_json::Value;

/// A longer value is abbreviated in messages.
const VALUE_CHARS_MAX: usize = 80;

/// The first location at which the actual value differs from the demanded one.
pub(super) struct Difference<'a> {
    /// Such as `lines.2.price`, where lists count from 1. It is empty for the whole value.
    path: String,
    actual: &'a Value,
    demanded: &'a Value,
}

impl<'a> Difference<'a> {
    /// Compares whole values. Only at this level does an empty object demand nothing.
    pub(super) fn between(actual: &'a Value, demanded: &'a Value) -> Option<Self> {
        let demands_nothing = demanded.as_object().is_some_and(serde_json::Map::is_empty);
        if demands_nothing { None } else { Self::within(actual, demanded) }
    }

    fn within(actual: &'a Value, demanded: &'a Value) -> Option<Self> {
        let is_same = match (actual, demanded) {
            _ if is_empty(demanded) => is_empty(actual),
            (Value::Object(_), Value::Object(fields)) => {
                return fields.iter().find_map(|(name, it)| Some(Self::within(&actual[name], it)?.under(name)));
            }
            (Value::Array(items), Value::Array(others)) if items.len() == others.len() => {
                let mut pairs = (1..).zip(items.iter().zip(others));
                return pairs.find_map(|(nth, (item, it))| Some(Self::within(item, it)?.under(&nth.to_string())));
            }
            (Value::Number(one), Value::Number(other)) if one.is_f64() || other.is_f64() => {
                one.as_f64() == other.as_f64()
            }
            _ => actual == demanded,
        };
        (!is_same).then(|| Self { path: String::new(), actual, demanded })
    }

    pub(super) fn reversed(self) -> Self {
        Self { actual: self.demanded, demanded: self.actual, ..self }
    }

    fn under(self, name: &str) -> Self {
        let path = if self.path.is_empty() { name.to_owned() } else { format!("{name}.{}", self.path) };
        Self { path, ..self }
    }
}

/// `balance = 0 in place of -5`
impl fmt::Display for Difference<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.path.is_empty() {
            write!(f, "{} = ", self.path)?;
        }
        write!(f, "{} in place of {}", abbreviate(self.actual), abbreviate(self.demanded))
    }
}

fn is_empty(value: &Value) -> bool {
    value.as_object().is_some_and(serde_json::Map::is_empty) || value.as_array().is_some_and(Vec::is_empty)
}

fn abbreviate(value: &Value) -> String {
    let text = value.to_string();
    match value {
        _ if text.len() <= VALUE_CHARS_MAX => text,
        Value::Array(items) => format!("a list of {}", items.len()),
        Value::Object(_) => "{…}".to_owned(),
        _ => format!("{}…\"", text.chars().take(VALUE_CHARS_MAX).collect::<String>()),
    }
}
