//! Parses numbers as releases up to 0.6.0 did: with one multiplication or division, which may get the last bit wrong.
//!
//! The log stores a digest of each request, which for a body with a secret is computed from parsed JSON. If that changed, a retry
//! would be refused as a different request. So that digest still parses numbers in the old way. Nothing else may use this.

use serde_json::Value;

/// The largest power of ten that a float holds.
const EXPONENT_MAX: u32 = 308;

/// Parses a valid JSON text. Returns `None` if those releases could not parse it.
pub(super) fn parse(json: &str) -> Option<Value> {
    // Each number that is not whole is replaced by the text of its old value. Strings are copied, so that their digits are skipped.
    let (mut rewritten, mut rest) = (String::new(), json);
    while let Some(start) = rest.find(|letter| matches!(letter, '"' | '-' | '0'..='9')) {
        rewritten.push_str(&rest[..start]);
        let token = first_token(&rest[start..]);
        let is_whole = token.trim_start_matches('-').parse::<u64>().is_ok();
        if token.starts_with('"') || is_whole {
            rewritten.push_str(token);
        } else {
            rewritten.push_str(&serde_json::Number::from_f64(parse_float(token)?)?.to_string());
        }
        rest = &rest[start + token.len()..];
    }
    serde_json::from_str(&(rewritten + rest)).ok()
}

/// The string or the number that a text begins with.
fn first_token(text: &str) -> &str {
    if !text.starts_with('"') {
        return text.split([',', ']', '}', ' ', '\t', '\r', '\n']).next().unwrap_or(text);
    }
    let mut is_escaped = false;
    for (at, byte) in text.bytes().enumerate().skip(1) {
        if byte == b'"' && !is_escaped {
            return &text[..=at];
        }
        is_escaped = byte == b'\\' && !is_escaped;
    }
    text
}

/// Computes `digits` × 10^`exponent`, where `digits` are as many of the leading digits as fit in 64 bits.
fn parse_float(number: &str) -> Option<f64> {
    let unsigned = number.trim_start_matches('-');
    let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let mut digits = 0;
    let dropped = whole.len() - append(&mut digits, whole);
    let places = append(&mut digits, fraction);
    let mut exponent = i64::from(exponent.parse::<i32>().ok()?) + dropped as i64 - places as i64;

    let power = |exponent: u64| format!("1e{exponent}").parse::<f64>().ok();
    let mut float = digits as f64;
    while exponent < -i64::from(EXPONENT_MAX) && float > 0.0 {
        float /= power(EXPONENT_MAX.into())?;
        exponent += i64::from(EXPONENT_MAX);
    }
    if float > 0.0 {
        let power = power(exponent.unsigned_abs())?;
        float = if exponent < 0 { float / power } else { float * power };
    }
    Some(if number.starts_with('-') { -float } else { float })
}

/// Appends decimal digits to `number` for as long as it fits in 64 bits. Returns how many were appended.
fn append(number: &mut u64, digits: &str) -> usize {
    for (count, digit) in digits.bytes().enumerate() {
        match number.checked_mul(10).and_then(|tens| tens.checked_add(u64::from(digit - b'0'))) {
            Some(longer) => *number = longer,
            None => return count,
        }
    }
    digits.len()
}
