//! Manages the tokens of a store that no bus is using, by writing the same events as a bus would.

use std::{path::Path, sync::Arc};

use dacapo_backends::{
    SqliteStore, StoreReader, clock::SystemClock, cluster::Blocking, location, offline, postgres::Postgres,
    sqlite::Options,
};
use dacapo_core::{
    CorrelationId, Event, EventId, Expectation, Source, TokenName, WallTime,
    access::{self, Grant, SecretHash, TokenBook},
    hooks::Clock as _,
    names::{Position, Version},
    store::{Commit, Reader, Store as _, StoreError, SystemEvent},
};
use dacapo_terminal::exit::Usage;

use super::TokenEntry;
use crate::{
    production,
    store::cli_error,
    wrong_store::{self, Creation},
};

/// The author that the audit trail shows: anybody who may write to the file.
const AUTHOR: &str = "$file";

/// A store that no bus is using.
pub(super) struct Offline {
    store: Writer,
    /// The last commit of this term.
    committed: Commit,
    position: Position,
    book: TokenBook,
}

enum Writer {
    File(SqliteStore),
    Postgres(Blocking<Postgres>),
}

impl Writer {
    fn reader(&mut self) -> &mut dyn Reader {
        match self {
            Self::File(store) => store,
            Self::Postgres(store) => store,
        }
    }

    fn commit(&mut self, commit: &Commit) -> anyhow::Result<()> {
        match self {
            Self::File(store) => store.commit(commit),
            Self::Postgres(store) => store.commit(commit).and_then(|()| store.show()),
        }
        .map_err(cli_error)
    }
}

impl Offline {
    /// Opens a store, and fails if it is missing.
    pub(super) fn open_existing(path: &Path) -> anyhow::Result<Self> {
        if is_missing(path)? { Err(no_store(path)) } else { Self::open(path) }
    }

    /// Opens a store, and creates it if it is missing and may be created.
    pub(super) fn open_or_create(path: &Path, creation: Creation) -> anyhow::Result<Self> {
        match creation.refusal(path) {
            Some(refusal) if is_missing(path)? => Err(refusal),
            _ => Self::open(path),
        }
    }

    fn open(path: &Path) -> anyhow::Result<Self> {
        // The new term fences any bus that believes that it still owns the store.
        let (recovered, book, mut store) = if let Some(address) = location::address(path).map_err(cli_error)? {
            let mut store = Blocking::open(async move { Postgres::open(&address).await }).map_err(cli_error)?;
            (store.recover_alone().map_err(cli_error)?, read_tokens(&mut store)?, Writer::Postgres(store))
        } else {
            let options = Options { alone: true, ..Options::default() };
            let mut store = SqliteStore::open_with(path, options).map_err(cli_error)?;
            (store.recover()?, read_tokens(&mut store)?, Writer::File(store))
        };
        // A term may have to begin with events of the bus itself. If there are none, nothing is committed yet.
        let first = offline::first_commit(store.reader(), &recovered)?;
        let Some(position) = first.events.last().map(|event| event.position) else {
            return Ok(Self { store, committed: Commit { sequence: 0, ..first }, position: recovered.position, book });
        };
        store.commit(&first)?;
        Ok(Self { store, committed: first, position, book })
    }

    pub(super) fn create(
        &mut self,
        name: &TokenName,
        hash: SecretHash,
        rights: Grant,
        expires: Option<WallTime>,
    ) -> anyhow::Result<()> {
        let previous = self.book.get(name);
        if previous.is_some_and(|token| !token.revoked) {
            return Err(Usage::error(format!("there is a token {name} already; revoke it first, or use another name")));
        }
        let head = previous.map_or(Version::ZERO, |token| token.version);
        self.append(access::granted(name, hash, rights, expires, Some(AUTHOR.to_owned()), head))
    }

    pub(super) fn revoke(&mut self, name: &TokenName) -> anyhow::Result<()> {
        match self.book.get(name).filter(|token| !token.revoked) {
            Some(token) => self.append(access::revoked(token, Some(AUTHOR.to_owned()))),
            None => Err(Usage::error(format!("there is no valid token {name}; see `dacapo token list`"))),
        }
    }

    fn append(&mut self, event: SystemEvent) -> anyhow::Result<()> {
        let SystemEvent { key, event_type, expectation, data } = event;
        let Expectation::Version(head) = expectation else {
            anyhow::bail!("an event about a token demands a version");
        };
        let Commit { sequence, term, events, .. } = &self.committed;
        // The bus's own events are numbered within their term, so this one follows those of the first commit.
        let id = EventId::of(format!("$bus/{term}/{}", events.len() + 1));
        let event = Event {
            position: self.position.next(),
            correlation: CorrelationId::of(id.as_str().to_owned()),
            id,
            event_type,
            key,
            version: head.next(),
            causation: None,
            time: SystemClock::new().now().wall,
            source: Source::of("$bus"),
            data,
            attributes: dacapo_core::Attributes::default(),
        };
        self.position = event.position;
        let commit = Commit { sequence: sequence + 1, term: *term, events: vec![Arc::new(event)], ..Commit::default() };
        self.store.commit(&commit)
    }
}

fn no_store(path: &Path) -> anyhow::Error {
    Usage::error(format!("there is no store {}; check its name and its disk", location::shown(path)))
}

/// Lists the tokens of a store. The store is only read, so a bus may be using it, and its disk may be read-only.
pub(super) fn list(path: &Path) -> anyhow::Result<Vec<TokenEntry>> {
    let book = read_tokens(&mut StoreReader::open(path).map_err(cli_error)?)?;
    let entry = |token: &Arc<access::AccessToken>| TokenEntry {
        name: token.name.clone(),
        rights: book.grant(token),
        made: token.made,
        expires: token.expires,
        revoked: token.revoked,
    };
    Ok(book.tokens().map(entry).collect())
}

fn is_missing(store: &Path) -> anyhow::Result<bool> {
    match location::address(store).map_err(cli_error)? {
        Some(address) => production::runtime()?.block_on(Postgres::is_missing(&address)).map_err(cli_error),
        None => Ok(wrong_store::is_missing(store)),
    }
}

/// Reads all tokens of a store.
fn read_tokens(store: &mut impl Reader) -> Result<TokenBook, StoreError> {
    let mut book = TokenBook::default();
    for event in offline::token_events(|query| store.query(query))? {
        book.apply(&event);
    }
    Ok(book)
}

/// Whether there is a valid token that may administer.
pub(crate) fn has_admin_token(store: &mut impl Reader, now: WallTime) -> Result<bool, StoreError> {
    let book = read_tokens(store)?;
    let is_admin = |token: &Arc<access::AccessToken>| {
        !token.revoked && token.rights.administer && token.expires.is_none_or(|expires| expires > now)
    };
    Ok(book.tokens().any(is_admin))
}
