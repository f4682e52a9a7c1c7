//! Copies to a disk lazily. A folder gets its entries when a path first leads to it, and a file its bytes when it is first
//! opened. Until then they are *pending*; afterwards they are *filled*. The tree gets a file's bytes when it is first changed.
//!
//! Unlike with the lower layer of an image, programs cannot notice this: a pending file belongs to the disk from the beginning.

use std::{
    collections::BTreeMap,
    fs::{self, File, Metadata, Permissions},
    io,
    os::unix::{
        ffi::OsStrExt as _,
        fs::{FileExt as _, MetadataExt as _, PermissionsExt as _, symlink},
    },
    path::{Path, PathBuf},
};

use dacapo_disk::Inode;
use dacapo_preload::{
    abi::{S_IFDIR, S_IFIFO, S_IFLNK, S_IFMT, S_IFREG},
    files::{machine::PENDING_AT, owners::FILES_MAX},
};

use super::{
    Disk, below,
    entry::{Entry, Origin},
    real, sparse,
    tree::ROOT,
};

/// The largest file that is copied. Each run that opens it has it in memory.
const FILE_BYTES_MAX: u64 = 1 << 30;

/// The original of a pending folder, or of a file whose bytes the tree does not have.
#[derive(Debug)]
pub(super) struct Source {
    pub(super) entry: Entry,
    /// The size and modification time that the original had when the file was filled. `None` while it is pending.
    filled: Option<(u64, i64, i64)>,
}

impl Source {
    /// Returns the bytes with which the file was filled.
    pub(super) fn read(&self) -> io::Result<Vec<u8>> {
        let bytes = fs::read(&self.entry.real).map_err(|error| copy_error(&self.entry, &error))?;
        if self.filled != Some(stamp(&self.entry.real.metadata()?)) {
            return Err(copy_error(&self.entry, &io::Error::other("it has changed during the run; run again")));
        }
        Ok(bytes)
    }
}

/// For each file of a copy that has several hard links, its first real path and its inode.
type HardLinks = BTreeMap<u32, (PathBuf, Inode)>;

impl Disk {
    /// Puts a file or a folder of the real machine on the disk. Links within a folder stay links.
    pub(super) fn copy(&mut self, source: &Path, path: &Path, origin: Origin) -> io::Result<()> {
        Entry::of(source, origin)?.map_or(Ok(()), |entry| self.put_entry(path, entry))
    }

    /// Puts an entry on the disk. An existing folder keeps its other contents.
    pub(super) fn put_entry(&mut self, path: &Path, entry: Entry) -> io::Result<()> {
        self.copied.push((path.to_owned(), entry.clone()));
        let above = path.parent().unwrap_or(path);
        self.put_folder(above)?;
        let folder = real::number(&below(&self.root, above).metadata()?).unwrap_or(ROOT);
        self.merge(folder, &below(&self.root, path), entry, &mut HardLinks::new())
    }

    /// Fills the file or folder at a real path, if it is pending. After a failure, [`check`](Self::check) returns the error.
    pub(crate) fn fill(&mut self, real: &Path) -> bool {
        let filled = real.symlink_metadata().and_then(|found| self.fill_found(real, &found));
        filled.map_err(|error| self.failure = Some(error)).is_ok()
    }

    /// Fails if something could not be filled.
    pub(super) fn check(&mut self) -> io::Result<()> {
        self.failure.take().map_or(Ok(()), Err)
    }

    /// Returns the original of the file with this real metadata, if the file is pending.
    pub(super) fn pending(&self, found: &Metadata) -> Option<&Entry> {
        self.sources.get(&real::number(found)?).filter(|source| source.filled.is_none()).map(|source| &source.entry)
    }

    pub(super) fn fill_found(&mut self, real: &Path, found: &Metadata) -> io::Result<()> {
        let Some((file, mut entry)) = real::number(found).zip(self.pending(found).cloned()) else { return Ok(()) };
        if entry.is_folder() {
            self.sources.remove(&file);
            self.add_all(file, real, &entry, &mut HardLinks::new()).map_err(|error| copy_error(&entry, &error))?;
        } else {
            let original = fill_file(&entry.real, real, found.mode()).map_err(|error| copy_error(&entry, &error))?;
            entry.size = original.len();
            self.sources.insert(file, Source { entry, filled: Some(stamp(&original)) });
        }
        real::set_times(real, file, real::modified(found))?;
        self.mark_pending(file, false)
    }

    /// Marks a file as pending again, since it holds only holes again.
    pub(super) fn reset_to_pending(&mut self, file: Inode) -> io::Result<()> {
        if let Some(source) = self.sources.get_mut(&file) {
            source.filled = None;
        }
        self.mark_pending(file, true)
    }

