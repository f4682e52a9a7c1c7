//! Copies a store into a new one. Each of the two may be a file or [a database](crate::location).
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
    sqlite::{self, ChainHead},
};

/// A commit of a copy ends with the page that brings it to this many events and completions, or to `COMMIT_BYTES`.
/// At most three such commits are in memory.
const COMMIT_ROWS: usize = 20_000;
const COMMIT_BYTES: usize = 8 << 20;

/// A copy that was made and checked.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Copied {
    /// The head of the hash chain, which is equal in the source and the copy.
    pub head: ChainHead,
    /// How many completions it holds.
    pub completions: u64,
    /// The store's state apart from its log: term, services and lanes.
    pub standing: Standing,
    /// Events that entered the source while it was copied. They are not in the copy.
    pub events_since: u64,
}

/// Copies a snapshot of the events, completions, services, lanes and term. The callback receives the position reached
/// and the end of the log, and stops the copy by returning `false`.
///
/// # Errors
/// [`StoreError::Damaged`] if the events do not give the source's head. After any error, no bus can use the target.
pub fn copy(from: &Path, to: &Path, go_on: &mut dyn FnMut(Position, Position) -> bool) -> Result<Copied, StoreError> {
    let mut source = Source::open(from)?;
    let (standing, head) = (source.standing().clone(), source.head());
    // The original may stay in use, so the copy skips a term. That invalidates the records of untried calls.
    let mut target = Target::with_mode(to, standing.term.next(), location::mode(from))?;
    let mut completions = 0;
    thread::scope(|scope| {
        // One thread reads the next commits while this one writes.
        let (sender, commits) = mpsc::sync_channel(1);
        scope.spawn(move || source.try_for_each(|commit| sender.send(commit).ok()));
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
    let target_head = target.head()?;
    if target_head != head {
        let from = location::shown(from);
        return Err(StoreError::Damaged(format!("the head of {from} is {head}, and its events give {target_head}")));
    }
    let events_since = Source::open(from)?.head().position.0.saturating_sub(head.position.0);
    target.finish()?;
    Ok(Copied { head, completions, standing, events_since })
}

/// A snapshot of a store from when it was opened. For a database it includes the last commit, which readers cannot
/// see yet.
///
/// As an iterator it yields the log in large commits, which hold events and their completions.
pub struct Source {
    store: Box<dyn SourceStore>,
    standing: Standing,
    head: ChainHead,
    /// The position of the last event that was read.
    read: Position,
}

/// The operations that a [`Source`] needs from each kind of store.
pub(crate) trait SourceStore: Send {
    /// Returns a reader, which may also see events that are newer than the snapshot.
    fn reader(&mut self) -> &mut dyn Reader;
    /// Returns the completions of these events, without those that are newer than the snapshot.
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

    /// The store's state apart from its log: term, services and lanes.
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
        let end = self.head.position;
        let mut commit = Commit::default();
        let mut bytes = 0;
        let rows = |commit: &Commit| commit.events.len() + commit.completions.len();
        while self.read < end && rows(&commit) < COMMIT_ROWS && bytes < COMMIT_BYTES {
            let read = Read::Log { after: self.read, types: Vec::new(), limit: (end.0 - self.read.0) as usize };
            let Page::Log { events, .. } = self.store.reader().read(&read)? else { unreachable!("the log was read") };
            let lost = || StoreError::Damaged(format!("its log ended at {end}, and now ends at {}", self.read));
            self.read = events.last().ok_or_else(lost)?.position;
            commit.completions.extend(self.store.completions(events.iter().map(|event| event.position).collect())?);
            bytes += events.iter().map(|event| event.bytes()).sum::<usize>();
            commit.events.extend(events);
        }
        // Sorted like the index of completions, so that the index only grows at its end.
        commit.completions.sort_by_key(|completion| completion.position);
        Ok(commit)
    }
}

impl Iterator for Source {
    type Item = Result<Commit, StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.read >= self.head.position {
            return None;
        }
        let commit = self.next_commit();
        if commit.is_err() {
            // An error is the last item.
            self.read = self.head.position;
        }
        Some(commit)
    }
}

/// A new store that nobody else can open before [`finish`](Self::finish), whatever becomes of this process.
pub struct Target(Box<dyn TargetStore>);

/// The operations that a [`Target`] needs from each kind of store.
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

    /// Makes the store durable, and lets others open it.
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
