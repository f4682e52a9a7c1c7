//! A file as the source or the target of a [copy](crate::copy).

use std::path::Path;

use dacapo_core::{
    Position, Term,
    store::{Commit, Completion, Reader, Store as _, StoreError},
};

use super::{ChainHead, Options, Place, Snapshot, SqliteReader, UnnamedStore, chain, error};
use crate::copy::{Source, SourceStore, TargetStore};

/// Holds the pages that one large commit changes.
const CACHE_KIB: u32 = 128 << 10;

/// Opens a file as a source, in one read transaction. While that lasts, a bus cannot empty its write-ahead log.
pub(crate) fn source(path: &Path) -> Result<Source, StoreError> {
    let mut reader = SqliteReader::open_read_only(path)?;
    reader.check_has_values()?;
    reader.check_has_requests()?;
    let head = {
        let mut db = reader.db.lock();
        db.connection.execute_batch("BEGIN").map_err(error::map)?;
        db.is_frozen = true;
        db.snapshot(chain_head)?
    };
    let standing = reader.standing()?;
    Ok(Source::new(reader, standing, head.hash))
}

fn chain_head(snapshot: &mut Snapshot<'_>) -> Result<ChainHead, StoreError> {
    let position = snapshot.end()?;
    Ok(ChainHead { position, hash: chain::hash_at_end(snapshot.connection, position)? })
}

impl SqliteReader {
    /// The store's file. `None` for a store in memory.
    pub(crate) fn path(&self) -> Option<&Path> {
        match &self.place {
            Place::Memory => None,
            Place::File { path, .. } => Some(path),
        }
    }

    /// Refuses a backup whose recorded requests are in a file that is missing.
    pub(crate) fn check_has_requests(&self) -> Result<(), StoreError> {
        self.path().map_or(Ok(()), |path| super::personal::backup::check_has_requests(&self.db.lock().connection, path))
    }

    /// Refuses a backup whose personal values are in a file of their own.
    pub(crate) fn check_has_values(&self) -> Result<(), StoreError> {
        self.path().map_or(Ok(()), |path| super::personal::backup::check_has_values(&self.db.lock().connection, path))
    }
}

impl SourceStore for SqliteReader {
    fn reader(&mut self) -> &mut dyn Reader {
        self
    }

    fn completions(&mut self, positions: Vec<Position>) -> Result<Vec<Completion>, StoreError> {
        Reader::completions(self, &positions)
    }
}

pub(crate) fn target(to: &Path, term: Term, mode: u32) -> Result<UnnamedStore, StoreError> {
    UnnamedStore::begin(to, &Options { writer_cache_kib: CACHE_KIB, ..Options::default() }, term, mode)
}

impl TargetStore for UnnamedStore {
    fn append(&mut self, commit: Commit) -> Result<(), StoreError> {
        self.store.commit(&Commit { term: self.term, ..commit })
    }

    fn head(&mut self) -> Result<ChainHead, StoreError> {
        self.store.db.lock().snapshot(chain_head)
    }

    fn finish(self: Box<Self>) -> Result<(), StoreError> {
        self.publish(|_| Ok(()))
    }
}
