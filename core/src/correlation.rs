//! Correlations as integers, which is how scripts and clients of the old platform know them.

use crate::{digest::digest_of, names::CorrelationId};

impl CorrelationId {
    /// The correlation that an integer names: its decimal digits.
    pub fn of_number(number: u32) -> Self {
        Self::of(number.to_string())
    }

    /// Returns this correlation as an integer. One that was made by [`of_number`](Self::of_number) gives that number back.
    /// Any other gives a hash, which is the same in every process and version. Two ids may have the same hash.
    pub fn number(&self) -> u32 {
        let text = self.as_str();
        // `007` and `+7` are different ids from `7`, so they are hashed.
        let is_plain = text == "0" || !text.starts_with(['0', '+']);
        text.parse().ok().filter(|_| is_plain).unwrap_or_else(|| (digest_of(0, text) >> 32) as u32)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_goes_there_and_back() {
        for number in [0, 1, 10, 1 << 31, u32::MAX] {
            assert_eq!(CorrelationId::of_number(number).number(), number);
        }
    }

    #[test]
    fn other_ids_are_not_taken_for_the_number_that_they_resemble() {
        for id in ["007", "+7", "7.0", "4294967303"] {
            assert_ne!(CorrelationId::of(id).number(), 7, "{id}");
        }
    }
}
