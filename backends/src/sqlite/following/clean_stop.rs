//! After a clean stop, a follower skips the full check at its start, and relies on the [background check](super::scrub).
//!
//! * At a clean stop, a small marker file records the size and modification time of each of the follower's files.
//! * The next start removes the marker. It checks all files fully unless they are still as recorded.

use std::{fmt::Write as _, fs, os::unix::fs::MetadataExt as _, path::PathBuf};

use dacapo_core::store::StoreError;

use super::follower::Follower;
use crate::{
    personal::list,
    sqlite::wal::spare::{beside, io_error},
};

impl Follower {
    /// Records a clean stop, unless the files may need repair. If that fails, the next start only takes longer.
    #[doc(hidden)]
    pub fn note_clean_stop(self) {
        let is_sound = self.is_checked && self.damaged_cursor.is_none() && self.scrub.difference.is_none();
        // Until the first copy is complete, no file has the backup's name.
        if is_sound && self.backup.is_named {
            drop(fs::write(self.marker_path(), self.file_stamps()));
        }
    }

    /// Whether the files are as a clean stop has left them, so that the start needs no [`check`](Self::check).
    #[doc(hidden)]
    pub fn take_clean_stop(&mut self) -> Result<bool, StoreError> {
        let path = self.marker_path();
        let Ok(recorded) = fs::read(&path) else { return Ok(false) };
        fs::remove_file(&path).map_err(|error| io_error(&path, &error))?;
        self.is_checked = self.backup.is_named && recorded == self.file_stamps().into_bytes();
        Ok(self.is_checked)
    }

    fn marker_path(&self) -> PathBuf {
        beside(&self.backup.path, ".stopped")
    }

    fn file_stamps(&self) -> String {
        let (backup, values) = (&self.backup, &self.values);
        let mut stamps = String::new();
        for file in [backup.path.clone(), backup.twin(), values.path.clone(), values.twin(), list::beside(&backup.path)]
        {
            let stamp = fs::metadata(file).ok().map(|it| (it.ino(), it.len(), it.mtime(), it.mtime_nsec()));
            let _ = writeln!(stamps, "{stamp:?}");
        }
        stamps
    }
}
