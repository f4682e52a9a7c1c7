//! The file operations that the store does without SQLite, as a trait that a simulated disk can implement.
//!
//! SQLite reaches its files through a VFS (virtual file system), which cannot do everything that is needed here. So whoever
//! supplies a VFS also supplies a `Files` over the same files.

use std::{
    ffi::OsStr,
    fmt,
    fs::{self, File, OpenOptions, TryLockError},
    io::{self, ErrorKind, Read as _, Seek as _, SeekFrom, Write as _},
    os::unix::ffi::OsStrExt as _,
    os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, fchown},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use dacapo_core::{hooks::Clock as _, store::GoOn};

use super::wal::spare::SUFFIXES;
use crate::clock::SystemClock;

/// A copy checks the clock, and whether it is cancelled, after this many instructions of SQLite's virtual machine.
/// They copy about thirty rows, which is quick even if each is as large as an event may be.
pub(super) const PROGRESS_STEPS: i32 = 100;

/// A copy that sleeps to keep its rate checks at least this often whether it is cancelled.
const SLEEP_MS_MAX: u64 = 100;

const READ_WRITE_FOR_ALL: u32 = 0o666;

/// The file operations that a store needs. A change that returns no error is durable.
pub trait Files: fmt::Debug + Send + Sync {
    /// The content of a file; none if there is no such file.
    fn read(&self, path: &Path) -> io::Result<Option<Vec<u8>>>;

    /// Reads `length` bytes from offset `at`, or fewer if the file ends before. `None` if there is no such file.
    fn read_at(&self, path: &Path, at: u64, length: usize) -> io::Result<Option<Vec<u8>>>;

    /// Overwrites the beginning of a file, and leaves the rest. Creates the file if there is none.
    fn overwrite(&self, path: &Path, content: &[u8]) -> io::Result<()>;

    /// Adds to the end of a file that exists.
    fn append(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        self.overwrite(path, &[&self.read(path)?.ok_or(ErrorKind::NotFound)?, content].concat())
    }

    /// Makes durable what others have written to a file.
    fn sync(&self, path: &Path) -> io::Result<()>;

    /// Removes a file. If it is already gone, makes that removal durable.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Whether there is such a file.
    fn exists(&self, path: &Path) -> bool;

    /// How many bytes a file has.
    fn size(&self, path: &Path) -> io::Result<u64>;

    /// Creates a hard link `name` to a file, and fails if that name exists. Neither name has to be durable afterwards.
    /// On a file system without hard links, the error is [`ErrorKind::Unsupported`].
    fn link(&self, path: &Path, name: &Path) -> io::Result<()>;

    /// Gives a file a name that no file has. The caller removes the former name, which stays where there are hard links.
    fn give_name(&self, path: &Path, name: &Path) -> io::Result<()> {
        match self.link(path, name) {
            Err(error) if error.kind() != ErrorKind::Unsupported => Err(error),
            Err(_) if self.exists(name) => Err(ErrorKind::AlreadyExists.into()),
            Err(_) => self.rename(path, name),
            Ok(()) => Ok(()),
        }
    }

    /// Renames a file atomically, and replaces any file of that name. Only a follower needs it, and a disk without hard links.
    fn rename(&self, path: &Path, name: &Path) -> io::Result<()> {
        let _ = (path, name);
        Err(ErrorKind::Unsupported.into())
    }

    /// Copies a file to a name that no file has.
    fn copy(&self, path: &Path, name: &Path) -> io::Result<()> {
        self.overwrite(name, &self.read(path)?.ok_or(ErrorKind::NotFound)?)
    }

    /// Whether another process is known to read a file that this one does not have open.
    fn has_readers(&self, path: &Path) -> bool {
        let _ = path;
        false
    }

    /// Returns how to throttle the writing of this copy. `None` if it does not need to pause.
    fn pace(&self, copy: &Path, bytes_per_second: Option<u64>) -> Option<Pace>;

    /// Like `pace`, for a copy that can be cancelled: once `go_on` returns false, every pause ends.
    fn pace_while(&self, copy: &Path, bytes_per_second: Option<u64>, go_on: &GoOn) -> Option<Pace> {
        let _ = go_on;
        self.pace(copy, bytes_per_second)
    }

    /// Locks a file exclusively, and creates it if there is none. `None` if another process has locked it.
    fn hold_alone(&self, path: &Path) -> io::Result<Option<Held>>;

    /// Takes a shared lock on a file. Waits while another process has an exclusive one.
    fn hold_together(&self, path: &Path) -> io::Result<Held>;
}

