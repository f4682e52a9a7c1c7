//! Fixed-point amounts of money, whose sums are exact.

use std::fmt;

use super::value::Decimal;

/// The number of decimal places that are kept.
const PLACES: usize = 30;
const ONE: i128 = 10_i128.pow(PLACES as u32);

/// A floating-point number that shows a rounding error is printed with at least this many digits.
const ROUNDED_DIGITS_MIN: usize = 14;

/// A whole number plus a fraction in units of 1 / `ONE`. The fraction is never negative.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Amount {
    whole: i128,
    fraction: i128,
}

impl Amount {
    /// Converts a decimal. Returns `None` if it has more than 38 digits before the point.
    pub(super) fn from_decimal(number: &Decimal) -> Option<Self> {
        let mut amount = Self::default();
        for (power, digit) in (number.exponent..).zip(number.digits.bytes().rev()) {
            // Each digit stands for `digit * 10^power`. One that lies beyond `PLACES` decimal places is dropped.
            let (part, power) = match power {
                38.. => return None,
                0.. => (&mut amount.whole, Some(power.unsigned_abs())),
                _ => (&mut amount.fraction, (PLACES as u64).checked_sub(power.unsigned_abs())),
            };
            *part += power.map_or(0, |power| i128::from(digit - b'0') * 10_i128.pow(power as u32));
        }
        Some(if number.is_negative { amount.negated() } else { amount })
    }

    /// Whether the number looks like the result of floating-point arithmetic, such as `0.30000000000000004`.
    pub(super) fn seems_rounded(number: &Decimal) -> bool {
        number.exponent < 0 && number.digits.len() >= ROUNDED_DIGITS_MIN
    }

    /// The error that floating-point arithmetic may cause in this total: 10^-12 of it, and at most a thousandth of a unit.
    pub(super) fn tolerance(self) -> Self {
        Self { whole: 0, fraction: self.whole.clamp(1, 1_000_000_000) * (ONE / 1_000_000_000_000) }
    }

    pub(super) fn checked_add(self, other: Self) -> Option<Self> {
        let fraction = self.fraction + other.fraction;
        Some(Self {
            whole: self.whole.checked_add(other.whole)?.checked_add(fraction / ONE)?,
            fraction: fraction % ONE,
        })
    }

    fn negated(self) -> Self {
        Self {
            whole: self.whole.saturating_neg() - i128::from(self.fraction > 0),
            fraction: (ONE - self.fraction) % ONE,
        }
    }
}

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (sign, Self { whole, fraction }) = if self.whole < 0 { ("-", self.negated()) } else { ("", *self) };
        f.write_str(format!("{sign}{whole}.{fraction:0PLACES$}").trim_end_matches('0').trim_end_matches('.'))
    }
}
