//! Putting a backup in a store's place.
//!
//! The backup is copied beside the store, upgraded and checked whole before anything is touched. Then the two exchange
//! their names. A former store that was not closed has several files: its main file is moved first, since an opening that
//! finds the others without it refuses to create a new store. If the process dies on the way, every file is still there,
//! under one name or the other. So is a [mark](crate::unfinished), which keeps a bus from starting, and from which the
//! next restore learns both names.
//!
//! Tokens and the bus's own events contain the term, so no term may be used twice, not even one that was handed out
//! after the backup was made. The restored store therefore continues beyond the former one's terms, also if that store is lost.

use std::{
    fs,
    io::ErrorKind,
    os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown},
    path::{Path, PathBuf},
};

use dacapo_core::{Position, Term, WallTime, hooks::Clock as _, store::StoreError};
use rusqlite::{Connection, OptionalExtension as _};

use super::{
    Db, Options, SqliteStore, aside, error,
    files::{self, Files as _, SystemFiles},
    following::{damage, fallback::Fallback},
    open,
    page_one::{self, PageOne},
    personal::backup::{RestoreOptions, apply_lists, move_values_in},
    rows::seal,
    unfinished::mark_beside,
    wal::spare::{BESIDE, Spare, beside, io_error},
};
use crate::clock::SystemClock;

/// Terms that are passed over where the former store cannot tell its own: more than a bus goes through in a century
/// that is recovered every hour.
const TERMS_PASSED_OVER: u64 = 1 << 20;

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
    /// What was there before; none if nothing was.
    pub former: Option<Former>,
    /// How many persons were forgotten again, since that had happened after the backup.
    pub forgotten: usize,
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
    /// What it holds that the backup does not, or why that cannot be told.
    pub after: Result<After, String>,
}

/// The part of a former log that the restored one does not have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct After {
    /// Up to here both are the same.
    pub common: Position,
    /// How many events followed there.
    pub events: u64,
    /// When the first of them was accepted.
    pub from: Option<WallTime>,
    /// When the last one was.
    pub until: Option<WallTime>,
}

/// Puts a backup in the place of a store on which no bus runs; if there is none there, the backup becomes one.
///
/// A store whose file was copied while it was in use lacks what was in its log. Such a copy is refused, unless it is
/// taken `without_log`.
///
/// # Errors
/// [`StoreError::NotAStore`] if one of them may not be used for this, [`StoreError::Damaged`] if the backup is, and
/// [`StoreError::Io`] or [`StoreError::Full`] from the file system. Then the former store is where it was.
pub fn restore(backup: impl AsRef<Path>, store: impl AsRef<Path>, without_log: bool) -> Result<Restored, StoreError> {
    restore_with(backup, store, &RestoreOptions { without_log, ..RestoreOptions::default() })
}

/// Restores a backup like [`restore`](restore()), with a say about personal values.
pub fn restore_with(
    backup: impl AsRef<Path>,
    store: impl AsRef<Path>,
    how: &RestoreOptions,
) -> Result<Restored, StoreError> {
    let (backup, store) = (files::resolved(backup.as_ref()), files::resolved(store.as_ref()));
    let first = restore_file(&backup, &backup, &store, how);
    if first.is_ok() {
        return first;
    }
    let mut refused = None;
    for Fallback { file, how, warning } in Fallback::all(&backup, how) {
        match restore_file(&file, &backup, &store, &how) {
            Ok(restored) => return Ok(Restored { damage: Some(warning), ..restored }),
            Err(error) => refused = Some(format!("{} was tried too: {error}", file.display())),
        }
    }
    match (first, refused) {
        (Err(StoreError::Damaged(why)), Some(refused)) => Err(StoreError::Damaged(format!("{why} ({refused})"))),
        (first, _) => first,
    }
}

/// `file` is the backup or its twin. Personal values and the list of the forgotten are beside the backup.
fn restore_file(file: &Path, backup: &Path, store: &Path, how: &RestoreOptions) -> Result<Restored, StoreError> {
    check_names(file, store)?;
    check_log(file, how.without_log)?;
    let spare = Spare::of(store, Options::default().files());
    let (held, was_held) = (beside(store, "-spare"), beside(store, "-spare").exists());
    let alone = spare.alone()?.ok_or_else(|| {
        refusal(format!(
            "a bus has {} open; stop it first, since it would continue with the former log",
            store.display()
        ))
    })?;
    let restored = with_mark(store, || put_in_place(file, backup, store, how));
    if restored.is_ok() {
        spare.remove(alone)?;
    } else if !was_held {
        // Everything is as it was, but for what held the others off.
        fs::remove_file(&held).map_err(|error| io_error(&held, &error))?;
    }
    restored
}

