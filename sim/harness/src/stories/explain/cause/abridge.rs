//! Shortens a statement, a row or a body so that the deciding values stay. Times are dropped first, then other list items.

use std::collections::BTreeSet;

use dacapo_picture::{detail::values, words::shortened};

const GAP: &str = "…";

/// `deciding` are the columns and values that should stay.
pub(super) fn abridged(text: &str, deciding: &BTreeSet<&str>, chars_max: usize) -> String {
    if text.chars().count() <= chars_max {
        return text.to_owned();
    }
    let decides = |item: &str| values(item).any(|word| deciding.contains(word));
    let mut items: Vec<String> =
        text.split(", ").map(|item| if decides(item) { item.to_owned() } else { without_times(item) }).collect();
    // The first and the last item of a list also hold the words around it.
    let can_drop = |n: &usize| {
        let item = &items[*n];
        let is_inside = item.matches('(').count() == item.matches(')').count() && !item.contains([';', '{', '}']);
        is_inside && !decides(item) && !item.contains(") ") && !item.to_ascii_lowercase().contains(" where ")
    };
    let mut droppable: Vec<usize> = (1..items.len()).filter(can_drop).collect();
    // Items are dropped from the end of this list, so those that have lost a time already go first.
    droppable.sort_by_key(|n| items[*n].contains(GAP));
    while let Some(n) = droppable.pop().filter(|_| joined(&items).chars().count() > chars_max) {
        GAP.clone_into(&mut items[n]);
    }
    shortened(&joined(&items), chars_max)
}

/// Drops the file's folders from a step on a file that is too long. They say less than the content after them.
pub(super) fn without_folders(text: &str, path: &str, chars_max: usize) -> String {
    match path.rsplit_once('/') {
        Some((folders, name)) if folders.starts_with('/') && text.chars().count() > chars_max => {
            text.replacen(&format!(" {path}: "), &format!(" {GAP}/{name}: "), 1)
        }
        _ => text.to_owned(),
    }
}

/// Returns the text with `…` for each date that has a time of day.
pub(super) fn without_times(text: &str) -> String {
    const FORM: &[u8] = b"0000-00-00T00:00";
    let fits = |(byte, form): (&u8, &u8)| match form {
        b'0' => byte.is_ascii_digit(),
        b'T' => matches!(byte, b'T' | b' '),
        _ => byte == form,
    };
    let (mut kept, mut rest) = (String::new(), text);
    while let Some(at) = rest.as_bytes().windows(FORM.len()).position(|it| it.iter().zip(FORM).all(fits)) {
        kept.extend([&rest[..at], GAP]);
        rest = rest[at + FORM.len()..].trim_start_matches(|it: char| it.is_ascii_digit() || ":.+-Z".contains(it));
    }
    kept + rest
}

fn joined(items: &[String]) -> String {
    let mut items: Vec<&str> = items.iter().map(String::as_str).collect();
    items.dedup_by(|one, other| *one == GAP && *other == GAP);
    items.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_step_loses_the_folders_of_its_file() {
        let (text, path) = ("commits to /srv/shop/data/a.db: updates t row 1: n 1 → 2", "/srv/shop/data/a.db");
        assert_eq!(without_folders(text, path, 100), text);
        assert_eq!(without_folders(text, path, 50), "commits to …/a.db: updates t row 1: n 1 → 2");
    }

    #[test]
    fn the_deciding_value_outlasts_times_and_other_columns() {
        let text = "UPDATE t SET made = '2026-01-01 10:00:00.5+00', name = 'Änne', visits = 2, city = 'Leeds', \
                    seen = '2026-01-01T10:00:01Z', age = 7 WHERE id = 1";
        let within = |chars_max| abridged(text, &["visits"].into(), chars_max);
        assert_eq!(within(200), text);
        assert_eq!(
            within(95),
            "UPDATE t SET made = '…', name = 'Änne', visits = 2, city = 'Leeds', …, age = 7 WHERE id = 1"
        );
        assert_eq!(within(65), "UPDATE t SET made = '…', …, visits = 2, …, age = 7 WHERE id = 1");
    }
}
