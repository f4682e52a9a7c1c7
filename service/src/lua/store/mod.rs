//! State stores: an instance saves its state, with its position in the log, to start faster the next time.
//!
//! The instance waits for the store only if it holds just a part of the state in memory. Changes are written in order and
//! in transactions. After a restart, the instance continues the log from the saved position. If some or all of the state is
//! lost, it is rebuilt from the log. A [`Checkpoint`], the event at the saved position, shows whether the log is still the same.

mod redis;
mod saved;
mod scrub;
mod sqlite;
mod writer;

use std::{
    collections::BTreeMap,
    fmt, io,
    path::{Path, PathBuf},
    str::FromStr,
    sync::Arc,
};

use dacapo_core::{Event, Key, NameError, Position, Version};
use serde_json::Value;

pub(super) use self::{
    saved::{BYTES_IN_MEMORY_MAX, ROWS_IN_MEMORY_MAX, ReadFailure, SavedRows},
    sqlite::Readable,
};
use crate::service::Checkpoint;

/// A listener's write to a key that no rebuild handler rebuilds.
#[derive(Debug, Clone, PartialEq)]
pub enum Live {
    /// The key has this value.
    Set(Arc<Value>),
    /// The key was deleted.
    Deleted,
}

impl Live {
    /// The value, if it has one.
    pub fn value(&self) -> Option<Arc<Value>> {
        match self {
            Self::Set(value) => Some(Arc::clone(value)),
            Self::Deleted => None,
        }
    }
}

impl From<Option<Arc<Value>>> for Live {
    fn from(value: Option<Arc<Value>>) -> Self {
        value.map_or(Self::Deleted, Self::Set)
    }
}

/// What one event, or one listener, changed.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Change {
    /// The state reflects the log up to here.
    pub position: Position,
    /// The event's key and version.
    pub version: Option<(Key, Version)>,
    /// Values that were written, or deleted.
    pub values: Vec<(String, Option<Arc<Value>>)>,
    /// Keys that an event of another key has written for the first time.
    pub foreign: Vec<String>,
    /// The writes that no rebuild handler rebuilds. `None` removes an entry, since a rebuild handler has written the key after all.
    pub live: Vec<(String, Option<Live>)>,
}

/// Everything that a store has saved.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Snapshot {
    /// It reflects the log up to here.
    pub position: Position,
    /// The values.
    pub values: BTreeMap<String, Arc<Value>>,
    /// The names of the values that an event of another key has written.
    pub foreign: std::collections::BTreeSet<String>,
    /// The latest version of each key.
    pub versions: BTreeMap<Key, Version>,
    /// The writes of listeners that no rebuild handler rebuilds.
    pub live: BTreeMap<String, Live>,
}

impl Snapshot {
    /// Applies a change.
    pub fn take(&mut self, change: Change) {
        self.position = change.position;
        self.versions.extend(change.version);
        self.foreign.extend(change.foreign);
        for (key, value) in change.values {
            match value {
                Some(value) => drop(self.values.insert(key, value)),
                None => drop(self.values.remove(&key)),
            }
        }
        for (key, live) in change.live {
            match live {
                Some(value) => drop(self.live.insert(key, value)),
                None => drop(self.live.remove(&key)),
            }
        }
    }
}

/// Saves the changes of a state, without blocking the caller.
pub trait StateStore: Send + Sync {
    /// Saves the next change.
    fn save(&self, change: Change);

    /// Saves the next change, which this event has caused. A store that supports it saves the event's [`Checkpoint`] too.
    fn follow(&self, change: Change, event: &Event) {
        let _ = event;
        self.save(change);
    }

    /// The last event that was followed before the store was opened. Without it, the saved state may be of any log, and is
    /// rebuilt.
    fn checkpoint(&self) -> Option<Checkpoint> {
        None
    }

    /// Discards all that can be rebuilt from the log, and keeps only what no rebuild handler rebuilds.
    fn clear(&self) {}

    /// Saves a change, and erases all traces of the values that it replaces. Returns whether the store can do that. If an event
    /// is given, it replaces the checkpoint.
    fn overwrite(&self, change: Change, event: Option<&Event>) -> bool {
        let _ = (change, event);
        false
    }
}

/// Where a state is stored, as given on the command line. It is displayed without a password.
#[derive(Clone, PartialEq, Eq)]
pub enum StateAt {
    /// It is not stored: each incarnation starts from the log.
    Memory,
    /// In a file of its own.
    Sqlite(PathBuf),
    /// In a Redis server.
    Redis(String),
}

/// An opened store, with what it has saved.
pub struct Opened {
    /// What it has saved.
    pub snapshot: Snapshot,
    /// Where changes go.
    pub store: Arc<dyn StateStore>,
}

/// Why a state store cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The SQLite file cannot be used.
    #[error(
        "cannot use the file of the state: {0}; stop the process that has it open, or give this instance another name \
         with --instance; if nothing has it open, delete it: the state is rebuilt from the log"
    )]
    Sqlite(#[from] rusqlite::Error),
    /// The Redis server cannot be used.
    #[error("cannot use the Redis server: {0}; check its address, or use another --state")]
    Redis(#[from] ::redis::RedisError),
    /// A stored value is damaged.
    #[error("the state store is damaged, a value is not JSON: {0}; delete it: the state is rebuilt from the log")]
    Json(#[from] serde_json::Error),
    /// A stored key is damaged.
    #[error("the state store is damaged, a key is invalid: {0}; delete it: the state is rebuilt from the log")]
    Name(#[from] NameError),
    /// The writer's thread cannot be started.
    #[error("cannot start the thread of the state store: {0}; are there too many processes?")]
    Thread(#[from] io::Error),
}

impl StateAt {
    /// Opens the store for an instance of a service whose code has this version. Returns `None` for `Memory`.
    pub fn open(&self, service: &str, instance: &str, code: u32) -> Result<Option<Opened>, StoreError> {
        self.open_trusting(service, instance, code, None)
    }

    /// Opens the store; for `rediss://`, the certificates in this file are trusted besides the system's.
    pub(crate) fn open_trusting(
        &self,
        service: &str,
        instance: &str,
        code: u32,
        tls_ca: Option<&Path>,
    ) -> Result<Option<Opened>, StoreError> {
        match self {
            Self::Memory => Ok(None),
            Self::Sqlite(path) => sqlite::open(path, code).map(Some),
            Self::Redis(url) => redis::open(url, tls_ca, service, instance, code).map(Some),
        }
    }
}

impl FromStr for StateAt {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once(':') {
            None if text == "memory" => Ok(Self::Memory),
            Some(("sqlite", path)) if !path.is_empty() => Ok(Self::Sqlite(path.into())),
            Some(("redis" | "rediss", _)) => Ok(Self::Redis(text.to_owned())),
            // This is refused only when it is opened, since the command line parser would print it with its password.
            Some((scheme, rest)) if scheme.starts_with("redis") || rest.contains('@') => {
                Ok(Self::Redis(text.to_owned()))
            }
            _ => Err(format!("{text:?} is not a state store; use memory, sqlite:FILE or redis://HOST")),
        }
    }
}

impl fmt::Display for StateAt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Memory => f.write_str("memory"),
            Self::Sqlite(path) => write!(f, "sqlite:{}", path.display()),
            Self::Redis(url) => f.write_str(&redis::without_password(url)),
        }
    }
}

impl fmt::Debug for StateAt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
