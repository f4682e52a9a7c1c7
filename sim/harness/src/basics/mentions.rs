//! Guesses whether a text is about a key: `/orders/7/pay` and `payment-7` both mention `order-7`.

use std::collections::BTreeSet;

use dacapo_core::Key;

/// The words of a text.
pub(crate) fn words(text: &str) -> BTreeSet<String> {
    split(text).map(str::to_owned).collect()
}

/// Whether `words` hold the id in a key.
pub(crate) fn mentions(words: &BTreeSet<String>, key: &Key) -> bool {
    id_in(key).is_some_and(|id| words.contains(id))
}

/// A key's last word with a digit, or else its last word.
pub(crate) fn id_in(key: &Key) -> Option<&str> {
    let numbered = split(key.as_str()).rfind(|word| word.contains(|c: char| c.is_ascii_digit()));
    numbered.or_else(|| split(key.as_str()).next_back())
}

fn split(text: &str) -> impl DoubleEndedIterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty())
}
