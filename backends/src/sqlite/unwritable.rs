//! Reading a store where nothing can be written: on a read-only disk, or in a folder of another user.
//!
//! SQLite wants an index of the write-ahead log beside the file, and cannot create one there. If a bus runs, or was
//! killed, the index exists and nothing here is needed. Otherwise nobody writes, and the store can be read without
//! locks: with its log, of which the connection keeps an index in memory, or alone if there is no log. If somebody does
//! begin to write, the connection is reopened.

use std::{
    fs,
    path::{Path, PathBuf},
    time::SystemTime,
};

use dacapo_core::store::StoreError;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use rusqlite::{Connection, OpenFlags};

use super::{Options, error, open, wal::spare::beside};

/// A store that no process was writing to when it was opened.
#[derive(Debug)]
pub(super) struct ImmutableStore {
    path: PathBuf,
    options: Options,
    stamp: FileStamp,
}

/// What shows that a process writes.
#[derive(Debug, PartialEq, Eq)]
struct FileStamp {
    length: u64,
    modified: Option<SystemTime>,
    /// There is an index of the log.
    is_open: bool,
}

impl FileStamp {
    fn of(path: &Path) -> Option<Self> {
        let store = fs::metadata(path).ok()?;
        let is_open = beside(path, "-shm").exists();
        Some(Self { length: store.len(), modified: store.modified().ok(), is_open })
    }
}

impl ImmutableStore {
    /// Opens a store that could not be opened in the ordinary way. None if it is not because nothing can be written.
    pub(super) fn open(path: &Path, options: &Options) -> Result<Option<(Connection, Self)>, StoreError> {
        let Some(stamp) = FileStamp::of(path).filter(|stamp| !stamp.is_open) else { return Ok(None) };
        let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let connection = if beside(path, "-wal").exists() {
            // A connection that has the file to itself keeps its index in memory.
            let connection = Connection::open_with_flags_and_vfs(path, flags, "unix-none").map_err(error::map)?;
            connection.pragma_update(None, "locking_mode", "exclusive").map_err(error::map)?;
            connection
        } else {
            Connection::open_with_flags(as_it_is(path), flags | OpenFlags::SQLITE_OPEN_URI).map_err(error::map)?
        };
        open::configure(&connection, options.reader_cache_kib, options)?;
        Ok(Some((connection, Self { path: path.to_owned(), options: options.clone(), stamp })))
    }

    /// Whether a process has begun to write, or has written.
    pub(super) fn is_over(&self) -> bool {
        FileStamp::of(&self.path).is_none_or(|now| now != self.stamp)
    }

    /// Opens the store anew.
    pub(super) fn again(&self) -> Result<(Connection, Option<Self>), StoreError> {
        open::existing_reader(&self.path, &self.options)
    }
}

/// All but what stands for itself in an address of SQLite's.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'.').remove(b'-').remove(b'_');

/// The path as SQLite wants it together with the word that the file does not change.
fn as_it_is(path: &Path) -> String {
    let scheme = if path.is_absolute() { "file://" } else { "file:" };
    format!("{scheme}{}?immutable=1", percent_encode(path.as_os_str().as_encoded_bytes(), ESCAPED))
}
