//! Keeps the digits of [long fractions](super::long_numbers) in a state, such as amounts with 18 places.
//!
//! A [`Value`] has only floats. So in memory such a number is a list of [`TAG`] and its digits, which no script can make. Stores
//! and people get an ordinary number with all its digits, and scripts get the nearest float.

use std::borrow::Cow;

use dacapo_core::Data;
use serde::{Serialize, Serializer, ser::Error as _};
use serde_json::{Value, json, value::RawValue};

use super::long_numbers::{LongNumber, LongNumbers, has_long_number, is_long_fraction, number_tokens};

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

/// Gives each long fraction that a call has got its digits back. Fails for a whole number, since scripts compare those.
///
/// Returns false if a fraction stays a float, since it has a twin. An error would stop the key for good: its events stay in the log.
pub(super) fn add_digits(value: &mut Value, numbers: &LongNumbers) -> Result<bool, String> {
    let mut is_exact = true;
    numbers.all().replace(value, &mut |LongNumber { text, twin }| {
        if !is_long_fraction(text) {
            return Err(format!(
                "redis:set would round {text}; save json.encode(number), which is a text of its digits"
            ));
        }
        is_exact &= twin.is_none();
        Ok(twin.is_none().then(|| json!([TAG, text])))
    })?;
    Ok(is_exact)
}

/// Calls `on_float` with each float of a state, and with its digits if it is a long fraction.
pub(super) fn visit(state: &Value, on_float: &mut impl FnMut(f64, Option<&str>)) {
    if let Some(digits) = digits_of(state) {
        return on_float(digits.parse().unwrap_or_default(), Some(digits));
    }
    match state {
        Value::Array(items) => items.iter().for_each(|item| visit(item, on_float)),
        Value::Object(fields) => fields.values().for_each(|field| visit(field, on_float)),
        _ => state.as_f64().filter(|_| state.is_f64()).into_iter().for_each(|float| on_float(float, None)),
    }
}

/// Returns a state as a script sees it. It is borrowed if it has no long fraction.
pub(super) fn rounded(state: &Value) -> Cow<'_, Value> {
    fn round(value: &mut Value) {
        if let Some(digits) = digits_of(value) {
            *value = digits.parse::<f64>().map_or(Value::Null, Value::from);
        }
        match value {
            Value::Array(items) => items.iter_mut().for_each(round),
            Value::Object(fields) => fields.values_mut().for_each(round),
            _ => {}
        }
    }
    let mut state = Cow::Borrowed(state);
    if has_digits(&state) {
        round(state.to_mut());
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
        add_digits(&mut state, &received).map(|_| state)
    }

    #[test]
    fn a_long_fraction_keeps_its_digits_in_memory_and_in_a_store() {
        let json = "[0.5,-33.333333333333333333333333333,1.234567890123456789e-7]";
        let state = saved(json).unwrap();
        assert_eq!((to_json(&state).as_str(), &from_json(json).unwrap()), (json, &state));
        assert_eq!(*rounded(&state), serde_json::from_str::<Value>(json).unwrap());
    }

    #[test]
    fn two_numbers_with_one_float_are_both_saved_as_that_float() {
        for (stored, received) in [("0.5", "0.500000000000000001"), ("0.500000000000000001", "0.5")] {
            let (mut numbers, mut state) = (LongNumbers::default(), json!([0.5, 0.5]));
            numbers.note(received);
            numbers.note_state(&from_json(stored).unwrap().into(), stored != "0.5");
            assert_eq!((add_digits(&mut state, &numbers), to_json(&state).as_str()), (Ok(false), "[0.5,0.5]"));
        }
    }

    #[test]
    fn a_long_id_is_refused_and_text_stays_text() {
        assert!(saved("[18446744073709551616]").is_err_and(|why| why.contains("would round 18446744073709551616")));
        let text = r#"{"note":"1.234567890123456789"}"#;
        assert_eq!(to_json(&from_json(text).unwrap()), text);
    }
}
