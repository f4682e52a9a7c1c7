//! Rewords recorded sentences for display. Acceptances quote the recorded words, so the recorded text itself must not change.

use std::{fmt, ops::Deref};

use dacapo_core::{
    finding::{Finding, Verdict, reworded, with_expected},
    readable::readable,
};
use dacapo_harness::findings::finding::Occurrence;

/// Text in the words of the manual. Its only control characters are line breaks.
#[derive(Debug, Clone)]
pub struct Wording(String);

impl Wording {
    /// Words a sentence about `property`. Only sentences of trials are reworded, since any other may be the user's own text.
    pub fn about(property: &str, sentence: &str) -> Self {
        if Verdict::named(property).is_some() { Self::of_trials(sentence) } else { Self::verbatim(sentence) }
    }

    /// Returns the summary of a finding, with its differences worded as in its story.
    pub(crate) fn of_finding(finding: &Finding) -> Self {
        // A finding that is saved or rerun has no story.
        if finding.story.is_empty() && !finding.differs.is_empty() {
            return Self::of_trials(&with_expected_values(&finding.to_string()));
        }
        Self::of_trials(&with_expected(&finding.to_string(), &finding.story))
    }

    /// Describes what a run has shown, in the words of a campaign's report.
    pub fn of_occurrence(occurrence: &Occurrence) -> Self {
        match &occurrence.finding {
            Some(finding) => Self::of_finding(finding),
            None => Self::about(&occurrence.identity.property, &occurrence.message),
        }
    }

    pub(super) fn of_trials(recorded: &str) -> Self {
        Self::verbatim(&reworded(recorded))
    }

    pub(super) fn verbatim(text: &str) -> Self {
        Self(text.lines().map(readable).collect::<Vec<_>>().join("\n"))
    }

    /// Splits the text into its first line and the remaining lines.
    pub(super) fn split_first(&self) -> (Self, Vec<Self>) {
        let mut lines = self.0.lines().map(|line| Self(line.to_owned()));
        (lines.next().unwrap_or(Self(String::new())), lines.collect())
    }
}

/// Turns `is 1, but 2` into `is 1, expected 2` in the differences, which follow the first semicolon. Quoted data is kept.
fn with_expected_values(summary: &str) -> String {
    const BUT: &str = ", but ";
    let Some((head, differences)) = summary.split_once("; ") else { return summary.to_owned() };
    let mut parts = differences.split(BUT);
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let is_value = !has_open_quote(&text) && !part.starts_with("never ") && !part.starts_with("not ");
        text.push_str(if is_value { ", expected " } else { BUT });
        text.push_str(part);
    }
    format!("{head}; {text}")
}

fn has_open_quote(text: &str) -> bool {
    let mut open: Option<char> = None;
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        match (open, character) {
            (None, '"' | '`') => open = Some(character),
            (Some('"'), '\\') => _ = characters.next(),
            (Some(quote), _) if quote == character => open = None,
            _ => {}
        }
    }
    open.is_some()
}

impl Deref for Wording {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Wording {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_summary_without_a_story_says_expected_only_before_values() {
        for shown in [
            "was sent, but lost; a is 10, expected 20 if it is sent once; `t`: b is 1, expected 2",
            r#"was sent; a is "5\", but thin", expected "old, but good""#,
            "was sent; GET / shows `old, but good`, expected `new`",
            "was sent; GET / fails, but never if they are sent in turn",
        ] {
            assert_eq!(with_expected_values(&shown.replace("expected", "but")), shown);
        }
    }

    #[test]
    fn the_message_of_a_users_property_keeps_its_words() {
        assert_eq!(&*Wording::about("queue_is_fair", "2 if they come in turn"), "2 if they come in turn");
        assert_eq!(&*Wording::about("as_if_in_turn", "2 if they come in turn"), "2 if they come one after the other");
    }
}
