//! Keeps a bus from starting on the wrong store by accident.
//!
//! * A missing store may be a first start, or a lost disk. It is refused if it [was served](served_stores) before,
//!   or with `no_create`. Otherwise the new one is announced.
//! * A store whose restore is unfinished is always refused. So is a copy or a fork of it, which would lose the mark.
//! * A refused bus exits with a code for which the systemd unit does not restart it, so it cannot start in mid-restore.

use std::{fs, path::Path};

use dacapo_backends::{location, unfinished::UnfinishedRestore};
use dacapo_terminal::exit::{StoreGone, Usage};

use crate::served_stores;

/// Whether a bus may create its store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Creation {
    Forbidden,
    IfNeverServed,
    Asked,
}

impl Creation {
    /// The error of a bus that may not create this missing store.
    pub(crate) fn refusal(self, store: &Path) -> Option<anyhow::Error> {
        let why = match self {
            Self::Forbidden => "and no_create forbids a new one",
            Self::IfNeverServed if served_stores::contains(store) => "although a bus has served it before",
            Self::IfNeverServed | Self::Asked => return None,
        };
        let how = if self == Self::Forbidden {
            "Before the very first start, create it with `dacapo token new ops --administer --db STORE`"
        } else {
            "To begin a new, empty log, give --create once to `serve` or `token new`"
        };
        Some(anyhow::Error::new(StoreGone(format!(
            "there is no store {}, {why}; check its name and its disk, or restore a backup (docs/guides/backups.md). {how}",
            location::shown(store)
        ))))
    }
}

/// Whether opening this file would create a store.
pub(crate) fn is_missing(file: &Path) -> bool {
    match fs::metadata(file) {
        Ok(metadata) => metadata.is_file() && metadata.len() == 0,
        Err(error) => error.kind() == std::io::ErrorKind::NotFound,
    }
}

/// The error of a bus whose store is not restored yet.
pub(crate) fn unfinished(restore: UnfinishedRestore, store: &str) -> anyhow::Error {
    anyhow::Error::new(StoreGone(restore.refusal(store)))
}

pub(crate) fn announce_new(store: &str) {
    tracing::warn!("created a new, empty store {store}; if it should have events, stop the bus and restore a backup");
}

/// Refuses to create a store from one whose restore is unfinished. Other errors are left to the verb that opens it.
pub(crate) fn check_source(store: &Path) -> anyhow::Result<()> {
    match UnfinishedRestore::of(store) {
        Ok(None) | Err(_) => Ok(()),
        Ok(Some(restore)) => Err(Usage::error(restore.refusal(&location::shown(store)))),
    }
}
