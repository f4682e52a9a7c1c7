//! A file as the source or the target of a [copy](crate::copy).

use std::{
    fs::{self, DirBuilder},
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
};

use dacapo_core::{
    Position, Term,
    store::{Commit, Completion, Reader, Store as _, StoreError},
};

use super::{
    ChainHead, Options, Snapshot, SqliteReader, SqliteStore, Synchronous, backup, chain, error,
    files::{self, Files as _, SystemFiles},
    open,
    wal::spare::{beside, io_error},
};
use crate::{
    copy::{Frozen, Source, Unfinished},
    personal::list,
};

/// Holds the pages that one large commit changes.
const CACHE_KIB: u32 = 128 << 10;

/// One read transaction lasts as long as the source. Meanwhile the write-ahead log of a bus cannot be emptied.
pub(crate) fn source(path: &Path) -> Result<Source, StoreError> {
    let mut reader = SqliteReader::open_read_only(path)?;
    let head = {
        let mut db = reader.db.lock();
        db.connection.execute_batch("BEGIN").map_err(error::map)?;
        db.is_frozen = true;
        db.snapshot(head)?
    };
    let standing = reader.standing()?;
    Ok(Source::new(reader, standing, head.hash))
}

fn head(snapshot: &mut Snapshot<'_>) -> Result<ChainHead, StoreError> {
    let position = snapshot.end()?;
    Ok(ChainHead { position, hash: chain::end(snapshot.connection, position)? })
}

impl Frozen for SqliteReader {
    fn reader(&mut self) -> &mut dyn Reader {
        self
    }

    fn completions(&mut self, positions: Vec<Position>) -> Result<Vec<Completion>, StoreError> {
        Reader::completions(self, &positions)
    }
}

/// It is made without syncs in a directory beside its place, and gets its name last.
pub(crate) struct NewFile {
    store: SqliteStore,
    term: Term,
    to: PathBuf,
    /// After the store, so that it is dropped later.
    partial: PartialDirectory,
}

struct PartialDirectory(PathBuf);

impl NewFile {
    pub(crate) fn create(to: &Path, term: Term) -> Result<Self, StoreError> {
        let refuse = |sentence| Err(StoreError::NotAStore(sentence));
        // A write-ahead log that was left there would be taken for the new store's.
        if let Some(taken) = [to.to_owned(), beside(to, "-wal")].iter().find(|path| path.symlink_metadata().is_ok()) {
            return refuse(format!("{} exists already, and nothing is overwritten; use another name", taken.display()));
        }
        backup::check_name(to)?;
        let to = files::resolved(to);
        let partial = PartialDirectory(beside(&to, &format!(".{}.partial", std::process::id())));
        // Left by a process of this number that is gone.
        let _ = fs::remove_dir_all(&partial.0);
        if let Err(error) = DirBuilder::new().mode(0o700).create(&partial.0) {
            return refuse(format!("cannot make {}: {error}; choose another directory", to.display()));
        }
        let options = Options { synchronous: Synchronous::Off, writer_cache_kib: CACHE_KIB, ..Options::default() };
        let store = SqliteStore::open_with(partial.file(), options)?;
        store.db.lock().go_on_after(term)?;
        Ok(Self { store, term, to, partial })
    }
}

impl Unfinished for NewFile {
    fn append(&mut self, commit: Commit) -> Result<(), StoreError> {
        self.store.commit(&Commit { term: self.term, ..commit })
    }

    fn head(&mut self) -> Result<ChainHead, StoreError> {
        self.store.db.lock().snapshot(head)
    }

    fn finish(self: Box<Self>) -> Result<(), StoreError> {
        let Self { store, to, partial, .. } = *self;
        store.close_in_order()?;
        let name = |from: &Path, to: &Path| {
            SystemFiles.sync(from).and_then(|()| SystemFiles.link(from, to)).map_err(|error| io_error(to, &error))
        };
        let (forgotten, place) = (list::beside(&partial.file()), list::beside(&to));
        if forgotten.exists() && !place.exists() {
            name(&forgotten, &place)?;
        }
        name(&partial.file(), &to)?;
        open::sync_directory(&to)
    }
}

impl PartialDirectory {
    fn file(&self) -> PathBuf {
        self.0.join("unfinished")
    }
}

impl Drop for PartialDirectory {
    fn drop(&mut self) {
        // What is wanted of it has another name by now.
        let _ = fs::remove_dir_all(&self.0);
    }
}
