//! Recovery: makes durable all that is in the store, starts a new term, and reads back the bus's own state.

use dacapo_core::{
    Key, Position, ServiceName, Term, Version,
    store::{LaneRecord, Recovered, ServiceRecord, StoreError, service_key},
};
use rusqlite::{Connection, Row, Transaction, TransactionBehavior};

use super::{
    Db, Snapshot, error,
    rows::{row, seal},
    wal::checkpoint,
};

impl Db {
    /// Checkpoints, then hands out a term. The log is not read: the cost does not grow with it.
    ///
    /// The checkpoint comes first because of a commit whose outcome is unknown. After a failed sync, its pages may be only
    /// in the operating system's cache, yet marked as written. The checkpoint writes them again, into the file, and that
    /// sync can be trusted.
    pub(super) fn recover(&mut self) -> Result<Recovered, StoreError> {
        self.cache.clear();
        self.heads.clear();
        checkpoint::merge_all(&self.connection)?;
        if let Some(log) = &self.log {
            log.clear_mark()?;
        }
        let transaction =
            Transaction::new_unchecked(&self.connection, TransactionBehavior::Immediate).map_err(error::map)?;
        let snapshot = Snapshot { connection: &transaction, cache: &mut self.cache };
        let term = snapshot.current_term()?.0 as i64 + 1;
        super::following::notes::note_term(&transaction, term)?;
        transaction
            .execute("UPDATE meta SET term = ?1, checksum = ?2", (term, seal::term(term).value()))
            .map_err(error::map)?;
        super::schema::fix_log_view(&transaction).map_err(error::map)?;
        let services = read_services(&transaction)?;
        let mut snapshot = Snapshot { connection: &transaction, cache: &mut self.cache };
        // The heads of the keys that the bus itself writes to: one for each service, and the one for personal values.
        let mut service_heads = Vec::new();
        let personal = super::personal::has_tables(&transaction)?.then(dacapo_core::personal::key);
        for key in services.iter().map(|service| service_key(&service.name)).chain(personal) {
            let head = snapshot.head(&key)?;
            if head.version > Version::ZERO {
                service_heads.push((key, head));
            }
        }
        let has_timers = super::timers::has_table(&transaction)?;
        let position = row::end(&transaction)?;
        if let Some(ids) = &self.ids {
            ids.recovered(&Snapshot { connection: &transaction, cache: &mut self.cache }, position)?;
        }
        let lanes = read_lanes(&transaction)?;
        transaction.commit().map_err(error::map)?;
        self.needs_recovery = None;
        Ok(Recovered { term: Term(term as u64), position, services, service_heads, lanes, has_timers })
    }
}

pub(super) fn read_services(connection: &Connection) -> Result<Vec<ServiceRecord>, StoreError> {
    let decode = |row: &Row<'_>| -> rusqlite::Result<Result<ServiceRecord, String>> {
        let (name, types, frontier): (String, String, i64) = (row.get(0)?, row.get(1)?, row.get(2)?);
        let (stored_checksum, frontier_checksum): (Option<i64>, Option<i64>) = (row.get(3)?, row.get(4)?);
        let verified =
            seal::service(&name, &types).check(stored_checksum, || format!("the service {name}")).and_then(|()| {
                seal::frontier(&name, frontier).check(frontier_checksum, || format!("the frontier of {name}"))
            });
        if let Err(error) = verified {
            return Ok(Err(error.to_string()));
        }
        Ok(ServiceName::new(name).map_err(|error| error.to_string()).and_then(|name| {
            let types = serde_json::from_str(&types).map_err(|error| error.to_string())?;
            Ok(ServiceRecord { name, types, frontier: Position(frontier as u64) })
        }))
    };
    all(connection, "SELECT name, types, frontier, checksum, frontier_checksum FROM services ORDER BY name", decode)
}

pub(super) fn read_lanes(connection: &Connection) -> Result<Vec<LaneRecord>, StoreError> {
    let decode = |row: &Row<'_>| -> rusqlite::Result<Result<LaneRecord, String>> {
        let (service, key): (String, String) = (row.get(0)?, row.get(1)?);
        let (next_version, failures, parked): (i64, u32, Option<String>) = (row.get(2)?, row.get(3)?, row.get(4)?);
        let verified = seal::lane(&service, &key, next_version, failures, parked.as_deref())
            .check(row.get(5)?, || format!("the lane {key} of {service}"));
        if let Err(error) = verified {
            return Ok(Err(error.to_string()));
        }
        Ok(match (ServiceName::new(service), Key::new(key)) {
            (Ok(service), Ok(key)) => {
                Ok(LaneRecord { service, key, next_version: Version(next_version as u64), failures, parked })
            }
            (Err(error), _) | (_, Err(error)) => Err(error.to_string()),
        })
    };
    all(
        connection,
        "SELECT service, key, next_version, failures, parked, checksum FROM lanes ORDER BY service, key",
        decode,
    )
}

/// Reads and decodes all rows of a table of the bus's own state. The inner error of `decode` says why a row is damaged.
fn all<T>(
    connection: &Connection,
    sql: &str,
    decode: impl FnMut(&Row<'_>) -> rusqlite::Result<Result<T, String>>,
) -> Result<Vec<T>, StoreError> {
    let mut statement = connection.prepare_cached(sql).map_err(error::map)?;
    let rows = statement.query_map([], decode).map_err(error::map)?;
    rows.map(|row| {
        row.map_err(error::map)?
            .map_err(|why| StoreError::Damaged(format!("a service or lane cannot be decoded ({why})")))
    })
    .collect()
}
