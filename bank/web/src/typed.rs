//! Normalizing text that people type or paste.
//!
//! The same letter can be encoded in several ways (`é` as one character, or as `e` and an accent), there are twenty
//! kinds of spaces, and copied text may contain invisible characters. None of this may decide whether a name or
//! password is correct.

use std::borrow::Cow;

use icu_normalizer::ComposingNormalizerBorrowed;

/// Normalises a free text: composed letters (NFC), on one line, trimmed. The rest stays as it was typed, except that control
/// characters and overrides of the text's direction become spaces.
pub(crate) fn text(typed: &str) -> String {
    let plain = |letter: char| if letter.is_control() || is_bidi_override(letter) { ' ' } else { letter };
    to_nfc(typed).chars().map(plain).collect::<String>().trim_matches(is_trimmed).to_owned()
}

/// Normalises a name or an amount: composed letters, no invisible characters, and single plain spaces.
pub(crate) fn word(typed: &str) -> String {
    let visible: String = to_nfc(typed).chars().filter(|letter| !is_invisible(*letter)).collect();
    visible.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Normalises the id of an account. Autocorrection turns hyphens into dashes, so they are turned back.
pub(crate) fn account(typed: &str) -> String {
    word(typed).replace(is_dash, "-")
}

/// Normalises a password: composed letters and plain spaces. It is trimmed, since phone keyboards and copying add spaces.
pub(crate) fn password(typed: &str) -> String {
    let plain = |letter: char| if letter.is_whitespace() { ' ' } else { letter };
    to_nfc(typed).chars().map(plain).collect::<String>().trim().to_owned()
}

fn to_nfc(typed: &str) -> Cow<'_, str> {
    ComposingNormalizerBorrowed::new_nfc().normalize(typed)
}

fn is_trimmed(letter: char) -> bool {
    letter.is_whitespace() || is_invisible(letter)
}

/// Direction marks, zero-width spaces and joiners, soft hyphens, and byte-order marks.
fn is_invisible(letter: char) -> bool {
    matches!(letter, '\u{ad}' | '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}')
        || matches!(letter, '\u{2060}'..='\u{2069}' | '\u{feff}')
}

/// The characters that force the following letters into another direction.
fn is_bidi_override(letter: char) -> bool {
    matches!(letter, '\u{202d}' | '\u{202e}')
}

fn is_dash(letter: char) -> bool {
    matches!(letter, '\u{2010}'..='\u{2015}' | '\u{2212}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_letter_is_the_same_however_it_was_typed() {
        assert_eq!(text(" Cafe\u{301} \u{feff}"), "Caf\u{e9}");
        assert_eq!(password("cafe\u{301} au\u{a0}lait "), password("caf\u{e9} au lait"));
    }

    #[test]
    fn what_nobody_sees_is_no_part_of_a_word() {
        assert_eq!(word("\u{200e}ada\u{2069}\u{a0} x"), "ada x");
        assert_eq!(account("bob\u{2013}every\u{ad}day\u{200b}"), "bob-everyday");
        // A family is one picture because of the joints in it.
        assert_eq!(text("\u{1f468}\u{200d}\u{1f469}"), "\u{1f468}\u{200d}\u{1f469}");
        assert_eq!(text("rent\nfor\u{202e}May\0"), "rent for May");
    }
}