/// Removes the mark and the copy that an interrupted restore has left. A former store that was not replaced yet is
/// back in its place.
#[doc(hidden)]
pub fn give_up_replacing(store: &Path) -> Result<(), StoreError> {
    let store = files::resolved(store);
    let Some(_alone) = Spare::of(&store, Options::default().files()).alone()? else {
        return Err(refusal(format!("a restore or a bus has {} open; stop it first", store.display())));
    };
    aside::move_back(&store).map_err(|error| io_error(&store, &error))?;
    let (copy, mark) = (StagedCopy::beside(&store), mark_beside(&store));
    copy.remove().map_err(|error| io_error(&copy.path, &error))?;
    SystemFiles.remove(&mark).map_err(|error| io_error(&mark, &error))
}

/// Marks the store while `replace` runs. After an error the former store is in its place, marked only if it was before.
fn with_mark(store: &Path, replace: impl FnOnce() -> Result<Restored, StoreError>) -> Result<Restored, StoreError> {
    let mark = mark_beside(store);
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
fn put_in_place(file: &Path, backup: &Path, store: &Path, how: &RestoreOptions) -> Result<Restored, StoreError> {
    let earlier =
        aside::move_back(store).and_then(|()| aside::earliest(store)).map_err(|error| io_error(store, &error))?;
    let copy = StagedCopy::of(file, store)?;
    let mut copied = copy.open(file, backup, how)?;
    let former = LogEnd::of_file(store);
    let (position, term, after, earlier) = {
        let db = copied.db.lock();
        let log = LogEnd::of(&db.connection).map_err(error::map)?;
        let compare = |former: &Result<LogEnd, StoreError>, path: &Path| match former {
            Ok(former) => log.compared_with(former, &db.connection, path).map_err(|error| error.to_string()),
            Err(error) => Err(error.to_string()),
        };
        let after = former.as_ref().map(|former| compare(former, store));
        // The store may be only the result of an interrupted restore. The later events are then in what that put aside.
        let earlier = earlier
            .filter(|_| matches!(after, Some(Ok(After { events: 0, .. }))))
            .and_then(|path| Some(Former { after: compare(&LogEnd::of_file(&path)?, &path), path }));
        let known = former.iter().flatten().fold(log.term, |term, former| term.max(former.term));
        // A bus that found no store has made a new one, which knows nothing of the lost one's terms.
        let is_same_log = matches!(&after, Some(Ok(after)) if log.end > 0 && after.common.0 == log.end);
        let term = term_of_restore(if is_same_log { known } else { known.saturating_add(TERMS_PASSED_OVER) });
        (Position(log.end), Term(term), after, earlier)
    };
    copied.db.lock().go_on_after(term)?;
    let forgotten = apply_lists(&mut copied, backup, store, how)?;
    let has_timers = super::timers::any_waits(&copied.db.lock().connection)?;
    copied.close_in_order()?;
    SystemFiles.sync(&copy.path).map_err(|error| io_error(&copy.path, &error))?;
    let aside = copy.replace(store)?;
    let former = aside.map(|path| Former {
        path,
        after: after.unwrap_or_else(|| Err("its file was missing, and only its write-ahead log was left".to_owned())),
    });
    Ok(Restored {
        path: store.to_owned(),
        position,
        term,
        former: earlier.or(former),
        forgotten,
        has_timers,
        damage: None,
    })
}

fn refusal(sentence: String) -> StoreError {
    StoreError::NotAStore(sentence)
}

/// Refuses what cannot be a backup of this store.
fn check_names(backup: &Path, store: &Path) -> Result<(), StoreError> {
    let shown = backup.display();
    open::refuse_other_files(backup)?;
    let Ok(backed_up) = fs::metadata(backup) else {
        return Err(refusal(format!("there is no backup {shown}; give the path of one")));
    };
    if backed_up.len() == 0 {
        return Err(refusal(format!("{shown} is empty; give the path of a backup")));
    }
    open::refuse_directory_of(store)?;
    open::refuse_following_backup(store)?;
    if store.is_dir() {
        return Err(refusal(format!("{} is a directory; give the path of a file in it", store.display())));
    }
    if aside::is_same_file(store, backup) {
        return Err(refusal(format!("{shown} is the store itself; give the path of a backup")));
    }
    if files::is_held(&beside(backup, "-spare")) {
        return Err(refusal(format!(
            "a bus has {shown} open, so that it changes while it is copied; make a backup of it with \
             `dacapo backup --db {shown} -o FILE`, and restore that"
        )));
    }
    Ok(())
}

/// Whether a store's file says that a log belongs to it, and none lies beside it, or an empty one, as whoever looks at
/// such a file leaves: so does a copy of a running store look. It must not be open in this process.
pub fn lacks_log(store: &Path) -> bool {
    let page = SystemFiles.read_at(store, 0, page_one::LENGTH).ok().flatten();
    let has_log = page.as_deref().and_then(PageOne::read).is_some_and(|page| page.has_log);
    has_log && fs::metadata(beside(store, "-wal")).map_or(0, |log| log.len()) == 0
}

/// Refuses a store's file that was copied without its log, as far as the file tells.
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

/// At least the time in milliseconds, from which later buses know what may be handled again. A lost store may have come from the
/// same backup, so a fixed step alone would repeat its terms. That time grows faster than terms do, and is exact in JavaScript.
fn term_of_restore(known: u64) -> u64 {
    known.saturating_add(1).max(SystemClock::new().now().wall.0 / 1_000)
}

/// What the tables of every schema tell of a log.
struct LogEnd {
    term: u64,
    end: u64,
}

/// Id and checksum of an event, which covers all of it.
type Mark = Option<(String, i64)>;

impl LogEnd {
    fn of(connection: &Connection) -> rusqlite::Result<Self> {
        let number = |sql: &str| connection.query_row(sql, [], |row| row.get::<_, i64>(0)).map(|number| number as u64);
        Ok(Self {
            term: number("SELECT term FROM meta")?,
            end: number("SELECT coalesce(max(position), 0) FROM events")?,
        })
    }

    /// None if there is no such file.
    fn of_file(store: &Path) -> Option<Result<Self, StoreError>> {
        fs::metadata(store).is_ok_and(|file| file.len() > 0).then(|| {
            let connection = open::reader(store, &Options::default())?;
            Self::of(&connection).map_err(error::map)
        })
    }

    /// What a former log has behind the part that both have. Events that differ once are followed by others that do,
    /// for their times and ids do.
    fn compared_with(&self, former: &Self, own: &Connection, store: &Path) -> Result<After, StoreError> {
        let other = open::reader(store, &Options::default())?;
        let mark = |connection: &Connection, position: u64| -> Result<Mark, StoreError> {
            let sql = "SELECT id, checksum FROM events WHERE position = ?1";
            connection
                .query_row(sql, [position as i64], |row| Ok((row.get(0)?, row.get(1)?)))
                .optional()
                .map_err(error::map)
        };
        let (mut common, mut differs) = (0, self.end.min(former.end) + 1);
        // The ends first: nearly always the backup is the beginning of the former log.
        let mut middle = differs - 1;
        while common + 1 < differs {
            if mark(own, middle)? == mark(&other, middle)? {
                common = middle;
            } else {
                differs = middle;
            }
            middle = common.midpoint(differs);
        }
        let time = |position: u64| {
            let sql = "SELECT time FROM events WHERE position = ?1";
            let time = other.query_row(sql, [position as i64], |row| row.get::<_, i64>(0)).optional();
            time.map(|time| time.map(|time| WallTime(time as u64))).map_err(error::map)
        };
        let events = former.end - common;
        let (from, until) = if events > 0 { (time(common + 1)?, time(former.end)?) } else { (None, None) };
        Ok(After { common: Position(common), events, from, until })
    }
}

impl Db {
    /// The next term is later than this one.
    pub(super) fn go_on_after(&mut self, term: Term) -> Result<(), StoreError> {
        let term = term.0 as i64;
        super::following::notes::note_term(&self.connection, term)?;
        self.connection
            .execute("UPDATE meta SET term = ?1, checksum = ?2", (term, seal::term(term).close()))
            .map(drop)
            .map_err(error::map)
    }
}

/// A copy of the backup beside the store, as long as it has not taken its place.
struct StagedCopy {
    path: PathBuf,
}

impl StagedCopy {
    fn beside(store: &Path) -> Self {
        Self { path: beside(store, ".restoring") }
    }

    /// Copies the backup with whatever belongs to it, and gives it to the former store's owner.
    fn of(backup: &Path, store: &Path) -> Result<Self, StoreError> {
        let copy = Self::beside(store);
        copy.remove().map_err(|error| io_error(&copy.path, &error))?;
        let _held = super::following::readers::hold(backup);
        for ending in [""].iter().chain(BESIDE).filter(|ending| !["-shm", "-backup"].contains(ending)) {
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
        let given = match fs::metadata(store) {
            Ok(former) if (former.uid(), former.gid()) == (own.uid(), own.gid()) => mode(former.mode()),
            Ok(former) => chown(&copy.path, Some(former.uid()), Some(former.gid())).and_then(|()| mode(former.mode())),
            // Backups are kept where nobody writes to them; a store is written to.
            Err(_) => mode(own.mode() | 0o600),
        };
        given.map_err(|error| {
            let shown = store.display();
            refusal(format!("{shown} cannot keep its owner ({error}); do this as its owner, or as root"))
        })?;
        Ok(copy)
    }

    /// Opens it like any store, which brings it up to date, and checks all of it. Errors name the copied file.
    fn open(&self, file: &Path, backup: &Path, how: &RestoreOptions) -> Result<SqliteStore, StoreError> {
        let checked = || {
            let options = Options { check_kib_max: 0, alone: true, ..Options::default() };
            let store = SqliteStore::open_file(&self.path, options, true)?;
            if !damage::is_whole(&store.db.lock().connection)? {
                return Err(StoreError::Damaged("its follower had not finished writing it".to_owned()));
            }
            move_values_in(&store.db.lock().connection, backup, how)?;
            store.check()?;
            if let Some(altered) = store.db.lock().verify_chain(None)?.altered {
                return Err(StoreError::Damaged(format!("position {}: {}", altered.position, altered.why)));
            }
            Ok(store)
        };
        let (own, theirs) = (self.path.display().to_string(), file.display().to_string());
        checked().map_err(|error| match error {
            StoreError::NotAStore(why) => StoreError::NotAStore(why.replace(&own, &theirs)),
            StoreError::Damaged(why) => {
                // An opening names the file, a check does not.
                let why = why.replace(&own, &theirs);
                StoreError::Damaged(if why.starts_with(&theirs) { why } else { format!("{theirs}: {why}") })
            }
            error => error,
        })
    }

    /// Puts the former store aside, and this in its place. Where the former one is.
    fn replace(self, store: &Path) -> Result<Option<PathBuf>, StoreError> {
        let aside = aside::reserve(store).map_err(|error| io_error(store, &error))?;
        let has_others = BESIDE.iter().any(|ending| *ending != "-spare" && beside(store, ending).exists());
        if store.exists() && !has_others {
            return self.exchange(store, &aside).map_err(|error| io_error(store, &error)).map(|()| Some(aside));
        }
        let mut moved: Vec<(PathBuf, PathBuf)> = Vec::new();
        let mut replace = || {
            // What holds the others off stays, but for a copy if it holds a log.
            let copied = if beside(store, "-spare-whole").exists() {
                fs::copy(beside(store, "-spare"), beside(&aside, "-spare"))?
            } else {
                0
            };
            for ending in [""].iter().chain(BESIDE).filter(|ending| **ending != "-spare") {
                let (from, to) = (beside(store, ending), beside(&aside, ending));
                match fs::rename(&from, &to) {
                    Ok(()) => moved.push((from, to)),
                    Err(error) if error.kind() == ErrorKind::NotFound => {}
                    Err(error) => return Err(error),
                }
            }
            files::sync_directory(store)?;
            SystemFiles.link(&self.path, store)?;
            files::sync_directory(store)?;
            Ok(!moved.is_empty() || copied > 0)
        };
        let replaced = replace();
        if let Err(error) = &replaced {
            for (from, to) in moved.iter().rev() {
                if let Err(failed) = fs::rename(to, from) {
                    return Err(io_error(to, &failed));
                }
            }
            return Err(io_error(store, error));
        }
        Ok(replaced.is_ok_and(|moved| moved).then_some(aside))
    }

    /// Replaces a store that is one file. A bus would take a name without a file for a new store, so it leads to the
    /// former or to this at any moment.
    fn exchange(&self, store: &Path, aside: &Path) -> std::io::Result<()> {
        SystemFiles.link(store, aside)?;
        if let Err(error) = fs::rename(&self.path, store) {
            fs::remove_file(aside)?;
            return Err(error);
        }
        files::sync_directory(store)
    }

    fn remove(&self) -> std::io::Result<()> {
        for ending in ["", ".forgotten"].iter().chain(BESIDE) {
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
        // It has the store's name by now, or nobody wants it.
        let _ = self.remove();
    }
}
