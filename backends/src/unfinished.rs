//! Detects restores that were started but not finished. A bus on such a store would fire cancelled timers and repeat calls.
//!
//! * A restore leaves a durable mark before its work, and removes it afterwards. So a kill or a power cut leaves the mark.
//! * A restore that is refused before it changes anything removes its own mark, but never that of an earlier one.
//! * While a backup is put in place there may be no store, so that mark is a file beside it.
//! * While lost events are restored, the mark is an empty table in the store. It moves with the file, and into backups.
//! * `pg_restore` leaves no mark. It creates a table's unique indexes after its rows, so missing indexes reveal it.
//! * Readers are not refused: an operator needs them to decide.

use std::path::Path;

use dacapo_core::store::StoreError;

use crate::{SqliteReader, location, sqlite};
#[cfg(feature = "postgres")]
use crate::{cluster::Blocking, postgres::Postgres};

/// The table that marks [`UnfinishedRestore::LostEvents`].
pub(crate) const TABLE: &str = "unfinished_restore";

/// The step of a restore that is running, or was interrupted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum UnfinishedRestore {
    /// `dacapo restore BACKUP`.
    Backup,
    /// `dacapo restore --lost`.
    LostEvents,
    /// `pg_restore`, or `psql` with a dump.
    Dump,
}

impl UnfinishedRestore {
    /// Checks a store for an unfinished restore, without writing to it.
    pub fn of(store: &Path) -> Result<Option<Self>, StoreError> {
        #[cfg(feature = "postgres")]
        if let Some(address) = location::address(store)? {
            return Blocking::open(async move { Postgres::open_existing(&address).await })?.unfinished_restore();
        }
        if sqlite::is_being_replaced(location::file(store)?) {
            return Ok(Some(Self::Backup));
        }
        SqliteReader::open_read_only(store)?.unfinished_restore()
    }

    /// The error message, which says why the store is refused and what to do.
    pub fn refusal(self, store: &str) -> String {
        let (command, consequence) = match self {
            Self::Backup => ("dacapo restore BACKUP", "this may still be the former store, or none"),
            Self::LostEvents => ("dacapo restore --lost", "events may be missing, and calls may be repeated"),
            Self::Dump => {
                return format!(
                    "the restore of {store} is unfinished: its tables lack unique indexes, as after an interrupted \
                     pg_restore, so rows may be missing too; restore the dump again, into a new database"
                );
            }
        };
        format!(
            "the restore of {store} is unfinished: `{command}` was interrupted or still runs, so {consequence}; run it \
             again, or accept the store as it is with `dacapo restore --give-up --db STORE`"
        )
    }
}

/// A store that can hold the mark of [`UnfinishedRestore::LostEvents`].
pub trait RestoreMark {
    /// The unfinished restore that the store's own tables indicate, if any.
    fn unfinished_restore(&self) -> Result<Option<UnfinishedRestore>, StoreError>;

    /// Sets the mark durably.
    fn mark_unfinished(&mut self) -> Result<(), StoreError>;

    /// Removes the mark, if it is there.
    fn mark_finished(&mut self) -> Result<(), StoreError>;
}
