//! Takes back the forgettings, declarations and revocations that a restore has *repeated* at the end of a backup.
//!
//! If the lost events come back, they have those in their own places. With the repeats gone, the log becomes the former one
//! again, with the same chain. The values that they have erased stay erased.

use std::{collections::BTreeSet, sync::Arc};

use dacapo_core::{
    Event, Key, Position,
    access::{BY_RESTORE, TokenBook},
    personal::Change,
    store::{Query, Reader, StoreError},
};
use serde_json::Value;

use super::{SqliteStore, error, rows::head, transaction::Transaction};
use crate::{offline::token_events, personal::list, unfinished::RestoreMark as _};

impl SqliteStore {
    /// Removes the repeats, if the former log has them all, and no service has seen them. The store is then marked as having an
    /// unfinished restore, and must be opened anew.
    #[doc(hidden)]
    pub fn take_back_repeats(mut self, former: &mut dyn Reader) -> Result<(), StoreError> {
        let repeats = self.repeats(former)?;
        let Some(first) = repeats.last().map(|event| event.position) else { return Ok(()) };
        if self.was_served_from(first)? || !has_all(former, &repeats)? {
            return Ok(());
        }
        // This writes them to the list of the forgotten, from which a bus repeats them if the restore is given up.
        dacapo_core::store::Store::recover(&mut self)?;
        self.mark_unfinished()?;
        let db = self.db.lock();
        let transaction = Transaction::begin_write(&db.connection)?;
        let begun = "SELECT count(*) FROM events WHERE position >= ?1 AND correlation = -position";
        for sql in [&format!("UPDATE meta SET begun = begun - ({begun})"), "DELETE FROM events WHERE position >= ?1"] {
            db.connection.execute(sql, [first.0 as i64]).map_err(error::map)?;
        }
        let keys: BTreeSet<&Key> = repeats.iter().map(|event| &event.key).collect();
        keys.into_iter().try_for_each(|key| head::rewrite_row(&db.connection, key))?;
        transaction.commit()
    }

    /// The events that a restore has written at the end of the log, the newest first. Those of the former log are not among them.
    fn repeats(&mut self, former: &mut dyn Reader) -> Result<Vec<Arc<Event>>, StoreError> {
        let mut repeats: Vec<Arc<Event>> = Vec::new();
        loop {
            let cursor = repeats.last().map(|event| event.position);
            let last = self.query(&Query { cursor, newest_first: true, limit: 1, ..Query::default() })?.events.pop();
            let is_repeat =
                |it: &Arc<Event>| it.key.is_reserved() && it.data.to().is_ok_and(|it: Value| it["by"] == BY_RESTORE);
            let Some(event) = last.filter(is_repeat) else { return Ok(repeats) };
            if !former.query(&Query { id: Some(event.id.clone()), ..Query::default() })?.events.is_empty() {
                return Ok(repeats);
            }
            repeats.push(event);
        }
    }

    fn was_served_from(&self, position: Position) -> Result<bool, StoreError> {
        let sql = "SELECT EXISTS (SELECT 1 FROM completions WHERE position >= ?1)
                       OR EXISTS (SELECT 1 FROM services WHERE frontier >= ?1)";
        self.db.lock().connection.query_row(sql, [position.0 as i64], |row| row.get(0)).map_err(error::map)
    }
}

/// Whether a log has made each of these changes.
fn has_all(log: &mut dyn Reader, repeats: &[Arc<Event>]) -> Result<bool, StoreError> {
    let (entries, _) = list::of_log(|query| log.query(query))?;
    let tokens = token_events(|query| log.query(query))?;
    let has = |repeat: &Arc<Event>| match Change::of(repeat) {
        Some(change) => entries.iter().any(|entry| (entry.time, &entry.change) == (repeat.time, &change)),
        // The former log has ended the token by the next event on its key.
        None => {
            TokenBook::types().contains(&repeat.event_type)
                && tokens.iter().any(|event| (&event.key, event.version) == (&repeat.key, repeat.version))
        }
    };
    Ok(repeats.iter().all(has))
}