/// A lock on a file, which lasts until it is dropped or the process dies.
pub type Held = Box<dyn fmt::Debug + Send + Sync>;

/// Throttles a copy by pausing between its pieces.
pub struct Pace {
    /// The size of a piece, in instructions of SQLite's virtual machine.
    pub steps: i32,
    /// Is called between two pieces, and may block.
    pub between: Box<dyn FnMut() + Send>,
}

impl fmt::Debug for Pace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pace").field("steps", &self.steps).finish_non_exhaustive()
    }
}

/// A file system for SQLite that is not the operating system's.
#[derive(Debug, Clone)]
pub struct Vfs {
    /// The name of a registered SQLite VFS.
    pub name: String,
    /// The files of that VFS, for operations that do not go through SQLite.
    pub files: Arc<dyn Files>,
}

/// The operating system's files.
#[derive(Debug)]
pub(super) struct SystemFiles;

impl Files for SystemFiles {
    fn read(&self, path: &Path) -> io::Result<Option<Vec<u8>>> {
        match fs::read(path) {
            Ok(content) => Ok(Some(content)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn read_at(&self, path: &Path, at: u64, length: usize) -> io::Result<Option<Vec<u8>>> {
        match File::open(path) {
            Ok(mut file) => {
                let mut content = Vec::with_capacity(length);
                file.seek(SeekFrom::Start(at))?;
                file.take(length as u64).read_to_end(&mut content)?;
                Ok(Some(content))
            }
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn overwrite(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        let mut file = open_or_create(path)?;
        file.write_all(content)?;
        file.sync_all()?;
        sync_directory(path)
    }

    fn sync(&self, path: &Path) -> io::Result<()> {
        File::open(path)?.sync_data()
    }

    fn append(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        let mut file = fs::File::options().append(true).open(path)?;
        io::Write::write_all(&mut file, content)?;
        file.sync_data()
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        match fs::remove_file(path) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            // A process that removed it earlier may have died before the removal was durable.
            _ => sync_directory(path),
        }
    }

    fn exists(&self, path: &Path) -> bool {
        path.exists()
    }

    fn size(&self, path: &Path) -> io::Result<u64> {
        fs::metadata(path).map(|file| file.len())
    }

    fn link(&self, path: &Path, name: &Path) -> io::Result<()> {
        // Unlike a rename, this never overwrites a file.
        fs::hard_link(path, name).map_err(|error| match error.raw_os_error() {
            // Linux reports the first for FAT, exFAT and FUSE. Shares and macOS report the second.
            Some(libc::EPERM | libc::ENOTSUP) => io::Error::new(ErrorKind::Unsupported, error),
            _ => error,
        })
    }

    fn rename(&self, path: &Path, name: &Path) -> io::Result<()> {
        fs::rename(path, name)?;
        sync_directory(name)
    }

    fn copy(&self, path: &Path, name: &Path) -> io::Result<()> {
        fs::copy(path, name)?;
        self.sync(name)?;
        sync_directory(name)
    }

    fn has_readers(&self, path: &Path) -> bool {
        super::following::readers::exist(path)
    }

    fn pace(&self, copy: &Path, bytes_per_second: Option<u64>) -> Option<Pace> {
        self.pace_while(copy, bytes_per_second, &always())
    }

    fn pace_while(&self, copy: &Path, bytes_per_second: Option<u64>, go_on: &GoOn) -> Option<Pace> {
        let rate = bytes_per_second?;
        let (clock, copy, go_on) = (SystemClock::new(), copy.to_owned(), Arc::clone(go_on));
        #[expect(
            clippy::disallowed_methods,
            reason = "SQLite asks on the thread that copies, which nothing else needs"
        )]
        let throttle = move || {
            let bytes = fs::metadata(&copy).map_or(0, |file| file.len());
            let due_ms = bytes.saturating_mul(1_000) / rate.max(1);
            while go_on() {
                let ahead_ms = due_ms.saturating_sub(clock.now().monotonic.0 / 1_000);
                if ahead_ms == 0 {
                    break;
                }
                std::thread::sleep(Duration::from_millis(ahead_ms.min(SLEEP_MS_MAX)));
            }
        };
        Some(Pace { steps: PROGRESS_STEPS, between: Box::new(throttle) })
    }

    fn hold_alone(&self, path: &Path) -> io::Result<Option<Held>> {
        loop {
            let file = open_or_create(path)?;
            match file.try_lock() {
                Ok(()) if is_still_at(&file, path)? => return Ok(Some(Box::new(file))),
                // The file was removed meanwhile, so try again.
                Ok(()) => {}
                Err(TryLockError::WouldBlock) => return Ok(None),
                Err(TryLockError::Error(error)) => return Err(error),
            }
        }
    }

    fn hold_together(&self, path: &Path) -> io::Result<Held> {
        loop {
            let file = open_or_create(path)?;
            file.lock_shared()?;
            if is_still_at(&file, path)? {
                return Ok(Box::new(file));
            }
        }
    }
}

/// Gives a finished file a name that no file has, as [`Files::give_name`] does.
pub fn give_name(path: &Path, name: &Path) -> io::Result<()> {
    SystemFiles.give_name(path, name)
}

/// A `GoOn` that never asks to stop.
pub(super) fn always() -> GoOn {
    Arc::new(|| true)
}

/// Whether a file that was just locked is still at its path. If the previous holder removed it, the next process would
/// lock a different file.
fn is_still_at(file: &File, path: &Path) -> io::Result<bool> {
    let held = file.metadata()?;
    match fs::metadata(path) {
        Ok(at_path) => Ok((at_path.dev(), at_path.ino()) == (held.dev(), held.ino())),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

/// Whether a process has locked a file. It is neither created nor changed.
pub(super) fn is_locked(path: &Path) -> bool {
    File::open(path).is_ok_and(|file| matches!(file.try_lock(), Err(TryLockError::WouldBlock)))
}

/// Follows symbolic links, since SQLite keeps a store's other files beside the real file, not beside a link to it.
/// A name that is special to SQLite (`file:…`, `:memory:`) gets the prefix `./` instead.
pub(super) fn resolve(path: &Path) -> PathBuf {
    let bytes = path.as_os_str().as_encoded_bytes();
    if bytes.starts_with(b"file:") || bytes.starts_with(b":") {
        return Path::new(".").join(path);
    }
    let mut path = path.to_owned();
    // Linux follows at most 40 links.
    for _ in 0..40 {
        match fs::read_link(&path) {
            Ok(target) => path = directory_of(&path).join(target),
            Err(_) => break,
        }
    }
    path
}

/// Opens a file for writing, and creates it if there is none. A file that belongs to a store gets that store's owner,
/// and gives other users no more access than the store does.
fn open_or_create(path: &Path) -> io::Result<File> {
    const READ_WRITE_FOR_OWNER: u32 = 0o600;
    let name = path.as_os_str().as_bytes();
    let store = SUFFIXES.iter().chain(&[".forgotten"]).find_map(|ending| name.strip_suffix(ending.as_bytes()));
    let store = store.and_then(|store| fs::metadata(OsStr::from_bytes(store)).ok());
    let mode =
        store.as_ref().map_or(READ_WRITE_FOR_OWNER, |store| (store.mode() & READ_WRITE_FOR_ALL) | READ_WRITE_FOR_OWNER);
    let is_new = !path.exists();
    let file = OpenOptions::new().write(true).create(true).truncate(false).mode(mode).open(path)?;
    if let Some(store) = store {
        restrict_mode(&file, mode);
        // Only root can change the owner, and only root needs to.
        let _ = is_new.then(|| fchown(&file, Some(store.uid()), Some(store.gid())));
    }
    Ok(file)
}

/// Removes from a regular file the permissions that `mode` lacks, if the file belongs to this user.
pub(crate) fn restrict_mode(file: &File, mode: u32) {
    let allows_more = |own: &fs::Metadata| own.mode() & READ_WRITE_FOR_ALL & !mode != 0;
    if let Some(own) = file.metadata().ok().filter(|own| own.is_file() && allows_more(own)) {
        let _ = file.set_permissions(fs::Permissions::from_mode(own.mode() & mode));
    }
}

/// Makes the directory entries beside a file durable.
pub(super) fn sync_directory(path: &Path) -> io::Result<()> {
    File::open(directory_of(path)).and_then(|directory| directory.sync_all())
}

pub(super) fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_is_as_long_as_the_rate_demands_and_ends_when_the_copy_is_not_wanted_any_more() {
        let scratch = dacapo_testkit::Scratch::new("pace");
        let path = scratch.join("file");
        fs::write(&path, [0_u8; 2_500]).expect("can be written");
        let clock = SystemClock::new();
        let mut pace = SystemFiles.pace(&path, Some(10_000)).expect("there is a rate");
        (pace.between)();
        let passed_us = clock.now().monotonic.0;
        assert!(passed_us >= 250_000, "2,500 bytes are due after 250 ms, and not after {passed_us} us");
        // Due in three quarters of an hour.
        let mut pace = SystemFiles.pace_while(&path, Some(1), &(Arc::new(|| false) as GoOn)).expect("there is a rate");
        (pace.between)();
    }
}
