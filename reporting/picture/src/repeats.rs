//! Finds stretches of a sequence that repeat, such as the rounds of a timer that renews itself.
//!
//! The first and the last round of a stretch stay visible. The time taken is linear in the length of the sequence.

use std::ops::Range;

/// A round has at most this many items.
const PERIOD_MAX: usize = 24;
/// A stretch with fewer rounds is easier to read in full than collapsed.
const ROUNDS_MIN: usize = 6;

/// Returns the range of each repeating stretch without its first and last round, in order.
pub fn middles<T: PartialEq>(items: &[T]) -> Vec<Range<usize>> {
    let mut found = Vec::new();
    let mut start = 0;
    while start < items.len() {
        match repeat_at_start(&items[start..]) {
            Some((period, rounds)) => {
                found.push(start + period..start + period * (rounds - 1));
                start += period * rounds;
            }
            None => start += 1,
        }
    }
    found
}

/// If `items` begins with a repeating stretch, returns the length of a round and the number of rounds.
fn repeat_at_start<T: PartialEq>(items: &[T]) -> Option<(usize, usize)> {
    for period in 1..=PERIOD_MAX.min(items.len() / ROUNDS_MIN) {
        let equal = items.iter().zip(&items[period..]).take_while(|(one, other)| one == other).count();
        let rounds = 1 + equal / period;
        if rounds >= ROUNDS_MIN {
            return Some((period, rounds));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_odd_item_stays_visible_between_two_folds() {
        let text = format!("s{}x{}", "ab".repeat(10), "c".repeat(6));
        assert_eq!(middles(text.as_bytes()), [3..19, 23..27]);
        assert!(middles(b"ababababab").is_empty());
    }
}
