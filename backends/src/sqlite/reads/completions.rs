//! Decodes completions from their rows. A row that cannot be decoded is damaged.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    InstanceName, Key, Position, ServiceName, Version, WallTime,
    store::{Completion, Ended, StoreError},
};
use rusqlite::Row;

use crate::sqlite::{Snapshot, error, rows::seal::CompletionRow};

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
                let fields = read_row(row)?;
                let (service, instance) = self.resolve_names(&fields)?;
                let completion = Completion {
                    service: service.clone(),
                    position,
                    key: Key::new(row.get::<_, String>(9).map_err(error::map)?).map_err(|_| damaged(&fields))?,
                    version: Version(row.get::<_, i64>(10).map_err(error::map)? as u64),
                    ended: if fields.skipped { Ended::Skipped } else { Ended::Completed },
                    instance,
                    epoch: fields.epoch as u64,
                    attempt: fields.attempt,
                    time: WallTime(fields.time as u64),
                    produced: decode_produced(&fields)?,
                };
                found.insert((service, position), completion);
            }
        }
        Ok(found.into_values().collect())
    }

    /// The positions that a completion produced. `None` if the service with this number has no completion for the event.
    pub(super) fn produced_by(&self, service: i64, position: Position) -> Result<Option<Vec<Position>>, StoreError> {
        let sql = select!(" FROM completions WHERE position = ?1 AND service = ?2");
        let mut statement = self.connection.prepare_cached(sql).map_err(error::map)?;
        let mut rows = statement.query([position.0 as i64, service]).map_err(error::map)?;
        rows.next().map_err(error::map)?.map(|row| decode_produced(&read_row(row)?)).transpose()
    }

    /// Checks that each completion can be decoded, and belongs to an event in the log.
    pub(in crate::sqlite) fn verify_completions(&mut self) -> Result<(), StoreError> {
        let end = self.end()?;
        let mut statement = self.connection.prepare(select!(" FROM completions")).map_err(error::map)?;
        let mut rows = statement.query([]).map_err(error::map)?;
        while let Some(row) = rows.next().map_err(error::map)? {
            let fields = read_row(row)?;
            let position = Position(fields.position as u64);
            if position > end {
                return Err(StoreError::Damaged(format!(
                    "position {position} is completed, and the log ends at {end}"
                )));
            }
            self.resolve_names(&fields)?;
            decode_produced(&fields)?;
        }
        Ok(())
    }

    fn resolve_names(&mut self, row: &CompletionRow<'_>) -> Result<(ServiceName, Option<InstanceName>), StoreError> {
        let service = ServiceName::new(self.cache.name(self.connection, row.service)?);
        let instance = row.instance.map(|number| self.cache.name(self.connection, number)).transpose()?;
        let instance = instance.map(InstanceName::new).transpose();
        service.ok().zip(instance.ok()).ok_or_else(|| damaged(row))
    }
}

/// Reads a row and verifies its checksum. The service and the instance are still numbers, not names.
fn read_row<'a>(row: &'a Row<'_>) -> Result<CompletionRow<'a>, StoreError> {
    let read = || -> rusqlite::Result<_> {
        let fields = CompletionRow {
            position: row.get(0)?,
            service: row.get(1)?,
            skipped: row.get(2)?,
            instance: row.get(3)?,
            epoch: row.get(4)?,
            attempt: row.get(5)?,
            time: row.get(6)?,
            produced: row.get_ref(7)?.as_str()?,
        };
        Ok((fields, row.get(8)?))
    };
    let (fields, checksum) = read().map_err(error::map)?;
    fields.seal().check(checksum, || format!("a completion of position {}", fields.position))?;
    Ok(fields)
}

/// Joins the positions with spaces.
pub(in crate::sqlite) fn encode_produced(produced: &[Position]) -> String {
    let parts: Vec<_> = produced.iter().map(Position::to_string).collect();
    parts.join(" ")
}

fn decode_produced(row: &CompletionRow<'_>) -> Result<Vec<Position>, StoreError> {
    row.produced.split_ascii_whitespace().map(|part| part.parse().map(Position).map_err(|_| damaged(row))).collect()
}

fn damaged(row: &CompletionRow<'_>) -> StoreError {
    StoreError::Damaged(format!("a completion of position {} cannot be decoded", row.position))
}
