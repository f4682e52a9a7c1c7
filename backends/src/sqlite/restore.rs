//! Replaces a store with a backup.
//!
//! The backup is copied beside the store, upgraded and fully checked before anything is touched. Then the previous store is
//! moved aside, and the copy gets its name. A store that was not closed has several files. Its main file is moved first, since
//! an opening that finds the others without it refuses to create a new store. If the process dies midway, every file still
//! exists under one of its names. So does a [marker file](crate::unfinished), which keeps a bus from starting, and from which
//! the next restore learns both names.
//!
//! Tokens and the bus's own events contain the term, so no term may be used twice, not even one that was handed out
//! after the backup was made. The restored store therefore continues beyond the former one's terms, also if that store is lost.

use std::{
    fs,
    io::ErrorKind,
    os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown},
    path::{Path, PathBuf},
};

use dacapo_core::{Position, Term, WallTime, hooks::Clock as _, origin::Origin, store::StoreError};
use rusqlite::{Connection, OptionalExtension as _};

use super::{
    Db, Options, SqliteStore, aside, error,
    files::{self, Files as _, SystemFiles},
    following::{damage, fallback::Fallback},
    open,
    page_one::{self, PageOne},
    personal::backup::{RestoreOptions, move_values_in, replay_lists},
    revocations::{self, Revocations},
    rows::seal,
    unfinished::marker_path,
    wal::spare::{SUFFIXES, Spare, beside, io_error},
};
use crate::clock::SystemClock;

/// This many terms are skipped if the previous store's term is unknown. A bus that recovers every hour uses fewer in a century.
const TERMS_SKIPPED: u64 = 1 << 20;

/// A store that was restored.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Restored {
    /// Where it is.
    pub path: PathBuf,
    /// Where its log ends.
    pub position: Position,
    /// The next bus gets a later term than this.
    pub term: Term,
    /// The store that was there before, if any.
    pub former: Option<Former>,
    /// How many persons were forgotten again, since that had happened after the backup.
    pub forgotten: usize,
    /// The tokens that were revoked again, since that had happened after the backup.
    pub revocations: Revocations,
    /// Whether timers wait in it. Those that were cancelled after the backup are among them.
    pub has_timers: bool,
    /// If a file of a following backup is damaged: what is wrong with it, and which twin was taken in its place.
    pub damage: Option<String>,
}

/// A store that was put aside.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Former {
    /// Where it is. What belongs to it lies beside it, as before.
    pub path: PathBuf,
    /// What it holds that the backup does not, or why that cannot be determined.
    pub after: Result<After, String>,
}

/// The part of the previous log that the restored log does not have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct After {
    /// The two logs are equal up to this position.
    pub common: Position,
    /// How many events the previous log has after that position.
    pub events: u64,
    /// When the first of them was accepted.
    pub from: Option<WallTime>,
    /// When the last one was.
    pub until: Option<WallTime>,
}

/// Replaces a store on which no bus runs with a backup. If there is no store, it is created from the backup.
///
/// A plain copy of the file of a store in use lacks what was in its write-ahead log. Such a copy is refused, unless
/// `without_log` is set.
///
/// # Errors
/// [`StoreError::NotAStore`] if one of them may not be used for this, [`StoreError::Damaged`] if the backup is, and
/// [`StoreError::Io`] or [`StoreError::Full`] from the file system. Then the former store is where it was.
pub fn restore(backup: impl AsRef<Path>, store: impl AsRef<Path>, without_log: bool) -> Result<Restored, StoreError> {
    restore_with(backup, store, &RestoreOptions { without_log, ..RestoreOptions::default() })
}

/// Restores a backup like [`restore`](restore()), with options for personal values.
pub fn restore_with(
    backup: impl AsRef<Path>,
    store: impl AsRef<Path>,
    options: &RestoreOptions,
) -> Result<Restored, StoreError> {
    let (backup, store) = (files::resolve(backup.as_ref()), files::resolve(store.as_ref()));
    let first_try = restore_file(&backup, &backup, &store, options);
    if first_try.is_ok() {
        return first_try;
    }
    let mut twin_error = None;
    for Fallback { file, how: options, warning } in Fallback::candidates(&backup, options) {
        match restore_file(&file, &backup, &store, &options) {
            Ok(restored) => return Ok(Restored { damage: Some(warning), ..restored }),
            Err(error) => twin_error = Some(format!("{} was tried too: {error}", file.display())),
        }
    }
    match (first_try, twin_error) {
        (Err(StoreError::Damaged(why)), Some(twin_error)) => Err(StoreError::Damaged(format!("{why} ({twin_error})"))),
        (first_try, _) => first_try,
    }
}

