//! Where a restore puts the previous store, and how the next restore finds it if the process was killed.
//!
//! * The new name is written to the restore's marker file before any file gets it: one line per attempt, with the suffix.
//! * If the backup has not replaced the store yet, the previous store's files are moved back. Its main file goes last, so
//!   that this can be interrupted too.
//! * If it has, both stay where they are, since an older release may have written to the restored store.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use super::{
    files::{self, Files as _, SystemFiles},
    moved::free_name,
    unfinished::marker_path,
    wal::spare::{SUFFIXES, beside},
};

const SUFFIX: &str = ".before-restore";

/// Picks a free name for the previous store, records it durably in the marker file, and returns it.
pub(super) fn reserve(store: &Path) -> io::Result<PathBuf> {
    let aside = free_name(&beside(store, SUFFIX));
    let line = format!(".{}\n", aside.extension().unwrap_or_default().display());
    let mut mark = File::options().append(true).open(marker_path(store))?;
    mark.write_all(line.as_bytes())?;
    mark.sync_all()?;
    Ok(aside)
}

/// Returns the path of the store that was there before the first interrupted restore, if it was moved aside.
pub(super) fn earliest(store: &Path) -> io::Result<Option<PathBuf>> {
    Ok(reserved_names(store)?.into_iter().find(|aside| aside.exists()))
}

/// Undoes a replacement that was interrupted halfway.
pub(super) fn move_back(store: &Path) -> io::Result<()> {
    let Some(aside) = reserved_names(store)?.pop() else { return Ok(()) };
    // The store was only given its second name, and is still in place.
    if is_same_file(store, &aside) {
        return SystemFiles.remove(&aside);
    }
    // The backup is in place already, or a process has the previous store open: each holds a lock on the file `-spare`.
    if store.try_exists()? || files::is_locked(&beside(&aside, "-spare")) {
        return Ok(());
    }
    // The empty suffix stands for the main file.
    for suffix in SUFFIXES.iter().chain(&[""]) {
        let (from, to) = (beside(&aside, suffix), beside(store, suffix));
        // A reader of the main file alone creates an empty write-ahead log beside it, which must not replace the real one.
        if from.try_exists()? && !to.try_exists()? {
            SystemFiles.rename(&from, &to)?;
        }
    }
    // The spare was copied, not moved.
    SystemFiles.remove(&beside(&aside, "-spare"))
}

pub(super) fn is_same_file(one: &Path, other: &Path) -> bool {
    let identity = |path: &Path| fs::metadata(path).map(|file| (file.dev(), file.ino()));
    matches!((identity(one), identity(other)), (Ok(one), Ok(other)) if one == other)
}

fn reserved_names(store: &Path) -> io::Result<Vec<PathBuf>> {
    let mark = SystemFiles.read(&marker_path(store))?.unwrap_or_default();
    let text = String::from_utf8_lossy(&mark);
    let whole_lines = text.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n'));
    Ok(whole_lines.filter(|line| line.starts_with(SUFFIX)).map(|ending| beside(store, ending)).collect())
}
