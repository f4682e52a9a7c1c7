//! Names that are known only when a campaign runs.

use std::{
    collections::BTreeSet,
    sync::{Mutex, PoisonError},
};

/// A text that lives as long as the process, as names of scenarios and promises do. A process sees few of them.
pub fn intern(text: &str) -> &'static str {
    static TEXTS: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
    let mut texts = TEXTS.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = texts.get(text) {
        return known;
    }
    let text: &'static str = Box::leak(text.to_owned().into_boxed_str());
    texts.insert(text);
    text
}
