//! Looks up ids, heads, completions and the term. Each is found by an index.

use dacapo_core::{
    EventId, Position, ServiceName, Term,
    store::{Found, LookUp, StoreError},
    wire::Produced,
};
use rusqlite::OptionalExtension;

use crate::sqlite::{Snapshot, error, rows::seal};

impl Snapshot<'_> {
    pub(in crate::sqlite) fn current_term(&self) -> Result<Term, StoreError> {
        self.connection
            .prepare_cached("SELECT term, checksum FROM meta")
            .and_then(|mut statement| statement.query_row([], |row| Ok((row.get(0)?, row.get(1)?))))
            .map_err(error::map)
            .and_then(|(term, stored): (i64, Option<i64>)| {
                seal::term(term).check(stored, || "the term".to_owned())?;
                Ok(Term(term as u64))
            })
    }

    pub(in crate::sqlite) fn look_up(&mut self, look_up: &LookUp) -> Result<Found, StoreError> {
        let mut found = Found { read_at: self.end()?, ..Found::default() };
        for id in &look_up.ids {
            if let Some(position) = self.position_of(id)? {
                let event = self.event(position)?;
                if event.id != *id {
                    return Err(StoreError::Damaged(format!("the index of ids leads from {id} to {}", event.id)));
                }
                found.ids.insert(id.clone(), event);
            }
        }
        for key in &look_up.heads {
            found.heads.insert(key.clone(), self.head(key)?);
        }
        for (service, position) in &look_up.completions {
            if let Some(produced) = self.produced(service, *position)? {
                found.completions.insert((service.clone(), *position), produced);
            }
        }
        Ok(found)
    }

    fn position_of(&self, id: &EventId) -> Result<Option<Position>, StoreError> {
        let position: Option<i64> = self
            .connection
            .prepare_cached("SELECT position FROM events WHERE id = ?1")
            .and_then(|mut statement| statement.query_row([id.as_str()], |row| row.get(0)).optional())
            .map_err(error::map)?;
        Ok(position.map(|position| Position(position as u64)))
    }

    /// The events that a completion produced, read from the log. `None` if the service has no completion for the event.
    fn produced(&mut self, service: &ServiceName, position: Position) -> Result<Option<Vec<Produced>>, StoreError> {
        let Some(number) = self.cache.find(self.connection, service.as_str())? else {
            return Ok(None);
        };
        let Some(produced) = self.produced_by(number, position)? else { return Ok(None) };
        let end = self.end()?;
        let mut events = Vec::new();
        for position in produced {
            // Like the in-memory store, skip positions that are not in the log. The bus decides what that means.
            if position <= end {
                let event = self.event(position)?;
                events.push(Produced {
                    id: event.id.clone(),
                    key: event.key.clone(),
                    version: event.version,
                    position,
                    time: event.time,
                });
            }
        }
        Ok(Some(events))
    }
}
