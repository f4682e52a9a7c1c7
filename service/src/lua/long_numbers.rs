//! Keeps the digits of numbers that are too long for Lua, such as unsigned 64-bit ids and amounts with 18 places.
//!
//! A script sees such a number as the nearest float. A call notes the digits of each one that it receives, and writes
//! them again wherever that float leaves the script.

use std::{collections::BTreeMap, io};

use dacapo_core::Data;
use serde::Serialize as _;
use serde_json::{
    Serializer, Value,
    ser::{CompactFormatter, Formatter},
};

/// A float holds every number with this many digits.
const FLOAT_DIGITS: usize = 15;

/// The numbers that a call has received as floats.
#[derive(Debug, Default)]
pub(super) struct LongNumbers {
    /// The long ones, by the bits of their floats.
    long: BTreeMap<u64, LongNumber>,
    /// The others. One may share its float with a long number that comes later.
    short: Vec<f64>,
}

#[derive(Debug)]
struct LongNumber {
    text: String,
    /// A different number that has the same float.
    twin: Option<String>,
}

impl LongNumbers {
    /// Notes the long numbers in a JSON text.
    pub(super) fn note(&mut self, json: &str) {
        for (text, float) in floats(json) {
            if !is_long(text, float) {
                self.short.push(float);
                continue;
            }
            let first = || LongNumber { text: text.to_owned(), twin: None };
            let received = self.long.entry(float.to_bits()).or_insert_with(first);
            if significant_digits(&received.text) != significant_digits(text) {
                received.twin = Some(text.to_owned());
            }
        }
        if self.long.is_empty() {
            return;
        }
        for float in &self.short {
            if let Some(received) = self.long.get_mut(&float.to_bits())
                && significant_digits(&received.text) != significant_digits(&format!("{float:e}"))
            {
                received.twin = Some(format!("{float:?}"));
            }
        }
    }

    /// Writes a script's value as JSON, with the digits that were received.
    pub(super) fn write(&self, value: &Value) -> Result<Data, String> {
        if self.long.is_empty() {
            return Ok(Data::of(value));
        }
        let mut json = Vec::new();
        value.serialize(&mut Serializer::with_formatter(&mut json, self)).map_err(|error| error.to_string())?;
        serde_json::from_slice(&json).map_err(|error| error.to_string())
    }

    /// Replaces each long number by a string of its digits, for a path, a header or a form.
    pub(super) fn quote(&self, value: &mut Value) -> Result<(), String> {
        self.replace(value, &|digits| Ok(digits.into()))
    }

    /// Replaces each long number by what `by` makes of its digits.
    pub(super) fn replace(&self, value: &mut Value, by: &impl Fn(&str) -> Result<Value, String>) -> Result<(), String> {
        match value {
            _ if self.long.is_empty() => {}
            Value::Array(items) => items.iter_mut().try_for_each(|item| self.replace(item, by))?,
            Value::Object(fields) => fields.values_mut().try_for_each(|field| self.replace(field, by))?,
            _ => {
                if let Some(received) = self.find(value) {
                    *value = by(received.digits()?)?;
                }
            }
        }
        Ok(())
    }

    fn find(&self, value: &Value) -> Option<&LongNumber> {
        self.long.get(&value.as_f64().filter(|_| value.is_f64())?.to_bits())
    }
}

impl LongNumber {
    fn digits(&self) -> Result<&str, String> {
        let Self { text, twin } = self;
        twin.as_ref().map_or(Ok(text), |twin| {
            Err(format!("Lua cannot tell the numbers {text} and {twin} apart; have their sender write them as strings"))
        })
    }
}

impl Formatter for &LongNumbers {
    fn write_f64<W: io::Write + ?Sized>(&mut self, writer: &mut W, float: f64) -> io::Result<()> {
        match self.long.get(&float.to_bits()) {
            Some(received) => writer.write_all(received.digits().map_err(io::Error::other)?.as_bytes()),
            None => CompactFormatter.write_f64(writer, float),
        }
    }
}

/// Whether a JSON text has a number whose digits Lua would change.
pub(super) fn has_long_number(json: &str) -> bool {
    floats(json).any(|(text, float)| is_long(text, float))
}

/// Returns the numbers in a JSON text, each with its offset.
pub(super) fn number_tokens(json: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut next = 0;
    std::iter::from_fn(move || {
        loop {
            let (at, rest) = (next, json.as_bytes().get(next..)?);
            match rest.first()? {
                b'"' => next += string_length(rest),
                b'-' | b'0'..=b'9' => {
                    next += rest.iter().take_while(|it| it.is_ascii_digit() || b"-+.eE".contains(it)).count();
                    return Some((at, &json[at..next]));
                }
                _ => next += 1,
            }
        }
    })
}

/// Returns the length in bytes of the JSON string at the beginning, including its quotes.
fn string_length(json: &[u8]) -> usize {
    let mut at = 1;
    while let Some(byte) = json.get(at).filter(|byte| **byte != b'"') {
        at += if *byte == b'\\' { 2 } else { 1 };
    }
    at + 1
}

/// Returns the numbers that Lua reads as floats.
fn floats(json: &str) -> impl Iterator<Item = (&str, f64)> {
    number_tokens(json)
        .filter(|(_, text)| text.parse::<i64>().is_err())
        .filter_map(|(_, text)| Some((text, text.parse().ok()?)))
}

fn is_long(text: &str, float: f64) -> bool {
    text.len() > FLOAT_DIGITS
        && (is_whole(text) || significant_digits(text) != significant_digits(&format!("{float:e}")))
}

pub(super) fn is_long_fraction(text: &str) -> bool {
    !is_whole(text) && text.parse().is_ok_and(|float| is_long(text, float))
}

fn is_whole(text: &str) -> bool {
    !text.contains(['.', 'e', 'E'])
}

fn significant_digits(text: &str) -> String {
    let mantissa = text.split(['e', 'E']).next().unwrap_or_default();
    mantissa.replace(['-', '.'], "").trim_matches('0').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn noted(json: &str) -> LongNumbers {
        let mut numbers = LongNumbers::default();
        numbers.note(json);
        numbers
    }

    fn passed_on(json: &str) -> Result<String, String> {
        // Lua has no unsigned integers.
        let seen: Vec<f64> = serde_json::from_str(json).unwrap();
        noted(json).write(&seen.into()).map(|data| data.as_str().to_owned())
    }

    #[test]
    fn digits_stay_unless_two_numbers_share_a_float() {
        for json in
            ["[18446744073709551615,0.5]", "[-1.123456789012345678,10000000000000000000]", "[0.10000000000000001]"]
        {
            assert_eq!(passed_on(json).as_deref(), Ok(json));
        }
        for json in ["[18446744073709551615,18446744073709551614]", "[1.0,1.000000000000000001]"] {
            assert!(passed_on(json).is_err_and(|why| why.contains("cannot tell the numbers")), "{json}");
        }
        assert!(!has_long_number(
            r#"["18446744073709551615\"",9223372036854775807,0.30000000000000004,1.500000000000000000]"#
        ));
    }

    #[test]
    fn a_number_of_an_event_and_one_of_a_state_may_share_a_float_too() {
        let mut numbers = noted(r#"{"amount":1.0}"#);
        numbers.note("1.000000000000000001");
        assert!(numbers.write(&1.0.into()).is_err_and(|why| why.contains("1.000000000000000001 and 1.0")));
    }
}
