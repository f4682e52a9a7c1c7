//! Interns strings, so that they last as long as the process.

use std::{
    collections::BTreeSet,
    sync::{Mutex, PoisonError},
};

/// Interns a route's path. The leak is bounded by the number of distinct paths that the process's scripts and timers name.
pub(crate) fn intern(path: &str) -> &'static str {
    static PATHS: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
    let mut paths = PATHS.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = paths.get(path) {
        return known;
    }
    let path: &'static str = Box::leak(path.to_owned().into_boxed_str());
    paths.insert(path);
    path
}
