//! Patterns of names: `*` matches any number of characters, even none, and every other character matches itself.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::names::NameError;

/// A pattern of names, such as `acc-*`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Glob(String);

impl Glob {
    /// Checks the pattern: as long as a name may be, and without control characters.
    pub fn new(text: impl Into<String>) -> Result<Self, NameError> {
        let text = text.into();
        crate::names::Key::new(text.as_str()).map(|_| Self(text))
    }

    /// Creates a pattern from a text that is known to be valid, such as a literal.
    ///
    /// # Panics
    /// When it is not.
    #[track_caller]
    pub fn of(text: &str) -> Self {
        match Self::new(text) {
            Ok(glob) => glob,
            Err(error) => panic!("{error}"),
        }
    }

    /// The pattern that matches everything.
    pub fn all() -> Self {
        Self("*".to_owned())
    }

    /// Whether `name` matches this pattern.
    pub fn matches(&self, name: &str) -> bool {
        matches(&self.0, name)
    }
}

/// Whether the whole `text` matches `pattern`, in which `*` stands for any number of characters. It takes at most as many
/// steps as the product of both lengths.
pub fn matches(pattern: &str, text: &str) -> bool {
    glob_match(pattern, text, false)
}

/// Matches like [`matches()`], with `?` for any single character, as in Redis's `KEYS`. Sets in brackets are not supported.
pub fn matches_redis(pattern: &str, text: &str) -> bool {
    glob_match(pattern, text, true)
}

fn glob_match(pattern: &str, text: &str, allows_any_char: bool) -> bool {
    let (pattern, bytes) = (pattern.as_bytes(), text.as_bytes());
    let (mut text_at, mut pattern_at) = (0, 0);
    // Where to resume in the pattern and the text if what follows the last star does not match. The star then takes one more byte.
    let mut backtrack: Option<(usize, usize)> = None;
    while text_at < bytes.len() {
        match pattern.get(pattern_at) {
            Some(b'*') => {
                backtrack = Some((pattern_at + 1, text_at));
                pattern_at += 1;
            }
            Some(b'?') if allows_any_char && text.is_char_boundary(text_at) => {
                pattern_at += 1;
                text_at += text[text_at..].chars().next().map_or(1, char::len_utf8);
            }
            // A literal byte. A wildcard `?` in the middle of a character is none, and so leads to backtracking.
            Some(byte) if *byte == bytes[text_at] && !(allows_any_char && *byte == b'?') => {
                pattern_at += 1;
                text_at += 1;
            }
            _ => match backtrack {
                Some((behind_star, taken)) => {
                    backtrack = Some((behind_star, taken + 1));
                    pattern_at = behind_star;
                    text_at = taken + 1;
                }
                None => return false,
            },
        }
    }
    pattern[pattern_at..].iter().all(|byte| *byte == b'*')
}

impl TryFrom<String> for Glob {
    type Error = NameError;
    fn try_from(text: String) -> Result<Self, NameError> {
        Self::new(text)
    }
}

impl From<Glob> for String {
    fn from(glob: Glob) -> Self {
        glob.0
    }
}

impl fmt::Display for Glob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for Glob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(pattern: &str, fits: &[&str], does_not: &[&str]) {
        let glob = Glob::new(pattern).expect("is a pattern");
        for name in fits {
            assert!(glob.matches(name), "{pattern} fits {name:?}");
        }
        for name in does_not {
            assert!(!glob.matches(name), "{pattern} does not fit {name:?}");
        }
    }

    #[test]
    fn a_star_stands_for_any_characters_and_all_else_for_itself() {
        check("*", &["a", "acc-1", "$x"], &[]);
        check("acc-*", &["acc-", "acc-1", "acc-*"], &["acc", "xacc-1", "Acc-1"]);
        check("*Debit", &["Debit", "ConfirmedDebit"], &["DebitConfirmed", "debit"]);
        check("a*b*c", &["abc", "a1b2c", "abbc", "abcbc"], &["ab", "ac", "abcd"]);
        check("a?c", &["a?c"], &["abc"]);
        check("exact", &["exact"], &["exactly", "exac", "an exact"]);
    }

    #[test]
    fn a_question_mark_is_one_character_for_redis() {
        for (pattern, text, fits) in [
            ("*", "", true),
            ("acc-*", "acc-7", true),
            ("acc-*", "user-7", false),
            ("*-?", "acc-7", true),
            ("*-?", "acc-77", false),
            ("a?c", "a\u{e4}c", true),
            ("*?c", "\u{e4}c", true),
            ("*??c", "\u{e4}c", false),
            ("a*b*c", "aXbYbZc", true),
            ("a*b*c", "aXbYbZ", false),
            ("", "a", false),
        ] {
            assert_eq!(matches_redis(pattern, text), fits, "{pattern} {text}");
        }
    }

    #[test]
    fn many_stars_cost_no_more_than_the_lengths_allow() {
        let pattern = "a*".repeat(127);
        assert!(!Glob::new(pattern).expect("is short enough").matches(&format!("{}b", "a".repeat(100))));
    }

    #[test]
    fn a_pattern_is_as_long_as_a_name_and_not_empty() {
        assert!(Glob::new("").is_err());
        assert!(Glob::new("x".repeat(300)).is_err());
        assert!(serde_json::from_str::<Glob>("\"a\\nb\"").is_err());
    }
}
