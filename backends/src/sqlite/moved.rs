//! Whether the files at a store's path are still those that this process has open.
//!
//! An open file takes writes even after it was renamed, deleted or replaced, and nobody finds them again. So a bus
//! checks the names before each commit, and the beginning of the file at every heartbeat, which shows whether it was
//! overwritten in place.

use std::{
    fs::{self, File, Metadata},
    io::ErrorKind,
    os::unix::fs::{FileExt as _, MetadataExt as _},
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
};

use dacapo_core::store::StoreError;
use rusqlite::Connection;

use super::{
    Options, open,
    page_one::{self, PageOne},
    unwritable::ImmutableStore,
    wal::spare::{beside, io_error},
};

/// Which file it is, whatever it is called.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Inode {
    device: u64,
    number: u64,
}

impl Inode {
    fn of(metadata: &Metadata) -> Self {
        Self { device: metadata.dev(), number: metadata.ino() }
    }

    /// None if there is no such file.
    fn at(path: &Path) -> Result<Option<Self>, StoreError> {
        match fs::metadata(path) {
            Ok(metadata) => Ok(Some(Self::of(&metadata))),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(io_error(path, &error)),
        }
    }
}

/// The files of an open store.
#[derive(Debug)]
pub(super) struct OpenFiles {
    path: PathBuf,
    /// The store's, its log's, and that of the log's index, each with its path.
    inodes: Vec<(PathBuf, Inode)>,
    /// To read the beginning of the file. It is closed when no connection of this process is left, since closing a file
    /// lets go of all locks that the process has on it.
    file: File,
    /// As it was at the last check.
    beginning: Mutex<PageOne>,
}

/// What became of the files under an open store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum FileProblem {
    /// Another file, or none, has the store's name.
    Away(String),
    /// The store's own file holds something else.
    Overwritten(String),
    /// The file system does not tell.
    Unknown(StoreError),
}

impl From<FileProblem> for StoreError {
    fn from(problem: FileProblem) -> Self {
        match problem {
            FileProblem::Away(sentence) | FileProblem::Overwritten(sentence) => Self::NotAStore(sentence),
            FileProblem::Unknown(error) => error,
        }
    }
}

impl OpenFiles {
    /// Remembers the files of a store that was just opened to write to.
    pub(super) fn of(path: &Path) -> Result<Self, StoreError> {
        let file = File::open(path).map_err(|error| io_error(path, &error))?;
        let beginning = beginning(&file).ok_or_else(|| StoreError::Damaged("its first page is gone".to_owned()))?;
        let mut inodes = Vec::new();
        for path in [path.to_owned(), beside(path, "-wal"), beside(path, "-shm")] {
            if let Some(inode) = Inode::at(&path)? {
                inodes.push((path, inode));
            }
        }
        Ok(Self { path: path.to_owned(), inodes, file, beginning: Mutex::new(beginning) })
    }

    /// Whether each name still leads to the file that is open: a question to the file system for each.
    pub(super) fn are_there(&self) -> Result<(), FileProblem> {
        for (path, inode) in &self.inodes {
            let now = Inode::at(path).map_err(FileProblem::Unknown)?;
            if now == Some(*inode) {
                continue;
            }
            let shown = path.display();
            let how = if now.is_some() { "was replaced by another file" } else { "was moved or deleted" };
            let help = match now {
                _ if *path != self.path => "start the bus again; the accepted events are in the store",
                Some(_) => "start the bus again to continue with the new file",
                None => "put it back and start the bus again; if it is gone, use `dacapo restore` with a backup",
            };
            return Err(FileProblem::Away(format!("{shown} {how} while a bus had it open; {help}")));
        }
        Ok(())
    }

    /// Whether the files are there and hold what they should. `pages` tells how long the store is as SQLite sees it; it
    /// is asked after the file was read, so that the file cannot have grown beyond it in order.
    pub(super) fn are_whole(&self, pages: impl FnOnce() -> Option<u32>) -> Result<(), FileProblem> {
        self.are_there()?;
        let mut former = self.beginning.lock().unwrap_or_else(PoisonError::into_inner);
        // While a bus has a store open, the file says that a log belongs to it. A backup does not say so, nor does a
        // store that was closed, and either may otherwise look like a later state of this one.
        if let Some(now) = beginning(&self.file)
            && now.has_log
            && former.may_become(&now)
            && pages().is_none_or(|pages| now.pages <= pages)
        {
            *former = now;
            return Ok(());
        }
        let shown = self.path.display();
        Err(FileProblem::Overwritten(format!(
            "{shown} was overwritten while a bus had it open; start the bus again to continue with what the file holds now"
        )))
    }

    /// Puts the log under another name, where the next opening does not take it for that of what is in the file now.
    /// Where it is.
    pub(super) fn put_log_aside(&self) -> Result<Option<PathBuf>, StoreError> {
        let log = beside(&self.path, "-wal");
        if !self.inodes.iter().any(|(path, inode)| *path == log && Inode::at(&log) == Ok(Some(*inode))) {
            return Ok(None);
        }
        let aside = free_name(&beside(&self.path, "-wal.overwritten"));
        fs::rename(&log, &aside).map_err(|error| io_error(&log, &error))?;
        Ok(Some(aside))
    }
}

/// The file that a process reads which does not write to the store. Others may put another one in its place at any
/// time.
#[derive(Debug)]
pub(super) struct WatchedFile {
    path: PathBuf,
    options: Options,
    inode: Option<Inode>,
}

impl WatchedFile {
    /// The file that has this name now. It is to be opened after this.
    pub(super) fn of(path: &Path, options: &Options) -> Self {
        let inode = Inode::at(path).ok().flatten();
        Self { path: path.to_owned(), options: options.clone(), inode }
    }

    /// Whether another file has its name. Without any, what is open can still be read.
    pub(super) fn is_replaced(&self) -> bool {
        Inode::at(&self.path).is_ok_and(|now| now.is_some() && now != self.inode)
    }

    /// Opens what has its name now.
    pub(super) fn again(&self) -> Result<(Connection, Option<ImmutableStore>, Self), StoreError> {
        let watched = Self::of(&self.path, &self.options);
        let (connection, immutable) = open::existing_reader(&self.path, &self.options)?;
        Ok((connection, immutable, watched))
    }
}

/// None if it does not begin like a store any more.
fn beginning(file: &File) -> Option<PageOne> {
    let mut page = [0; page_one::LENGTH];
    file.read_exact_at(&mut page, 0).ok()?;
    PageOne::read(&page)
}

/// This name, or the next one with a number that no file has.
pub(super) fn free_name(name: &Path) -> PathBuf {
    let numbered = (2..).map(|number: u32| beside(name, &format!("-{number}")));
    std::iter::once(name.to_owned())
        .chain(numbered)
        .find(|name| fs::symlink_metadata(name).is_err())
        .unwrap_or_default()
}
