//! JSON numbers that are compared as exact decimals, without conversion to floating point.

use std::cmp::Ordering;

/// A number of a JSON text, as it is written. Two are equal if they have the same value, however they are written:
/// `1.0E10` is `10000000000`. Every digit counts.
#[derive(Debug, Clone, Copy)]
pub struct Number<'a>(&'a str);

/// `0.DIGITS × 10^exponent`, without zeros at either end of the digits: one form for each number.
#[derive(Debug, PartialEq, Eq)]
struct Decimal {
    is_negative: bool,
    exponent: i128,
    digits: Vec<u8>,
}

impl<'a> Number<'a> {
    /// Parses a number: digits with at most one point, an optional sign before them, and an optional exponent after them.
    pub fn of(text: &'a str) -> Option<Self> {
        let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
        let exponent = exponent.strip_prefix(['-', '+']).unwrap_or(exponent);
        let is_valid = whole.len() + fraction.len() > 0
            && !exponent.is_empty()
            && [whole, fraction, exponent].into_iter().all(all_digits);
        is_valid.then_some(Self(text))
    }

    /// As it is written.
    pub fn as_str(&self) -> &'a str {
        self.0
    }

    fn as_decimal(&self) -> Decimal {
        let is_negative = self.0.starts_with('-');
        let unsigned = self.0.trim_start_matches(['-', '+']);
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let digits: Vec<u8> = whole.bytes().chain(fraction.bytes()).collect();
        let zeros = digits.iter().take_while(|digit| **digit == b'0').count();
        let Some(last) = digits.iter().rposition(|digit| *digit != b'0') else {
            return Decimal { is_negative: false, exponent: 0, digits: Vec::new() };
        };
        // An exponent that overflows `i128` is beyond any real number in data, and saturates.
        let written: i128 = exponent.parse().unwrap_or(if exponent.starts_with('-') { i128::MIN } else { i128::MAX });
        let exponent = written.saturating_add(whole.len() as i128 - zeros as i128);
        Decimal { is_negative, exponent, digits: digits[zeros..=last].to_vec() }
    }
}

impl Ord for Decimal {
    fn cmp(&self, other: &Self) -> Ordering {
        let sign = |decimal: &Self| match (decimal.digits.is_empty(), decimal.is_negative) {
            (true, _) => 0,
            (false, true) => -1,
            (false, false) => 1,
        };
        let magnitudes = || (self.exponent, &self.digits).cmp(&(other.exponent, &other.digits));
        sign(self).cmp(&sign(other)).then_with(|| match sign(self) {
            0 => Ordering::Equal,
            1 => magnitudes(),
            _ => magnitudes().reverse(),
        })
    }
}

impl PartialOrd for Decimal {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Number<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Number<'_> {}

impl PartialOrd for Number<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Number<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        if self.0 == other.0 { Ordering::Equal } else { self.as_decimal().cmp(&other.as_decimal()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn number(text: &str) -> Number<'_> {
        Number::of(text).unwrap_or_else(|| panic!("{text} is one"))
    }

    #[test]
    fn numbers_are_in_the_order_of_their_values_to_the_last_digit() {
        let rising = [
            "-1e400",
            "-10.5",
            "-10",
            "-0.001",
            "0",
            "1e-400",
            "0.1",
            "0.10000000000000000000001",
            "0.2",
            "1",
            "9.99",
            "10",
            "9007199254740992",
            "9007199254740993",
            "12345678901234567890123",
            "12345678901234567890124",
            "1e400",
        ];
        for (index, one) in rising.iter().enumerate() {
            for (other_index, other) in rising.iter().enumerate() {
                assert_eq!(number(one).cmp(&number(other)), index.cmp(&other_index), "{one} and {other}");
            }
        }
    }

    #[test]
    fn a_number_is_the_same_however_it_is_written() {
        for (one, other) in [
            ("1.0E10", "10000000000"),
            ("1", "1.0"),
            ("100", "1e2"),
            ("0.010", "1E-2"),
            ("-0", "0.0e7"),
            ("12.5", "125e-1"),
        ] {
            assert_eq!(number(one), number(other), "{one} and {other}");
        }
    }

    #[test]
    fn what_is_no_number_is_told_apart() {
        for wrong in ["", "-", ".", "1e", "1.2.3", "0x10", "inf", "NaN", "--1", "1e1.5", "1 "] {
            assert!(Number::of(wrong).is_none(), "{wrong}");
        }
        assert!(Number::of(".5").is_some() && Number::of("5.").is_some() && Number::of("+5").is_some());
    }
}
