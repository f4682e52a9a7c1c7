//! A rough check of whether a request gets its usual response. Learning needs that before noise is known. No verdict depends on it.

use std::collections::BTreeMap;

use dacapo_core::digest::digest_of;

use crate::script::{Answer, places::is_token};

/// How often a response has each word, by its digest. All tokens and times count as one word.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Gist(BTreeMap<u64, usize>);

/// What the responses to a request in the recording and in its replay have in common.
#[derive(Debug)]
pub(crate) struct UsualResponse {
    status: u16,
    has_content: bool,
    words: Gist,
    length: Option<usize>,
}

/// How a response differs from the usual one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Deviation {
    /// It shows something else.
    Content,
    /// It has another status, or finds nothing.
    Outcome,
}

impl Gist {
    pub(crate) fn of(answer: &Answer) -> Self {
        let text = format!("{} {} {}", answer.status, answer.location().unwrap_or_default(), answer.body);
        // A number is counted together with its label, the last plain word before it.
        let (mut words, mut label) = (BTreeMap::new(), "");
        for word in text.split(|letter: char| letter.is_whitespace() || "\"'<>,{}[]()&;?=".contains(letter)) {
            let word = word.trim_matches(':');
            let counted = if word.is_empty() {
                continue;
            } else if is_token(word) || word.contains(':') {
                ("", "")
            } else if word.starts_with(char::is_numeric) {
                (label, word)
            } else {
                label = word;
                ("", word)
            };
            *words.entry(digest_of(0, &counted)).or_default() += 1;
        }
        Self(words)
    }

    fn count(&self, word: u64) -> usize {
        self.0.get(&word).copied().unwrap_or_default()
    }

    fn length(&self) -> usize {
        self.0.values().sum()
    }
}

impl UsualResponse {
    pub(crate) fn of(recorded: &Answer, replayed: &Answer) -> Self {
        let (recorded, mut words) = (Gist::of(recorded), Gist::of(replayed));
        let length = (words.length() == recorded.length()).then(|| words.length());
        words.0.retain(|word, count| recorded.count(*word) == *count);
        Self { status: replayed.status, has_content: replayed.has_content(), words, length }
    }

    pub(super) fn deviation(&self, answer: &Answer) -> Option<Deviation> {
        if answer.status != self.status || (self.has_content && !answer.has_content()) {
            return Some(Deviation::Outcome);
        }
        let gist = Gist::of(answer);
        let lacks_word = self.words.0.iter().any(|(word, count)| gist.count(*word) < *count);
        (lacks_word || self.length.is_some_and(|length| length != gist.length())).then_some(Deviation::Content)
    }
}
