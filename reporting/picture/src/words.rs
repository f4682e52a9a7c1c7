//! Formats numbers, times and names for people.

use dacapo_core::WallTime;

use crate::calendar;

/// `1,234,567`.
pub fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::with_capacity(digits.len() + digits.len() / 3);
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// `1 event`, `2 events`.
pub fn count(number: u64, one: &str, many: &str) -> String {
    format!("{} {}", grouped(number), if number == 1 { one } else { many })
}

/// `340 µs`, `12.4 ms`, `3.21 s`, `4 min 5 s`, `2 h 3 min`.
pub fn span(us: u64) -> String {
    match us {
        0..1_000 => format!("{us} µs"),
        1_000..10_000 => format!("{}.{} ms", us / 1_000, us / 100 % 10),
        10_000..1_000_000 => format!("{} ms", us / 1_000),
        1_000_000..60_000_000 => format!("{}.{:02} s", us / 1_000_000, us / 10_000 % 100),
        60_000_000..3_600_000_000 => format!("{} min {} s", us / 60_000_000, us / 1_000_000 % 60),
        _ => format!("{} h {} min", us / 3_600_000_000, us / 60_000_000 % 60),
    }
}

/// Formats a duration like `span`, but in days and hours from 48 hours on.
pub fn lasting(us: u64) -> String {
    match us / 3_600_000_000 {
        0..48 => span(us),
        hours => format!("{} d {} h", grouped(hours / 24), hours % 24),
    }
}

/// A span with its sign: `+12 ms`, `−3 ms` where a clock was set back.
pub fn signed(us: i64) -> String {
    format!("{}{}", if us < 0 { "−" } else { "+" }, span(us.unsigned_abs()))
}

/// Splits a time into its date and its time of day: `2026-11-21` and `08:15:30.250`.
pub fn day_and_clock(time: WallTime) -> (String, String) {
    let text = calendar::show(time);
    match text.trim_end_matches('Z').split_once('T') {
        Some((day, clock)) => (day.to_owned(), clock.to_owned()),
        None => (text, String::new()),
    }
}

/// Cuts `text` to at most `chars_max` characters, the last being `…` if there were more.
pub fn clipped(text: &str, chars_max: usize) -> String {
    match text.char_indices().nth(chars_max) {
        None => text.to_owned(),
        Some(_) => text.chars().take(chars_max.saturating_sub(1)).chain(['…']).collect(),
    }
}

/// Shortens a long name to its beginning and its end, which is where similar names differ.
pub fn shortened(text: &str, chars_max: usize) -> String {
    let all = text.chars().count();
    if all <= chars_max {
        return text.to_owned();
    }
    let tail = chars_max / 2;
    text.chars().take(chars_max - tail - 1).chain(['…']).chain(text.chars().skip(all - tail)).collect()
}

/// Whether the sentence of a property says more than its name. An invariant in Lua has no sentence of its own.
pub fn says_more(sentence: &str, property: &str) -> bool {
    !sentence.contains(&format!("invariant {property}")) && !sentence.starts_with(&format!("{property} holds"))
}

/// Joins the first few items with commas, and says how many more there are.
pub fn list_some(items: impl ExactSizeIterator<Item = String>) -> String {
    const SHOWN_MAX: usize = 8;
    let more = items.len().saturating_sub(SHOWN_MAX);
    let shown = items.take(SHOWN_MAX).collect::<Vec<_>>().join(", ");
    if more == 0 { shown } else { format!("{shown} and {more} more") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_are_written_for_people() {
        assert_eq!([0, 12, 123, 1_234, 1_234_567].map(grouped), ["0", "12", "123", "1,234", "1,234,567"]);
        assert_eq!([1, 2].map(|number| count(number, "seed", "seeds")), ["1 seed", "2 seeds"]);
    }

    #[test]
    fn spans_have_a_unit_that_fits() {
        for (us, text) in [
            (0, "0 µs"),
            (999, "999 µs"),
            (1_250, "1.2 ms"),
            (12_400, "12 ms"),
            (3_214_000, "3.21 s"),
            (245_000_000, "4 min 5 s"),
            (7_380_000_000, "2 h 3 min"),
        ] {
            assert_eq!(span(us), text);
        }
        assert_eq!((signed(5_000), signed(-5_000)), ("+5.0 ms".to_owned(), "−5.0 ms".to_owned()));
    }

    #[test]
    fn long_texts_are_clipped_with_a_sign() {
        assert_eq!(clipped("abcdef", 6), "abcdef");
        assert_eq!(clipped("abcdefg", 6), "abcde…");
        assert_eq!(shortened("abcdefgh", 6), "ab…fgh");
        assert_eq!(shortened("abcdef", 6), "abcdef");
    }
}
