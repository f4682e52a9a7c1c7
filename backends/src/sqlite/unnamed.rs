//! A new store that is filled by commits. Like a backup, it gets its name only when it is whole, checked and durable.

use std::path::{Path, PathBuf};

use dacapo_core::{
    Term,
    store::{Store as _, StoreError},
};

use super::{
    ChainHead, Options, SqliteReader, SqliteStore, Synchronous,
    backup::{Partial, check_name},
    error,
    rows::seal,
    wal::spare::{BESIDE, beside, io_error},
};

/// Nothing of it stays if it is dropped.
pub(crate) struct Unnamed {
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

impl Unnamed {
    /// Its terms come after `former`: ids of the bus's own events hold their term.
    pub(crate) fn begin(to: &Path, options: &Options, former: Term) -> Result<Self, StoreError> {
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
        let partial = Partial::beside(to, options)?;
        let companions = Companions { store: partial.path.clone(), options: options.clone() };
        companions.remove()?;
        let mut store =
            SqliteStore::open_with(&partial.path, Options { synchronous: Synchronous::Off, ..options.clone() })?;
        let row = (former.0 as i64, seal::term(former.0 as i64).close());
        store.db.lock().connection.execute("UPDATE meta SET term = ?1, checksum = ?2", row).map_err(error::map)?;
        Ok(Self { term: store.recover()?.term, store, companions, partial, to: to.to_owned() })
    }

    /// Checks the file, whose chain must pass through `expected`, and names it. Returns where its chain ends.
    pub(crate) fn name(mut self, expected: Option<ChainHead>) -> Result<ChainHead, StoreError> {
        self.store.clean()?;
        let Self { store, companions, partial, to, .. } = self;
        store.close_in_order()?;
        companions.remove()?;
        let mut written = SqliteReader::open_read_only_with(&partial.path, &companions.options)?;
        written.check()?;
        let chain = written.verify_chain(expected)?;
        if let Some(altered) = chain.altered {
            return Err(StoreError::Damaged(format!(
                "position {} of the new store: {}",
                altered.position, altered.why
            )));
        }
        drop(written);
        companions.options.files().sync(&partial.path).map_err(|error| io_error(&to, &error))?;
        partial.name(&to).map(|()| chain.head)
    }
}

impl Companions {
    fn remove(&self) -> Result<(), StoreError> {
        let files = self.options.files();
        // The first start writes the list of the forgotten again.
        let all =
            BESIDE.iter().map(|ending| beside(&self.store, ending)).chain([crate::personal::list::beside(&self.store)]);
        all.filter(|it| files.exists(it)).try_for_each(|it| files.remove(&it).map_err(|error| io_error(&it, &error)))
    }
}

impl Drop for Companions {
    fn drop(&mut self) {
        // They are gone by now, or there is an error to tell already.
        let _ = self.remove();
    }
}
