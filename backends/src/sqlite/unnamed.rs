//! A new store that is filled by commits. Like a backup, it gets its name only when it is whole, checked and durable.

use std::path::{Path, PathBuf};

use dacapo_core::{
    Term,
    store::{Store as _, StoreError},
};

use super::{
    Options, SqliteReader, SqliteStore, Synchronous,
    backup::{Partial, check_name},
    wal::spare::{BESIDE, beside, io_error},
};
use crate::personal::list;

/// Nothing of it stays if it is dropped.
pub(crate) struct UnnamedStore {
    pub(crate) store: SqliteStore,
    /// For its commits.
    pub(crate) term: Term,
    // Behind the store, which is closed first.
    companions: Companions,
    partial: Partial,
    to: PathBuf,
}

/// The files that a store keeps beside itself.
struct Companions {
    store: PathBuf,
    options: Options,
}

impl UnnamedStore {
    /// Its first bus gets a later term than this one, and its file this mode.
    pub(crate) fn begin(to: &Path, options: &Options, term: Term, mode: u32) -> Result<Self, StoreError> {
        if options.vfs.is_none() {
            check_name(to)
                .map_err(|error| StoreError::NotAStore(error.to_string().replace(" backup", " new store")))?;
        }
        if let Some(left) = BESIDE.iter().map(|ending| beside(to, ending)).find(|it| options.files().exists(it)) {
            let left = left.display();
            return Err(StoreError::NotAStore(format!(
                "{left} is left from another store of that name; use another name"
            )));
        }
        let partial = Partial::beside(to, options, mode)?;
        let companions = Companions { store: partial.path.clone(), options: options.clone() };
        companions.remove()?;
        let store =
            SqliteStore::open_with(&partial.path, Options { synchronous: Synchronous::Off, ..options.clone() })?;
        store.db.lock().go_on_after(term)?;
        Ok(Self { term, store, companions, partial, to: to.to_owned() })
    }

    /// Closes the file, has it checked, and names it.
    pub(crate) fn name<T>(
        mut self,
        check: impl FnOnce(SqliteReader) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        self.store.clean()?;
        let Self { store, companions, partial, to, .. } = self;
        store.close_in_order()?;
        let files = companions.options.files();
        let (forgotten, place) = (list::beside(&partial.path), list::beside(&to));
        let forgotten = files.read(&forgotten).map_err(|error| io_error(&forgotten, &error))?;
        companions.remove()?;
        let checked = check(SqliteReader::open_read_only_with(&partial.path, &companions.options)?)?;
        if let Some(forgotten) = forgotten.filter(|_| !files.exists(&place)) {
            // The store does not have its name yet, by which the list would get its mode.
            if companions.options.vfs.is_none() {
                crate::location::create_like(&partial.path, &place).map_err(|error| io_error(&place, &error))?;
            }
            files.overwrite(&place, &forgotten).map_err(|error| io_error(&place, &error))?;
        }
        files.sync(&partial.path).map_err(|error| io_error(&to, &error))?;
        partial.name(&to).map(|()| checked)
    }
}

impl Companions {
    fn remove(&self) -> Result<(), StoreError> {
        let files = self.options.files();
        let all = BESIDE.iter().map(|ending| beside(&self.store, ending)).chain([list::beside(&self.store)]);
        all.filter(|it| files.exists(it)).try_for_each(|it| files.remove(&it).map_err(|error| io_error(&it, &error)))
    }
}

impl Drop for Companions {
    fn drop(&mut self) {
        // They are gone by now, or there is an error to tell already.
        let _ = self.remove();
    }
}
