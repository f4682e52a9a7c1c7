//! The steps of a follower. Its driver sends what [`Follower::request`] returns, and hands the reply to
//! [`Follower::receive`]. It calls [`Follower::check`] at the start and after an error, and [`Follower::scrub`] now and then.
//!
//! The list of the forgotten gets its name first, then the personal values, then the backup. A restore takes later
//! values and a later list, so the three fit together after a crash at any point.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    time::Duration,
};

use dacapo_core::{Position, Version, planted::Planted, store::StoreError};
use rusqlite::Connection;

use super::{
    apply, notes,
    retreat::Retreat,
    scrub::Scrub,
    twins::{Twins, create_private},
    values,
    wire::{Cursor, Head, Outcome, REPLY_BYTES_MAX, Request, RowReader, Summary},
};
use crate::{
    personal::list,
    sqlite::{
        self, Db, Held, Options, backup, error, open, personal,
        rows::row,
        schema,
        transaction::Transaction,
        values_beside,
        wal::spare::{beside, io_error},
    },
};

/// After a request without a reply, the next one asks for this fraction, so that a slow link gets something through.
const SMALLER_BY: usize = 16;

/// A twin that lacks more events than this, and more than a quarter of the log, is made anew, which is faster.
const FAR_BEHIND: i64 = 100_000;

/// Holds most of the pages that one step changes.
const CACHE_KIB: u32 = 16 << 10;

/// How long a reader is waited for that only SQLite's locks show.
const READERS_WAIT: Duration = Duration::from_secs(600);

/// What came of a reply.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// The backup holds, durably, all that the store held when it was asked. Its log ends here.
    Current(Position),
    /// There is more to ask for.
    Behind {
        /// Up to here the events have arrived.
        position: Position,
        /// Where the store's log ends.
        end: Position,
    },
    /// The store must not be followed, for this reason. Nothing was changed.
    Stopped(String),
}

/// Keeps a backup current.
#[derive(Debug)]
pub struct Follower {
    pub(super) backup: Twins,
    pub(super) values: Twins,
    pub(super) options: Options,
    pub(super) scrub: Scrub,
    /// All files were checked whole, by this process or by one before it that has stopped cleanly.
    pub(super) is_checked: bool,
    /// What a damaged backup holds, while it is copied from the bus again.
    pub(super) replaces: Option<Cursor>,
    /// Set during that copy, if the backup has a sound twin.
    pub(super) retreat: Option<Retreat>,
    pub(super) kept_aside: Option<PathBuf>,
    /// The last reply, and where it began. After a swap, it is what the twin lacks.
    last: Option<(Cursor, Vec<u8>)>,
    /// The size of the next reply, and the limit of that.
    bytes: usize,
    pub(super) bytes_max: usize,
    awaits_reply: bool,
    planted: Planted,
    _lock: Held,
}

impl Follower {
    /// Goes on with the following backup at this path, or begins one.
    ///
    /// # Errors
    /// [`StoreError::NotAStore`] if another follower has it, or if other files would be overwritten.
    pub fn open(path: &Path, options: &Options) -> Result<Self, StoreError> {
        let options = Options { writer_cache_kib: CACHE_KIB, busy_timeout: READERS_WAIT, ..options.clone() };
        let path = sqlite::resolved(path, &options);
        // The lock's file stays, and tells a following backup from a dated one and from a store.
        let lock = beside(&path, ".following");
        if options.vfs.is_none() && !lock.exists() {
            backup::check_name(&path)?;
            open::refuse_directory_of(&path)?;
        }
        let Some(held) = options.files().hold_alone(&lock).map_err(|error| io_error(&lock, &error))? else {
            return Err(refusal(&path, "is kept by another follower; stop that one, or use another file"));
        };
        let follower = Self {
            values: Twins::recover(values_beside(&path), &options)?,
            backup: Twins::recover(path, &options)?,
            options,
            scrub: Scrub::default(),
            is_checked: false,
            replaces: None,
            retreat: None,
            kept_aside: None,
            last: None,
            bytes: REPLY_BYTES_MAX,
            bytes_max: REPLY_BYTES_MAX,
            awaits_reply: false,
            planted: Planted::NONE,
            _lock: held,
        };
        follower.refuse_remains()?;
        Ok(follower)
    }

