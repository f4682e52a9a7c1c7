//! The words of commands that are printed for a user to copy.

use std::fmt::Display;

/// Returns the name by which this binary was called, so that printed commands can be copied.
pub fn program() -> String {
    std::env::args().next().filter(|name| !name.contains(' ')).unwrap_or_else(|| "dacapo".to_owned())
}

/// Quotes one word of a printed command, if a shell would split or change it.
pub fn quote(text: impl Display) -> String {
    let text = text.to_string();
    let is_plain = |character: char| character.is_alphanumeric() || "-_./:,+@%=".contains(character);
    if !text.is_empty() && text.chars().all(is_plain) { text } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

#[cfg(test)]
mod tests {
    use super::quote;

    #[test]
    fn a_shell_reads_each_word_as_it_was() {
        for plain in ["lua:services:workload.lua", ".dacapo/bugs", "bank-lua:läden", "/srv/a-1_b"] {
            assert_eq!(quote(plain), plain);
        }
        for (text, typed) in
            [("my bugs", "'my bugs'"), ("$HOME", "'$HOME'"), ("ann's", r"'ann'\''s'"), ("", "''"), ("a;b", "'a;b'")]
        {
            assert_eq!(quote(text), typed);
        }
    }
}
