//! Checks that the files at a store's path are still those that this process has open.
//!
//! An open file accepts writes even after it was renamed, deleted or replaced, and those writes are lost. So a bus checks
//! the paths before each commit. At every heartbeat it also reads the first page, to see if the file was overwritten in place.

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

/// The identity of a file, independent of its name.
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
    /// The path and inode of the main file, the write-ahead log, and the log's index.
    inodes: Vec<(PathBuf, Inode)>,
    /// Used to read the first page. It is closed only when no connection of this process is left, since closing a file
    /// releases all locks that the process has on it.
    file: File,
    /// The first page, as it was at the last check.
    page_one: Mutex<PageOne>,
}

/// What became of the files under an open store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum FileProblem {
    /// Another file, or none, has the store's name.
    Moved(String),
    /// The store's own file holds something else.
    Overwritten(String),
    /// The file system has returned an error.
    Unknown(StoreError),
}

impl From<FileProblem> for StoreError {
    fn from(problem: FileProblem) -> Self {
        match problem {
            FileProblem::Moved(sentence) | FileProblem::Overwritten(sentence) => Self::NotAStore(sentence),
            FileProblem::Unknown(error) => error,
        }
    }
}

impl OpenFiles {
    /// Remembers the files of a store that was just opened to write to.
    pub(super) fn new(path: &Path) -> Result<Self, StoreError> {
        let file = File::open(path).map_err(|error| io_error(path, &error))?;
        let beginning = read_page_one(&file).ok_or_else(|| StoreError::Damaged("its first page is gone".to_owned()))?;
        let mut inodes = Vec::new();
        for path in [path.to_owned(), beside(path, "-wal"), beside(path, "-shm")] {
            if let Some(inode) = Inode::at(&path)? {
                inodes.push((path, inode));
            }
        }
        Ok(Self { path: path.to_owned(), inodes, file, page_one: Mutex::new(beginning) })
    }

    /// Checks that each path still leads to the file that is open. It costs one `stat` for each.
    pub(super) fn check_paths(&self) -> Result<(), FileProblem> {
        for (path, inode) in &self.inodes {
            let now = Inode::at(path).map_err(FileProblem::Unknown)?;
            if now == Some(*inode) {
                continue;
            }
            let shown = path.display();
            let how = if now.is_some() { "was replaced by another file" } else { "was moved or deleted" };
            let help = match now {
                // The file that is gone is the log or its index.
                _ if *path != self.path => "start the bus again; the accepted events are in the store",
                Some(_) => "start the bus again to continue with the new file",
                None => "put it back and start the bus again; if it is gone, use `dacapo restore` with a backup",
            };
            return Err(FileProblem::Moved(format!("{shown} {how} while a bus had it open; {help}")));
        }
        Ok(())
    }

    /// Checks the paths, and that the file was not overwritten. `pages` returns the store's length as SQLite sees it.
    /// It is called after the file was read, so a healthy file cannot be longer than that.
    pub(super) fn are_whole(&self, pages: impl FnOnce() -> Option<u32>) -> Result<(), FileProblem> {
        self.check_paths()?;
        let mut previous = self.page_one.lock().unwrap_or_else(PoisonError::into_inner);
        // While a bus has a store open, the file says that a log belongs to it. A backup does not say so, nor does a
        // store that was closed, and either may otherwise look like a later state of this one.
        if let Some(now) = read_page_one(&self.file)
            && now.has_log
            && previous.may_precede(&now)
            && pages().is_none_or(|pages| now.pages <= pages)
        {
            *previous = now;
            return Ok(());
        }
        let shown = self.path.display();
        Err(FileProblem::Overwritten(format!(
            "{shown} was overwritten while a bus had it open; start the bus again to continue with what the file holds now"
        )))
    }

    /// Renames the write-ahead log, so that the next opening does not apply it to the file's new contents. Returns its path.
    pub(super) fn move_log_aside(&self) -> Result<Option<PathBuf>, StoreError> {
        let log = beside(&self.path, "-wal");
        if !self.inodes.iter().any(|(path, inode)| *path == log && Inode::at(&log) == Ok(Some(*inode))) {
            return Ok(None);
        }
        let aside = free_name(&beside(&self.path, "-wal.overwritten"));
        fs::rename(&log, &aside).map_err(|error| io_error(&log, &error))?;
        Ok(Some(aside))
    }
}

/// The identity of the file that a read-only process has open. Others may replace that file at any time.
#[derive(Debug)]
pub(super) struct WatchedFile {
    path: PathBuf,
    options: Options,
    inode: Option<Inode>,
}

impl WatchedFile {
    /// Records which file is at this path. Call it before opening the file.
    pub(super) fn new(path: &Path, options: &Options) -> Self {
        let inode = Inode::at(path).ok().flatten();
        Self { path: path.to_owned(), options: options.clone(), inode }
    }

    /// Whether another file is at the path. If none is, the open file can still be read.
    pub(super) fn is_replaced(&self) -> bool {
        Inode::at(&self.path).is_ok_and(|now| now.is_some() && now != self.inode)
    }

    /// Opens the file that is at the path now.
    pub(super) fn reopen(&self) -> Result<(Connection, Option<ImmutableStore>, Self), StoreError> {
        let watched = Self::new(&self.path, &self.options);
        let (connection, immutable) = open::existing_reader(&self.path, &self.options)?;
        Ok((connection, immutable, watched))
    }
}

/// Reads the first page. Returns `None` if the file no longer begins like a store.
fn read_page_one(file: &File) -> Option<PageOne> {
    let mut page = [0; page_one::LENGTH];
    file.read_exact_at(&mut page, 0).ok()?;
    PageOne::read(&page)
}

/// Returns `name` if no file has it, or else the first free one of `name-2`, `name-3` and so on.
pub(super) fn free_name(name: &Path) -> PathBuf {
    let numbered = (2..).map(|number: u32| beside(name, &format!("-{number}")));
    std::iter::once(name.to_owned())
        .chain(numbered)
        .find(|name| fs::symlink_metadata(name).is_err())
        .unwrap_or_default()
}
