//! Applying a commit: one transaction, which checks whatever the bus must not get wrong.

use std::collections::{BTreeMap, btree_map::Entry};

use dacapo_core::{
    Event, EventId, Position, ServiceName, digest,
    store::{Commit, LaneChange, ServiceRecord, StoreError},
};
use rusqlite::{Connection, ErrorCode, Statement, ToSql};

use super::{
    Db, Snapshot, chain, complete, error,
    rows::{cache::RowCache, correlation, head::Heads, row, seal},
    transaction::Transaction,
};

impl Db {
    /// Applies the whole commit or nothing. After [`StoreError::Io`] it is unknown which, and commits are refused until
    /// a recovery. That also holds if the disk fills up during `COMMIT`, although reads then do not show the commit.
    pub(super) fn commit(&mut self, commit: &Commit) -> Result<(), StoreError> {
        if let Some(reason) = &self.needs_recovery {
            return Err(StoreError::Io(format!(
                "it is unknown what the file holds after an earlier commit ({reason}); recover first"
            )));
        }
        if let Some(ids) = &self.ids {
            ids.add_all(commit);
        }
        self.try_commit(commit).inspect_err(|error| {
            self.cache.clear();
            self.heads.clear();
            if let StoreError::Io(reason) = error {
                self.needs_recovery = Some(reason.clone());
            }
        })?;
        if let Some(ids) = &self.ids {
            ids.committed(commit);
        }
        // The commit has succeeded, even if the checkpoint fails.
        if let Some(Err(error)) = self.log.as_ref().map(|log| log.checkpoint_if_due(&self.connection)) {
            self.needs_recovery = Some(error.to_string());
        }
        Ok(())
    }

    fn try_commit(&mut self, commit: &Commit) -> Result<(), StoreError> {
        let transaction = Transaction::begin_write(&self.connection)?;
        let mut writer = Writer { connection: &self.connection, cache: &mut self.cache, heads: &mut self.heads };
        writer.check_term(commit)?;
        writer.append(commit)?;
        complete::put(writer.connection, writer.cache, &commit.completions)?;
        for service in &commit.services {
            writer.put_service(service)?;
        }
        for (service, frontier) in &commit.frontiers {
            writer.move_frontier(service, *frontier)?;
        }
        for change in &commit.lanes {
            writer.change_lane(change)?;
        }
        super::following::notes::note_commit(writer.connection, commit)?;
        // While this guard lives, the writes of `COMMIT` are buffered, and go to the write-ahead log together.
        #[cfg(target_os = "linux")]
        let _gathering = self.log.as_ref().filter(|log| log.is_synced()).map(|_| super::fdatasync::Gathering::begin());
        transaction.commit().inspect_err(|error| {
            // The disk filled up in the midst of the commit itself: whether a crash would bring it back is unknown.
            if let StoreError::Full(why) = error {
                self.needs_recovery = Some(why.clone());
            }
        })
    }
}

/// A transaction that writes.
struct Writer<'a> {
    connection: &'a Connection,
    cache: &'a mut RowCache,
    heads: &'a mut Heads,
}

