//! Copying a store into a new one, each of them a file or [a database](crate::location).
//!
//! [`copy`] copies everything. [`Source`] and [`Target`] are its halves, for tools that change something on the way.

use std::{fmt, path::Path, sync::mpsc, thread};

use dacapo_core::{
    Position, Term,
    store::{Commit, Completion, LaneChange, Page, Read, Reader, StoreError},
};

#[cfg(feature = "postgres")]
use crate::postgres;
use crate::{
    Standing, location,
    page::size_of_event,
    sqlite::{self, ChainHead},
};

/// A commit of a copy ends with the page that brings it to so many events and completions, or bytes. Three such commits
/// are in memory at most.
const COMMIT_ROWS: usize = 20_000;
const COMMIT_BYTES: usize = 8 << 20;

/// A copy that was made and checked.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Copied {
    /// The head of both.
    pub head: ChainHead,
    /// How many completions it holds.
    pub completions: u64,
    /// What stands beside its log.
    pub standing: Standing,
    /// Events that entered the source while it was copied. They are not in the copy.
    pub events_since: u64,
}

/// Copies events, completions, services, lanes and the term, as they are at one moment. `go_on` is told how far it has
/// come and where the log ends, and may stop it.
///
/// # Errors
/// [`StoreError::Damaged`] if the events do not give the source's head. After any error, no bus can use the target.
pub fn copy(from: &Path, to: &Path, go_on: &mut dyn FnMut(Position, Position) -> bool) -> Result<Copied, StoreError> {
    let mut source = Source::open(from)?;
    let (standing, head) = (source.standing().clone(), source.head());
    // The original may go on, so the copy passes over a term. That voids the records of untried calls.
    let mut target = Target::with_mode(to, standing.term.next(), location::mode(from))?;
    let mut completions = 0;
    thread::scope(|scope| {
        let (read, commits) = mpsc::sync_channel(1);
        scope.spawn(move || source.try_for_each(|commit| read.send(commit).ok()));
        for commit in commits {
            let commit = commit?;
            if !go_on(target.head()?.position, head.position) {
                return Err(StoreError::NotAStore("the copy was stopped before it was complete".to_owned()));
            }
            completions += commit.completions.len() as u64;
            target.append(commit)?;
        }
        Ok(())
    })?;
    target.append(Commit { services: standing.services.clone(), ..Commit::default() })?;
    for lanes in standing.lanes.chunks(COMMIT_ROWS) {
        target.append(Commit { lanes: lanes.iter().cloned().map(LaneChange::Put).collect(), ..Commit::default() })?;
    }
    let reached = target.head()?;
    if reached != head {
        let from = location::shown(from);
        return Err(StoreError::Damaged(format!("the head of {from} is {head}, and its events give {reached}")));
    }
    let events_since = Source::open(from)?.head().position.0.saturating_sub(head.position.0);
    target.finish()?;
    Ok(Copied { head, completions, standing, events_since })
}

/// A store as it was when this was opened, whatever is committed later. Of a database that includes the last commit,
/// which readers are not shown yet.
///
/// As an iterator it yields the log in large commits: events, and how services ended those events.
pub struct Source {
    store: Box<dyn SourceStore>,
    standing: Standing,
    head: ChainHead,
    read: Position,
}

/// What a [`Source`] asks of a kind of store.
pub(crate) trait SourceStore: Send {
    /// It may show later events, too.
    fn reader(&mut self) -> &mut dyn Reader;
    /// Without later ones.
    fn completions(&mut self, positions: Vec<Position>) -> Result<Vec<Completion>, StoreError>;
}

impl Source {
    /// Opens a store without writing to it. Buses may be using it.
    pub fn open(location: &Path) -> Result<Self, StoreError> {
        #[cfg(feature = "postgres")]
        if let Some(address) = location::address(location)? {
            return postgres::copying::source(address);
        }
        sqlite::copying::source(location::file(location)?)
    }

    pub(crate) fn new(store: impl SourceStore + 'static, standing: Standing, hash: [u8; 32]) -> Self {
        Self {
            store: Box::new(store),
            head: ChainHead { position: standing.end, hash },
            standing,
            read: Position::ZERO,
        }
    }

    /// What stands beside the log.
    pub fn standing(&self) -> &Standing {
        &self.standing
    }

    /// The hash that the store has for its last event.
    pub fn head(&self) -> ChainHead {
        self.head
    }

    pub(crate) fn reader(&mut self) -> &mut dyn Reader {
        self.store.reader()
    }

    fn next_commit(&mut self) -> Result<Commit, StoreError> {
        let (mut commit, mut bytes, end) = (Commit::default(), 0, self.head.position);
        while self.read < end && commit.events.len() + commit.completions.len() < COMMIT_ROWS && bytes < COMMIT_BYTES {
            let read = Read::Log { after: self.read, types: Vec::new(), limit: (end.0 - self.read.0) as usize };
            let Page::Log { events, .. } = self.store.reader().read(&read)? else { unreachable!("the log was read") };
            let lost = || StoreError::Damaged(format!("its log ended at {end}, and now ends at {}", self.read));
            self.read = events.last().ok_or_else(lost)?.position;
            commit.completions.extend(self.store.completions(events.iter().map(|event| event.position).collect())?);
            bytes += events.iter().map(|event| size_of_event(event)).sum::<usize>();
            commit.events.extend(events);
        }
        // In the order of their index, which then grows at its end.
        commit.completions.sort_by_key(|completion| completion.position);
        Ok(commit)
    }
}

impl Iterator for Source {
    type Item = Result<Commit, StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        (self.read < self.head.position).then(|| self.next_commit().inspect_err(|_| self.read = self.head.position))
    }
}

/// A new store that nobody else can open before [`finish`](Self::finish), whatever becomes of this process.
pub struct Target(Box<dyn TargetStore>);

/// What a [`Target`] asks of a kind of store.
pub(crate) trait TargetStore: Send {
    fn append(&mut self, commit: Commit) -> Result<(), StoreError>;
    fn head(&mut self) -> Result<ChainHead, StoreError>;
    fn finish(self: Box<Self>) -> Result<(), StoreError>;
}

impl Target {
    /// Begins a store whose first bus gets a later term than this one. An unfinished copy in a database begins anew.
    ///
    /// # Errors
    /// [`StoreError::NotAStore`] for a file that exists, and for a log that has events or a leader.
    pub fn create(location: &Path, term: Term) -> Result<Self, StoreError> {
        Self::with_mode(location, term, 0o644)
    }

    fn with_mode(location: &Path, term: Term, mode: u32) -> Result<Self, StoreError> {
        #[cfg(feature = "postgres")]
        if let Some(address) = location::address(location)? {
            return Ok(Self(Box::new(postgres::copying::NewLog::create(&address, term)?)));
        }
        Ok(Self(Box::new(sqlite::copying::target(location::file(location)?, term, mode)?)))
    }

    /// Applies a commit, whatever its term, with the checks of every store.
    pub fn append(&mut self, commit: Commit) -> Result<(), StoreError> {
        self.0.append(commit)
    }

    /// The hash that the store has for its last event.
    pub fn head(&mut self) -> Result<ChainHead, StoreError> {
        self.0.head()
    }

    /// Makes it durable, and a store like any other.
    pub fn finish(self) -> Result<(), StoreError> {
        self.0.finish()
    }
}

impl fmt::Debug for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Source").field("head", &self.head).field("read", &self.read).finish_non_exhaustive()
    }
}

impl fmt::Debug for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Target").finish_non_exhaustive()
    }
}
