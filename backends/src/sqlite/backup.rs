//! Copying a store that is in use: the copy shows one moment, can be rate-limited, and gets its name only after it was
//! checked.
//!
//! `VACUUM INTO` copies from one read transaction. So later commits are not in the copy, none is half in it, and
//! writers never wait. It also leaves out free pages: a copy is a compacted store. While it runs, the write-ahead log
//! cannot be emptied, and grows by what is committed.
//!
//! The copy is made under a temporary name, opened and checked whole as for a restore, compared with the original, and
//! synced. Only then is it renamed, and never over another file. Copying and checking, which take long, stop soon after
//! nobody wants the backup any more.
//!
//! All of this goes through the store's own file system, so that a simulated disk can fail at every step of it.

use std::{
    ffi::OsStr,
    fs::File,
    io::{self, ErrorKind},
    os::unix::{ffi::OsStrExt as _, fs::OpenOptionsExt as _},
    path::{Path, PathBuf},
    sync::Arc,
};

use dacapo_core::{
    Position,
    store::{BackedUp, GoOn, Reader as _, StoreError},
};
use rusqlite::{Connection, OpenFlags};

use super::{
    Db, Options, Snapshot, SqliteReader, error,
    files::{self, Files, PROGRESS_STEPS, Pace},
    wal::spare::{SUFFIXES, beside, io_error},
};

/// The page cache during a rate-limited copy, in KiB. All that is in it is written at once when the copy ends.
const COPY_CACHE_KIB: i64 = 256;

/// The size of a store's contents. These numbers never decrease, except for `lanes`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Counts {
    end: Position,
    completions: u64,
    keys: u64,
    services: u64,
    lanes: u64,
}

/// Backs up a store, and stops if `go_on` returns false. With `apart`, personal values go into a file of their own.
pub(super) fn back_up(
    from: &mut Db,
    (to, apart): (&Path, bool),
    options: &Options,
    bytes_per_second: Option<u64>,
    go_on: &GoOn,
) -> Result<BackedUp, StoreError> {
    let stopped = || StoreError::NotAStore("the backup was stopped before it was complete".to_owned());
    if !go_on() {
        return Err(stopped());
    }
    // SQLite reports an interruption as many different errors.
    run(from, (to, apart), options, bytes_per_second, go_on).map_err(|error| if go_on() { error } else { stopped() })
}

fn run(
    from: &mut Db,
    (to, apart): (&Path, bool),
    options: &Options,
    bytes_per_second: Option<u64>,
    go_on: &GoOn,
) -> Result<BackedUp, StoreError> {
    let files = options.files();
    if files.exists(to) {
        return Err(exists_error(to));
    }
    let mode = from.connection.path().map_or(0o600, |store| crate::location::mode(Path::new(store)));
    let partial = Partial::beside(to, options, mode)?;
    let before = from.snapshot(counts)?;
    copy(&mut from.connection, &partial, bytes_per_second, go_on)?;
    let after = from.snapshot(counts)?;
    let mut copied = SqliteReader::open_read_only_with(&partial.path, options)?;
    let is_wanted = Arc::clone(go_on);
    copied.db.lock().connection.progress_handler(PROGRESS_STEPS, Some(move || !is_wanted())).map_err(error::map)?;
    copied.check()?;
    let copy_counts = copied.db.lock().snapshot(counts)?;
    check_counts(before, copy_counts, after)?;
    check_last_event(from, &mut copied, copy_counts.end)?;
    drop(copied);
    if apart {
        // The original may be a backup itself, such as a following one.
        if let Some(original) = from.connection.path().map(Path::new)
            && files.exists(&super::values_beside(original))
        {
            let copy = super::open::connect(&partial.path, options, OpenFlags::SQLITE_OPEN_READ_WRITE)?;
            super::personal::backup::move_values_in(&copy, original, &super::RestoreOptions::default())?;
        }
        super::move_values_out(&partial.path, to, options)?;
    }
    files.sync(&partial.path).map_err(|error| io_error(to, &error))?;
    let bytes = files.size(&partial.path).map_err(|error| io_error(to, &error))?;
    partial.rename_to(to)?;
    let Counts { end, completions, keys, services, lanes } = copy_counts;
    Ok(BackedUp { path: to.to_owned(), position: end, completions, keys, services, lanes, bytes })
}

