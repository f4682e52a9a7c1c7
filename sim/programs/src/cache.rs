//! Manages folders that persist between invocations, in the user's cache directory.
//!
//! An entry is a folder `KEY-N`. It is built under another name and never changes. Each user of an entry holds a shared lock on
//! it, so that it is not removed. An exclusive lock for the key lets one process build it while the others wait.

use std::{
    fs::{self, DirBuilder, File},
    io,
    os::unix::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _},
    path::{Path, PathBuf},
};

use rustix::fs::{FlockOperation, Timespec, Timestamps, UTIME_NOW, flock, futimens};

/// The number of lock files that all keys share. These files are never removed.
const LOCK_FILES: u64 = 256;

/// Returns the directory for all entries of a kind: in the user's cache, or else among the temporary files.
pub(crate) fn directory(kind: &str, what: &str) -> io::Result<PathBuf> {
    let variable = |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let home = variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")?.join(".cache")));
    let temporary = std::env::temp_dir().join(format!("dacapo-{kind}-{}", rustix::process::geteuid().as_raw()));
    let mut candidates = home.map(|home| home.join("dacapo").join(kind)).into_iter().chain([temporary]);
    candidates.find(|folder| make_private(folder).is_ok()).ok_or_else(|| {
        io::Error::other(format!(
            "there is no directory to keep {what} in; set XDG_CACHE_HOME to one that you can write"
        ))
    })
}

/// Waits for the exclusive lock on this key. It is held until the returned file is closed.
pub(crate) fn lock_key(cache: &Path, key: u64) -> io::Result<File> {
    let lock = File::create(cache.join(format!("lock-{:02x}", key % LOCK_FILES)))?;
    // Without locks the work may be done twice, which does no harm.
    let _ = flock(&lock, FlockOperation::LockExclusive);
    Ok(lock)
}

/// Marks an entry as just used, and protects it from removal until the returned file is closed.
pub(crate) fn hold(folder: &Path) -> io::Result<File> {
    let file = File::open(folder)?;
    // Where these fail, the entry is only removed too early or too late.
    let _ = flock(&file, FlockOperation::LockShared);
    let now = Timespec { tv_sec: 0, tv_nsec: UTIME_NOW };
    let _ = futimens(&file, &Timestamps { last_access: now, last_modification: now });
    Ok(file)
}

/// Makes a folder that only this user can enter. One that somebody else has made is refused.
pub(crate) fn make_private(folder: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    let found = folder.symlink_metadata()?;
    if !found.is_dir() || found.uid() != rustix::process::geteuid().as_raw() {
        return Err(io::ErrorKind::PermissionDenied.into());
    }
    // This also fails on a file system that cannot be written.
    fs::set_permissions(folder, fs::Permissions::from_mode(0o700))
}

/// Lists the folders in the cache, most recently used first. Folders that killed processes left behind are included.
pub(crate) fn folders(cache: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(cache).into_iter().flatten().flatten();
    let folders = entries.filter_map(|entry| Some((entry.metadata().ok().filter(fs::Metadata::is_dir)?, entry.path())));
    let mut folders: Vec<_> = folders.map(|(it, path)| ((it.mtime(), it.mtime_nsec()), path)).collect();
    folders.sort();
    folders.into_iter().rev().map(|(_, path)| path).collect()
}

pub(crate) fn has_prefix(folder: &Path, name: &str) -> bool {
    folder.file_name().is_some_and(|found| found.as_encoded_bytes().starts_with(name.as_bytes()))
}

/// Creates an empty folder `NAME-N` with an unused number.
pub(crate) fn new_folder(cache: &Path, name: &str) -> io::Result<PathBuf> {
    // The supervisor of a process that was killed may still write to that one's folder.
    let mut number = u64::from(std::process::id());
    loop {
        let folder = cache.join(format!("{name}-{number:010}"));
        match fs::create_dir(&folder) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => number += 1,
            result => return result.map(|()| folder),
        }
    }
}

/// Renames a folder to `NAME-N` with an unused number, and returns its new path.
pub(crate) fn rename_unique(cache: &Path, folder: &Path, name: &str) -> io::Result<PathBuf> {
    let target = new_folder(cache, name)?;
    fs::rename(folder, &target).map(|()| target)
}

/// Removes a folder unless it is locked. It is renamed first, so that a half-removed folder is never taken for an entry.
pub(crate) fn remove_unless_used(cache: &Path, folder: &Path) {
    let Ok(file) = File::open(folder) else { return };
    if flock(&file, FlockOperation::NonBlockingLockExclusive).is_ok() {
        // If this fails, a later clean-up tries again.
        let _ = rename_unique(cache, folder, "old").and_then(fs::remove_dir_all);
    }
}