    /// Sets a smaller limit for replies, and plants a bug.
    #[cfg(any(test, feature = "testing"))]
    #[must_use]
    pub fn simulated(self, bytes_max: usize, planted: Planted) -> Self {
        Self { bytes: bytes_max, bytes_max, planted, ..self }
    }

    /// Returns what to ask the bus; nothing while another process reads an earlier state of the backup.
    pub fn request(&mut self) -> Result<Option<Request>, StoreError> {
        self.refuse_store()?;
        if self.values.must_wait()? {
            return Ok(None);
        }
        let values = self.catch_up_values()?;
        if self.backup.must_wait()? {
            return Ok(None);
        }
        if std::mem::replace(&mut self.awaits_reply, true) {
            self.bytes = self.bytes_max / SMALLER_BY;
        }
        let cursors = if self.backup.is_named { self.cursors(&values)? } else { self.cursors_of_first_copy(&values)? };
        Ok(Some(Request { values, bytes_max: self.bytes, ..cursors }))
    }

    /// Takes the reply to the last request.
    pub fn receive(&mut self, request: &Request, reply: Vec<u8>) -> Result<Step, StoreError> {
        (self.awaits_reply, self.bytes) = (false, self.bytes_max.min(self.bytes * 2));
        let has_rows = !RowReader::of(&reply)?.is_empty();
        let kept = request.position();
        let outcome = Outcome::of(&reply)?;
        if self.retreats_at(&outcome)? {
            self.last = None;
            return Ok(Step::Behind { position: kept, end: kept });
        }
        let summary = match outcome {
            Outcome::Rows(summary) => summary,
            Outcome::OtherLog => return Ok(self.stopped(kept, "the bus has another log than the backup")),
            Outcome::SetBack => {
                let why = "the store of the bus was set back or replaced, and lacks a part of the backup";
                return Ok(self.stopped(kept, why));
            }
            Outcome::NoNotes => return Ok(Step::Behind { position: kept, end: kept }),
            Outcome::Rewind => {
                self.rewind(request.kept.as_ref())?;
                return Ok(Step::Behind { position: kept, end: kept });
            }
        };
        if summary.schema > schema::TIMERS {
            return Err(refusal(&self.backup.path, "cannot follow the store of a newer Dacapo; upgrade the follower"));
        }
        if has_rows {
            self.write(&request.after, &summary, &reply)?;
            self.last = Some((request.after.clone(), reply));
        }
        let end = Position(summary.store.head.position as u64);
        if !summary.is_whole {
            return Ok(Step::Behind { position: Position(summary.head.position as u64), end });
        }
        if has_rows || !self.backup.is_named || request.kept.as_ref() != Some(&request.after) {
            self.publish(&summary)?;
        }
        Ok(Step::Current(end))
    }

    /// Gives the twins the last step, so that either copy can be restored whole. A follower that stops in order calls it.
    pub fn level_twins(&mut self) -> Result<(), StoreError> {
        if self.values.is_named && self.values.has_free_twin() {
            self.catch_up_values()?;
        }
        if self.backup.is_named && self.backup.has_free_twin() {
            self.level_twin()?;
        }
        Ok(())
    }

    fn stopped(&self, kept: Position, why: &str) -> Step {
        Step::Stopped(format!(
            "{why}; {} is kept as it is, with the log up to position {kept}. If the bus has lost its store, stop it \
             and restore this backup. If the change was intended, follow into a new file",
            self.backup.path.display()
        ))
    }

    /// A backup that was moved away may need what it has left behind.
    fn refuse_remains(&self) -> Result<(), StoreError> {
        if self.backup.is_named || self.backup.has_twin() {
            return Ok(());
        }
        let names = [self.backup.lasting_names(), self.values.lasting_names()].concat();
        for name in names.into_iter().chain([list::beside(&self.backup.path)]) {
            if self.options.files().exists(&name) {
                return Err(refusal(&name, "is left from an earlier backup; move it away, or use another folder"));
            }
        }
        Ok(())
    }