impl Writer<'_> {
    fn check_term(&mut self, commit: &Commit) -> Result<(), StoreError> {
        let current = Snapshot { connection: self.connection, cache: self.cache }.current_term()?;
        if commit.term < current {
            return Err(StoreError::Fenced { mine: commit.term, current });
        }
        if commit.term > current {
            return violation(format!("term {} was never handed out, the newest is {current}", commit.term));
        }
        Ok(())
    }

    fn append(&mut self, commit: &Commit) -> Result<(), StoreError> {
        if commit.events.is_empty() {
            return Ok(());
        }
        let mut end = row::end(self.connection)?;
        let mut hash = chain::hash_at_end(self.connection, end)?;
        // The number in the store of each correlation that occurs in this commit.
        let mut correlations = BTreeMap::new();
        let mut new_correlations = 0;
        let mut insert = self
            .connection
            .prepare_cached("INSERT INTO events VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12, ?13)")
            .map_err(error::map)?;
        for event in &commit.events {
            end = end.next();
            if event.position != end {
                return violation(format!("event {} has position {}, the next one is {end}", event.id, event.position));
            }
            let correlation = match correlations.entry(&event.correlation) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(entry) => entry.insert(correlation::get(self.connection, event, &mut new_correlations)?),
            };
            let stored = dacapo_core::personal::stored(event);
            hash = chain::follow(&hash, &stored);
            self.append_event(&mut insert, &stored, *correlation, &hash)?;
            super::timers::write(self.connection, event)?;
        }
        self.heads.write_rows(self.connection, commit)?;
        super::personal::write(self.connection, &commit.events)?;
        correlation::add_count(self.connection, new_correlations)
    }

    fn append_event(
        &mut self,
        insert: &mut Statement<'_>,
        event: &Event,
        correlation: i64,
        hash: &chain::Hash,
    ) -> Result<(), StoreError> {
        let Event { position, id, event_type, version, causation, time, source, data, attributes, .. } = event;
        let head = self.heads.head(&mut Snapshot { connection: self.connection, cache: self.cache }, &event.key)?;
        let next = head.version.next();
        if *version != next {
            return violation(format!("event {id} has version {version} of {}, the next one is {next}", event.key));
        }
        let event_type = self.cache.intern(self.connection, event_type.as_str())?;
        let source = self.cache.intern(self.connection, source.as_str())?;
        let causation = causation.as_ref().map(EventId::as_str);
        let attributes =
            (!attributes.is_empty()).then(|| serde_json::to_string(attributes).expect("texts by name are always JSON"));
        insert
            .execute::<&[&dyn ToSql]>(&[
                &(position.0 as i64),
                &id.as_str(),
                &event_type,
                &head.number,
                &(version.0 as i64),
                &correlation,
                &causation,
                &source,
                &(time.0 as i64),
                &data.as_str(),
                &(digest::checksum(event) as i64),
                hash,
                &attributes,
            ])
            .map_err(|error| match error.sqlite_error_code() {
                Some(ErrorCode::ConstraintViolation) => {
                    StoreError::Violation(format!("event {id} cannot enter the log again ({error})"))
                }
                _ => error::map(error),
            })?;
        head.advance(*position, next, event_type);
        Ok(())
    }

    fn put_service(&self, service: &ServiceRecord) -> Result<(), StoreError> {
        let types = serde_json::to_string(&service.types).expect("names and numbers are always JSON");
        self.connection
            .prepare_cached("INSERT OR REPLACE INTO services VALUES (?1, ?2, ?3, ?4, ?5)")
            .and_then(|mut statement| {
                let (name, frontier) = (service.name.as_str(), service.frontier.0 as i64);
                let types_checksum = seal::service(name, &types).value();
                let frontier_checksum = seal::frontier(name, frontier).value();
                statement.execute((name, types, frontier, types_checksum, frontier_checksum))
            })
            .map_err(error::map)?;
        Ok(())
    }

    /// A service's *frontier* is the position up to which its events are done or in a listed lane. It only moves forward.
    fn move_frontier(&self, service: &ServiceName, frontier: Position) -> Result<(), StoreError> {
        let moved = self
            .connection
            .prepare_cached(
                "UPDATE services SET frontier = ?2, frontier_checksum = ?3 WHERE name = ?1 AND frontier <= ?2",
            )
            .and_then(|mut statement| {
                let (name, frontier) = (service.as_str(), frontier.0 as i64);
                statement.execute((name, frontier, seal::frontier(name, frontier).value()))
            })
            .map_err(error::map)?;
        if moved == 1 {
            return Ok(());
        }
        violation(format!("the frontier of {service} cannot move to {frontier}: it is further, or not registered"))
    }

    fn change_lane(&self, change: &LaneChange) -> Result<(), StoreError> {
        match change {
            LaneChange::Put(lane) => {
                let (service, key, next) = (lane.service.as_str(), lane.key.as_str(), lane.next_version.0 as i64);
                self.connection.prepare_cached("INSERT OR REPLACE INTO lanes VALUES (?1, ?2, ?3, ?4, ?5, ?6)").and_then(
                    |mut statement| {
                        let checksum = seal::lane(service, key, next, lane.failures, lane.parked.as_deref()).value();
                        statement.execute((service, key, next, lane.failures, &lane.parked, checksum))
                    },
                )
            }
            LaneChange::Remove { service, key } => self
                .connection
                .prepare_cached("DELETE FROM lanes WHERE service = ?1 AND key = ?2")
                .and_then(|mut statement| statement.execute((service.as_str(), key.as_str()))),
        }
        .map_err(error::map)?;
        Ok(())
    }
}

fn violation(message: String) -> Result<(), StoreError> {
    Err(StoreError::Violation(message))
}
