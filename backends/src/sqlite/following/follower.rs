//! A follower, without network or clock. Its driver sends what [`Follower::request`] returns, and hands the reply to
//! [`Follower::receive`]. It calls [`Follower::check`] at the start and after an error, and [`Follower::scrub`] now and then.
//!
//! The backup and its file of personal values each have a *twin*, a second copy that is written and then swaps names with it.
//! The list of forgotten persons is updated first, then the personal values, then the backup. A restore accepts values and a
//! list that are newer than the backup, so the three fit together after a crash at any point.
//!
//! The *named* copy is the one with the file's real name; there is none until the first copy is complete. A *cursor* says how
//! far a copy has come. In a request, `kept` is the cursor of the named backup, and `after` is where the reply is to begin.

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

/// After a request without a reply, the next reply's size is divided by this, so that a slow link gets something through.
const REPLY_DIVISOR: usize = 16;

/// A twin that lacks more events than this, and more than a quarter of the log, is copied afresh, which is faster.
const FAR_BEHIND: i64 = 100_000;

/// Holds most of the pages that one step changes.
const CACHE_KIB: u32 = 16 << 10;

/// How long to wait for a reader that shows only through SQLite's locks.
const READERS_TIMEOUT: Duration = Duration::from_secs(600);

/// The result of a reply.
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
    /// All files were fully checked, by this process or by an earlier one that stopped cleanly.
    pub(super) is_checked: bool,
    /// The cursor of a damaged backup, while its replacement is copied from the bus.
    pub(super) damaged_cursor: Option<Cursor>,
    /// Set during that copy, if the backup has a sound twin, from which the follower may continue instead.
    pub(super) retreat: Option<Retreat>,
    /// Where the damaged backup was moved, if the follower has continued from its twin.
    pub(super) kept_aside: Option<PathBuf>,
    /// The cursor at which the last reply began, and that reply. After a swap, it is what the twin lacks.
    last_reply: Option<(Cursor, Vec<u8>)>,
    /// The size to request for the next reply, and its upper limit.
    reply_bytes: usize,
    pub(super) bytes_max: usize,
    awaits_reply: bool,
    planted: Planted,
    _lock: Held,
}

impl Follower {
    /// Resumes the following backup at this path, or starts a new one.
    ///
    /// # Errors
    /// [`StoreError::NotAStore`] if another follower has it, or if other files would be overwritten.
    pub fn open(path: &Path, options: &Options) -> Result<Self, StoreError> {
        let options = Options { writer_cache_kib: CACHE_KIB, busy_timeout: READERS_TIMEOUT, ..options.clone() };
        let path = sqlite::resolve_path(path, &options);
        // The lock file is never removed. It distinguishes a following backup from an ordinary backup and from a store.
        let lock = beside(&path, ".following");
        if options.vfs.is_none() && !lock.exists() {
            backup::check_name(&path)?;
            open::check_directory(&path)?;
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
            damaged_cursor: None,
            retreat: None,
            kept_aside: None,
            last_reply: None,
            reply_bytes: REPLY_BYTES_MAX,
            bytes_max: REPLY_BYTES_MAX,
            awaits_reply: false,
            planted: Planted::NONE,
            _lock: held,
        };
        follower.refuse_leftovers()?;
        Ok(follower)
    }

    /// Sets a smaller limit for replies, and plants a bug.
    #[cfg(any(test, feature = "testing"))]
    #[must_use]
    pub fn simulated(self, bytes_max: usize, planted: Planted) -> Self {
        Self { reply_bytes: bytes_max, bytes_max, planted, ..self }
    }

    /// Returns the next request for the bus. Returns `None` while another process reads an earlier state of the backup.
    pub fn request(&mut self) -> Result<Option<Request>, StoreError> {
        self.refuse_if_in_use()?;
        if self.values.must_wait()? {
            return Ok(None);
        }
        let values = self.catch_up_values()?;
        if self.backup.must_wait()? {
            return Ok(None);
        }
        let lacks_last_reply = std::mem::replace(&mut self.awaits_reply, true);
        if lacks_last_reply {
            self.reply_bytes = self.bytes_max / REPLY_DIVISOR;
        }
        let request = if self.backup.is_named { self.next_request(&values)? } else { self.first_request(&values)? };
        Ok(Some(Request { values, bytes_max: self.reply_bytes, ..request }))
    }

