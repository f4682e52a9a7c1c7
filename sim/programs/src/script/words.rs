//! Splits a text or a URL into words, so that a time or a token in it does not hide differences in the rest.
//!
//! A word is identified by its form, and by the text from the last plain word up to it, such as `Date: # ` or `amount=`.

use std::{collections::BTreeSet, ops::Range};

use dacapo_harness::plans::plan::{FieldClass, WordForm};

use super::{
    places::is_token,
    tree::{ID, NOISE, replaced},
};

/// At most this many preceding bytes identify a word.
pub(crate) const AFTER_BYTES_MAX: usize = 40;

/// A token of at least this many bytes may be a signature or a key.
const OPAQUE_BYTES_MIN: usize = 24;

pub(crate) struct Word<'a> {
    pub(crate) text: &'a str,
    /// The text before the word that identifies it.
    pub(crate) after: String,
    pub(crate) is_noise: bool,
    range: Range<usize>,
}

/// The words of a text in a field of these classes.
pub(crate) fn of<'a>(text: &'a str, classes: &BTreeSet<FieldClass>) -> Vec<Word<'a>> {
    let (mut words, mut after, mut end) = (Vec::new(), String::new(), 0);
    for range in ranges(text) {
        after.push_str(&text[end..range.start]);
        let excess = after.len().saturating_sub(AFTER_BYTES_MAX);
        // Only the last `AFTER_BYTES_MAX` bytes are kept, from the start of a character.
        after.drain(..(excess..after.len()).find(|at| after.is_char_boundary(*at)).unwrap_or(0));
        let has = |form| classes.contains(&FieldClass::NoisyWord { after: after.clone(), form });
        if has(WordForm::Rest) {
            words.push(Word { text: &text[range.start..], after, is_noise: true, range: range.start..text.len() });
            break;
        }
        let word = &text[range.clone()];
        let is_noise = form_of(word).is_some_and(has) || has(WordForm::Length(word.len()));
        end = range.end;
        words.push(Word { text: word, after: after.clone(), is_noise, range });
        if is_noise || form_of(word).is_some() {
            after.push_str(ID);
        } else {
            word.clone_into(&mut after);
        }
    }
    words
}

pub(crate) fn without_noise(text: &str, classes: &BTreeSet<FieldClass>) -> String {
    let noisy = of(text, classes).into_iter().filter(|word| word.is_noise);
    replaced(text, &noisy.map(|word| (word.range, NOISE)).collect::<Vec<_>>())
}

/// Returns the text with `sign` in place of each word that may be a signature or a key.
pub(crate) fn without_opaque(text: &str, sign: &str) -> String {
    let is_opaque = |part: &str| part.len() >= OPAQUE_BYTES_MIN && is_token(part);
    let opaque = ranges(text).into_iter().filter(|range| text[range.clone()].split(['.', ':']).any(is_opaque));
    replaced(text, &opaque.map(|range| (range, sign)).collect::<Vec<_>>())
}

/// Returns whether a word is a time, a number or a token, or `None` for a plain word.
pub(crate) fn form_of(word: &str) -> Option<WordForm> {
    let has_digits = word.contains(char::is_numeric);
    if word.starts_with(char::is_numeric) && word.contains(':') {
        Some(WordForm::Time)
    } else if has_digits && !word.contains(char::is_alphabetic) {
        Some(WordForm::Number)
    } else {
        (has_digits || is_token(word)).then_some(WordForm::Token)
    }
}

pub(crate) fn is_link(text: &str) -> bool {
    // One in 64 Base64 tokens begins with a slash.
    let is_base64 = text.len() >= OPAQUE_BYTES_MIN
        && text.matches(char::is_uppercase).count() > text.len() / 6
        && text.chars().all(|sign| sign.is_ascii_alphanumeric() || "+/=".contains(sign));
    let has_prefix = ["/", "http://", "https://"].iter().any(|begin| text.starts_with(begin));
    has_prefix && !is_base64 && !text.contains(char::is_whitespace)
}

fn ranges(text: &str) -> Vec<Range<usize>> {
    let path_end = if is_link(text) { text.find(['?', '#']).unwrap_or(text.len()) } else { 0 };
    let (mut all, mut start) = (Vec::new(), 0);
    for (at, sign) in text.char_indices().chain([(text.len(), ' ')]) {
        let is_in_word = match sign {
            // A slash separates the words in the path of a link. Elsewhere it may be part of a token.
            '/' => at >= path_end,
            // These end a label, but are part of a time or a token.
            ':' | '=' => at - start > AFTER_BYTES_MAX || form_of(&text[start..at]).is_some(),
            _ => sign.is_alphanumeric() || "_-.+%".contains(sign),
        };
        if !is_in_word {
            all.extend((start < at).then_some(start..at));
            start = at + sign.len_utf8();
        }
    }
    all
}

pub(crate) fn is_number(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

pub(crate) fn is_word_char(sign: char) -> bool {
    sign.is_alphanumeric() || sign == '_' || sign == '-'
}
