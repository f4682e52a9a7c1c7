//! Makes the output of programs safe to show anywhere: on one line, and without terminal escape sequences.

use std::borrow::Cow;

const ESCAPE: char = '\u{1b}';

/// Returns the text without colours and other escape sequences. Tabs become spaces. Other control characters, and those that
/// would change the reading direction, are escaped as in Rust: `\n`, `\u{7}`.
pub fn readable(text: &str) -> Cow<'_, str> {
    if !text.chars().any(is_special) {
        return Cow::Borrowed(text);
    }
    let mut shown = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(letter) = rest.chars().next() {
        rest = &rest[letter.len_utf8()..];
        match letter {
            ESCAPE => rest = skip_sequence(rest),
            '\t' => shown.push_str("    "),
            _ if is_special(letter) => shown.extend(letter.escape_default()),
            _ => shown.push(letter),
        }
    }
    Cow::Owned(shown)
}

/// Whether this is a control character, or one that embeds, overrides or isolates a reading direction.
fn is_special(letter: char) -> bool {
    letter.is_control() || matches!(letter, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Skips the escape sequence whose `ESCAPE` was just read. Of an unterminated one, only the first character is skipped.
fn skip_sequence(rest: &str) -> &str {
    match rest.as_bytes().first() {
        // CSI, for colours and the cursor: numbers, then a letter. `end` does not count the `[`.
        Some(b'[') => match rest[1..].find(|letter| ('@'..='~').contains(&letter)) {
            Some(end) => &rest[end + 2..],
            None => &rest[1..],
        },
        // OSC, for titles and links: a text that ends with a bell, or with an escape and a backslash.
        Some(b']') => match rest.find(['\x07', ESCAPE]) {
            Some(end) if rest[end..].starts_with("\x1b\\") => &rest[end + 2..],
            Some(end) => &rest[end + 1..],
            None => &rest[1..],
        },
        // Any other sequence is taken to have one character.
        Some(letter) if letter.is_ascii() && !letter.is_ascii_control() => &rest[1..],
        _ => rest,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_of_terminals_are_left_out_and_control_characters_can_be_seen() {
        for (text, shown) in [
            ("plain, även så", "plain, även så"),
            ("\x1b[2m12:00\x1b[0m \x1b[38;5;9mERROR\x1b[0m no", "12:00 ERROR no"),
            ("\x1b]8;;http://a.b\x1b\\link\x1b]8;;\x07 \x1b7x", "link x"),
            ("a\tb\r\n\x07\x7f", r"a    b\r\n\u{7}\u{7f}"),
            ("\u{202e}txt.exe\u{9b}31m", r"\u{202e}txt.exe\u{9b}31m"),
            ("\x1b", ""),
            ("\x1b[12", "12"),
            ("\x1bé", "é"),
        ] {
            assert_eq!(readable(text), shown, "{text:?}");
        }
    }
}
