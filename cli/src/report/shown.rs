//! Recorded sentences, as people read them. Acceptances quote the recorded words, so those are replaced only here.

use std::{fmt, ops::Deref};

use dacapo_core::{
    finding::{Finding, Verdict, reworded, with_expected},
    readable::readable,
};

/// Text in the words of the manual. Its only control characters are line breaks.
#[derive(Debug, Clone)]
pub(crate) struct Shown(String);

impl Shown {
    /// A sentence about a property. Only those of trials are reworded, since any other may be the user's own text.
    pub(crate) fn about(property: &str, sentence: &str) -> Self {
        if Verdict::named(property).is_some() { Self::of_trials(sentence) } else { Self::verbatim(sentence) }
    }

    /// The summary of a finding, with its differences as its story tells them.
    pub(super) fn of_finding(finding: &Finding) -> Self {
        Self::of_trials(&with_expected(&finding.to_string(), &finding.story))
    }

    pub(super) fn of_trials(recorded: &str) -> Self {
        Self::verbatim(&reworded(recorded))
    }

    pub(super) fn verbatim(text: &str) -> Self {
        Self(text.lines().map(readable).collect::<Vec<_>>().join("\n"))
    }

    /// Its first line, and the others.
    pub(super) fn split_first(&self) -> (Self, Vec<Self>) {
        let mut lines = self.0.lines().map(|line| Self(line.to_owned()));
        (lines.next().unwrap_or(Self(String::new())), lines.collect())
    }
}

impl Deref for Shown {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Shown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_message_of_a_users_property_keeps_its_words() {
        assert_eq!(&*Shown::about("queue_is_fair", "2 if they come in turn"), "2 if they come in turn");
        assert_eq!(&*Shown::about("as_if_in_turn", "2 if they come in turn"), "2 if they come one after the other");
    }
}
