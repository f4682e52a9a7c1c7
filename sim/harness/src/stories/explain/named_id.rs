//! Guesses the id in a message that names no key. The guess guides the story and shrinking's first tries, but never a verdict.
//!
//! * A word is an id if it ends a key, as `pay_7f` ends `payment-pay_7f`. A word with a digit may also be a string in event data.
//! * A number may be an amount, so it counts only after its kind: `order 3` and `/orders/3` name `order-3`.
//! * An id in a path comes first, since that request has shown the violation. Otherwise a message begins with its subject.

use dacapo_core::Event;

use super::{Past, steps::words, subject::is_fact};

/// A shorter word without a digit, such as `a` or `is`, is taken for prose.
const LETTERS_MIN: usize = 3;

/// Returns the id, and its events in the order of the log. There is at least one.
pub(super) fn find<'a>(past: &Past<'a>) -> Option<(String, Vec<&'a Event>)> {
    let message = &past.violation.message;
    let all: Vec<&str> = words(message).collect();
    let mut indices: Vec<usize> = (0..all.len()).collect();
    indices.sort_by_key(|index| !message.contains(&format!("/{}", all[*index])));
    for index in indices {
        let (word, before) = (all[index], all[..index].last().copied().unwrap_or_default());
        let facts = past.writes.log.values().copied().filter(|event| is_fact(event));
        let events: Vec<&Event> = facts.filter(|event| is_named_by(event, word, before)).collect();
        if !events.is_empty() {
            return Some((word.to_owned(), events));
        }
    }
    None
}

fn is_named_by(event: &Event, word: &str, word_before: &str) -> bool {
    let kind = kind_in(event.key.as_str(), word);
    if word.bytes().all(|byte| byte.is_ascii_digit()) {
        return kind
            .is_some_and(|kind| kind.eq_ignore_ascii_case(word_before) || word_before.strip_suffix('s') == Some(kind));
    }
    if word.contains(char::is_numeric) {
        return kind.is_some() || event.data.as_str().contains(&format!("\"{word}\""));
    }
    kind.is_some() && word.len() >= LETTERS_MIN
}

/// The kind in a key that ends with this id: `order` for the key `order-3` and the id `3`.
fn kind_in<'k>(key: &'k str, id: &str) -> Option<&'k str> {
    key.strip_suffix(id)?.strip_suffix(|separator: char| !separator.is_alphanumeric())
}
