//! The location of a store: a file, or the address of a database. Both are passed as a [`Path`], as on a command line.

pub(crate) mod spelling;

use std::{
    fs::{self, File},
    io,
    os::unix::fs::{MetadataExt as _, OpenOptionsExt as _},
    path::Path,
};

use dacapo_core::{Event, personal::annex};
use dacapo_core::{
    Position, Term,
    store::{Completion, Found, LookUp, Page, Query, QueryPage, Read, Reader, StoreError},
};
use std::sync::Arc;

pub use self::spelling::without_passwords;
use crate::{
    SqliteReader, Standing,
    sqlite::{ChainHead, ChainReport},
};
#[cfg(feature = "postgres")]
use crate::{
    cluster::{Blocking, Sight},
    postgres::{Address, Postgres},
};

/// Whether the location is meant as the address of a database.
pub fn is_address(location: &Path) -> bool {
    spelling::is_address(&location.to_string_lossy())
}

/// The permissions for a file that is derived from this store: only those who may read the store may read the file.
/// For a database, only the file's owner may.
pub fn mode(location: &Path) -> u32 {
    // The store's own bits for reading and writing, and always those of the owner.
    fs::metadata(location).map_or(0o600, |store| (store.mode() & 0o666) | 0o600)
}

/// Creates or truncates the file at `path` for data from the store at `location`, with the store's [`mode`].
pub fn create_like(location: &Path, path: &Path) -> io::Result<File> {
    let mode = mode(location);
    let file = File::options().write(true).create(true).truncate(true).mode(mode).open(path)?;
    crate::sqlite::restrict_mode(&file, mode);
    Ok(file)
}

/// Parses the location as the address of a database. Returns `None` for a file.
#[cfg(feature = "postgres")]
pub fn address(location: &Path) -> Result<Option<Address>, StoreError> {
    is_address(location).then(|| Address::parse(&location.to_string_lossy())).transpose()
}

/// Formats the location for display, without any password. Use it in place of [`Path::display`].
pub fn shown(location: &Path) -> String {
    #[cfg(feature = "postgres")]
    if let Ok(Some(address)) = address(location) {
        return address.to_string();
    }
    if is_address(location) { "postgres://…".to_owned() } else { without_passwords(&location.to_string_lossy()) }
}

/// Reads a store wherever it is, and never writes to it. Buses may be using it.
///
/// For a database it shows only what no failover can lose, and reads from a replica if one keeps up.
#[derive(Debug)]
pub struct StoreReader {
    pub(crate) store: AnyReader,
    requests: Requests,
}

/// What a reader shows of the contents of recorded requests.
#[derive(Debug, Clone, Copy)]
pub enum Requests {
    /// All, as rules and rehearsals need them.
    Whole,
    /// All but their secrets.
    Masked,
    /// Nothing.
    Withheld,
}

#[derive(Debug)]
pub(crate) enum AnyReader {
    File(SqliteReader),
    #[cfg(feature = "postgres")]
    Postgres(Blocking<Postgres>),
}

/// Forwards a method call to the SQLite or PostgreSQL reader inside a `StoreReader`.
macro_rules! either {
    ($self:ident.$($call:tt)*) => {
        match &mut $self.store {
            AnyReader::File(reader) => reader.$($call)*,
            #[cfg(feature = "postgres")]
            AnyReader::Postgres(reader) => reader.$($call)*,
        }
    };
}

impl StoreReader {
    /// Opens the store.
    ///
    /// # Errors
    /// [`StoreError::NotAStore`] if there is no store, or for another problem that a person must correct.
    pub fn open(location: impl AsRef<Path>) -> Result<Self, StoreError> {
        let location = location.as_ref();
        #[cfg(feature = "postgres")]
        if let Some(address) = address(location)? {
            let store = Blocking::open(async move { Postgres::open_existing(&address).await })?;
            return Ok(Self { store: AnyReader::Postgres(store.seeing(Sight::Replica)), requests: Requests::Whole });
        }
        let reader = SqliteReader::open_read_only(file(location)?)?;
        if let Err(StoreError::NotAStore(reason)) = reader.check_has_values() {
            tracing::warn!("personal values are shown as forgotten: {reason}");
        }
        Ok(reader.into())
    }

    /// Fails for a backup whose personal values are in a separate file.
    #[cfg(feature = "forks")]
    pub(crate) fn check_has_values(&self) -> Result<(), StoreError> {
        match &self.store {
            AnyReader::File(reader) => reader.check_has_values(),
            #[cfg(feature = "postgres")]
            AnyReader::Postgres(_) => Ok(()),
        }
    }

