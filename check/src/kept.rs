//! Violations that are kept when the cache is rebuilt. Once a value is forgotten, a rule that reads it cannot find them again.
//!
//! * Messages and ids may hold personal values. So the message is dropped, and the id is kept as a digest until the fold is done.
//! * A kept violation counts only if its event is in the log, and a forgotten value prevents judging its id at that event.
//! * A violation that may only be due to a lost event is not kept. It would outlast the mistake that may have caused it.

use dacapo_core::{EventId, digest::digest_of};
use dacapo_service::invariants::Objection;
use rusqlite::Connection;

use crate::{
    Dossier, Error,
    cache::{Head, execute},
};

const MESSAGE: &str = "this event broke the rule as it was then; the message is dropped, since a value is forgotten";

pub(crate) struct KeptViolation {
    id_digest: i64,
    line: Option<String>,
}

impl KeptViolation {
    pub(crate) fn matches_id(&self, id: &str) -> bool {
        self.id_digest == digest(id)
    }

    pub(crate) fn into_violation(self) -> Objection {
        let mut violation = Objection::from(MESSAGE);
        violation.line = self.line;
        violation
    }
}

/// Keeps the violations of a cache that is about to be cleared.
pub(crate) fn keep_all(cache: &Connection) -> Result<(), Error> {
    let Some(head) = Head::read(cache)? else { return Ok(()) };
    // The indexes lack the ids of an unfinished batch.
    let mut violated = cache.prepare(r#"SELECT id, json FROM dossiers WHERE instr(json, '"violation":')"#)?;
    let mut rows = violated.query([])?;
    while let Some(row) = rows.next()? {
        let (id, json): (String, String) = (row.get(0)?, row.get(1)?);
        for (declaration, record) in serde_json::from_str::<Dossier>(&json)?.records {
            let (Some(violation), Some(outline)) = (record.violation, head.outlines.get(declaration)) else { continue };
            if head.tallies[declaration].caveat(Some(violation.position)).is_some() {
                continue;
            }
            let row = (violation.event.as_str(), &outline.name, digest(&id), &violation.line);
            execute(cache, "INSERT OR IGNORE INTO kept VALUES (?, ?, ?, ?)", row)?;
        }
    }
    Ok(())
}

pub(crate) fn for_event(cache: &Connection, event: &EventId, invariant: &str) -> Result<Vec<KeptViolation>, Error> {
    let mut kept = cache.prepare_cached("SELECT id, line FROM kept WHERE event = ? AND invariant = ?")?;
    let rows = kept.query_map([event.as_str(), invariant], |row| {
        Ok(KeptViolation { id_digest: row.get(0)?, line: row.get(1)? })
    })?;
    Ok(rows.collect::<Result<_, _>>()?)
}

pub(crate) fn has_any(cache: &Connection) -> Result<bool, Error> {
    Ok(cache.prepare_cached("SELECT 1 FROM kept")?.exists([])?)
}

/// Deletes all kept violations. Returns whether there were any.
pub(crate) fn drop_all(cache: &Connection) -> Result<bool, Error> {
    Ok(has_any(cache)? && cache.execute("DELETE FROM kept", [])? > 0)
}

fn digest(id: &str) -> i64 {
    digest_of(0, id) as i64
}