    fn merge(&mut self, folder: Inode, real: &Path, entry: Entry, linked: &mut HardLinks) -> io::Result<()> {
        match real.symlink_metadata() {
            Ok(found) if found.is_dir() && entry.is_folder() => {
                self.fill_found(real, &found)?;
                let file = real::number(&found).unwrap_or(ROOT);
                for inside in entry.children()?.into_iter().rev() {
                    self.merge(file, &real.join(&inside.name), inside, linked)?;
                }
                return self.set_attributes(real, file, &entry);
            }
            Ok(_) => fs::remove_file(real)?,
            Err(_) => {}
        }
        self.add(folder, real, entry, linked)
    }

    /// Adds all entries of a folder. Their order determines inode numbers, on which the power cuts of saved plans depend.
    fn add_all(&mut self, folder: Inode, real: &Path, entry: &Entry, linked: &mut HardLinks) -> io::Result<()> {
        entry.children()?.into_iter().rev().try_for_each(|it| self.add(folder, &real.join(&it.name), it, linked))
    }

    /// Creates a durable entry at a path that is free.
    fn add(&mut self, folder: Inode, real: &Path, entry: Entry, linked: &mut HardLinks) -> io::Result<()> {
        let (kind, name) = (entry.mode & S_IFMT, real.file_name().unwrap_or_default().as_bytes());
        if let Some((first, file)) = entry.shared.filter(|_| kind != S_IFDIR).and_then(|it| linked.get(&it)) {
            self.journal.iter_mut().for_each(|(_, tree)| tree.put(folder, name, *file, entry.mode));
            return fs::hard_link(first, real);
        }
        let file = self.next_inode()?;
        self.journal.iter_mut().for_each(|(_, tree)| tree.put(folder, name, file, entry.mode));
        match kind {
            S_IFDIR => fs::create_dir(real)?,
            S_IFIFO => real::make_pipe(real)?,
            S_IFLNK => {
                let target = fs::read_link(&entry.real)?;
                symlink(&target, real)?;
                self.journal.iter_mut().for_each(|(_, it)| it.set_initial(file, target.as_os_str().as_bytes().into()));
            }
            _ => File::create_new(real)?.set_len(entry.size)?,
        }
        if kind != S_IFLNK {
            fs::set_permissions(real, Permissions::from_mode(entry.mode & 0o7777))?;
        }
        // Such a folder is filled at once, since a file's first name must still exist when its next hard link is created.
        let is_filled = kind == S_IFDIR && entry.shared.is_some();
        if is_filled {
            self.add_all(file, real, &entry, linked)?;
        } else if let Some(shared) = entry.shared {
            linked.insert(shared, (real.to_owned(), file));
        }
        self.set_attributes(real, file, &entry)?;
        let is_pending = (kind == S_IFDIR && !is_filled) || (kind == S_IFREG && entry.size > 0);
        if is_pending {
            if self.sources.is_empty() {
                // The table's byte 0 tells programs that any file has been pending.
                self.mark_pending(Inode(0), true)?;
            }
            self.sources.insert(file, Source { entry, filled: None });
            self.mark_pending(file, true)?;
            // A file beyond the table cannot be marked, so it is filled at once.
            if file.0 as usize >= FILES_MAX {
                self.fill_found(real, &real.symlink_metadata()?)?;
            }
        }
        Ok(())
    }

    fn set_attributes(&self, real: &Path, file: Inode, entry: &Entry) -> io::Result<()> {
        match entry.time {
            Some(time) => real::set_times(real, file, real::shifted(time))?,
            None => real::mark(real, file)?,
        }
        entry.owner.map_or(Ok(()), |owner| self.set_owner(file, owner))
    }

    fn mark_pending(&self, file: Inode, is_pending: bool) -> io::Result<()> {
        let at = file.0 as usize;
        if at < FILES_MAX { self.state.write_all_at(&[is_pending.into()], (PENDING_AT + at) as u64) } else { Ok(()) }
    }
}

/// Copies the bytes of `original` into the file at `real`. Returns the metadata of the original.
fn fill_file(original: &Path, real: &Path, mode: u32) -> io::Result<Metadata> {
    if original.metadata()?.len() > FILE_BYTES_MAX {
        return Err(io::Error::other("it has more than 1 GiB; programs can read it where it is, or in their image"));
    }
    // A write needs write permission (`0o200`), and clears the set-ID bits (`0o6_000`). Otherwise the mode can stay.
    let set_mode = |new: u32| {
        if mode & 0o6_200 == 0o200 { Ok(()) } else { fs::set_permissions(real, Permissions::from_mode(new & 0o7777)) }
    };
    set_mode(0o600)?;
    let found = sparse::copy(original, &File::options().write(true).open(real)?)?;
    set_mode(mode).map(|()| found)
}

fn stamp(found: &Metadata) -> (u64, i64, i64) {
    (found.len(), found.mtime(), found.mtime_nsec())
}

fn copy_error(entry: &Entry, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("cannot copy {} to a simulated disk: {error}", entry.real.display()))
}
