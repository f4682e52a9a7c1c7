//! A new store that is filled under a temporary name. It gets its final name only when it is complete, checked and durable.

use std::path::{Path, PathBuf};

use dacapo_core::{
    Term,
    store::{Store as _, StoreError},
};

use super::{
    Options, SqliteReader, SqliteStore, Synchronous,
    backup::{Partial, check_name},
    wal::spare::{SUFFIXES, beside, io_error},
};
use crate::personal::list;

/// A store under a temporary name. If it is dropped, all its files are removed.
pub(crate) struct UnnamedStore {
    pub(crate) store: SqliteStore,
    /// The term that its commits must have.
    pub(crate) term: Term,
    // Declared after the store, so that the store is closed first.
    side_files: SideFiles,
    partial: Partial,
    to: PathBuf,
}

/// The files that a store keeps beside itself.
struct SideFiles {
    store: PathBuf,
    options: Options,
}

impl UnnamedStore {
    /// Creates the store, with this file mode. Its first bus will get a later term than `term`.
    pub(crate) fn begin(to: &Path, options: &Options, term: Term, mode: u32) -> Result<Self, StoreError> {
        if options.vfs.is_none() {
            check_name(to)
                .map_err(|error| StoreError::NotAStore(error.to_string().replace(" backup", " new store")))?;
        }
        if let Some(left) = SUFFIXES.iter().map(|ending| beside(to, ending)).find(|it| options.files().exists(it)) {
            let left = left.display();
            return Err(StoreError::NotAStore(format!(
                "{left} is left from another store of that name; use another name"
            )));
        }
        let partial = Partial::beside(to, options, mode)?;
        let side_files = SideFiles { store: partial.path.clone(), options: options.clone() };
        side_files.remove()?;
        let store =
            SqliteStore::open_with(&partial.path, Options { synchronous: Synchronous::Off, ..options.clone() })?;
        store.db.lock().set_term(term)?;
        Ok(Self { term, store, side_files, partial, to: to.to_owned() })
    }

    /// Closes the file, runs `check` on it, and gives it its final name.
    pub(crate) fn publish<T>(
        mut self,
        check: impl FnOnce(SqliteReader) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        self.store.clean()?;
        let Self { store, side_files, partial, to, .. } = self;
        store.close_cleanly()?;
        let files = side_files.options.files();
        // The list of forgotten persons is a side file too. It is read here, to be written anew under the final name.
        let (partial_list, list_path) = (list::beside(&partial.path), list::beside(&to));
        let forgotten = files.read(&partial_list).map_err(|error| io_error(&partial_list, &error))?;
        side_files.remove()?;
        let checked = check(SqliteReader::open_read_only_with(&partial.path, &side_files.options)?)?;
        if let Some(forgotten) = forgotten.filter(|_| !files.exists(&list_path)) {
            // The list would inherit its mode from the store's file, but that does not have its final name yet.
            if side_files.options.vfs.is_none() {
                crate::location::create_like(&partial.path, &list_path)
                    .map_err(|error| io_error(&list_path, &error))?;
            }
            files.overwrite(&list_path, &forgotten).map_err(|error| io_error(&list_path, &error))?;
        }
        files.sync(&partial.path).map_err(|error| io_error(&to, &error))?;
        partial.rename_to(&to).map(|()| checked)
    }
}

impl SideFiles {
    fn remove(&self) -> Result<(), StoreError> {
        let files = self.options.files();
        let all = SUFFIXES.iter().map(|ending| beside(&self.store, ending)).chain([list::beside(&self.store)]);
        all.filter(|it| files.exists(it)).try_for_each(|it| files.remove(&it).map_err(|error| io_error(&it, &error)))
    }
}

impl Drop for SideFiles {
    fn drop(&mut self) {
        // Either they are gone already, or another error is being returned.
        let _ = self.remove();
    }
}
