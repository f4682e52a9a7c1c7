//! Completions, from rows. A row that cannot be decoded is damaged.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    InstanceName, Key, Position, ServiceName, Version, WallTime,
    store::{Completion, Ended, StoreError},
};
use rusqlite::Row;

use crate::sqlite::{Snapshot, error, rows::seal::CompletionSeal};

/// A statement whose first columns are those of a completion.
macro_rules! select {
    ($rest:literal) => {
        concat!(
            "SELECT position, service, skipped, instance, epoch, attempt, completions.time, produced, completions.checksum",
            $rest
        )
    };
}

impl Snapshot<'_> {
    pub(in crate::sqlite) fn completions(&mut self, positions: &[Position]) -> Result<Vec<Completion>, StoreError> {
        let sql = select!(
            ", keys.key, events.version
             FROM completions JOIN events USING (position) JOIN keys ON keys.id = events.key WHERE position = ?1"
        );
        let mut statement = self.connection.prepare_cached(sql).map_err(error::map)?;
        let mut found = BTreeMap::new();
        for &position in positions.iter().collect::<BTreeSet<_>>() {
            let mut rows = statement.query([position.0 as i64]).map_err(error::map)?;
            while let Some(row) = rows.next().map_err(error::map)? {
                let own = checked(row)?;
                let (service, instance) = self.names_of(&own)?;
                let completion = Completion {
                    service: service.clone(),
                    position,
                    key: Key::new(row.get::<_, String>(9).map_err(error::map)?).map_err(|_| damaged(&own))?,
                    version: Version(row.get::<_, i64>(10).map_err(error::map)? as u64),
                    ended: if own.skipped { Ended::Skipped } else { Ended::Completed },
                    instance,
                    epoch: own.epoch as u64,
                    attempt: own.attempt,
                    time: WallTime(own.time as u64),
                    produced: produced(&own)?,
                };
                found.insert((service, position), completion);
            }
        }
        Ok(found.into_values().collect())
    }

    /// The positions that a completion produced; none if the service of this number has not ended the event.
    pub(super) fn produced_by(&self, service: i64, position: Position) -> Result<Option<Vec<Position>>, StoreError> {
        let sql = select!(" FROM completions WHERE position = ?1 AND service = ?2");
        let mut statement = self.connection.prepare_cached(sql).map_err(error::map)?;
        let mut rows = statement.query([position.0 as i64, service]).map_err(error::map)?;
        rows.next().map_err(error::map)?.map(|row| produced(&checked(row)?)).transpose()
    }

    /// Each can be read, and is of an event in the log.
    pub(in crate::sqlite) fn verify_completions(&mut self) -> Result<(), StoreError> {
        let end = self.end()?;
        let mut statement = self.connection.prepare(select!(" FROM completions")).map_err(error::map)?;
        let mut rows = statement.query([]).map_err(error::map)?;
        while let Some(row) = rows.next().map_err(error::map)? {
            let own = checked(row)?;
            let position = Position(own.position as u64);
            if position > end {
                return Err(StoreError::Damaged(format!(
                    "position {position} is completed, and the log ends at {end}"
                )));
            }
            self.names_of(&own)?;
            produced(&own)?;
        }
        Ok(())
    }

    fn names_of(&mut self, row: &CompletionSeal<'_>) -> Result<(ServiceName, Option<InstanceName>), StoreError> {
        let service = ServiceName::new(self.cache.name(self.connection, row.service)?);
        let instance = row.instance.map(|number| self.cache.name(self.connection, number)).transpose()?;
        let instance = instance.map(InstanceName::new).transpose();
        service.ok().zip(instance.ok()).ok_or_else(|| damaged(row))
    }
}

/// A row that fits its checksum, before its numbers are names.
fn checked<'a>(row: &'a Row<'_>) -> Result<CompletionSeal<'a>, StoreError> {
    let read = || -> rusqlite::Result<_> {
        let own = CompletionSeal {
            position: row.get(0)?,
            service: row.get(1)?,
            skipped: row.get(2)?,
            instance: row.get(3)?,
            epoch: row.get(4)?,
            attempt: row.get(5)?,
            time: row.get(6)?,
            produced: row.get_ref(7)?.as_str()?,
        };
        Ok((own, row.get(8)?))
    };
    let (own, checksum) = read().map_err(error::map)?;
    own.seal().check(checksum, || format!("a completion of position {}", own.position))?;
    Ok(own)
}

/// Positions, with spaces between.
pub(in crate::sqlite) fn encode_produced(produced: &[Position]) -> String {
    let parts: Vec<_> = produced.iter().map(Position::to_string).collect();
    parts.join(" ")
}

fn produced(row: &CompletionSeal<'_>) -> Result<Vec<Position>, StoreError> {
    row.produced.split_ascii_whitespace().map(|part| part.parse().map(Position).map_err(|_| damaged(row))).collect()
}

fn damaged(row: &CompletionSeal<'_>) -> StoreError {
    StoreError::Damaged(format!("a completion of position {} cannot be decoded", row.position))
}
