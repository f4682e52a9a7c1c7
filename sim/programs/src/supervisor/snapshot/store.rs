//! Stores the saved content of files for a snapshot, rolls back files that have no name, and enforces the memory limit.
//!
//! Content is kept in a file, since the keeper's heap is copied into every branch.

use std::{
    fs::{self, File, Metadata, Permissions},
    io,
    ops::Range,
    os::{
        fd::AsRawFd as _,
        unix::fs::{MetadataExt as _, PermissionsExt as _},
    },
    path::{Path, PathBuf},
};

use rustix::{
    fs::{
        AtFlags, CWD, FallocateFlags, Gid, MemfdFlags, Mode, OFlags, SealFlags, SeekFrom, Timespec, Timestamps, Uid,
        chownat, fallocate, fcntl_get_seals, memfd_create, open, seek, sendfile, utimensat,
    },
    io::Errno,
};

use super::ensure;

pub(super) struct Store {
    file: File,
    held_bytes: u64,
    bytes_max: u64,
    unnamed: Vec<AnonymousFile>,
}

/// The saved content of a file.
#[derive(Default)]
pub(super) struct Content {
    size: u64,
    /// The ranges that are not holes, each with its offset in the store.
    extents: Vec<(Range<u64>, u64)>,
}

/// A file in memory, or a deleted one. It is rolled back in place, so its mappings stay valid.
struct AnonymousFile {
    file: File,
    /// What `/proc` calls it.
    label: PathBuf,
    status: Metadata,
    seals: Option<SealFlags>,
    content: Content,
}

impl Store {
    pub(super) fn new(bytes_max: u64) -> io::Result<Self> {
        let file = memfd_create("snapshot", MemfdFlags::CLOEXEC)?.into();
        Ok(Self { file, held_bytes: 0, bytes_max, unnamed: Vec::new() })
    }

    pub(super) fn held_bytes(&self) -> u64 {
        self.held_bytes
    }

    /// Adds to the memory that the snapshot holds. Fails beyond the limit.
    pub(super) fn charge(&mut self, bytes: u64) -> io::Result<()> {
        self.held_bytes += bytes;
        ensure(self.held_bytes <= self.bytes_max, crate::run_request::SNAPSHOTS_ARE_FULL)
    }

    pub(super) fn save(&mut self, file: &File) -> io::Result<Content> {
        let (mut content, mut end) = (Content { size: file.metadata()?.len(), extents: Vec::new() }, 0);
        loop {
            let start = match seek(file, SeekFrom::Data(end)) {
                Err(Errno::NXIO) => return Ok(content),
                start => start?,
            };
            end = seek(file, SeekFrom::Hole(start))?;
            // Charged twice, because on most machines the original file is in memory too.
            self.charge(2 * (end - start))?;
            content.extents.push((start..end, seek(&self.file, SeekFrom::End(0))?));
            copy(file, start..end, &self.file)?;
        }
    }

    pub(super) fn restore(&self, content: &Content, file: &File) -> io::Result<()> {
        let clear = |hole: Range<u64>| match hole.end - hole.start {
            0 => Ok(()),
            bytes => fallocate(file, FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE, hole.start, bytes),
        };
        file.set_len(content.size)?;
        let mut end = 0;
        for (extent, saved_at) in &content.extents {
            clear(end..extent.start)?;
            seek(file, SeekFrom::Start(extent.start))?;
            copy(&self.file, *saved_at..saved_at + (extent.end - extent.start), file)?;
            end = extent.end;
        }
        Ok(clear(end..content.size)?)
    }

    /// Registers a file without a name. Returns a path by which the keeper and its branches can open it.
    pub(super) fn add_unnamed(&mut self, file: &File) -> io::Result<PathBuf> {
        let (label, status) = (fs::read_link(fd_path(file))?, file.metadata()?);
        let is_same = |known: &&AnonymousFile| (known.status.dev(), known.status.ino()) == (status.dev(), status.ino());
        if let Some(known) = self.unnamed.iter().find(is_same) {
            return Ok(fd_path(&known.file));
        }
        let file = open_own(&fd_path(file), OFlags::RDWR)?;
        let (path, seals) = (fd_path(&file), fcntl_get_seals(&file).ok());
        self.unnamed.push(AnonymousFile { file, label, status, seals, content: Content::default() });
        Ok(path)
    }

    /// Returns the inodes of the unnamed files that have this label in `/proc`.
    pub(super) fn unnamed_inodes(&self, label: &Path) -> Vec<u64> {
        self.unnamed.iter().filter(|known| known.label == label).map(|known| known.status.ino()).collect()
    }

    pub(super) fn save_unnamed(&mut self) -> io::Result<()> {
        for mut unnamed in std::mem::take(&mut self.unnamed) {
            unnamed.content = self.save(&unnamed.file)?;
            self.unnamed.push(unnamed);
        }
        Ok(())
    }

    pub(super) fn roll_back_unnamed(&self) -> io::Result<()> {
        for AnonymousFile { file, status, seals, content, .. } in &self.unnamed {
            let is_as_before = file.metadata()?.nlink() == status.nlink() && fcntl_get_seals(file).ok() == *seals;
            ensure(is_as_before, "a temporary file that gets a name or a seal")?;
            if !seals.is_some_and(|seals| seals.contains(SealFlags::WRITE)) {
                self.restore(content, file)?;
            }
            restore_status(&fd_path(file), status)?;
        }
        Ok(())
    }
}

/// Gives a file its saved owner, permissions and times. The library keeps its own number for the file in those.
pub(super) fn restore_status(path: &Path, saved: &Metadata) -> io::Result<()> {
    let flags = if saved.is_symlink() { AtFlags::SYMLINK_NOFOLLOW } else { AtFlags::empty() };
    chownat(CWD, path, Some(Uid::from_raw(saved.uid())), Some(Gid::from_raw(saved.gid())), flags)?;
    if !saved.is_symlink() {
        fs::set_permissions(path, saved.permissions())?;
    }
    let last_access = Timespec { tv_sec: saved.atime(), tv_nsec: saved.atime_nsec() };
    let last_modification = Timespec { tv_sec: saved.mtime(), tv_nsec: saved.mtime_nsec() };
    Ok(utimensat(CWD, path, &Timestamps { last_access, last_modification }, flags)?)
}

/// Opens a file of the run, whatever permissions a program has given it.
pub(super) fn open_own(path: &Path, flags: OFlags) -> io::Result<File> {
    let attempt = || open(path, flags | OFlags::CLOEXEC, Mode::empty());
    let mut opened = attempt();
    if matches!(opened, Err(Errno::ACCESS)) {
        let permissions = path.metadata()?.permissions();
        fs::set_permissions(path, Permissions::from_mode(0o700))?;
        opened = attempt();
        fs::set_permissions(path, permissions)?;
    }
    Ok(opened?.into())
}

pub(super) fn fd_path(file: &File) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}

/// Copies a range of one file to the current position of another.
fn copy(from: &File, mut range: Range<u64>, to: &File) -> io::Result<()> {
    while let left @ 1.. = range.end - range.start {
        if sendfile(to, from, Some(&mut range.start), left as usize)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(())
}
