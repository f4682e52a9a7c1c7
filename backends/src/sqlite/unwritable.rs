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

/// The facts about a store's files that change when a process writes to it.
#[derive(Debug, PartialEq, Eq)]
struct FileStamp {
    length: u64,
    modified: Option<SystemTime>,
    /// The index of the write-ahead log (the `-shm` file) exists.
    is_open: bool,
}

impl FileStamp {
    fn read(path: &Path) -> Option<Self> {
        let store = fs::metadata(path).ok()?;
        let is_open = beside(path, "-shm").exists();
        Some(Self { length: store.len(), modified: store.modified().ok(), is_open })
    }
}

impl ImmutableStore {
    /// Opens a store for which the ordinary way has failed. Returns `None` if the cause is not a read-only location.
    pub(super) fn open(path: &Path, options: &Options) -> Result<Option<(Connection, Self)>, StoreError> {
        let Some(stamp) = FileStamp::read(path).filter(|stamp| !stamp.is_open) else { return Ok(None) };
        let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let connection = if beside(path, "-wal").exists() {
            // A connection that has the file to itself keeps its index in memory.
            let connection = Connection::open_with_flags_and_vfs(path, flags, "unix-none").map_err(error::map)?;
            connection.pragma_update(None, "locking_mode", "exclusive").map_err(error::map)?;
            connection
        } else {
            Connection::open_with_flags(immutable_uri(path), flags | OpenFlags::SQLITE_OPEN_URI).map_err(error::map)?
        };
        open::configure(&connection, options.reader_cache_kib, options)?;
        Ok(Some((connection, Self { path: path.to_owned(), options: options.clone(), stamp })))
    }

    /// Whether a process has begun to write, or has written.
    pub(super) fn is_stale(&self) -> bool {
        FileStamp::read(&self.path).is_none_or(|now| now != self.stamp)
    }

    pub(super) fn reopen(&self) -> Result<(Connection, Option<Self>), StoreError> {
        open::existing_reader(&self.path, &self.options)
    }
}

/// The characters that must be percent-encoded in a SQLite URI.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'.').remove(b'-').remove(b'_');

/// The path as a URI that tells SQLite that the file does not change.
fn immutable_uri(path: &Path) -> String {
    let scheme = if path.is_absolute() { "file://" } else { "file:" };
    format!("{scheme}{}?immutable=1", percent_encode(path.as_os_str().as_encoded_bytes(), ESCAPED))
}