    /// A swap would take the file away from a bus that was started on it.
    pub(super) fn refuse_store(&self) -> Result<(), StoreError> {
        if self.options.files().exists(&beside(&self.backup.path, "-spare")) {
            return Err(refusal(&self.backup.path, "is used as the store of a bus; follow into a new file"));
        }
        Ok(())
    }

    fn open_values(&self) -> Result<Connection, StoreError> {
        let twin = self.values.open_twin()?;
        personal::delete_securely(&twin).map_err(error::map)?;
        if !self.values.is_named {
            values::add_tables(&twin).map_err(error::map)?;
        }
        Ok(twin)
    }

    /// Brings the twin of the values up to date, so that a forgetting reaches it without the bus. Returns its head.
    fn catch_up_values(&self) -> Result<Head, StoreError> {
        if !self.values.is_named && !self.values.has_twin() {
            return Ok(Head::default());
        }
        let twin = self.open_values()?;
        if self.values.is_named {
            values::catch_up(&twin, &self.values.open_named()?).map_err(error::map)?;
        }
        values::head(&twin).map_err(error::map)
    }

    fn cursors_of_first_copy(&self, values: &Head) -> Result<Request, StoreError> {
        loop {
            let twin = self.backup.open_twin()?;
            schema::migrate(&twin)?;
            twin.execute_batch(notes::TABLE).map_err(error::map)?;
            if !lacks_values(&twin, values)? {
                return Ok(Request {
                    kept: self.replaces.clone(),
                    after: Cursor::of(&twin)?,
                    read_at: apply::read_at(&twin)?,
                    ..Request::default()
                });
            }
            drop(twin);
            self.backup.discard_twin()?;
        }
    }

    /// Goes on from the copy that is further. Discards a twin that is of no use.
    fn cursors(&self, values: &Head) -> Result<Request, StoreError> {
        let (named, twin) = (self.backup.open_named()?, self.backup.open_twin()?);
        if lacks_values(&named, values)? {
            let why = "is missing or older than the backup; put it back, or follow into a new file";
            return Err(refusal(&self.values.path, why));
        }
        let (kept, reached) = (Cursor::of(&named)?, Cursor::of(&twin)?);
        if kept.is_in(&twin)? && !lacks_values(&twin, values)? {
            let read_at = apply::read_at(&twin)?;
            return Ok(Request { kept: Some(kept), after: reached, read_at, ..Request::default() });
        }
        let is_far_behind = kept.head.position - reached.head.position > FAR_BEHIND.max(kept.head.position / 4);
        if is_far_behind || !reached.is_in(&named)? {
            drop(twin);
            self.backup.discard_twin()?;
        }
        Ok(Request { kept: Some(kept.clone()), after: kept, ..Request::default() })
    }

    /// Writes a reply into the twins. What the backup's twin lacks before it goes into the same transaction, since
    /// both change many of the same pages.
    fn write(&mut self, after: &Cursor, summary: &Summary, reply: &[u8]) -> Result<(), StoreError> {
        let twin = self.backup.open_twin()?;
        let transaction = Transaction::to_write(&twin)?;
        self.catch_up_backup(&twin, after)?;
        if summary.has_personal {
            let values = self.open_values()?;
            let of_values = Transaction::to_write(&values)?;
            apply::reply(reply, &twin, Some(&values), self.planted)?;
            values::advance(&values, &summary.head).map_err(error::map)?;
            of_values.commit()?;
        } else {
            apply::reply(reply, &twin, None, self.planted)?;
        }
        transaction.commit()
    }

    /// Gives the twin all that the backup has, unless the twin is ahead.
    pub(super) fn level_twin(&mut self) -> Result<(), StoreError> {
        let (named, twin) = (self.backup.open_named()?, self.backup.open_twin()?);
        if !Cursor::of(&twin)?.is_in(&named)? {
            return Ok(());
        }
        let transaction = Transaction::to_write(&twin)?;
        self.catch_up_backup(&twin, &Cursor::of(&named)?)?;
        transaction.commit()
    }

