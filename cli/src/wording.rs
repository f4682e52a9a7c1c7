//! The messages of violations, as people read them.

use dacapo_core::finding::{Line, Verdict, reworded};

/// A sentence about a property. Only those of trials are reworded, since any other may be the user's own text.
pub(crate) fn shown(property: &str, sentence: &str) -> String {
    if Verdict::named(property).is_some() { reworded(sentence) } else { sentence.to_owned() }
}

/// A finding's summary with the differences as its story tells them: `is 1, expected 2` for the recorded `is 1, but 2`.
pub(crate) fn with_expected(summary: &str, story: &[Line]) -> String {
    let mut summary = summary.to_owned();
    for line in story {
        if let Some((actual, expected)) = line.text.split_once(", expected ") {
            summary = summary.replace(&format!("{actual}, but {expected}"), &line.text);
        }
    }
    summary
}

#[cfg(test)]
mod tests {
    use dacapo_core::finding::LineKind;

    use super::*;

    #[test]
    fn only_the_differences_of_a_summary_say_expected() {
        let story = [LineKind::Difference.line("a is 2, expected 1")];
        assert_eq!(with_expected("sent, but lost; a is 2, but 1", &story), "sent, but lost; a is 2, expected 1");
    }

    #[test]
    fn the_message_of_a_users_property_keeps_its_words() {
        assert_eq!(shown("queue_is_fair", "2 if they come in turn"), "2 if they come in turn");
        assert_eq!(shown("as_if_in_turn", "2 if they come in turn"), "2 if they come one after the other");
    }
}
