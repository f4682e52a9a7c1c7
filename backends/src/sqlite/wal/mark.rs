//! The mark: how much of the write-ahead log a checkpoint has begun to merge into the file.
//!
//! SQLite reads a log up to the first wrong checksum, so that a commit torn by a power cut does not count. A flipped
//! bit in the middle ends the log as well. An opening would then lay the log's old pages over newer ones of the file: a
//! mixture that never existed, with completed rows missing. So a checkpoint first records, durably, how many frames of
//! which log it takes, and an opening refuses that log if it is shorter. Behind the mark, a flipped bit looks like a
//! torn commit; what is lost there is whole commits from the end.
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

/// Magic, salt, frames, whether they are all in the file, checksum.
const LENGTH: usize = 40;

/// The mark of a store.
#[derive(Debug, Clone)]
pub(in crate::sqlite) struct Mark {
    files: Arc<dyn Files>,
    log: PathBuf,
    path: PathBuf,
}

/// What a mark says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct TakenFrames {
    /// Which log.
    salt: Salt,
    /// So many of its frames may be in the file.
    frames: u64,
    /// All of them are, and SQLite may begin the log anew.
    all: bool,
}

impl Mark {
    pub(in crate::sqlite) fn of(store: &Path, files: Arc<dyn Files>) -> Self {
        Self { files, log: beside(store, "-wal"), path: beside(store, "-mark") }
    }

    pub(in crate::sqlite) fn path(&self) -> &Path {
        &self.path
    }

    /// Before a checkpoint, of a log with so many frames. The last one may fill up a sector behind a commit, and SQLite
    /// has not synced that.
    pub(in crate::sqlite) fn begin(&self, frames: u64) -> Result<OpenCheckpoint<'_>, StoreError> {
        self.files.sync(&self.log).map_err(|error| io_error(&self.log, &error))?;
        let taken = self.log_with(frames)?;
        match taken {
            Some(taken) => self.write(&taken.encode())?,
            None => self.clear()?,
        }
        Ok(OpenCheckpoint { mark: self, taken })
    }

    /// Nothing is expected of the log any more. A mark that says nothing is written again, for that may be in the
    /// system's cache alone, after a sync that failed.
    pub(in crate::sqlite) fn clear(&self) -> Result<(), StoreError> {
        match self.files.read(&self.path) {
            Ok(None) => Ok(()),
            Ok(Some(_)) | Err(_) => self.write(&[0; LENGTH]),
        }
    }

    /// Refuses a log that has less in it than was taken from it.
    pub(in crate::sqlite) fn check(&self, content: &[u8]) -> Result<(), StoreError> {
        let Some(taken) = self.taken()? else { return Ok(()) };
        let frames = match WalContent::read(content) {
            Some(log) if log.salt == taken.salt => log.frames,
            // It was begun anew, for all of the former one is in the file.
            Some(_) => return Ok(()),
            // Closed in order, or torn when it was begun anew.
            None if content.is_empty() || taken.all => return Ok(()),
            None => 0,
        };
        if frames >= taken.frames {
            return Ok(());
        }
        Err(StoreError::Damaged(format!(
            "{} is readable up to its frame {frames}, and {} were on the disk, some of which are in the file already; \
             see to the disk, and restore the newest backup",
            self.log.display(),
            taken.frames
        )))
    }

    /// The log as it is now, if it has so many frames. It has not where another process has begun it anew since they
    /// were counted, and then nothing can be said of it.
    ///
    /// A frame that only repeats the one before fills up a sector behind a commit, and nothing is lost with it. It is
    /// not counted: where readers kept the log from being begun anew, what is appended next shares a sector with its
    /// end, and a power cut may tear that.
    fn log_with(&self, frames: u64) -> Result<Option<TakenFrames>, StoreError> {
        let Some(header) = Header::read(&self.log_at(0, log::HEADER)?) else { return Ok(None) };
        let frame = |number| self.log_at(header.start_of(number), header.frame_size());
        let last = frame(frames)?;
        if Salt::of_frame(&last) != Some(header.salt) {
            return Ok(None);
        }
        let mut counted = frames;
        while counted > 1 && log::repeats(&last, &frame(counted - 1)?) {
            counted -= 1;
        }
        Ok(Some(TakenFrames { salt: header.salt, frames: counted, all: false }))
    }

    fn log_at(&self, at: u64, length: usize) -> Result<Vec<u8>, StoreError> {
        let part = self.files.read_at(&self.log, at, length).map_err(|error| io_error(&self.log, &error))?;
        Ok(part.unwrap_or_default())
    }

    /// None where there is no mark, or it does not hold.
    fn taken(&self) -> Result<Option<TakenFrames>, StoreError> {
        let mark = self.files.read(&self.path).map_err(|error| io_error(&self.path, &error))?;
        Ok(mark.as_deref().and_then(TakenFrames::decode))
    }

    fn write(&self, content: &[u8; LENGTH]) -> Result<(), StoreError> {
        self.files.overwrite(&self.path, content).map_err(|error| io_error(&self.path, &error))
    }
}

