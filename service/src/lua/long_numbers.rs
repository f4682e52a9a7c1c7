//! Keeps the digits of numbers that are too long for Lua, such as unsigned 64-bit ids and amounts with 18 places.
//!
//! A script sees such a number as the nearest float. A call notes the digits of each one that it receives or reads in a state, and
//! writes them again wherever that float leaves the script.

use std::{collections::BTreeMap, io, sync::Arc};

use dacapo_core::Data;
use serde::Serialize as _;
use serde_json::{
    Serializer, Value,
    ser::{CompactFormatter, Formatter},
};

use super::state_numbers;

/// A float holds every number with this many digits.
const FLOAT_DIGITS: usize = 15;

/// The numbers that a call has got as floats.
#[derive(Debug, Default)]
pub(super) struct LongNumbers {
    /// The long ones that it has received.
    received: Digits,
    /// The other floats that it has received. One may equal that of a long number in a state.
    short: Vec<f64>,
    /// The states that it has read. They are searched only if the call has a long number at all.
    states: Vec<Arc<Value>>,
    has_stored: bool,
}

/// Long numbers by the bits of their floats.
#[derive(Debug, Clone, Default)]
pub(super) struct Digits(BTreeMap<u64, LongNumber>);

#[derive(Debug, Clone)]
pub(super) struct LongNumber {
    pub(super) text: String,
    /// A different number that has the same float.
    pub(super) twin: Option<String>,
}

impl LongNumbers {
    /// Notes the numbers in a JSON text.
    pub(super) fn note(&mut self, json: &str) {
        let known = self.short.len();
        for (text, float) in floats(json) {
            if is_long(text, float) { self.received.add(text, float) } else { self.short.push(float) }
        }
        self.short[known..].iter().for_each(|float| self.received.add_short(*float));
    }

    /// Notes a state that the call has read.
    pub(super) fn note_state(&mut self, state: &Arc<Value>, has_long_number: bool) {
        self.states.push(Arc::clone(state));
        self.has_stored |= has_long_number;
    }

    /// All long numbers, each with any twin that the call has got in any way.
    pub(super) fn all(&self) -> Digits {
        let mut all = self.received.clone();
        if self.has_stored || !all.0.is_empty() {
            let mut short = self.short.clone();
            for state in &self.states {
                state_numbers::visit(state, &mut |float, digits| match digits {
                    Some(digits) => all.add(digits, float),
                    None => short.push(float),
                });
            }
            for float in short {
                all.add_short(float);
            }
        }
        all
    }

    /// The digits for what the call sends. A state never makes that fail: a number of it that has a twin is left out.
    fn for_output(&self) -> Digits {
        let mut digits = if self.has_stored { self.all() } else { Digits::default() };
        digits.0.retain(|_, number| number.twin.is_none());
        digits.0.extend(self.received.0.clone());
        digits
    }

    /// Writes a script's value as JSON, with the digits that the call has got.
    pub(super) fn write(&self, value: &Value) -> Result<Data, String> {
        let digits = self.for_output();
        if digits.0.is_empty() {
            return Ok(Data::of(value));
        }
        let mut json = Vec::new();
        value.serialize(&mut Serializer::with_formatter(&mut json, &digits)).map_err(|error| error.to_string())?;
        serde_json::from_slice(&json).map_err(|error| error.to_string())
    }

    /// Replaces each long number by a string of its digits, for a path, a header or a form.
    pub(super) fn quote(&self, value: &mut Value) -> Result<(), String> {
        self.for_output().replace(value, &mut |number| Ok(Some(number.digits()?.into())))
    }
}

impl Digits {
    fn add(&mut self, text: &str, float: f64) {
        let number = self.0.entry(float.to_bits()).or_insert_with(|| LongNumber { text: text.to_owned(), twin: None });
        number.note_twin(text);
    }

    fn add_short(&mut self, float: f64) {
        if let Some(number) = self.0.get_mut(&float.to_bits()) {
            number.note_twin(&format!("{float:?}"));
        }
    }

    /// Replaces each float of a long number by what `by` returns for that.
    pub(super) fn replace(
        &self,
        value: &mut Value,
        by: &mut impl FnMut(&LongNumber) -> Result<Option<Value>, String>,
    ) -> Result<(), String> {
        match value {
            _ if self.0.is_empty() => {}
            Value::Array(items) => items.iter_mut().try_for_each(|item| self.replace(item, by))?,
            Value::Object(fields) => fields.values_mut().try_for_each(|field| self.replace(field, by))?,
            _ => {
                let number = value.as_f64().filter(|_| value.is_f64()).and_then(|float| self.0.get(&float.to_bits()));
                if let Some(replacement) = number.map_or(Ok(None), by)? {
                    *value = replacement;
                }
            }
        }
        Ok(())
    }
}

impl LongNumber {
    fn note_twin(&mut self, other: &str) {
        if significant_digits(&self.text) != significant_digits(other) {
            self.twin = Some(other.to_owned());
        }
    }

    fn digits(&self) -> Result<&str, String> {
        let Self { text, twin } = self;
        twin.as_ref().map_or(Ok(text), |twin| {
            Err(format!("Lua cannot tell the numbers {text} and {twin} apart; have their sender write them as strings"))
        })
    }
}

impl Formatter for &Digits {
    fn write_f64<W: io::Write + ?Sized>(&mut self, writer: &mut W, float: f64) -> io::Result<()> {
        match self.0.get(&float.to_bits()) {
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
    fn a_twin_in_a_state_neither_fails_an_output_nor_lends_it_digits() {
        let state = Arc::new(state_numbers::from_json("[1.000000000000000001,2.000000000000000001]").unwrap());
        for (received, written) in [("1.0", "1.0"), ("1.000000000000000002", "1.000000000000000002")] {
            let mut numbers = noted(received);
            numbers.note_state(&state, true);
            let data = numbers.write(&vec![1.0, 2.0].into()).unwrap();
            assert_eq!(data.as_str(), format!("[{written},2.000000000000000001]"));
        }
    }
}
