//! Supports trials saved by version 0.2. They rely on `Trial::noise`, which names the noise of all routes together, and on id names.

use std::collections::BTreeSet;

use dacapo_harness::plan::PathStep;

use crate::script::{
    places::is_token,
    tree::{ID, NOISE, dotted},
};

/// Names such as `now`, `updated.value`, `answer 7` and `text after value= token`.
#[derive(Debug, Clone, Default)]
pub(super) struct ReleasedNoise(pub(super) BTreeSet<String>);

impl ReleasedNoise {
    pub(super) fn has_response(&self, request: u32) -> bool {
        self.0.contains(&format!("answer {request}"))
    }

    pub(super) fn has_field(&self, path: &[PathStep]) -> bool {
        self.0.iter().any(|name| format!(".body{}", dotted(path)).ends_with(&format!(".{name}")))
    }

    /// Masks noisy words. One is named by the plain word before it and by its form. The form `word` extends to the next tag or quote.
    pub(super) fn masked(&self, text: &str) -> String {
        if !self.0.iter().any(|name| name.starts_with("text after ")) {
            return text.to_owned();
        }
        let is_separator = |sign: char| !sign.is_alphanumeric() && !"_-.:+/=%#".contains(sign);
        // `before` is the last plain word. `skips` is set within a stretch of the form `word`, which one placeholder replaces.
        let (mut out, mut before, mut skips) = (String::new(), "the start", false);
        for part in text.split_inclusive(is_separator) {
            let (word, end) = part.split_at(part.trim_end_matches(is_separator).len());
            if !word.is_empty() && !skips {
                let form = form_of(word);
                skips = self.0.contains(&format!("text after {before} word"));
                let shown = if skips || self.0.contains(&format!("text after {before} {form}")) { NOISE } else { word };
                out.push_str(shown);
                if skips || form == "word" {
                    before = shown;
                }
            }
            skips &= !["<", ">", "\"", "\n"].contains(&end);
            out.extend((!skips).then_some(end));
        }
        out
    }
}

/// Whether version 0.2 treated a whole number under this name as an id, as under `tid` or `userid`.
pub(super) fn was_name_of_id(name: &str) -> bool {
    let is_word = ["aid", "bid", "grid", "valid", "void"].iter().any(|word| name.to_lowercase().ends_with(word));
    name == "jobid" || (name.ends_with("id") && !is_word)
}

/// Returns `word`, `token`, or the punctuation pattern of a number, date or time.
fn form_of(word: &str) -> String {
    let is_long_number = is_token(word) && word.chars().all(char::is_numeric);
    if is_long_number || word.contains(char::is_alphabetic) {
        return if is_token(word) || word.contains(char::is_numeric) { "token" } else { "word" }.to_owned();
    }
    let mut pattern = String::new();
    for part in word.split_inclusive(|sign: char| !sign.is_numeric()) {
        pattern.extend(part.starts_with(char::is_numeric).then_some(ID));
        pattern.push_str(part.trim_start_matches(char::is_numeric));
    }
    pattern
}
