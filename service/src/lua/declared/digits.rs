//! Handles integers that Lua cannot hold exactly. Used as ids, two of them would become the same id.

use serde_json::Value;

use crate::lua::long_numbers::number_tokens;

/// Lua writes a float with fewer digits than this.
const DIGITS_MIN: usize = 15;
/// The smallest number with `DIGITS_MIN` digits.
const LARGE: f64 = 1e14;

/// Whether the parsed data may have contained such an integer.
pub(super) fn has_large_number(data: &Value) -> bool {
    match data {
        Value::Number(number) => !number.is_i64() && number.as_f64().is_none_or(|float| float.abs() >= LARGE),
        Value::Array(items) => items.iter().any(has_large_number),
        Value::Object(fields) => fields.values().any(has_large_number),
        _ => false,
    }
}

/// Parses JSON with each such integer as a string of its digits. `None` if there is no such integer.
pub(super) fn with_large_numbers_as_texts(json: &str) -> Option<Value> {
    // `quoted` is the JSON up to the offset `copied`, with quotation marks added.
    let (mut quoted, mut copied) = (String::new(), 0);
    for (at, token) in number_tokens(json) {
        if let Some(digits) = inexact_digits(token) {
            quoted.extend([&json[copied..at], "\"", digits, "\""]);
            copied = at + token.len();
        }
    }
    if copied == 0 { None } else { serde_json::from_str(&(quoted + &json[copied..])).ok() }
}

/// Returns the digits of the number that was read as this float. `quoted` is the data with its large numbers as strings.
pub(super) fn digits_of_float<'a>(float: &str, data: &Value, quoted: &'a Value) -> Option<&'a str> {
    let below = |(data, quoted)| digits_of_float(float, data, quoted);
    match (data, quoted) {
        (Value::Number(number), Value::String(digits)) => (number.as_f64()?.to_string() == float).then_some(digits),
        (Value::Array(items), Value::Array(quoted)) => items.iter().zip(quoted).find_map(below),
        (Value::Object(fields), Value::Object(quoted)) => fields.values().zip(quoted.values()).find_map(below),
        _ => None,
    }
}

/// Returns a JSON token without `.0`, if it is a large whole number that Lua would read as a float.
fn inexact_digits(token: &str) -> Option<&str> {
    let whole = token.strip_suffix(".0").unwrap_or(token);
    let digits = whole.strip_prefix('-').unwrap_or(whole);
    let is_large = digits.len() >= DIGITS_MIN && digits.bytes().all(|byte| byte.is_ascii_digit());
    (is_large && token.parse::<i64>().is_err()).then_some(whole)
}