/// Restores from `file`: the backup, or a follower's second copy (its *twin*). Personal values are always beside `backup`.
fn restore_file(file: &Path, backup: &Path, store: &Path, how: &RestoreOptions) -> Result<Restored, StoreError> {
    check_paths(file, store)?;
    check_log(file, how.without_log)?;
    // Every process that has the store open holds a shared lock on its *spare*, a copy of the write-ahead log.
    let spare = Spare::new(store, Options::default().files());
    let (lock_file, lock_existed) = (beside(store, "-spare"), beside(store, "-spare").exists());
    let exclusive = spare.try_lock()?.ok_or_else(|| {
        refusal(format!(
            "a bus has {} open; stop it first, since it would continue with the former log",
            store.display()
        ))
    })?;
    let restored = with_marker(store, || restore_locked(file, backup, store, how));
    if restored.is_ok() {
        spare.remove(exclusive)?;
    } else if !lock_existed {
        // The restore has changed nothing, except that it created the lock file.
        fs::remove_file(&lock_file).map_err(|error| io_error(&lock_file, &error))?;
    }
    restored
}

/// Removes the marker file and the staged copy of an interrupted restore. Moves the previous store back, unless it
/// was already replaced.
#[doc(hidden)]
pub fn give_up_replacing(store: &Path) -> Result<(), StoreError> {
    let store = files::resolve(store);
    let Some(_alone) = Spare::new(&store, Options::default().files()).try_lock()? else {
        return Err(refusal(format!("a restore or a bus has {} open; stop it first", store.display())));
    };
    aside::move_back(&store).map_err(|error| io_error(&store, &error))?;
    let (copy, mark) = (StagedCopy::beside(&store), marker_path(&store));
    copy.remove().map_err(|error| io_error(&copy.path, &error))?;
    SystemFiles.remove(&mark).map_err(|error| io_error(&mark, &error))
}

/// Keeps the marker file while `replace` runs. After an error the previous store is back, and marked only if it was before.
fn with_marker(store: &Path, replace: impl FnOnce() -> Result<Restored, StoreError>) -> Result<Restored, StoreError> {
    let mark = marker_path(store);
    let was_marked = mark.exists();
    if !was_marked {
        SystemFiles.overwrite(&mark, &[]).map_err(|error| io_error(&mark, &error))?;
    }
    let restored = replace();
    if restored.is_ok() || !was_marked {
        SystemFiles.remove(&mark).map_err(|error| io_error(&mark, &error))?;
    }
    restored
}

/// Restores while no other process can open the store.
fn restore_locked(file: &Path, backup: &Path, store: &Path, how: &RestoreOptions) -> Result<Restored, StoreError> {
    // Where an interrupted restore has moved the store that was there before it.
    let moved_earlier =
        aside::move_back(store).and_then(|()| aside::earliest(store)).map_err(|error| io_error(store, &error))?;
    let copy = StagedCopy::create(file, store)?;
    let mut copied = copy.open(file, backup, how)?;
    // `None` if there is no previous store, and an error if it cannot be read.
    let previous = LogEnd::from_file(store);
    let (position, term, after, earlier) = {
        let db = copied.db.lock();
        let log = LogEnd::read(&db.connection).map_err(error::map)?;
        let compare = |previous: &Result<LogEnd, StoreError>, path: &Path| match previous {
            Ok(previous) => log.compared_with(previous, &db.connection, path).map_err(|error| error.to_string()),
            Err(error) => Err(error.to_string()),
        };
        let after = previous.as_ref().map(|previous| compare(previous, store));
        let has_no_later_events = matches!(after, Some(Ok(After { events: 0, .. })));
        // The store may be just the result of an interrupted restore. The later events are then in the store that it moved aside.
        let earlier = moved_earlier
            .clone()
            .filter(|_| has_no_later_events)
            .and_then(|path| Some(Former { after: compare(&LogEnd::from_file(&path)?, &path), path }));
        let last_term = if let Some(Ok(previous)) = &previous { log.term.max(previous.term) } else { log.term };
        // The store may be a new one, which a bus created after the real one was lost. It knows nothing of the lost terms.
        let is_same_log = matches!(&after, Some(Ok(after)) if log.end > 0 && after.common.0 == log.end);
        let term = term_of_restore(if is_same_log { last_term } else { last_term.saturating_add(TERMS_SKIPPED) });
        (Position(log.end), Term(term), after, earlier)
    };
    copied.db.lock().set_term(term)?;
    let revocations = revocations::repeat(&mut copied, [store].into_iter().chain(moved_earlier.as_deref()))?;
    let forgotten = replay_lists(&mut copied, backup, store, how)?;
    let has_timers = super::timers::has_timers(&copied.db.lock().connection)?;
    copied.close_cleanly()?;
    SystemFiles.sync(&copy.path).map_err(|error| io_error(&copy.path, &error))?;
    let aside = copy.replace(store)?;
    let moved_aside = aside.map(|path| Former {
        path,
        after: after.unwrap_or_else(|| Err("its file was missing, and only its write-ahead log was left".to_owned())),
    });
    Ok(Restored {
        path: store.to_owned(),
        position,
        term,
        former: earlier.or(moved_aside),
        forgotten,
        revocations,
        has_timers,
        damage: None,
    })
}