    /// Takes the reply to the last request.
    pub fn receive(&mut self, request: &Request, reply: Vec<u8>) -> Result<Step, StoreError> {
        self.awaits_reply = false;
        self.reply_bytes = self.bytes_max.min(self.reply_bytes * 2);
        let has_rows = !RowReader::new(&reply)?.is_empty();
        let position = request.position();
        let outcome = Outcome::of(&reply)?;
        if self.advance_retreat(&outcome)? {
            self.last_reply = None;
            return Ok(Step::Behind { position, end: position });
        }
        let summary = match outcome {
            Outcome::Rows(summary) => summary,
            Outcome::OtherLog => return Ok(self.stopped(position, "the bus has another log than the backup")),
            Outcome::SetBack => {
                let why = "the store of the bus was set back or replaced, and lacks a part of the backup";
                return Ok(self.stopped(position, why));
            }
            // The store has never been followed, and must first begin to record its changes.
            Outcome::NoNotes => return Ok(Step::Behind { position, end: position }),
            // The store holds the backup, but not what has been received since.
            Outcome::Rewind => {
                self.rewind(request.kept.as_ref())?;
                return Ok(Step::Behind { position, end: position });
            }
        };
        if summary.schema > schema::NEWEST {
            return Err(refusal(&self.backup.path, "cannot follow the store of a newer Dacapo; upgrade the follower"));
        }
        if has_rows {
            self.write_reply(&request.after, &summary, &reply)?;
            self.last_reply = Some((request.after.clone(), reply));
        }
        let end = Position(summary.store.head.position as u64);
        if !summary.is_whole {
            return Ok(Step::Behind { position: Position(summary.head.position as u64), end });
        }
        let was_twin_ahead = request.kept.as_ref() != Some(&request.after);
        if has_rows || was_twin_ahead || !self.backup.is_named {
            self.publish(&summary)?;
        }
        Ok(Step::Current(end))
    }

