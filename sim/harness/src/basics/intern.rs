//! Interns names that are known only at run time, but must be `&'static str`.

use std::{
    collections::BTreeSet,
    sync::{Mutex, PoisonError},
};

/// Returns a copy of `text` that is never freed, for names of scenarios and promises. A process sees only a few of them.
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