fn refusal(sentence: String) -> StoreError {
    StoreError::NotAStore(sentence)
}

/// Refuses paths that cannot be a backup and a store to replace.
fn check_paths(backup: &Path, store: &Path) -> Result<(), StoreError> {
    let shown = backup.display();
    open::refuse_non_sqlite(backup)?;
    let Ok(backed_up) = fs::metadata(backup) else {
        return Err(refusal(format!("there is no backup {shown}; give the path of one")));
    };
    if backed_up.len() == 0 {
        return Err(refusal(format!("{shown} is empty; give the path of a backup")));
    }
    open::check_directory(store)?;
    open::refuse_following_backup(store)?;
    if store.is_dir() {
        return Err(refusal(format!("{} is a directory; give the path of a file in it", store.display())));
    }
    if aside::is_same_file(store, backup) {
        return Err(refusal(format!("{shown} is the store itself; give the path of a backup")));
    }
    if files::is_locked(&beside(backup, "-spare")) {
        return Err(refusal(format!(
            "a bus has {shown} open, so that it changes while it is copied; make a backup of it with \
             `dacapo backup --db {shown} -o FILE`, and restore that"
        )));
    }
    Ok(())
}

/// Whether a store's header says that it has a write-ahead log, but that log is missing or empty (any reader leaves an
/// empty one). A plain copy of a running store looks like that. The store must not be open in this process.
pub fn lacks_log(store: &Path) -> bool {
    let page = SystemFiles.read_at(store, 0, page_one::LENGTH).ok().flatten();
    let has_log = page.as_deref().and_then(PageOne::read).is_some_and(|page| page.has_log);
    has_log && fs::metadata(beside(store, "-wal")).map_or(0, |log| log.len()) == 0
}

/// Refuses a store's file that was copied without its write-ahead log, as far as the header shows.
fn check_log(backup: &Path, without_log: bool) -> Result<(), StoreError> {
    if without_log || !lacks_log(backup) {
        return Ok(());
    }
    let shown = backup.display();
    Err(refusal(format!(
        "{shown} is a plain copy of a store that was in use: what was accepted last is in its log, and {shown}-wal is missing or \
         empty; copy that file as well, or take a backup that `dacapo backup` made. To do without whatever was in the log, give \
         --without-log"
    )))
}

/// The term of the restored store: at least the time in milliseconds, from which later buses know what may be handled again.
/// A lost store may have come from the same backup, so a fixed step alone would repeat its terms. That time grows faster than
/// terms do, and is exact in JavaScript.
fn term_of_restore(known: u64) -> u64 {
    known.saturating_add(1).max(SystemClock::new().now().wall.0 / 1_000)
}

/// The term and the last position of a log. They can be read from every version of the schema.
struct LogEnd {
    term: u64,
    end: u64,
}

/// The id of an event and its checksum, which covers the whole event.
type Digest = Option<(String, i64)>;

impl LogEnd {
    fn read(connection: &Connection) -> rusqlite::Result<Self> {
        let number = |sql: &str| connection.query_row(sql, [], |row| row.get::<_, i64>(0)).map(|number| number as u64);
        Ok(Self {
            term: number("SELECT term FROM meta")?,
            end: number("SELECT coalesce(max(position), 0) FROM events")?,
        })
    }