/// Refuses a name that a backup cannot have, before anything is read.
///
/// # Errors
/// [`StoreError::NotAStore`], with what to do.
pub fn check_name(to: &Path) -> Result<(), StoreError> {
    let shown = to.display();
    let refuse = |sentence: String| Err(StoreError::NotAStore(sentence));
    let Some(name) = to.file_name().filter(|_| !to.as_os_str().as_encoded_bytes().ends_with(b"/")) else {
        return refuse(format!("{shown:?} names no file; give the backup's name, such as monday.db"));
    };
    if to.is_dir() {
        return refuse(format!("{shown} is a directory; give the backup a name in it, such as {shown}/monday.db"));
    }
    // A dangling symbolic link counts as an existing file.
    if to.symlink_metadata().is_ok() {
        return Err(exists_error(to));
    }
    let name = name.as_encoded_bytes();
    let reserved_suffix = SUFFIXES.iter().find(|ending| {
        let store = name.strip_suffix(ending.as_bytes());
        store.is_some_and(|store| to.with_file_name(OsStr::from_bytes(store)).is_file())
    });
    if let Some(ending) = reserved_suffix {
        return refuse(format!(
            "{shown} is the name of a file that belongs to the store beside it, which would take it for its own; give the \
             backup a name that does not end in {ending}"
        ));
    }
    Ok(())
}

/// The path for a backup that is requested over the network, and is removed once it is sent.
/// The name belongs to the store, like that of its write-ahead log.
pub(super) fn name_beside(store: &Path, options: &Options) -> PathBuf {
    let mut name = store.as_os_str().to_owned();
    name.push("-backup");
    let path = PathBuf::from(name);
    // Left by a process that died while it was sent.
    let _ = options.files().remove(&path);
    path
}

/// Copies at most `bytes_per_second`. Commits never wait for the copy, but they share a disk with it.
fn copy(from: &mut Connection, to: &Partial, bytes_per_second: Option<u64>, go_on: &GoOn) -> Result<(), StoreError> {
    let path = to.path.to_str().ok_or_else(|| {
        StoreError::NotAStore(format!("{} is not valid UTF-8; give the backup another name", to.path.display()))
    })?;
    // The copy's cache is as large as the original's, and the rate counts only what has reached the file. So shrink it.
    let old_cache: Option<i64> = match bytes_per_second {
        Some(_) => Some(from.pragma_query_value(None, "cache_size", |row| row.get(0)).map_err(error::map)?),
        None => None,
    };
    if old_cache.is_some() {
        // SQLite takes a negative size as KiB, and a positive one as pages.
        set_cache(from, -COPY_CACHE_KIB)?;
    }
    // SQLite calls `throttle` every `steps` instructions. There, `between` waits as long as the rate demands.
    let pace = to.files.pace_while(&to.path, bytes_per_second, go_on);
    let Pace { steps, mut between } = pace.unwrap_or_else(|| Pace { steps: PROGRESS_STEPS, between: Box::new(|| ()) });
    let go_on = Arc::clone(go_on);
    let throttle = move || {
        between();
        !go_on() // Whether to stop.
    };
    from.progress_handler(steps, Some(throttle)).map_err(error::map)?;
    let copied = from.execute("VACUUM INTO ?1", [path]).map_err(error::map);
    from.progress_handler(0, None::<fn() -> bool>).map_err(error::map)?;
    if let Some(old_cache) = old_cache {
        set_cache(from, old_cache)?;
    }
    copied.map(drop)
}

fn set_cache(connection: &Connection, size: i64) -> Result<(), StoreError> {
    connection.pragma_update(None, "cache_size", size).map_err(error::map)
}

/// Checks that the counts of the copy lie between those of the store before and after copying.
fn check_counts(before: Counts, copied: Counts, after: Counts) -> Result<(), StoreError> {
    let fits = |least: u64, it: u64, most: u64| (least..=most).contains(&it);
    if fits(before.end.0, copied.end.0, after.end.0)
        && fits(before.completions, copied.completions, after.completions)
        && fits(before.keys, copied.keys, after.keys)
        && fits(before.services, copied.services, after.services)
    {
        return Ok(());
    }
    Err(StoreError::Damaged(format!(
        "the backup holds {copied:?}, and the store {before:?} before and {after:?} after it"
    )))
}

