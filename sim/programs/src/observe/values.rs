//! Converts the values of all databases to JSON, and compares rows as multisets.

use std::{collections::BTreeMap, fmt::Write as _};

use ring::digest::{SHA256, digest};
use serde_json::Value;

use crate::script::{Column, Table};

/// A longer text is replaced by its digest.
pub(crate) const TEXT_BYTES_MAX: usize = 65_536;

/// Longer binary data is replaced by its digest.
const BINARY_BYTES_MAX: usize = 32;

/// Converts a text. Many applications keep JSON in text columns, so an object or a list is parsed whatever the column's type.
pub(crate) fn text(text: &str) -> Value {
    if text.len() > TEXT_BYTES_MAX {
        return digest_of(text.as_bytes());
    }
    if text.starts_with(['{', '[']) { json(text) } else { text.into() }
}

pub(crate) fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|_| text.into())
}

pub(crate) fn binary(bytes: &[u8]) -> Value {
    match str::from_utf8(bytes) {
        Ok(readable) if !readable.contains(|it: char| it.is_control() && !it.is_whitespace()) => text(readable),
        _ if bytes.len() <= BINARY_BYTES_MAX => hex(bytes).into(),
        _ => digest_of(bytes),
    }
}

/// A decimal number stays a text if JSON would round it.
pub(crate) fn number(text: &str) -> Value {
    let has_fraction = text.contains('.') && !text.contains(['e', 'E']);
    let text = if has_fraction { text.trim_end_matches('0').trim_end_matches('.') } else { text };
    match (text.parse::<i64>(), text.parse::<f64>()) {
        (Ok(whole), _) => whole.into(),
        (_, Ok(near)) if near.to_string() == text => float(near),
        _ => text.into(),
    }
}

/// Converts a float. A whole number becomes an integer, so that `2.0` equals `2`.
pub(crate) fn float(number: f64) -> Value {
    if !number.is_finite() {
        number.to_string().into()
    } else if number.fract() == 0.0 && number.abs() < i64::MAX as f64 {
        (number as i64).into()
    } else {
        number.into()
    }
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    let mut text = String::new();
    for byte in bytes {
        let _ = write!(text, "{byte:02x}");
    }
    text
}

pub(crate) fn from_hex(text: &str) -> Vec<u8> {
    (0..text.len()).step_by(2).filter_map(|at| u8::from_str_radix(text.get(at..at + 2)?, 16).ok()).collect()
}

/// The big-endian number of `N` bytes at an offset.
pub(crate) fn big_endian<const N: usize>(bytes: &[u8], at: usize) -> Option<usize> {
    Some(bytes.get(at..)?.first_chunk::<N>()?.iter().fold(0, |number, byte| number << 8 | usize::from(*byte)))
}

fn digest_of(bytes: &[u8]) -> Value {
    format!("sha256:{}", hex(digest(&SHA256, bytes).as_ref())).into()
}

/// Converts a row from an earlier definition of its table to the present columns. A column that it lacks gets its default.
pub(crate) fn migrated(row: &[Value], earlier: &[Column], present: &[Column], defaults: &[Value]) -> Vec<Value> {
    let mut values = Vec::new();
    for (column, default) in present.iter().zip(defaults) {
        let index = earlier.iter().position(|it| it.name == column.name);
        values.push(index.and_then(|index| row.get(index)).unwrap_or(default).clone());
    }
    values
}

/// Drops the rows that were both removed and added, and the table if no others are left.
pub(crate) fn net_change(mut table: Table) -> Option<Table> {
    if !table.added.is_empty() && !table.removed.is_empty() {
        let key = |row: &[Value]| serde_json::to_string(row).unwrap_or_default();
        let mut removed: BTreeMap<String, Vec<Vec<Value>>> = BTreeMap::new();
        for row in table.removed {
            removed.entry(key(&row)).or_default().push(row);
        }
        table.added.retain(|row| removed.get_mut(&key(row)).and_then(Vec::pop).is_none());
        table.removed = removed.into_values().flatten().collect();
    }
    (!table.added.is_empty() || !table.removed.is_empty()).then_some(table)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn equal_numbers_are_equal_and_none_is_rounded() {
        let all = ["100", "100.00", "-0.50", "0.000", "12345678901234567890.01", "1.5e+20", "NaN"].map(number);
        assert_eq!(json!(all), json!([100, 100, -0.5, 0, "12345678901234567890.01", "1.5e+20", "NaN"]));
    }
}