    /// Returns `None` if the file is missing or empty.
    fn from_file(store: &Path) -> Option<Result<Self, StoreError>> {
        fs::metadata(store).is_ok_and(|file| file.len() > 0).then(|| {
            let connection = open::reader(store, &Options::default())?;
            Self::read(&connection).map_err(error::map)
        })
    }

    /// Finds by binary search where the previous log departs from this one, and describes the rest of it. That works because
    /// all events after the first difference differ too, in their times and ids.
    fn compared_with(&self, former: &Self, own: &Connection, store: &Path) -> Result<After, StoreError> {
        let other = open::reader(store, &Options::default())?;
        let digest = |connection: &Connection, position: u64| -> Result<Digest, StoreError> {
            let sql = "SELECT id, checksum FROM events WHERE position = ?1";
            connection
                .query_row(sql, [position as i64], |row| Ok((row.get(0)?, row.get(1)?)))
                .optional()
                .map_err(error::map)
        };
        let (mut common, mut first_diff) = (0, self.end.min(former.end) + 1);
        // Try the end first: the backup is nearly always a prefix of the previous log.
        let mut middle = first_diff - 1;
        while common + 1 < first_diff {
            if digest(own, middle)? == digest(&other, middle)? {
                common = middle;
            } else {
                first_diff = middle;
            }
            middle = common.midpoint(first_diff);
        }
        let time = |position: u64| {
            let sql = "SELECT time FROM events WHERE position = ?1";
            let time = other.query_row(sql, [position as i64], |row| row.get::<_, i64>(0)).optional();
            time.map(|time| time.map(|time| WallTime(time as u64))).map_err(error::map)
        };
        // What an earlier restore has repeated is repeated again. It must not hide the store that has the lost events.
        let sql = r#"SELECT NOT EXISTS (
            SELECT 1 FROM events WHERE position > ?1 AND NOT (id LIKE '$bus/%' AND instr(data, '"by":"$restore"')))"#;
        let has_only_repeats = other.query_row(sql, [common as i64], |row| row.get(0)).map_err(error::map)?;
        let events = if has_only_repeats { 0 } else { former.end - common };
        let (from, until) = if events > 0 { (time(common + 1)?, time(former.end)?) } else { (None, None) };
        Ok(After { common: Position(common), events, from, until })
    }
}

impl Db {
    /// Sets the store's term, so that the next bus gets a later one.
    pub(super) fn set_term(&mut self, term: Term) -> Result<(), StoreError> {
        let term = term.0 as i64;
        super::following::notes::note_term(&self.connection, term)?;
        self.connection
            .execute("UPDATE meta SET term = ?1, checksum = ?2", (term, seal::term(term).value()))
            .map(drop)
            .map_err(error::map)
    }
}

/// A copy of the backup beside the store, until it replaces the store.
struct StagedCopy {
    path: PathBuf,
}

impl StagedCopy {
    fn beside(store: &Path) -> Self {
        Self { path: beside(store, ".restoring") }
    }

    /// Copies the backup with the files that belong to it, and gives the copy the previous store's owner and mode.
    fn create(backup: &Path, store: &Path) -> Result<Self, StoreError> {
        let copy = Self::beside(store);
        copy.remove().map_err(|error| io_error(&copy.path, &error))?;
        let _reader_lock = super::following::readers::lock_shared(backup);
        // The empty suffix stands for the main file, which alone must exist.
        for ending in [""].iter().chain(SUFFIXES).filter(|ending| !["-shm", "-backup"].contains(ending)) {
            let (from, to) = (beside(backup, ending), beside(&copy.path, ending));
            match fs::copy(&from, &to) {
                Err(error) if error.kind() == ErrorKind::NotFound && !ending.is_empty() => {}
                copied => {
                    copied.map_err(|error| io_error(&to, &error))?;
                }
            }
        }
        let mode = |mode: u32| fs::set_permissions(&copy.path, fs::Permissions::from_mode(mode));
        let own = fs::metadata(&copy.path).map_err(|error| io_error(&copy.path, &error))?;
        let result = match fs::metadata(store) {
            Ok(former) if (former.uid(), former.gid()) == (own.uid(), own.gid()) => mode(former.mode()),
            Ok(former) => chown(&copy.path, Some(former.uid()), Some(former.gid())).and_then(|()| mode(former.mode())),
            // A backup may be read-only, but a store must be writable.
            Err(_) => mode(own.mode() | 0o600),
        };
        result.map_err(|error| {
            let shown = store.display();
            refusal(format!("{shown} cannot keep its owner ({error}); do this as its owner, or as root"))
        })?;
        Ok(copy)
    }

