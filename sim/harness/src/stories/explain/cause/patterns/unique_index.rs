//! The pattern in which two requests write the same value, and a unique index refuses the second.

use dacapo_picture::detail::{Kind, meaning::Store};

use super::{ActionAccess, Decision, Evidence, Role, is_same_work};

/// The error codes for a unique violation in PostgreSQL and `MySQL`.
const CODES: [&str; 2] = ["23505", "1062"];

/// A statement that SQLite refuses leaves no trace except this logged error, which is followed by the table's name.
const SQLITE_ERROR_PREFIX: &str = "UNIQUE constraint failed: ";

pub(super) fn find<'a>(evidence: &Evidence<'a, '_>) -> Option<Decision<'a>> {
    let facts = evidence.facts;
    // If no request failed, the application handled the conflict, and its bug is elsewhere.
    evidence.failed_request()?;
    let is_committed = |it: &ActionAccess<'a>| it.changes() && facts.commit_of(it.action).is_some();
    for winner in evidence.all().filter(|it| it.access.store == Store::Table && is_committed(it)) {
        let table = &winner.access.object;
        let loser = if winner.is_sqlite() {
            let error = format!("{SQLITE_ERROR_PREFIX}{table}.");
            let mut later = facts.past.detail.actions.iter().filter(|it| it.id > winner.action.id);
            later.rfind(|it| it.kind == Kind::Log && it.meaning.content.contains(&error))
        } else {
            let mut others = evidence.all().filter(|it| !is_same_work(it.action, winner.action));
            others.find(|it| it.access.object == *table && evidence.has_failed_with(*it, &CODES)).map(|it| it.action)
        };
        let Some(loser) = loser else { continue };
        let name = format!("a lost race for a unique index of {}", winner.access.label);
        let remedy = "Catch the conflict, and run the transaction again from its first read, or refuse the request";
        let mistake = format!("Unhandled unique conflict on {}", winner.access.label);
        let write = if loser.kind == Kind::Log { winner.action } else { loser };
        return Some(
            Decision::new(vec![winner.action, loser]).blaming(write, Role::Conflict).named(&mistake, &name, remedy),
        );
    }
    None
}
