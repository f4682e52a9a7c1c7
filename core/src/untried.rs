//! A record in the log that says which of a courier's calls are *untried*: no attempt can have carried them out.
//!
//! * A bus writes it on the courier's reserved key while it delivers nothing to that courier: in a pause, or at shutdown.
//! * It lists the calls that are in doubt. All others are untried, including those that are requested later.
//! * It is valid only for the very next term. A bus in between may have delivered without writing anything, and every
//!   restore, copy and accepted loss skips a term.
//! * A later `$Resumed` invalidates it.
//!
//! `$AttemptsNoted` is the same record for a courier whose attempts are written down in its lanes. It holds while calls are
//! delivered, so no `$Resumed` invalidates it. One with `ended` does.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{
    names::{Key, Position, ServiceName, Term, Version},
    pause::RESUMED,
    store::{KeyHead, Page, Read},
};

/// The type of its event.
pub const CALLS_UNTRIED: &str = "$CallsUntried";

/// The type of its event if attempts are written down.
pub(crate) const ATTEMPTS_NOTED: &str = "$AttemptsNoted";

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
    /// Whether it was read from an `$AttemptsNoted`.
    #[serde(skip)]
    pub(crate) rests_on_notes: bool,
}

impl UntriedCalls {
    pub(crate) fn new(service: ServiceName, term: Term, after: Position, in_doubt: &BTreeSet<Position>) -> Self {
        // `unlisted` is the newest call in doubt that does not fit into the list.
        let after = in_doubt.iter().nth_back(EXCEPTIONS_MAX).map_or(after, |unlisted| after.max(*unlisted));
        Self { service, term, after, except: in_doubt.range(after.next()..).copied().collect(), rests_on_notes: false }
    }

    /// The type of the event that it was read from.
    pub fn event_type(&self) -> &'static str {
        if self.rests_on_notes { ATTEMPTS_NOTED } else { CALLS_UNTRIED }
    }

    /// The query for the last record on a courier's key. `None` if there is none that may be valid.
    pub fn read(key: &Key, head: &KeyHead) -> Option<Read> {
        let latest_version_of =
            |name: &str| head.by_type.iter().find(|(it, _)| it.as_str() == name).map(|(_, version)| *version);
        // `None` is less than any version.
        let of_stop = latest_version_of(CALLS_UNTRIED).filter(|version| Some(*version) > latest_version_of(RESUMED));
        let version = of_stop.max(latest_version_of(ATTEMPTS_NOTED))?;
        Some(Read::Key { key: key.clone(), after: Version(version.0 - 1), types: Vec::new(), limit: 1 })
    }

    /// The record in the response to that query, if it is valid in this term.
    pub fn valid_in(page: &Page, term: Term) -> Option<Self> {
        Self::in_page(page).filter(|record| record.term.next() == term)
    }

    pub(crate) fn in_page(page: &Page) -> Option<Self> {
        let Page::Key { events, .. } = page else { return None };
        let event = events.first()?;
        Some(Self { rests_on_notes: event.event_type.as_str() == ATTEMPTS_NOTED, ..event.data.to().ok()? })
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
