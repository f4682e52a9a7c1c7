//! Folds the calls on the files of one database into reads and commits.
//!
//! With a write-ahead log, a commit is complete once its last frame's page is written, and writes to the database itself are
//! checkpoints. Otherwise it is complete when the journal is deleted or invalidated, and at the latest when the last lock is released.

use std::collections::BTreeMap;

use dacapo_preload::observed::Verb;

use super::{
    format::is_page_size,
    log::{self, Frame},
};
use crate::observe::{event::Operation, files::FileCall};

/// At most this many bytes of the pages of one database are kept in memory.
pub(crate) const KEPT_BYTES_MAX: usize = 16 << 20;

/// The offset of the change counter. Without a write-ahead log, each transaction begins by reading it.
const COUNTER_OFFSET: u64 = 24;

/// The contents of pages by their numbers. 0 stands for an unknown number, and an unknown content is empty.
pub(crate) type Contents = BTreeMap<u32, Vec<u8>>;

/// What a call means for its transaction.
pub(crate) enum Progress {
    Begins,
    /// The transaction has read this committed page.
    Reads(u32),
    /// Pages have been spilled from the cache to the database, and the transaction continues.
    Spills,
    /// The transaction commits or rolls back the written pages.
    Ends(Operation),
}

#[derive(Default)]
pub(crate) struct Fold {
    /// The pages of the open transaction. The caller takes them when that ends.
    pub(crate) written: Contents,
    has_log: bool,
    /// The frames of the log, by the offsets of their pages in it.
    frames: BTreeMap<Option<u64>, Frame>,
    /// Whether pages were read back from the journal, which means a rollback.
    is_undoing: bool,
}

/// The path of the database to which a file may belong.
pub(crate) fn database_of(path: &str) -> &str {
    ["-journal", "-wal", "-shm"].iter().find_map(|suffix| path.strip_suffix(suffix)).unwrap_or(path)
}

impl Fold {
    pub(in crate::observe) fn on_call(&mut self, call: &FileCall<'_>) -> Option<Progress> {
        let (suffix, bytes) = (&call.path[database_of(&call.path).len()..], usize::try_from(call.result).ok()?);
        // A call on a whole page gives its number by its offset and size. The database itself has an empty `suffix`.
        let page = call.offset.and_then(|offset| offset.checked_div(bytes as u64)).map_or(0, |n| n as u32 + 1);
        match (suffix, call.verb) {
            (_, Verb::LockShared) if call.is_first_lock || suffix == "-shm" => return Some(Progress::Begins),
            ("", Verb::Read) if call.offset == Some(COUNTER_OFFSET) => return Some(Progress::Begins),
            ("" | "-wal", Verb::Read) if is_page_size(call.data.len()) => {
                let number = if suffix.is_empty() { page } else { self.frames.get(&call.offset)?.page };
                return (!self.written.contains_key(&number)).then_some(Progress::Reads(number));
            }
            ("-wal" | "-journal", Verb::Open | Verb::Create) => self.has_log = suffix == "-wal",
            ("-wal", Verb::Read | Verb::Write) if Frame::begins(bytes) => self.add_frame(Frame::of(call.data)?, call),
            ("-wal", Verb::Write) if bytes > 0 && bytes != log::HEADER_BYTES => {
                let frame = *self.frames.get(&call.offset)?;
                self.write(frame.page, call.data);
                return frame.is_commit().then_some(Progress::Ends(Operation::Commit));
            }
            ("", Verb::Write) if !self.has_log && bytes > 0 => self.write(page, call.data),
            ("-journal", Verb::Read) if is_page_size(bytes) => self.is_undoing = true,
            // Only a write at offset 0, to the header, can invalidate the journal.
            ("-journal", Verb::Write) if call.offset > Some(0) => {
                self.is_undoing = false;
                return Some(Progress::Spills);
            }
            ("-journal", Verb::Write | Verb::Delete | Verb::Truncate) => return self.end(),
            (_, Verb::Unlock) if !self.has_log => return self.end(),
            _ => {}
        }
        None
    }

    fn add_frame(&mut self, frame: Frame, call: &FileCall<'_>) {
        // Frames that are overwritten belonged to a rollback, or are already in the database.
        if call.verb == Verb::Write && call.offset.is_some() {
            for stale in self.frames.split_off(&call.offset).values() {
                self.written.remove(&stale.page);
            }
        }
        self.frames.insert(call.offset.map(|offset| offset + Frame::BYTES as u64), frame);
        self.has_log = true;
    }

    fn write(&mut self, number: u32, data: &[u8]) {
        let is_kept = is_page_size(data.len()) && self.written.len() * data.len() < KEPT_BYTES_MAX;
        self.written.insert(number, if is_kept { data.to_vec() } else { Vec::new() });
    }

    fn end(&mut self) -> Option<Progress> {
        let operation = if std::mem::take(&mut self.is_undoing) { Operation::Rollback } else { Operation::Commit };
        (!self.written.is_empty()).then_some(Progress::Ends(operation))
    }
}