    /// Fails for a backup whose recorded requests are in a file that is missing.
    #[cfg(feature = "forks")]
    pub(crate) fn check_has_requests(&self) -> Result<(), StoreError> {
        match &self.store {
            AnyReader::File(reader) => reader.check_has_requests(),
            #[cfg(feature = "postgres")]
            AnyReader::Postgres(_) => Ok(()),
        }
    }

    /// Sets what it shows of recorded requests from now on.
    pub const fn show(&mut self, requests: Requests) {
        self.requests = requests;
    }

    fn conceal<'a>(&self, events: impl IntoIterator<Item = &'a mut Arc<Event>>) {
        let concealed = match self.requests {
            Requests::Whole => return,
            Requests::Masked => annex::masked,
            Requests::Withheld => annex::withheld,
        };
        for event in events {
            if let Some(concealed) = concealed(event) {
                *event = Arc::new(concealed);
            }
        }
    }

    /// See [`mode`].
    #[cfg(feature = "forks")]
    pub(crate) fn mode(&self) -> u32 {
        match &self.store {
            AnyReader::File(reader) => reader.path().map_or(0o666, mode),
            #[cfg(feature = "postgres")]
            AnyReader::Postgres(_) => 0o600,
        }
    }

    /// Reads a consistent snapshot of the store's state apart from its log: term, services and lanes.
    pub fn standing(&mut self) -> Result<Standing, StoreError> {
        match &mut self.store {
            AnyReader::File(reader) => reader.standing(),
            #[cfg(feature = "postgres")]
            AnyReader::Postgres(reader) => reader.ask(Postgres::standing),
        }
    }

    /// Returns the end of the log if that is before `position`. A replica may merely lag, so in that case the primary
    /// decides, and is read from then on.
    #[doc(hidden)]
    pub fn end_before(&mut self, position: Position) -> Result<Option<Position>, StoreError> {
        let last = Query { newest_first: true, limit: 1, ..Query::default() };
        let visible_end = self.query(&last)?.read_at;
        if visible_end >= position {
            return Ok(None);
        }
        let end = match &mut self.store {
            AnyReader::File(_) => visible_end,
            #[cfg(feature = "postgres")]
            AnyReader::Postgres(reader) => {
                // Both of these read from the primary. `Shown` ends where no failover can lose events, `End` at the last commit.
                *reader = reader.seeing(Sight::Shown);
                reader.seeing(Sight::End).query(&last)?.read_at
            }
        };
        Ok((end < position).then_some(end))
    }

    /// As [`SqliteReader::verify_chain`].
    pub fn verify_chain(&mut self, expected: Option<ChainHead>) -> Result<ChainReport, StoreError> {
        either!(self.verify_chain(expected))
    }

    /// Checks what the chain does not cover, such as heads and completions. It reads the whole store.
    pub fn check(&mut self) -> Result<(), StoreError> {
        either!(self.check())
    }
}

impl From<SqliteReader> for StoreReader {
    fn from(reader: SqliteReader) -> Self {
        Self { store: AnyReader::File(reader), requests: Requests::Whole }
    }
}

/// Returns the location as a file's path. Fails for an address, so that a build without PostgreSQL never takes one for a file.
pub(crate) fn file(location: &Path) -> Result<&Path, StoreError> {
    if is_address(location) {
        let message = "this build cannot reach PostgreSQL; turn on the feature `postgres` of `dacapo-backends`";
        return Err(StoreError::NotAStore(message.to_owned()));
    }
    Ok(location)
}

impl Reader for StoreReader {
    fn look_up(&mut self, look_up: &LookUp) -> Result<Found, StoreError> {
        let mut found = either!(self.look_up(look_up))?;
        self.conceal(found.ids.values_mut());
        Ok(found)
    }

    fn read(&mut self, read: &Read) -> Result<Page, StoreError> {
        let mut page = either!(self.read(read))?;
        if let Page::Key { events, .. } | Page::Log { events, .. } = &mut page {
            self.conceal(events);
        }
        Ok(page)
    }

    fn query(&mut self, query: &Query) -> Result<QueryPage, StoreError> {
        let mut page = either!(self.query(query))?;
        self.conceal(&mut page.events);
        Ok(page)
    }

    fn completions(&mut self, positions: &[Position]) -> Result<Vec<Completion>, StoreError> {
        either!(self.completions(positions))
    }

    fn current_term(&mut self) -> Result<Term, StoreError> {
        either!(self.current_term())
    }
}
