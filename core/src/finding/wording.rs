//! Rewords the recorded sentences of a finding for display.
//!
//! The sentences of a finding are recorded. They are part of a run's fingerprint, and an acceptance may quote them, so they stay
//! as they were released. Where the manual has another word, the terminal and the pages replace the phrase when they show it.
//!
//! A sentence also quotes the application's data. Text in double quotes is never changed. Other data is safe because each
//! phrase here is long enough to come only from Dacapo.

use std::ops::Range;

use super::Line;

/// Each recorded phrase, and how it is shown.
const PHRASES: &[(&str, &str)] = &[
    ("What followed fits no calm run", "The outcome matches no baseline run"),
    ("in any calm run", "in any baseline run"),
    ("in a calm run", "in a baseline run"),
    ("a state that no calm run has", "a state that no baseline run has"),
    ("a database that calm runs can read", "a database that baseline runs can read"),
    ("and no calm run can tell", "and no baseline run can tell"),
    ("if they are sent in turn", "if they are sent one after the other"),
    ("if they come in turn", "if they come one after the other"),
    ("if the two run in turn", "if the two run one after the other"),
    ("was sent twice in turn", "was sent twice in a row"),
    ("As many requests in turn do", "The same requests, sent one after the other, do"),
    ("replicas that were asked in turn", "replicas that were asked alternately"),
    ("get other responses than in turn", "get other responses than if sent one after the other"),
    ("a call to a silent provider", "a call to an external service that does not respond"),
    ("the provider was unavailable for its", "the external service was unavailable for its"),
    ("a pooled connection or a provider's token", "a pooled connection or a token of an external service"),
    ("rename or deletion of a file", "file rename or deletion (in SQLite, a commit)"),
    ("it is a violation if `--faults` names power-cut", "that fails a campaign only with `--faults power-cut`"),
    ("its turn has not come", "its trials have not run yet"),
    ("was held before its", "was paused before its"),
    ("was sent, but its aim (", "was sent, but what the trial had planned ("),
    ("is held) was missed", "is paused) was missed"),
    ("is held, and the rival comes after", "is paused, and the other request comes after"),
    ("a trial has missed the step that it aims at", "a trial never reached the statement or call that it was to test"),
    ("a request that names its intent has", "a request that can be recognised, as by an idempotency key, has"),
    (
        "a read shows a change, also if it was sent before that change too",
        "a read shows a write, even if an earlier read has filled a cache",
    ),
    (
        "no 5xx does harm when requests come one after the other and nothing fails",
        "without races and faults, no request gets a 5xx that does harm",
    ),
];

/// A recorded sentence in the words of the manual.
pub fn reworded(recorded: &str) -> String {
    let (mut text, mut copied) = (String::new(), 0);
    for quoted in quoted_ranges(recorded) {
        text.push_str(&replace_phrases(&recorded[copied..quoted.start]));
        copied = quoted.end;
        text.push_str(&recorded[quoted]);
    }
    text + &replace_phrases(&recorded[copied..])
}

/// A finding's summary with the differences worded as in its story: `is 1, expected 2` for the recorded `is 1, but 2`.
#[doc(hidden)]
pub fn with_expected(summary: &str, story: &[Line]) -> String {
    let mut summary = summary.to_owned();
    for line in story {
        if let Some((actual, expected)) = line.text.split_once(", expected ") {
            summary = summary.replace(&format!("{actual}, but {expected}"), &line.text);
        }
    }
    summary
}

/// The ranges of the strings in double quotes. Empty if a quote is unclosed, since inside and outside cannot be told apart.
fn quoted_ranges(text: &str) -> Vec<Range<usize>> {
    let (mut found, mut start) = (Vec::new(), None);
    let mut bytes = text.bytes().enumerate();
    while let Some((at, byte)) = bytes.next() {
        match (byte, start) {
            (b'"', None) => start = Some(at),
            (b'"', Some(opened)) => {
                found.push(opened..at);
                start = None;
            }
            (b'\\', Some(_)) => _ = bytes.next(),
            _ => {}
        }
    }
    if start.is_some() { Vec::new() } else { found }
}

fn replace_phrases(unquoted: &str) -> String {
    let mut text = unquoted.to_owned();
    for (phrase, shown) in PHRASES {
        text = text.replace(phrase, shown);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::finding::LineKind;

    #[test]
    fn only_the_differences_of_a_summary_say_expected() {
        let story = [LineKind::Difference.line("a is 2, expected 1")];
        assert_eq!(with_expected("sent, but lost; a is 2, but 1", &story), "sent, but lost; a is 2, expected 1");
    }

    #[test]
    fn the_data_of_an_application_keeps_its_words() {
        assert_eq!(
            reworded(r#"provider is "calm run", expected "in turn" if they are sent in turn"#),
            r#"provider is "calm run", expected "in turn" if they are sent one after the other"#
        );
    }

    #[test]
    fn a_whole_phrase_stays_if_it_is_quoted() {
        for value in [r#""1 km in a calm run""#, r#""é \" in a calm run \\""#, r#"{"note": "shorte…"#] {
            assert_eq!(reworded(&format!("is {value} in a calm run")), format!("is {value} in a baseline run"));
        }
    }

    #[test]
    fn a_sentence_may_be_reworded_twice() {
        for (phrase, shown) in PHRASES {
            assert_eq!(reworded(&reworded(phrase)), *shown);
        }
    }
}
