//! Distinguishes the application from the other servers of a test, by what each listener was seen to do.
//!
//! * A listener is a **mock** if all its requests were nested and awaited, and used no database. If the test calls servers
//!   and none uses a database, that proves nothing: the application of a parallel case looks the same.
//! * It is the **application** if the test itself has called it, and it has used a database for that. So is a listener that the
//!   test has called only at routes of the application, as in a case in which all requests are refused.
//! * A route that both kinds have proves nothing for either.
//! * All others are **unproven**: the mock of a background job, an application without SQL, a case that overlaps with
//!   others. The real service decides on those.

use std::collections::{BTreeMap, BTreeSet};

use super::{Listener, ServerRequest};
use crate::trials::record::{UnprovenServer, databases::Tick};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Application,
    Mock,
    Browser,
    Unproven(UnprovenServer),
}

/// What the requests of one listener show.
#[derive(Default)]
struct Signs {
    routes: BTreeSet<String>,
    requests: usize,
    nested: usize,
    /// How many requests are nested, were awaited, and used no database.
    as_mock: usize,
    /// How many requests are not nested, and used a database.
    as_application: usize,
    changes_rows: bool,
}

/// Returns the role of each listener.
pub(super) fn of(listeners: &[Listener], requests: &BTreeMap<Tick, ServerRequest>) -> Vec<Role> {
    let mut all: Vec<Signs> = listeners.iter().map(|_| Signs::default()).collect();
    for asked in requests.values() {
        all[asked.listener].add(asked);
    }
    let of_mocks = routes_of(all.iter().filter(|signs| signs.as_mock > 0));
    let of_application = routes_of(all.iter().filter(|signs| signs.as_application > 0));
    let is_called_by_test = |signs: &Signs| signs.nested < signs.requests;
    let may_lack_sql = of_application.is_empty() && all.iter().any(is_called_by_test);
    let role = |(listener, signs): (usize, &Signs)| {
        let is_like_mock = signs.routes.is_subset(&of_mocks);
        let is_like_application = signs.routes.is_subset(&of_application);
        let only_acts_as_mock = signs.as_mock == signs.requests;
        if listeners[listener].steers_browser {
            Role::Browser
        } else if only_acts_as_mock && !is_like_application && !may_lack_sql {
            Role::Mock
        } else if is_like_application && !is_like_mock && is_called_by_test(signs) {
            Role::Application
        } else {
            let may_be_mock = is_like_mock || signs.nested > 0;
            Role::Unproven(UnprovenServer { listener, is_called: may_be_mock && !signs.changes_rows })
        }
    };
    all.iter().enumerate().map(role).collect()
}

impl Signs {
    fn add(&mut self, asked: &ServerRequest) {
        let (is_nested, response) = (asked.origin.is_nested, asked.outcome.as_ref().ok());
        let uses_database = response.is_some_and(|it| it.rows.is_used);
        self.routes.insert(asked.route());
        self.requests += 1;
        self.nested += usize::from(is_nested);
        self.as_mock += usize::from(is_nested && !uses_database && response.is_none_or(|it| it.is_awaited));
        self.as_application += usize::from(!is_nested && uses_database);
        self.changes_rows = self.changes_rows || response.is_some_and(|it| it.rows.before != it.rows.after);
    }
}

fn routes_of<'a>(listeners: impl Iterator<Item = &'a Signs>) -> BTreeSet<String> {
    listeners.flat_map(|signs| signs.routes.iter().cloned()).collect()
}
