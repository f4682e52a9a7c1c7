//! Where a restore puts the former store, and how the next one finds it after a kill.
//!
//! * The name is in the restore's mark before any file gets it: one line for each attempt, with the name's ending.
//! * If the backup has not taken the store's place yet, the former store's files are moved back. Its main file goes last, so
//!   that can be interrupted too.
//! * If it has, both stay where they are, since an older release may have written to the restored one.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use super::{
    files::{self, Files as _, SystemFiles},
    moved::free_name,
    unfinished::mark_beside,
    wal::spare::{BESIDE, beside},
};

const ENDING: &str = ".before-restore";

/// Returns a free name for the former store, once that is durably in the mark.
pub(super) fn reserve(store: &Path) -> io::Result<PathBuf> {
    let aside = free_name(&beside(store, ENDING));
    let line = format!(".{}\n", aside.extension().unwrap_or_default().display());
    let mut mark = File::options().append(true).open(mark_beside(store))?;
    mark.write_all(line.as_bytes())?;
    mark.sync_all()?;
    Ok(aside)
}

/// Returns the store that was there before the interrupted restores, if it lies aside.
pub(super) fn earliest(store: &Path) -> io::Result<Option<PathBuf>> {
    Ok(reserved(store)?.into_iter().find(|aside| aside.exists()))
}

/// Undoes a replacement that was interrupted halfway.
pub(super) fn move_back(store: &Path) -> io::Result<()> {
    let Some(aside) = reserved(store)?.pop() else { return Ok(()) };
    if is_same_file(store, &aside) {
        return SystemFiles.remove(&aside);
    }
    if store.try_exists()? || files::is_held(&beside(&aside, "-spare")) {
        return Ok(());
    }
    for ending in BESIDE.iter().chain(&[""]) {
        let (from, to) = (beside(&aside, ending), beside(store, ending));
        // A reader of the separated main file makes an empty log beside it, which must not replace the true one.
        if from.try_exists()? && !to.try_exists()? {
            SystemFiles.rename(&from, &to)?;
        }
    }
    // That one was only copied.
    SystemFiles.remove(&beside(&aside, "-spare"))
}

pub(super) fn is_same_file(one: &Path, other: &Path) -> bool {
    let identity = |path: &Path| fs::metadata(path).map(|file| (file.dev(), file.ino()));
    matches!((identity(one), identity(other)), (Ok(one), Ok(other)) if one == other)
}

fn reserved(store: &Path) -> io::Result<Vec<PathBuf>> {
    let mark = SystemFiles.read(&mark_beside(store))?.unwrap_or_default();
    let text = String::from_utf8_lossy(&mark);
    let whole_lines = text.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n'));
    Ok(whole_lines.filter(|line| line.starts_with(ENDING)).map(|ending| beside(store, ending)).collect())
}
