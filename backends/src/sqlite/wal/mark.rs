//! The *mark* is a small file that records how much of the write-ahead log a checkpoint has begun to merge into the store.
//!
//! SQLite reads a log up to the first wrong checksum, so that a commit torn by a power cut does not count. A flipped
//! bit in the middle ends the log as well. An opening would then lay the log's old pages over newer ones of the file: a
//! mixture that never existed, with completed rows missing. So a checkpoint first records, durably, how many frames of
//! which log it merges, and an opening refuses that log if it is shorter. Beyond the mark, a flipped bit looks like a
//! torn commit, and only whole commits at the end are lost.
//!
//! A mark that is itself torn or damaged is ignored: then the log is read as SQLite reads it.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use dacapo_core::store::StoreError;

use super::{
    log::{self, Header, Salt, WalContent},
    spare::{beside, checksum, io_error},
};
use crate::sqlite::files::Files;

/// What a mark begins with.
const MAGIC: &[u8; 8] = b"dacapo-m";

/// Eight bytes each for the magic, the salt, the number of frames, whether all are merged, and the checksum.
const LENGTH: usize = 40;

/// The mark of a store.
#[derive(Debug, Clone)]
pub(in crate::sqlite) struct Mark {
    files: Arc<dyn Files>,
    log: PathBuf,
    path: PathBuf,
}

/// The content of a mark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct MergedFrames {
    /// Identifies the log.
    salt: Salt,
    /// Up to this many of the log's frames may be in the file.
    frames: u64,
    /// All of them are in the file, and SQLite may reset the log.
    is_done: bool,
}

impl Mark {
    pub(in crate::sqlite) fn new(store: &Path, files: Arc<dyn Files>) -> Self {
        Self { files, log: beside(store, "-wal"), path: beside(store, "-mark") }
    }

    pub(in crate::sqlite) fn path(&self) -> &Path {
        &self.path
    }

    /// Writes the mark before a checkpoint of a log with this many frames. It syncs the log first: the last frame may be
    /// padding that fills a sector after a commit, and SQLite has not synced that.
    pub(in crate::sqlite) fn begin(&self, frames: u64) -> Result<OpenCheckpoint<'_>, StoreError> {
        self.files.sync(&self.log).map_err(|error| io_error(&self.log, &error))?;
        let merged = self.measure_log(frames)?;
        match merged {
            Some(merged) => self.write(&merged.encode())?,
            None => self.clear()?,
        }
        Ok(OpenCheckpoint { mark: self, merged })
    }

    /// Clears the mark, so that nothing is expected of the log. A mark that is already clear is written again, since after
    /// a failed sync that state may be only in the operating system's cache.
    pub(in crate::sqlite) fn clear(&self) -> Result<(), StoreError> {
        match self.files.read(&self.path) {
            Ok(None) => Ok(()),
            Ok(Some(_)) | Err(_) => self.write(&[0; LENGTH]),
        }
    }

    /// Refuses a log that has fewer valid frames than the mark records.
    pub(in crate::sqlite) fn check(&self, content: &[u8]) -> Result<(), StoreError> {
        let Some(merged) = self.read_mark()? else { return Ok(()) };
        let frames = match WalContent::read(content) {
            Some(log) if log.salt == merged.salt => log.frames,
            // The log was reset, so all of the previous one is in the file.
            Some(_) => return Ok(()),
            // The store was closed cleanly, or the log was torn while it was reset.
            None if content.is_empty() || merged.is_done => return Ok(()),
            None => 0,
        };
        if frames >= merged.frames {
            return Ok(());
        }
        Err(StoreError::Damaged(format!(
            "{} is readable up to its frame {frames}, and {} were on the disk, some of which are in the file already; \
             see to the disk, and restore the newest backup",
            self.log.display(),
            merged.frames
        )))
    }

    /// Builds the mark for the current log. Returns `None` if the log does not have this many frames, because another
    /// process has reset it since they were counted.
    ///
    /// A frame that repeats the one before is padding that fills a sector after a commit, and holds nothing new. It is not
    /// counted: if readers kept the log from being reset, the next append shares a sector with the log's end, and a power cut
    /// may tear that sector.
    fn measure_log(&self, frames: u64) -> Result<Option<MergedFrames>, StoreError> {
        let Some(header) = Header::read(&self.read_log(0, log::HEADER)?) else { return Ok(None) };
        let frame = |number| self.read_log(header.offset_of(number), header.frame_size());
        let last = frame(frames)?;
        if Salt::from_frame(&last) != Some(header.salt) {
            return Ok(None);
        }
        let mut counted = frames;
        while counted > 1 && log::is_repeat(&last, &frame(counted - 1)?) {
            counted -= 1;
        }
        Ok(Some(MergedFrames { salt: header.salt, frames: counted, is_done: false }))
    }

    fn read_log(&self, at: u64, length: usize) -> Result<Vec<u8>, StoreError> {
        let part = self.files.read_at(&self.log, at, length).map_err(|error| io_error(&self.log, &error))?;
        Ok(part.unwrap_or_default())
    }

    /// Reads the mark. Returns `None` if there is none, or it is not valid.
    fn read_mark(&self) -> Result<Option<MergedFrames>, StoreError> {
        let mark = self.files.read(&self.path).map_err(|error| io_error(&self.path, &error))?;
        Ok(mark.as_deref().and_then(MergedFrames::decode))
    }

    fn write(&self, content: &[u8; LENGTH]) -> Result<(), StoreError> {
        self.files.overwrite(&self.path, content).map_err(|error| io_error(&self.path, &error))
    }
}