/// Checks that the copy's last event equals the store's event at that position, and that its term is not later.
fn check_last_event(from: &mut Db, copied: &mut SqliteReader, end: Position) -> Result<(), StoreError> {
    if end == Position::ZERO {
        return Ok(());
    }
    let original = from.snapshot(|snapshot| snapshot.event(end))?;
    let copy = copied.db.lock().snapshot(|snapshot| snapshot.event(end))?;
    if original == copy && from.snapshot(|snapshot| snapshot.current_term())? >= copied.current_term()? {
        return Ok(());
    }
    Err(StoreError::Damaged(format!("the backup has another event at its end, position {end}, than the store")))
}

fn counts(snapshot: &mut Snapshot<'_>) -> Result<Counts, StoreError> {
    let count = |sql: &str| {
        let counted = snapshot.connection.query_row(sql, [], |row| row.get::<_, i64>(0));
        counted.map(|count| count as u64).map_err(error::map)
    };
    Ok(Counts {
        completions: count("SELECT count(*) FROM completions")?,
        keys: count("SELECT coalesce(max(id), 0) FROM keys")?,
        services: count("SELECT count(*) FROM services")?,
        lanes: count("SELECT count(*) FROM lanes")?,
        end: snapshot.end()?,
    })
}

/// An unfinished file under a temporary name. It is removed on drop, unless it has got its final name.
pub(super) struct Partial {
    pub(super) path: PathBuf,
    files: Arc<dyn Files>,
}

impl Partial {
    /// On the operating system's file system, the file is created at once with this mode, which SQLite does not change.
    pub(super) fn beside(to: &Path, options: &Options, mode: u32) -> Result<Self, StoreError> {
        let mut name = to.as_os_str().to_owned();
        if options.vfs.is_none() {
            let directory = files::directory_of(to);
            if !directory.is_dir() {
                let shown = directory.display();
                return Err(StoreError::NotAStore(format!("there is no directory {shown}; make it first")));
            }
            // SQLite gives some names a special meaning, so use the resolved path.
            name = files::resolve(to).into_os_string();
            name.push(format!(".{}", std::process::id()));
        }
        name.push(".partial");
        let partial = Self { path: PathBuf::from(name), files: options.files() };
        // A dead process with the same pid may have left one.
        partial.remove().map_err(|error| io_error(&partial.path, &error))?;
        if options.vfs.is_none() {
            let created = File::options().write(true).create_new(true).mode(mode).open(&partial.path);
            created.map_err(|error| match error.kind() {
                ErrorKind::StorageFull => io_error(to, &error),
                _ => StoreError::NotAStore(format!("{} cannot be written: {error}; check its directory", to.display())),
            })?;
        }
        Ok(partial)
    }

    /// Removes the file, and the journal that SQLite leaves beside it if even a rollback fails.
    fn remove(&self) -> io::Result<()> {
        self.files.remove(&beside(&self.path, "-journal"))?;
        self.files.remove(&self.path)
    }

    /// Gives the file its final name, unless that is taken. If the name cannot be made durable, it is removed again.
    pub(super) fn rename_to(self, to: &Path) -> Result<(), StoreError> {
        match self.files.give_name(&self.path, to) {
            Ok(()) => {}
            Err(error) if error.kind() == ErrorKind::AlreadyExists => return Err(exists_error(to)),
            Err(error) => return Err(io_error(to, &error)),
        }
        // Also makes the new name durable, which is in the same directory.
        self.remove().map_err(|error| {
            let _ = self.files.remove(to);
            io_error(to, &error)
        })
    }
}

impl Drop for Partial {
    fn drop(&mut self) {
        // It is gone by now, or nobody wants it.
        let _ = self.remove();
    }
}

fn exists_error(to: &Path) -> StoreError {
    StoreError::NotAStore(format!("{} exists already, and a backup overwrites nothing; use another name", to.display()))
}