    /// Applies the last step to the twins too, so that either copy restores everything. A follower calls it at a clean stop.
    pub fn level_twins(&mut self) -> Result<(), StoreError> {
        if self.values.is_named && self.values.has_free_twin() {
            self.catch_up_values()?;
        }
        if self.backup.is_named && self.backup.has_free_twin() {
            self.sync_twin()?;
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

    /// Refuses files that an earlier backup has left here: it may have been moved away, and still need them.
    fn refuse_leftovers(&self) -> Result<(), StoreError> {
        if self.backup.is_named || self.backup.has_twin() {
            return Ok(());
        }
        let names = [self.backup.final_paths(), self.values.final_paths()].concat();
        for name in names.into_iter().chain([list::beside(&self.backup.path)]) {
            if self.options.files().exists(&name) {
                return Err(refusal(&name, "is left from an earlier backup; move it away, or use another folder"));
            }
        }
        Ok(())
    }

    /// Fails if a bus uses the backup as its store: a swap would take the file away from that bus.
    pub(super) fn refuse_if_in_use(&self) -> Result<(), StoreError> {
        if self.options.files().exists(&beside(&self.backup.path, "-spare")) {
            return Err(refusal(&self.backup.path, "is used as the store of a bus; follow into a new file"));
        }
        Ok(())
    }

    fn open_values_twin(&self) -> Result<Connection, StoreError> {
        let twin = self.values.open_twin()?;
        personal::delete_securely(&twin).map_err(error::map)?;
        if !self.values.is_named {
            values::add_tables(&twin).map_err(error::map)?;
        }
        personal::annexes::add_tables(&twin).map_err(error::map)?;
        Ok(twin)
    }

    /// Brings the twin of the values up to date, so that forgotten values are erased in it without the bus. Returns its head.
    fn catch_up_values(&self) -> Result<Head, StoreError> {
        if !self.values.is_named && !self.values.has_twin() {
            return Ok(Head::default());
        }
        let twin = self.open_values_twin()?;
        if self.values.is_named {
            values::catch_up(&twin, &self.values.open_named()?).map_err(error::map)?;
        }
        values::head(&twin).map_err(error::map)
    }

    /// Builds a request that continues the first copy. If that lacks personal values, it is discarded and begun anew.
    fn first_request(&self, values: &Head) -> Result<Request, StoreError> {
        loop {
            let twin = self.backup.open_twin()?;
            schema::migrate(&twin)?;
            twin.execute_batch(notes::TABLE).map_err(error::map)?;
            if !lacks_values(&twin, values)? {
                return Ok(Request {
                    kept: self.damaged_cursor.clone(),
                    after: Cursor::of(&twin)?,
                    read_at: apply::read_at(&twin)?,
                    ..Request::default()
                });
            }
            drop(twin);
            self.backup.discard_twin()?;
        }
    }

    /// Builds a request that continues from whichever copy is further ahead. Discards a twin that is of no use.
    fn next_request(&self, values: &Head) -> Result<Request, StoreError> {
        let (named, twin) = (self.backup.open_named()?, self.backup.open_twin()?);
        if lacks_values(&named, values)? {
            let why = "is missing or older than the backup; put it back, or follow into a new file";
            return Err(refusal(&self.values.path, why));
        }
        let (kept, twin_cursor) = (Cursor::of(&named)?, Cursor::of(&twin)?);
        // The twin holds all that the backup holds, and perhaps more.
        if kept.is_in(&twin)? && !lacks_values(&twin, values)? {
            let read_at = apply::read_at(&twin)?;
            return Ok(Request { kept: Some(kept), after: twin_cursor, read_at, ..Request::default() });
        }
        let is_far_behind = kept.head.position - twin_cursor.head.position > FAR_BEHIND.max(kept.head.position / 4);
        if is_far_behind || !twin_cursor.is_in(&named)? {
            drop(twin);
            self.backup.discard_twin()?;
        }
        Ok(Request { kept: Some(kept.clone()), after: kept, ..Request::default() })
    }

    /// Writes a reply into the twins. The backup's twin first catches up to `after` in the same transaction, since both
    /// steps change many of the same pages.
    fn write_reply(&mut self, after: &Cursor, summary: &Summary, reply: &[u8]) -> Result<(), StoreError> {
        let twin = self.backup.open_twin()?;
        let transaction = Transaction::begin_write(&twin)?;
        self.catch_up_backup(&twin, after)?;
        if summary.has_personal {
            let values = self.open_values_twin()?;
            let values_tx = Transaction::begin_write(&values)?;
            apply::write_reply(reply, &twin, Some(&values), self.planted)?;
            values::advance(&values, &summary.head).map_err(error::map)?;
            values_tx.commit()?;
        } else {
            apply::write_reply(reply, &twin, None, self.planted)?;
        }
        transaction.commit()
    }

    /// Brings the twin up to date with the backup, unless the twin is ahead.
    pub(super) fn sync_twin(&mut self) -> Result<(), StoreError> {
        let (named, twin) = (self.backup.open_named()?, self.backup.open_twin()?);
        if !Cursor::of(&twin)?.is_in(&named)? {
            return Ok(());
        }
        let transaction = Transaction::begin_write(&twin)?;
        self.catch_up_backup(&twin, &Cursor::of(&named)?)?;
        transaction.commit()
    }

    /// Brings the twin to a cursor, from the last reply or else from the backup.
    fn catch_up_backup(&mut self, twin: &Connection, to: &Cursor) -> Result<(), StoreError> {
        let mut last = self.last_reply.take();
        let mut reached = Cursor::of(twin)?;
        while reached != *to {
            let reply = match last.take() {
                Some((after, reply)) if after == reached => reply,
                _ => Db::new(self.backup.open_named()?).snapshot(|named| named.rows_after(&reached, self.bytes_max))?,
            };
            apply::write_reply(&reply, twin, None, self.planted)?;
            let before = std::mem::replace(&mut reached, Cursor::of(twin)?);
            if reached == before {
                return Err(StoreError::Io("its files were changed by another program; start again".to_owned()));
            }
        }
        Ok(())
    }

    /// Swaps the twins into the files' real names. The first copy is fully checked, as every backup is.
    fn publish(&mut self, summary: &Summary) -> Result<(), StoreError> {
        if !self.backup.is_named {
            let verified = Db::new(self.backup.open_twin()?).verify();
            if matches!(verified, Err(StoreError::Damaged(_))) {
                self.backup.discard_twin()?;
            }
            verified?;
        }
        self.refuse_if_in_use()?;
        self.retreat = None;
        if summary.has_personal {
            self.update_forgotten_list()?;
            self.values.swap()?;
        }
        self.backup.swap()
    }

    /// Writes the list of forgotten persons, if the twin has new entries for it.
    fn update_forgotten_list(&self) -> Result<(), StoreError> {
        let (files, path) = (self.options.files(), list::beside(&self.backup.path));
        let mut twin = Db::new(self.backup.open_twin()?);
        let entries = count_entries(&mut twin)?;
        let is_listed = self.backup.is_named && files.exists(&path);
        if entries == Version::ZERO || (is_listed && entries == count_entries(&mut Db::new(self.backup.open_named()?))?)
        {
            return Ok(());
        }
        self.write_forgotten_list(&mut twin)
    }

    /// Adds the entries of a copy to the list of forgotten persons. Only lines that are not valid entries are dropped.
    pub(super) fn write_forgotten_list(&self, copy: &mut Db) -> Result<(), StoreError> {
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

    /// Drops all that is newer than the named backup, or everything if there is none yet. The store no longer has it, as after
    /// a restore from this backup.
    fn rewind(&mut self, kept: Option<&Cursor>) -> Result<(), StoreError> {
        self.last_reply = None;
        let Some(kept) = kept else {
            let list = list::beside(&self.backup.path);
            self.options.files().remove(&list).map_err(|error| io_error(&list, &error))?;
            self.values.discard_both()?;
            return self.backup.discard_twin();
        };
        self.backup.discard_twin()?;
        self.values.discard_twin()?;
        if self.values.is_named && values::head(&self.values.open_named()?).map_err(error::map)? != kept.head {
            values::truncate(&self.open_values_twin()?, &kept.head).map_err(error::map)?;
            self.values.promote_twin()?;
        }
        Ok(())
    }
}

/// Whether the copy has events whose personal values may be missing.
fn lacks_values(copy: &Connection, values: &Head) -> Result<bool, StoreError> {
    Ok(values.position < row::end(copy)?.0 as i64 && personal::has_tables(copy)?)
}

/// Returns how many declarations and forgettings a copy has.
fn count_entries(copy: &mut Db) -> Result<Version, StoreError> {
    copy.snapshot(|snapshot| Ok(snapshot.head(&dacapo_core::personal::key())?.version))
}

fn refusal(path: &Path, reason: &str) -> StoreError {
    StoreError::NotAStore(format!("{} {reason}", path.display()))
}
