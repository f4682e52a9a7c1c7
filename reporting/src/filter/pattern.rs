//! The values of a filter: texts in which `*` stands for any text, unless it is escaped.

use icu_normalizer::ComposingNormalizerBorrowed;

/// A text with wildcards.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pattern {
    /// The literal texts between the wildcards. There is at least one.
    pub(super) pieces: Vec<String>,
}

impl Pattern {
    /// The pattern that matches only this text.
    pub(crate) fn exact(text: &str) -> Self {
        Self { pieces: vec![text.to_owned()] }
    }

    /// Its text, if it has no wildcard.
    pub(super) fn literal(&self) -> Option<&str> {
        if let [text] = &self.pieces[..] { Some(text) } else { None }
    }

    /// Whether it matches the whole text.
    pub(super) fn matches(&self, text: &str) -> bool {
        let [first, middle @ .., last] = &self.pieces[..] else { return self.literal() == Some(text) };
        let between = text.strip_prefix(first.as_str()).and_then(|rest| rest.strip_suffix(last.as_str()));
        between.is_some_and(|between| has_in_order(between, middle))
    }

    /// Whether it matches a part of a text that comes from [`caseless`].
    pub(super) fn occurs_in(&self, text: &str) -> bool {
        has_in_order(text, self.pieces.iter().map(|piece| caseless(piece)))
    }
}

fn has_in_order(text: &str, pieces: impl IntoIterator<Item = impl AsRef<str>>) -> bool {
    pieces.into_iter().try_fold(text, |rest, piece| Some(rest.split_once(piece.as_ref())?.1)).is_some()
}

/// Returns one form for all ways to write a text in capitals or not, and with composed accents or not.
pub(super) fn caseless(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_uppercase();
    }
    // Only capitals unite `ς` with `σ`, and `ß` with `ss`. The small form of the Turkish `İ` has a separate dot.
    let capitals = text.to_lowercase().replace("i\u{307}", "i").to_uppercase();
    ComposingNormalizerBorrowed::new_nfc().normalize(&capitals).into_owned()
}
