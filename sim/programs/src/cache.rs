//! Folders that are kept between invocations, in the user's cache.
//!
//! An entry is a folder `KEY-N`. It is made under another name and never changes. Whoever uses one holds a shared lock on it,
//! so that nobody removes it. A lock for the key lets one process make it while the others wait.

use std::{
    fs::{self, DirBuilder, File},
    io,
    os::unix::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _},
    path::{Path, PathBuf},
};

use rustix::fs::{FlockOperation, Timespec, Timestamps, UTIME_NOW, flock, futimens};

/// Keys share so many files for their locks, which are never removed.
const LOCKS: u64 = 256;

/// The folder of all entries of a kind: in the user's cache, or else among the temporary files.
pub(crate) fn of_kind(kind: &str, what: &str) -> io::Result<PathBuf> {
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

/// Waits until no other process works on this key. Others then wait until the file is closed.
pub(crate) fn take_turn(cache: &Path, key: u64) -> io::Result<File> {
    let turn = File::create(cache.join(format!("lock-{:02x}", key % LOCKS)))?;
    // Without locks the work may be done twice, which does no harm.
    let _ = flock(&turn, FlockOperation::LockExclusive);
    Ok(turn)
}

/// Marks an entry as used now. It is not removed until the file is closed.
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

/// The folders in the cache, the one that was used last first. Those that killed processes have left are among them.
pub(crate) fn folders(cache: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(cache).into_iter().flatten().flatten();
    let folders = entries.filter_map(|entry| Some((entry.metadata().ok().filter(fs::Metadata::is_dir)?, entry.path())));
    let mut folders: Vec<_> = folders.map(|(it, path)| ((it.mtime(), it.mtime_nsec()), path)).collect();
    folders.sort();
    folders.into_iter().rev().map(|(_, path)| path).collect()
}

pub(crate) fn is_named(folder: &Path, name: &str) -> bool {
    folder.file_name().is_some_and(|found| found.as_encoded_bytes().starts_with(name.as_bytes()))
}

/// Makes an empty folder `NAME-N` that nobody else has.
pub(crate) fn new_folder(cache: &Path, name: &str) -> io::Result<PathBuf> {
    // The supervisor of a process that was killed may still write to that one's folder.
    let mut number = u64::from(std::process::id());
    loop {
        let folder = cache.join(format!("{name}-{number:010}"));
        match fs::create_dir(&folder) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => number += 1,
            made => return made.map(|()| folder),
        }
    }
}

/// Gives a folder a name `NAME-N` that no other has.
pub(crate) fn renamed(cache: &Path, folder: &Path, name: &str) -> io::Result<PathBuf> {
    let place = new_folder(cache, name)?;
    fs::rename(folder, &place).map(|()| place)
}

/// Removes a folder under another name, so that half of it is never taken for a result.
pub(crate) fn remove_unless_used(cache: &Path, folder: &Path) {
    let Ok(file) = File::open(folder) else { return };
    if flock(&file, FlockOperation::NonBlockingLockExclusive).is_ok() {
        // What is left is tried again later.
        let _ = renamed(cache, folder, "old").and_then(fs::remove_dir_all);
    }
}