/// A checkpoint is under way.
#[derive(Debug)]
#[must_use = "once all of the log is in the file, that is to be said"]
pub(in crate::sqlite) struct OpenCheckpoint<'a> {
    mark: &'a Mark,
    /// None if nothing could be said.
    taken: Option<TakenFrames>,
}

impl OpenCheckpoint<'_> {
    /// All of the frames are in the file. Of which log they are was read before: by now it may have been begun anew.
    pub(in crate::sqlite) fn end(self) -> Result<(), StoreError> {
        let Some(taken) = self.taken else { return Ok(()) };
        self.mark.write(&TakenFrames { all: true, ..taken }.encode())
    }
}

impl TakenFrames {
    fn encode(self) -> [u8; LENGTH] {
        let mut content = [0; LENGTH];
        content[..8].copy_from_slice(MAGIC);
        content[8..16].copy_from_slice(&self.salt.0);
        content[16..24].copy_from_slice(&self.frames.to_le_bytes());
        content[24..32].copy_from_slice(&u64::from(self.all).to_le_bytes());
        let sum = checksum(&content[..32]);
        content[32..].copy_from_slice(&sum.to_le_bytes());
        content
    }

    fn decode(content: &[u8]) -> Option<Self> {
        let (fields, _) = content.as_chunks::<8>();
        let [magic, salt, frames, all, sum, ..] = *fields else { return None };
        let is_whole = magic == *MAGIC && u64::from_le_bytes(sum) == checksum(content.get(..32)?);
        is_whole.then(|| Self {
            salt: Salt(salt),
            frames: u64::from_le_bytes(frames),
            all: u64::from_le_bytes(all) != 0,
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
        let frame = |number| &content[header.start_of(number) as usize..][..header.frame_size()];
        let commit = (1..=frames).find(|number| log::repeats(frame(frames), frame(*number))).unwrap();
        assert!(commit < frames, "the log ends with padding");

        let mark = Mark::of(&store, Arc::new(SystemFiles));
        drop(mark.begin(frames).unwrap());
        let torn_in = |number| mark.check(&content[..header.start_of(number) as usize + 100]);
        assert_eq!(torn_in(commit + 1), Ok(()));
        assert!(matches!(torn_in(commit), Err(StoreError::Damaged(_))));
    }

    #[test]
    fn marks_never_change_since_they_stand_in_files() {
        let taken = TakenFrames { salt: Salt([1, 2, 3, 4, 5, 6, 7, 8]), frames: 300, all: true };
        let mut bytes = b"dacapo-m".to_vec();
        bytes.extend_from_slice(&[1, 2, 3, 4, 5, 6, 7, 8]);
        bytes.extend_from_slice(&300_u64.to_le_bytes());
        bytes.extend_from_slice(&1_u64.to_le_bytes());
        bytes.extend_from_slice(&12_866_618_436_086_157_688_u64.to_le_bytes());
        assert_eq!(taken.encode()[..], bytes);
        assert_eq!(TakenFrames::decode(&bytes), Some(taken));
        bytes[20] ^= 1;
        assert_eq!(TakenFrames::decode(&bytes), None);
    }
}
