//! Gives the JSON values of a history a canonical form, so that equal values are equal strings. No digit of a number is lost.

use std::{collections::BTreeMap, fmt};

use serde_json::{Value, value::RawValue};

/// Values that are nested deeper than this stay as the client wrote them.
const DEPTH_MAX: usize = 64;

/// A number that needs more zeros than this is written with an exponent.
const ZEROS_MAX: i64 = 40;

/// JSON without spaces, with sorted members, and with `1` for `1.0` and `10e-1`.
pub(super) fn canonical(json: &RawValue) -> String {
    normalise(json.get(), 0)
}

/// Returns the items of a JSON list, or `None` if it is not a list.
pub(super) fn list(json: &str) -> Option<Vec<&str>> {
    Some(serde_json::from_str::<Vec<&RawValue>>(json).ok()?.into_iter().map(RawValue::get).collect())
}

/// Returns the sorted members of a JSON object, or `None` if it is not an object.
pub(super) fn members(json: &str) -> Option<Vec<(String, &str)>> {
    let members: BTreeMap<String, &RawValue> = serde_json::from_str(json).ok()?;
    Some(members.into_iter().map(|(name, value)| (name, value.get())).collect())
}

fn normalise(json: &str, depth: usize) -> String {
    let inner = |json| normalise(json, depth + 1);
    let member = |(name, json): (String, _)| format!("{}:{}", Value::from(name), inner(json));
    let spelled = match json.bytes().next() {
        _ if depth > DEPTH_MAX => None,
        Some(b'[') => list(json).map(|all| format!("[{}]", all.into_iter().map(inner).collect::<Vec<_>>().join(","))),
        Some(b'{') => {
            members(json).map(|all| format!("{{{}}}", all.into_iter().map(member).collect::<Vec<_>>().join(",")))
        }
        Some(b'"') => serde_json::from_str::<Value>(json).ok().map(|text| text.to_string()),
        _ => Decimal::parse(json).map(|number| number.shortened().unwrap_or(number).to_string()),
    };
    spelled.unwrap_or_else(|| json.to_owned())
}

/// A number: its digits times ten to the power of its exponent.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Decimal {
    pub(super) is_negative: bool,
    /// The digits without leading and trailing zeros. For the number zero, this is empty.
    pub(super) digits: String,
    pub(super) exponent: i64,
}

impl Decimal {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all = [whole, fraction].concat();
        if all.is_empty() || !all.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let exponent = i64::from(exponent.parse::<i32>().ok()?) + length(whole) - length(all.trim_end_matches('0'));
        Some(match all.trim_matches('0') {
            "" => Self::default(),
            digits => Self { is_negative: text.starts_with('-'), digits: digits.to_owned(), exponent },
        })
    }

    /// Returns `0.1` for `0.10000000000000001`, which is how `%.17g` prints that double. Returns `None` for other numbers.
    fn shortened(&self) -> Option<Self> {
        if self.exponent >= 0 {
            return None;
        }
        let double: f64 = self.to_string().parse().ok()?;
        let with_17_digits = Self::parse(&format!("{double:.16e}"))?;
        if with_17_digits == *self { Self::parse(&format!("{double:e}")) } else { None }
    }
}

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (sign, digits, exponent) = (if self.is_negative { "-" } else { "" }, &self.digits, self.exponent);
        let zeros = |count: i64| "0".repeat(count.unsigned_abs() as usize);
        // `point` is the number of digits before the decimal point. If it is negative, that many zeros follow the point.
        match length(digits) + exponent {
            _ if digits.is_empty() => f.write_str("0"),
            point if exponent > ZEROS_MAX || point < -ZEROS_MAX => write!(f, "{sign}{digits}e{exponent}"),
            _ if exponent >= 0 => write!(f, "{sign}{digits}{}", zeros(exponent)),
            point @ ..=0 => write!(f, "{sign}0.{}{digits}", zeros(point)),
            point => {
                let (whole, fraction) = digits.split_at(point.unsigned_abs() as usize);
                write!(f, "{sign}{whole}.{fraction}")
            }
        }
    }
}

fn length(text: &str) -> i64 {
    i64::try_from(text.len()).expect("no text is longer than `isize::MAX`")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_numbers_have_one_spelling_and_large_ones_stay_apart() {
        for (json, expected) in [
            ("[1.0, 10e-1, 1E2, -0.0, -12.50, 5e-3]", "[1,1,100,0,-12.5,0.005]"),
            (r#"{"b": [2.0, null, true], "a": "\u0031.0"}"#, r#"{"a":"1.0","b":[2,null,true]}"#),
            ("1267650600228229401496703205377.0", "1267650600228229401496703205377"),
            ("[0.10000000000000001, 0.10000000000000000001]", "[0.1,0.10000000000000000001]"),
            ("[10e999999, 1e-99, 1e99999999999]", "[1e1000000,1e-99,1e99999999999]"),
        ] {
            assert_eq!(normalise(json, 0), expected);
        }
    }
}
