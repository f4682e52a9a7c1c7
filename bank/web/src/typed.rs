//! Normalizing text that people type or paste.
//!
//! The same letter can be encoded in several ways (`é` as one character, or as `e` and an accent), there are twenty
//! kinds of spaces, and copied text may contain invisible characters. None of this may decide whether a name or
//! password is correct.

use std::borrow::Cow;

use icu_normalizer::ComposingNormalizerBorrowed;

/// A text for people, on one line: composed letters, nothing around it. What is in it stays as it was typed, except for
/// what would break the line, or turn round the letters that follow.
pub(crate) fn text(typed: &str) -> String {
    let plain = |letter: char| if letter.is_control() || is_turn(letter) { ' ' } else { letter };
    composed(typed).chars().map(plain).collect::<String>().trim_matches(is_around).to_owned()
}

/// A text for the machine (a name, an amount): also without what nobody sees, and with single plain spaces.
pub(crate) fn word(typed: &str) -> String {
    let seen: String = composed(typed).chars().filter(|letter| !is_unseen(*letter)).collect();
    seen.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// The name of an account. Programs that improve what people write make long dashes of short ones.
pub(crate) fn account(typed: &str) -> String {
    word(typed).replace(is_dash, "-")
}

/// A password: composed letters, plain spaces, none of them at its ends, where keyboards of phones and copying put
/// some.
pub(crate) fn password(typed: &str) -> String {
    let plain = |letter: char| if letter.is_whitespace() { ' ' } else { letter };
    composed(typed).chars().map(plain).collect::<String>().trim().to_owned()
}

fn composed(typed: &str) -> Cow<'_, str> {
    ComposingNormalizerBorrowed::new_nfc().normalize(typed)
}

fn is_around(letter: char) -> bool {
    letter.is_whitespace() || is_unseen(letter)
}

/// Marks of direction, joints without width, places where a word may be parted, byte-order marks.
fn is_unseen(letter: char) -> bool {
    matches!(letter, '\u{ad}' | '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}')
        || matches!(letter, '\u{2060}'..='\u{2069}' | '\u{feff}')
}

/// The marks after which letters stand in another order than their own.
fn is_turn(letter: char) -> bool {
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
