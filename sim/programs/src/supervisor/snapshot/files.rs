//! Saves and reopens the open files and folders of a snapshot, and the locks on them.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::MetadataExt as _,
    path::PathBuf,
};

use dacapo_preload::abi::nr;
use rustix::fs::{Mode, OFlags, SeekFrom, fcntl_getfl, open, seek};

use super::{
    ensure,
    remote::Remote,
    store::{Store, fd_path, open_own},
    tree::Tree,
    unsupported,
};

/// What is needed to open a file again.
pub(super) struct OpenFile {
    path: PathBuf,
    flags: OFlags,
    position: Option<u64>,
    /// It belongs to the run, and not to the real machine or an image.
    is_own: bool,
}

impl OpenFile {
    pub(super) fn save(file: &File, tree: &Tree, store: &mut Store) -> io::Result<Self> {
        let mut path = fs::read_link(fd_path(file))?;
        let mut flags = fcntl_getfl(file)?;
        let status = file.metadata()?;
        let label = path.to_string_lossy().into_owned();
        let is_of_process = label.strip_prefix("/proc/").is_some_and(|rest| rest.starts_with(char::is_numeric));
        ensure(!is_of_process, "an open file below /proc/self")?;
        let is_own = path.starts_with(&tree.root) || label.starts_with("/memfd:");
        if is_own && status.is_file() && status.nlink() == 0 {
            path = store.add_unnamed(file)?;
            flags -= OFlags::NOFOLLOW | OFlags::TMPFILE;
        } else {
            let is_there = path.symlink_metadata().is_ok_and(|named| named.ino() == status.ino());
            ensure(is_there, "an open file that has lost its name")?;
        }
        Ok(Self { path, flags, position: seek(file, SeekFrom::Current(0)).ok(), is_own })
    }

    pub(super) fn open(&self) -> io::Result<File> {
        let file = if self.is_own {
            open_own(&self.path, self.flags)?
        } else {
            open(&self.path, self.flags | OFlags::CLOEXEC, Mode::empty())?.into()
        };
        self.rewind(file)
    }

    pub(super) fn rewind(&self, file: File) -> io::Result<File> {
        if let Some(position) = self.position {
            seek(&file, SeekFrom::Start(position))?;
        }
        Ok(file)
    }
}

/// A lock that is held through a descriptor.
pub(super) struct Lock {
    /// The `fcntl` command that takes it, or `None` for `flock`.
    command: Option<i32>,
    is_exclusive: bool,
    start: u64,
    /// 0 if it reaches to the end of the file.
    length: u64,
}

impl Lock {
    /// Reads the locks in the text of `fdinfo`.
    pub(super) fn parse_all(info: &str) -> io::Result<Vec<Self>> {
        let lines = info.lines().filter(|line| line.starts_with("lock:"));
        lines.map(|line| Self::parse(line).ok_or_else(|| unsupported("a file lock of an unknown kind"))).collect()
    }

    /// Reads a line such as `lock: 1: POSIX ADVISORY READ 71 00:1a:9 128 128`.
    fn parse(line: &str) -> Option<Self> {
        let words: Vec<&str> = line.split_ascii_whitespace().collect();
        let [_, _, kind, "ADVISORY", access @ ("READ" | "WRITE"), _, _, first, last] = words[..] else { return None };
        let command = match kind {
            "POSIX" => Some(libc::F_SETLK),
            "OFDLCK" => Some(libc::F_OFD_SETLK),
            "FLOCK" => None,
            _ => return None,
        };
        let start = first.parse().ok()?;
        let length = if last == "EOF" { 0 } else { last.parse::<u64>().ok()? + 1 - start };
        Some(Self { command, is_exclusive: access == "WRITE", start, length })
    }

    pub(super) fn acquire(&self, process: &Remote<'_>, fd: usize) -> io::Result<usize> {
        let kinds = if self.is_exclusive { (libc::LOCK_EX, libc::F_WRLCK) } else { (libc::LOCK_SH, libc::F_RDLCK) };
        self.set(process, fd, kinds)
    }

    pub(super) fn release(&self, process: &Remote<'_>, fd: usize) -> io::Result<usize> {
        self.set(process, fd, (libc::LOCK_UN, libc::F_UNLCK))
    }

    fn set(&self, process: &Remote<'_>, fd: usize, (for_flock, for_fcntl): (i32, i32)) -> io::Result<usize> {
        let Some(command) = self.command else {
            return process.call(nr::FLOCK, &[fd, (for_flock | libc::LOCK_NB) as usize]);
        };
        // `struct flock`: the type (with `SEEK_SET`, which is 0), the start, the length, and the process id.
        let mut request = [for_fcntl as u64, self.start, self.length, 0].map(u64::to_le_bytes);
        process.call_with(nr::FCNTL, &[fd, command as usize], request.as_flattened_mut())
    }
}
