//! The messages of violations, as people read them.

use dacapo_core::finding::{Verdict, reworded};

/// A sentence about a property. Only those of trials are reworded, since any other may be the user's own text.
pub(crate) fn shown(property: &str, sentence: &str) -> String {
    if Verdict::named(property).is_some() { reworded(sentence) } else { sentence.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_message_of_a_users_property_keeps_its_words() {
        assert_eq!(shown("queue_is_fair", "2 if they come in turn"), "2 if they come in turn");
        assert_eq!(shown("as_if_in_turn", "2 if they come in turn"), "2 if they come one after the other");
    }
}
