//! A record in the log that says which of a courier's calls are *untried*: no attempt can have carried them out.
//!
//! * A bus writes it on the courier's reserved key while it delivers nothing to that courier: in a pause, or at shutdown.
//! * It lists the calls that are in doubt. All others are untried, including those that are requested later.
//! * It is valid only for the very next term. A bus in between may have delivered without writing anything, and every
//!   restore, copy and accepted loss skips a term.
//! * A later `$Resumed` invalidates it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{
    names::{Key, Position, ServiceName, Term, Version},
    pause::RESUMED,
    store::{KeyHead, Page, Read},
};

/// The type of its event.
pub const CALLS_UNTRIED: &str = "$CallsUntried";

/// A record lists at most this many calls. If more are in doubt, `after` is raised to cover the oldest.
const EXCEPTIONS_MAX: usize = 10_000;

/// Which calls of a courier are untried.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct UntriedCalls {
    /// The courier.
    pub service: ServiceName,
    /// The term in which it was written.
    pub term: Term,
    /// Calls up to here are in doubt.
    pub after: Position,
    /// These later calls are in doubt too.
    pub except: BTreeSet<Position>,
}

impl UntriedCalls {
    pub(crate) fn new(service: ServiceName, term: Term, after: Position, in_doubt: &BTreeSet<Position>) -> Self {
        // `unlisted` is the newest call in doubt that does not fit into the list.
        let after = in_doubt.iter().nth_back(EXCEPTIONS_MAX).map_or(after, |unlisted| after.max(*unlisted));
        Self { service, term, after, except: in_doubt.range(after.next()..).copied().collect() }
    }

    /// The query for the last record on a courier's key. `None` if there is no record, or the courier was resumed since.
    pub fn read(key: &Key, head: &KeyHead) -> Option<Read> {
        let latest_version_of =
            |name: &str| head.by_type.iter().find(|(it, _)| it.as_str() == name).map(|(_, version)| *version);
        let version = latest_version_of(CALLS_UNTRIED)?;
        if latest_version_of(RESUMED).is_some_and(|resumed| resumed >= version) {
            return None;
        }
        Some(Read::Key { key: key.clone(), after: Version(version.0 - 1), types: Vec::new(), limit: 1 })
    }

    /// The record in the response to that query, if it is valid in this term.
    pub fn valid_in(page: &Page, term: Term) -> Option<Self> {
        Self::in_page(page).filter(|record| record.term.next() == term)
    }

    pub(crate) fn in_page(page: &Page) -> Option<Self> {
        let Page::Key { events, .. } = page else { return None };
        events.first()?.data.to().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn beyond_the_limit_the_oldest_calls_are_all_in_doubt() {
        let in_doubt: BTreeSet<Position> = (1..=EXCEPTIONS_MAX as u64 + 2).map(|n| Position(10 * n)).collect();
        let record = UntriedCalls::new(ServiceName::of("shop.mail"), Term(1), Position(5), &in_doubt);
        assert_eq!((record.after, record.except.len()), (Position(20), EXCEPTIONS_MAX));
        assert_eq!(record.except.first(), Some(&Position(30)));
    }
}
