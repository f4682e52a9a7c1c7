//! Money as people type it: `12.50`, `12,50`, `1,250.00`, `1 250,00`, `£1'250`, `12.50 GBP`.
//!
//! Ambiguous amounts are refused with the reason. The page's script uses the same rules, so that it can show the amount
//! before it is sent; `tests/amounts.json` tests both.

use dacapo_bank::money::Pence;

use crate::{outcome::pounds, typed};

/// The currency's sign and its code.
const POUNDS: [&str; 2] = ["£", "GBP"];
/// A number with more digits before the point is too large.
const DIGITS_MAX: usize = 14;

/// Parses an amount of at least a penny. The error is a sentence for people.
pub(crate) fn amount(typed: &str) -> Result<Pence, String> {
    let text = typed::word(typed);
    if text.is_empty() {
        return Err("Write an amount, such as 12.50.".to_owned());
    }
    // Spaces may group thousands, but text from two cells of a spreadsheet is two numbers.
    if typed.split(['\t', '\r', '\n']).filter(|cell| !typed::word(cell).is_empty()).count() > 1 {
        return Err(format!("“{text}” is from several cells or lines. Write one amount, such as 12.50."));
    }
    let (whole, pence) = match parse_digits(&without_currency(&text).replace(['’', '‘'], "'")) {
        Digits::Amount { whole, pence } => (whole, pence),
        Digits::Ambiguous { before, after } => {
            let cut = &after[..2];
            return Err(format!("“{text}” has two meanings. Write {before},{after}.00 or {before}.{cut}."));
        }
        Digits::None => return Err(format!("“{text}” is not an amount in pounds. Write it like 12.50.")),
    };
    let pence = whole.checked_mul(100).and_then(|whole| Pence::new(whole + pence).ok());
    match pence {
        None => Err(format!("The amount is too large. Enter at most {}.", pounds(Pence::MAX))),
        Some(Pence::ZERO) => Err("The amount must be at least £0.01.".to_owned()),
        Some(pence) => Ok(pence),
    }
}

/// Strips one currency sign or code from before or after the number.
fn without_currency(text: &str) -> &str {
    for mark in POUNDS {
        if text.get(..mark.len()).is_some_and(|start| start.eq_ignore_ascii_case(mark)) {
            return text[mark.len()..].trim_start();
        }
    }
    for mark in POUNDS {
        let number = text.len().saturating_sub(mark.len());
        if text.get(number..).is_some_and(|end| end.eq_ignore_ascii_case(mark)) {
            return text[..number].trim_end();
        }
    }
    text
}

/// The meaning of a number's digits.
#[derive(Debug, PartialEq, Eq)]
enum Digits {
    /// Pounds and pence.
    Amount { whole: u64, pence: u64 },
    /// A point and three digits: thousands in some countries, a fraction in others.
    Ambiguous { before: String, after: String },
    /// It is not a number, or has more than two decimal places.
    None,
}

fn parse_digits(number: &str) -> Digits {
    let all_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    // A point or a comma with at most two digits after it separates pounds and pence.
    let point_at = number.rfind(['.', ',']).filter(|at| number.len() - at <= 3 && all_digits(&number[at + 1..]));
    let (whole, point, places) = match point_at {
        Some(at) => (&number[..at], number[at..].chars().next(), &number[at + 1..]),
        None => (number, None, ""),
    };
    if whole.len() + places.len() == 0 {
        return Digits::None;
    }
    // Anything else between digits groups thousands, all of them in the same way.
    let plain = match whole.chars().find(|letter| !letter.is_ascii_digit()) {
        None => whole.to_owned(),
        Some(separator) => {
            let mut groups = whole.split(separator);
            let first = groups.next().unwrap_or_default();
            let is_first_valid = matches!(first.len(), 1..=3) && all_digits(first) && !first.starts_with('0');
            let are_others_valid = groups.clone().all(|group| group.len() == 3 && all_digits(group));
            let is_separator_valid = matches!(separator, ',' | '.' | ' ' | '\'') && Some(separator) != point;
            if !(is_first_valid && are_others_valid && is_separator_valid) {
                return Digits::None;
            }
            // Such as `1.250`.
            if separator == '.' && places.is_empty() && groups.clone().count() == 1 {
                return Digits::Ambiguous { before: first.to_owned(), after: groups.collect() };
            }
            whole.replace(separator, "")
        }
    };
    let plain = plain.trim_start_matches('0');
    // The caller refuses `u64::MAX` as too large.
    let whole = if plain.len() > DIGITS_MAX { u64::MAX } else { plain.parse().unwrap_or_default() };
    // Pad the decimal places on the right: `.5` is 50 pence.
    Digits::Amount { whole, pence: format!("{places:0<2}").parse().unwrap_or_default() }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn what_people_type_is_read_as_the_table_says() {
        let table: Vec<Value> = serde_json::from_str(include_str!("../tests/amounts.json")).unwrap();
        assert!(table.len() > 50, "the table is there");
        for row in &table {
            let read = match amount(row["typed"].as_str().unwrap()) {
                Ok(pence) => Value::from(pence.get()),
                Err(sentence) => Value::from(sentence),
            };
            assert_eq!(read, row["read"], "{}", row["typed"]);
        }
    }
}
