//! Checking a whole file: every page, every index against its table, every row's checksum, every head against the log.
//! It costs as much as reading the file, so only small files are checked when they are opened.

pub(super) mod indexes;

use std::ops::ControlFlow;

use dacapo_core::{Key, Position, store::StoreError};

use super::{
    Db, Snapshot, error, recover,
    rows::{head::LAG, seal},
};

const BATCH_EVENTS: u64 = 4_096;

impl Db {
    /// Checks everything, and returns the first damage that it finds.
    pub(super) fn verify(&mut self) -> Result<(), StoreError> {
        // A negative `cache_size` is in KiB.
        let cache: i64 =
            self.connection.pragma_query_value(None, "cache_size", |row| row.get(0)).map_err(error::map)?;
        let fits_cache = self.size_kib()? <= cache.unsigned_abs();
        self.cache.clear();
        self.snapshot(|snapshot| {
            // SQLite's own check is slow once the file is larger than the cache.
            if fits_cache {
                indexes::run_pragma(snapshot.connection, "integrity_check(1)")?;
            } else {
                indexes::check(snapshot.connection)?;
            }
            snapshot.current_term()?;
            snapshot.verify_events()?;
            snapshot.verify_keys()?;
            snapshot.verify_correlations()?;
            snapshot.verify_names()?;
            snapshot.verify_completions()?;
            recover::read_services(snapshot.connection)?;
            recover::read_lanes(snapshot.connection).map(drop)
        })
    }

    /// How many pages the store has, those in its log included.
    pub(super) fn pages(&self) -> Result<u32, StoreError> {
        self.connection.pragma_query_value(None, "page_count", |row| row.get(0)).map_err(error::map)
    }

    /// The number of pages, to compare with the file's header. `None` if it cannot be read now. It is 0 if SQLite reports
    /// damage, as it does if the header claims more pages than there are.
    pub(super) fn pages_seen(&self) -> Option<u32> {
        match self.pages() {
            Err(StoreError::Damaged(_)) => Some(0),
            pages => pages.ok(),
        }
    }

    /// The size of the file, in KiB.
    pub(super) fn size_kib(&self) -> Result<u64, StoreError> {
        let bytes: u32 = self.connection.pragma_query_value(None, "page_size", |row| row.get(0)).map_err(error::map)?;
        Ok(u64::from(self.pages()?) * u64::from(bytes) / 1_024)
    }
}

impl Snapshot<'_> {
    fn verify_events(&mut self) -> Result<(), StoreError> {
        let end = self.end()?.0;
        let mut timers = super::timers::RebuiltIndex::default();
        for first in (1..=end).step_by(BATCH_EVENTS as usize) {
            let positions: Vec<_> = (first..=end.min(first + BATCH_EVENTS - 1)).map(Position).collect();
            self.events(&positions, |event| {
                timers.apply(&event);
                ControlFlow::Continue(())
            })?;
        }
        timers.compare(self.connection)
    }

    /// Checks that each key's row is less than `LAG` events behind the log, and leads to the key's real head.
    fn verify_keys(&mut self) -> Result<(), StoreError> {
        let mut statement = self
            .connection
            .prepare(
                "SELECT keys.key, keys.version, count(events.position), max(events.version), max(events.position)
                 FROM keys LEFT JOIN events ON events.key = keys.id GROUP BY keys.id",
            )
            .map_err(error::map)?;
        let mut rows = statement.query([]).map_err(error::map)?;
        while let Some(row) = rows.next().map_err(error::map)? {
            let (key, row_version, count, last_version, last_position): (String, i64, i64, Option<i64>, Option<i64>) =
                row.try_into().map_err(error::map)?;
            let has_no_gaps = last_version == Some(count);
            if !has_no_gaps || row_version > count || count - row_version >= LAG as i64 {
                return Err(StoreError::Damaged(format!("the head of key {key} is not where the log has it")));
            }
            let key =
                Key::new(key).map_err(|error| StoreError::Damaged(format!("a key cannot be decoded ({error})")))?;
            match self.stored_head(&key)? {
                Some((head, _)) if head.version.0 as i64 == count && Some(head.position.0 as i64) == last_position => {}
                _ => return Err(StoreError::Damaged(format!("the head of key {key} cannot be found by its name"))),
            }
        }
        Ok(())
    }

    /// Checks the stored count of correlations that have the id of their first event.
    fn verify_correlations(&mut self) -> Result<(), StoreError> {
        let (counted, actual): (i64, i64) = self
            .connection
            .query_row(
                "SELECT begun, (SELECT count(*) FROM events WHERE correlation = -position) FROM meta",
                [],
                |row| row.try_into(),
            )
            .map_err(error::map)?;
        if counted == actual {
            return Ok(());
        }
        Err(StoreError::Damaged(format!(
            "{actual} correlations bear the id of their first event, and {counted} were counted"
        )))
    }

    fn verify_names(&mut self) -> Result<(), StoreError> {
        let mut statement = self.connection.prepare("SELECT id, name, checksum FROM names").map_err(error::map)?;
        let mut rows = statement.query([]).map_err(error::map)?;
        while let Some(row) = rows.next().map_err(error::map)? {
            let read = || -> rusqlite::Result<(i64, String, Option<i64>)> { row.try_into() };
            let (id, name, stored) = read().map_err(error::map)?;
            seal::name(id, &name).check(stored, || format!("the name number {id}"))?;
        }
        Ok(())
    }
}
