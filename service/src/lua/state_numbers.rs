//! Keeps the digits of [long fractions](super::long_numbers) in a state, such as amounts with 18 places.
//!
//! A [`Value`] has only floats. So in memory such a number is a list of [`TAG`] and its digits, which no script can make. Stores
//! and people get an ordinary number with all its digits, and scripts get the nearest float.

use std::borrow::Cow;

use dacapo_core::Data;
use serde::{Serialize, Serializer, ser::Error as _};
use serde_json::{Value, json, value::RawValue};

use super::long_numbers::{LongNumbers, has_long_number, is_long_fraction, number_tokens};

/// Lua has no integer as large.
const TAG: u64 = u64::MAX;

/// The digits of a long fraction.
fn digits_of(value: &Value) -> Option<&str> {
    match value.as_array()?.as_slice() {
        [tag, Value::String(digits)] if tag.as_u64() == Some(TAG) => Some(digits),
        _ => None,
    }
}

fn has_digits(value: &Value) -> bool {
    match value {
        Value::Array(items) => digits_of(value).is_some() || items.iter().any(has_digits),
        Value::Object(fields) => fields.values().any(has_digits),
        _ => false,
    }
}

/// Gives each long fraction that a call has received its digits back. Fails for a whole number, since scripts compare those.
pub(super) fn add_digits(value: &mut Value, received: &LongNumbers) -> Result<(), String> {
    received.replace(value, &|digits| {
        if is_long_fraction(digits) {
            Ok(json!([TAG, digits]))
        } else {
            Err(format!("redis:set would round {digits}; save json.encode(number), which is a text of its digits"))
        }
    })
}

/// Returns a state as a script sees it. `on_number` gets the digits of each long fraction.
pub(super) fn rounded<'a>(state: &'a Value, on_number: &mut impl FnMut(&str)) -> Cow<'a, Value> {
    fn round(value: &mut Value, on_number: &mut impl FnMut(&str)) {
        if let Some(digits) = digits_of(value) {
            on_number(digits);
            *value = digits.parse::<f64>().map_or(Value::Null, Value::from);
        }
        match value {
            Value::Array(items) => items.iter_mut().for_each(|item| round(item, on_number)),
            Value::Object(fields) => fields.values_mut().for_each(|field| round(field, on_number)),
            _ => {}
        }
    }
    let mut state = Cow::Borrowed(state);
    if has_digits(&state) {
        round(state.to_mut(), on_number);
    }
    state
}

/// A state that is serialised with the digits of its long fractions.
pub(super) struct ExactState<'a>(pub(super) &'a Value);

impl Serialize for ExactState<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if let Some(digits) = digits_of(self.0) {
            return serde_json::from_str::<&RawValue>(digits).map_err(S::Error::custom)?.serialize(serializer);
        }
        match self.0 {
            Value::Array(items) => serializer.collect_seq(items.iter().map(ExactState)),
            Value::Object(fields) => serializer.collect_map(fields.iter().map(|(name, it)| (name, ExactState(it)))),
            other => other.serialize(serializer),
        }
    }
}

/// Writes a state as JSON.
pub(super) fn to_json(state: &Value) -> String {
    Data::of(&ExactState(state)).as_str().to_owned()
}

/// Reads what [`to_json`] has written.
pub(super) fn from_json(json: &str) -> serde_json::Result<Value> {
    if !has_long_number(json) {
        return serde_json::from_str(json);
    }
    let (mut tagged, mut copied) = (String::new(), 0);
    for (at, digits) in number_tokens(json).filter(|(_, digits)| is_long_fraction(digits)) {
        tagged.extend([&json[copied..at], &json!([TAG, digits]).to_string()]);
        copied = at + digits.len();
    }
    serde_json::from_str(&(tagged + &json[copied..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn saved(json: &str) -> Result<Value, String> {
        let mut received = LongNumbers::default();
        received.note(json);
        // Lua has no unsigned integers.
        let mut state = serde_json::from_str::<Vec<f64>>(json).unwrap().into();
        add_digits(&mut state, &received).map(|()| state)
    }

    #[test]
    fn a_long_fraction_keeps_its_digits_in_memory_and_in_a_store() {
        let json = "[0.5,-33.333333333333333333333333333,1.234567890123456789e-7]";
        let state = saved(json).unwrap();
        assert_eq!((to_json(&state).as_str(), &from_json(json).unwrap()), (json, &state));
        let mut noted = Vec::new();
        let seen = rounded(&state, &mut |digits| noted.push(digits.to_owned()));
        assert_eq!(*seen, serde_json::from_str::<Value>(json).unwrap());
        assert_eq!(noted, ["-33.333333333333333333333333333", "1.234567890123456789e-7"]);
    }

    #[test]
    fn a_long_id_is_refused_and_text_stays_text() {
        assert!(saved("[18446744073709551616]").is_err_and(|why| why.contains("would round 18446744073709551616")));
        let text = r#"{"note":"1.234567890123456789"}"#;
        assert_eq!(to_json(&from_json(text).unwrap()), text);
    }
}