/// A checkpoint in progress.
#[derive(Debug)]
#[must_use = "once all of the log is in the file, that is to be said"]
pub(in crate::sqlite) struct OpenCheckpoint<'a> {
    mark: &'a Mark,
    /// `None` if the log could not be measured.
    merged: Option<MergedFrames>,
}

impl OpenCheckpoint<'_> {
    /// Records that all frames are in the file. It uses the salt that was read before, since the log may have been reset.
    pub(in crate::sqlite) fn end(self) -> Result<(), StoreError> {
        let Some(merged) = self.merged else { return Ok(()) };
        self.mark.write(&MergedFrames { is_done: true, ..merged }.encode())
    }
}

impl MergedFrames {
    fn encode(self) -> [u8; LENGTH] {
        let mut content = [0; LENGTH];
        content[..8].copy_from_slice(MAGIC);
        content[8..16].copy_from_slice(&self.salt.0);
        content[16..24].copy_from_slice(&self.frames.to_le_bytes());
        content[24..32].copy_from_slice(&u64::from(self.is_done).to_le_bytes());
        let sum = checksum(&content[..32]);
        content[32..].copy_from_slice(&sum.to_le_bytes());
        content
    }

    fn decode(content: &[u8]) -> Option<Self> {
        let (fields, _) = content.as_chunks::<8>();
        let [magic, salt, frames, all, sum, ..] = *fields else { return None };
        let is_valid = magic == *MAGIC && u64::from_le_bytes(sum) == checksum(content.get(..32)?);
        is_valid.then(|| Self {
            salt: Salt(salt),
            frames: u64::from_le_bytes(frames),
            is_done: u64::from_le_bytes(all) != 0,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use rusqlite::Connection;

    use super::*;
    use crate::sqlite::files::SystemFiles;

    #[test]
    fn a_torn_frame_that_only_fills_a_sector_is_no_damage_and_a_torn_commit_is() {
        let scratch = dacapo_testkit::Scratch::new("padding");
        let store = scratch.join("bus.db");
        // Without `psow`, SQLite repeats the last frame of a commit until the sector is full.
        let connection = Connection::open(format!("file:{}?psow=0", store.display())).unwrap();
        connection.execute_batch("PRAGMA journal_mode = wal; PRAGMA synchronous = full; CREATE TABLE a (b)").unwrap();
        let content = fs::read(beside(&store, "-wal")).unwrap();
        let (header, frames) = (Header::read(&content).unwrap(), WalContent::read(&content).unwrap().frames);
        let frame = |number| &content[header.offset_of(number) as usize..][..header.frame_size()];
        let commit = (1..=frames).find(|number| log::is_repeat(frame(frames), frame(*number))).unwrap();
        assert!(commit < frames, "the log ends with padding");

        let mark = Mark::new(&store, Arc::new(SystemFiles));
        drop(mark.begin(frames).unwrap());
        let torn_in = |number| mark.check(&content[..header.offset_of(number) as usize + 100]);
        assert_eq!(torn_in(commit + 1), Ok(()));
        assert!(matches!(torn_in(commit), Err(StoreError::Damaged(_))));
    }

    #[test]
    fn marks_never_change_since_they_stand_in_files() {
        let taken = MergedFrames { salt: Salt([1, 2, 3, 4, 5, 6, 7, 8]), frames: 300, is_done: true };
        let mut bytes = b"dacapo-m".to_vec();
        bytes.extend_from_slice(&[1, 2, 3, 4, 5, 6, 7, 8]);
        bytes.extend_from_slice(&300_u64.to_le_bytes());
        bytes.extend_from_slice(&1_u64.to_le_bytes());
        bytes.extend_from_slice(&12_866_618_436_086_157_688_u64.to_le_bytes());
        assert_eq!(taken.encode()[..], bytes);
        assert_eq!(MergedFrames::decode(&bytes), Some(taken));
        bytes[20] ^= 1;
        assert_eq!(MergedFrames::decode(&bytes), None);
    }
}