    /// Brings the twin to a cursor, from the last reply or else from the backup.
    fn catch_up_backup(&mut self, twin: &Connection, to: &Cursor) -> Result<(), StoreError> {
        let mut last = self.last.take();
        let mut reached = Cursor::of(twin)?;
        while reached != *to {
            let reply = match last.take() {
                Some((after, reply)) if after == reached => reply,
                _ => Db::new(self.backup.open_named()?).snapshot(|named| named.rows_after(&reached, self.bytes_max))?,
            };
            apply::reply(&reply, twin, None, self.planted)?;
            let before = std::mem::replace(&mut reached, Cursor::of(twin)?);
            if reached == before {
                return Err(StoreError::Io("its files were changed by another program; start again".to_owned()));
            }
        }
        Ok(())
    }

    /// Gives the twins their names. The first copy is checked whole, as every backup is.
    fn publish(&mut self, summary: &Summary) -> Result<(), StoreError> {
        if !self.backup.is_named {
            let verified = Db::new(self.backup.open_twin()?).verify();
            if matches!(verified, Err(StoreError::Damaged(_))) {
                self.backup.discard_twin()?;
            }
            verified?;
        }
        self.refuse_store()?;
        self.retreat = None;
        if summary.has_personal {
            self.write_list()?;
            self.values.swap()?;
        }
        self.backup.swap()
    }

    /// Writes the list of the forgotten, if the twin has new entries.
    fn write_list(&self) -> Result<(), StoreError> {
        let (files, path) = (self.options.files(), list::beside(&self.backup.path));
        let mut twin = Db::new(self.backup.open_twin()?);
        if self.backup.is_named
            && files.exists(&path)
            && entries_in(&mut twin)? == entries_in(&mut Db::new(self.backup.open_named()?))?
        {
            return Ok(());
        }
        self.write_list_of(&mut twin)
    }

    /// Adds the entries of a copy to the list of the forgotten. Only lines that are no entries are dropped.
    pub(super) fn write_list_of(&self, copy: &mut Db) -> Result<(), StoreError> {
        let (files, path) = (self.options.files(), list::beside(&self.backup.path));
        let to_error = |error| io_error(&path, &error);
        let listed = list::read(&files.read(&path).map_err(to_error)?.unwrap_or_default());
        let mut content: String = listed.iter().flatten().map(list::Entry::line).collect();
        let known: BTreeSet<String> = content.split_inclusive('\n').map(str::to_owned).collect();
        let (entries, _) = copy.snapshot(|snapshot| list::of_log(|query| snapshot.query(query)))?;
        content.extend(entries.iter().map(list::Entry::line).filter(|line| !known.contains(line)));
        let partial = beside(&path, ".partial");
        files.remove(&partial).map_err(to_error)?;
        create_private(&partial, &self.options)?;
        files.overwrite(&partial, content.as_bytes()).map_err(to_error)?;
        files.rename(&partial, &path).map_err(to_error)
    }

    /// Drops all that came after the backup. The store has lost it, as one has that was restored from this backup.
    fn rewind(&mut self, kept: Option<&Cursor>) -> Result<(), StoreError> {
        self.last = None;
        let Some(kept) = kept else {
            let list = list::beside(&self.backup.path);
            self.options.files().remove(&list).map_err(|error| io_error(&list, &error))?;
            self.values.discard_both()?;
            return self.backup.discard_twin();
        };
        self.backup.discard_twin()?;
        self.values.discard_twin()?;
        if self.values.is_named && values::head(&self.values.open_named()?).map_err(error::map)? != kept.head {
            values::cut_back(&self.open_values()?, &kept.head).map_err(error::map)?;
            self.values.replace()?;
        }
        Ok(())
    }
}

/// Whether the copy has events whose personal values may be missing.
fn lacks_values(copy: &Connection, values: &Head) -> Result<bool, StoreError> {
    Ok(values.position < row::end(copy)?.0 as i64 && personal::has_tables(copy)?)
}

/// Returns how many declarations and forgettings a copy has.
fn entries_in(copy: &mut Db) -> Result<Version, StoreError> {
    copy.snapshot(|snapshot| Ok(snapshot.head(&dacapo_core::personal::key())?.version))
}

fn refusal(path: &Path, why: &str) -> StoreError {
    StoreError::NotAStore(format!("{} {why}", path.display()))
}
