//! A follower that has stopped cleanly follows at once, and leaves its files to the [slow check](super::scrub).
//!
//! * At such a stop, a small file notes the size and the time of each of its files.
//! * The next start removes that file. It checks all files whole unless they are still as noted.

use std::{fmt::Write as _, fs, os::unix::fs::MetadataExt as _, path::PathBuf};

use dacapo_core::store::StoreError;

use super::follower::Follower;
use crate::{
    personal::list,
    sqlite::wal::spare::{beside, io_error},
};

impl Follower {
    /// Notes a clean stop, unless the files may need mending. If that fails, the next start only takes longer.
    #[doc(hidden)]
    pub fn note_clean_stop(self) {
        let is_sound = self.is_checked && self.replaces.is_none() && self.scrub.difference.is_none();
        if is_sound && self.backup.is_named {
            drop(fs::write(self.note_of_stop(), self.stamps()));
        }
    }

    /// Whether the files are as a clean stop has left them, so that the start needs no [`check`](Self::check).
    #[doc(hidden)]
    pub fn take_clean_stop(&mut self) -> Result<bool, StoreError> {
        let path = self.note_of_stop();
        let Ok(noted) = fs::read(&path) else { return Ok(false) };
        fs::remove_file(&path).map_err(|error| io_error(&path, &error))?;
        self.is_checked = self.backup.is_named && noted == self.stamps().into_bytes();
        Ok(self.is_checked)
    }

    fn note_of_stop(&self) -> PathBuf {
        beside(&self.backup.path, ".stopped")
    }

    fn stamps(&self) -> String {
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