    /// Opens the copy like any store, which upgrades it, and checks all of it. Errors name `file` instead of the copy.
    fn open(&self, file: &Path, backup: &Path, how: &RestoreOptions) -> Result<SqliteStore, StoreError> {
        let open_and_check = || {
            let options = Options { check_kib_max: 0, alone: true, ..Options::default() };
            let mut store = SqliteStore::open_file(&self.path, options, true)?;
            if !damage::is_complete(&store.db.lock().connection)? {
                return Err(StoreError::Damaged("its follower had not finished writing it".to_owned()));
            }
            move_values_in(&store.db.lock().connection, backup, how)?;
            store.check()?;
            if let Some(altered) = store.db.lock().verify_chain(None)?.altered {
                return Err(StoreError::Damaged(format!("position {}: {}", altered.position, altered.why)));
            }
            if !how.without_values && Origin::read(&mut store)?.is_some_and(|it| it.has_placeholders) {
                return Err(refusal(format!(
                    "{} is of a fork with placeholders for its personal values; fork with --keep-tokens, or do without the \
                     values with --without-personal",
                    file.display()
                )));
            }
            Ok(store)
        };
        let (own, theirs) = (self.path.display().to_string(), file.display().to_string());
        open_and_check().map_err(|error| match error {
            StoreError::NotAStore(why) => StoreError::NotAStore(why.replace(&own, &theirs)),
            StoreError::Damaged(why) => {
                // Errors from opening contain the path, but those from a check do not.
                let why = why.replace(&own, &theirs);
                StoreError::Damaged(if why.starts_with(&theirs) { why } else { format!("{theirs}: {why}") })
            }
            error => error,
        })
    }

    /// Moves the previous store aside and puts this copy in its place. Returns the previous store's new path, if there was one.
    fn replace(self, store: &Path) -> Result<Option<PathBuf>, StoreError> {
        let aside = aside::reserve(store).map_err(|error| io_error(store, &error))?;
        let has_side_files = SUFFIXES.iter().any(|ending| *ending != "-spare" && beside(store, ending).exists());
        if store.exists() && !has_side_files {
            match self.exchange(store, &aside) {
                // Without hard links, the file is moved aside as several are.
                Err(error) if error.kind() == ErrorKind::Unsupported => {}
                exchanged => return exchanged.map_err(|error| io_error(store, &error)).map(|()| Some(aside)),
            }
        }
        let mut moved: Vec<(PathBuf, PathBuf)> = Vec::new();
        let mut replace = || {
            // The spare stays, since its lock keeps other processes out. If it holds a log, as `-spare-whole` shows, it is copied.
            let copied = if beside(store, "-spare-whole").exists() {
                fs::copy(beside(store, "-spare"), beside(&aside, "-spare"))?
            } else {
                0
            };
            for ending in [""].iter().chain(SUFFIXES).filter(|ending| **ending != "-spare") {
                let (from, to) = (beside(store, ending), beside(&aside, ending));
                match fs::rename(&from, &to) {
                    Ok(()) => moved.push((from, to)),
                    Err(error) if error.kind() == ErrorKind::NotFound => {}
                    Err(error) => return Err(error),
                }
            }
            files::sync_directory(store)?;
            SystemFiles.give_name(&self.path, store)?;
            files::sync_directory(store)?;
            Ok(!moved.is_empty() || copied > 0)
        };
        match replace() {
            Ok(had_previous) => Ok(had_previous.then_some(aside)),
            Err(error) => {
                for (from, to) in moved.iter().rev() {
                    fs::rename(to, from).map_err(|failed| io_error(to, &failed))?;
                }
                Err(io_error(store, &error))
            }
        }
    }

    /// Replaces a store that is a single file. The path always leads to the old or the new file, since a bus would
    /// create a new store if it found none.
    fn exchange(&self, store: &Path, aside: &Path) -> std::io::Result<()> {
        SystemFiles.link(store, aside)?;
        if let Err(error) = fs::rename(&self.path, store) {
            fs::remove_file(aside)?;
            return Err(error);
        }
        files::sync_directory(store)
    }

    fn remove(&self) -> std::io::Result<()> {
        for ending in ["", ".forgotten"].iter().chain(SUFFIXES) {
            match fs::remove_file(beside(&self.path, ending)) {
                Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }
}

impl Drop for StagedCopy {
    fn drop(&mut self) {
        // The copy has the store's name by now, or is not needed.
        let _ = self.remove();
    }
}
