//! Works on the real folder of a disk: reads what the journal does not know, and repairs the folder after a power cut.

use std::{
    collections::BTreeMap,
    ffi::{OsStr, OsString},
    fs::{self, File, Metadata},
    io,
    os::unix::{
        ffi::OsStrExt as _,
        fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, symlink},
    },
    path::{Path, PathBuf},
};

use dacapo_disk::Inode;
use dacapo_preload::{
    abi::{self, S_IFDIR, S_IFLNK, S_IFMT, S_IFREG},
    files::marks,
};
use rustix::fs::{AtFlags, CWD, FileType, Mode, Timespec, Timestamps, UTIME_OMIT, mknodat, utimensat};

use super::{
    copies::Source,
    names, sparse,
    tree::{Node, ROOT, Tree},
};

const UNCHANGED: Timespec = Timespec { tv_sec: 0, tv_nsec: UTIME_OMIT };

/// Gives a file the inode number by which programs and the journal know it. The number is stored in its real access time.
pub(super) fn mark(path: &Path, file: Inode) -> io::Result<()> {
    set_times(path, file, UNCHANGED)
}

pub(super) fn set_times(path: &Path, file: Inode, last_modification: Timespec) -> io::Result<()> {
    let number = marks::of_number(file.0);
    let last_access = Timespec { tv_sec: number.seconds, tv_nsec: number.nanoseconds };
    Ok(utimensat(CWD, path, &Timestamps { last_access, last_modification }, AtFlags::SYMLINK_NOFOLLOW)?)
}

/// Converts a modification time that programs see into the real one that stores it.
pub(super) const fn shifted([seconds, nanoseconds]: [i64; 2]) -> Timespec {
    Timespec { tv_sec: marks::shifted(abi::Timespec { seconds, nanoseconds }).seconds, tv_nsec: nanoseconds }
}

/// The reverse of `shifted`. Returns `None` if no program has seen the file's time since the real system set it.
pub(super) fn simulated_time(metadata: &Metadata) -> Option<[i64; 2]> {
    let seconds = metadata.mtime() - shifted([0, 0]).tv_sec;
    (seconds >= 0).then(|| [seconds, metadata.mtime_nsec()])
}

pub(super) fn modified(metadata: &Metadata) -> Timespec {
    Timespec { tv_sec: metadata.mtime(), tv_nsec: metadata.mtime_nsec() }
}

pub(super) fn make_pipe(path: &Path) -> io::Result<()> {
    Ok(mknodat(CWD, path, FileType::Fifo, Mode::RWXU, 0)?)
}

/// Reads the inode number that `mark` has stored.
pub(super) fn number(metadata: &Metadata) -> Option<Inode> {
    (metadata.atime() == marks::of_number(0).seconds).then(|| Inode(metadata.atime_nsec() as u32))
}

/// Returns all files below a folder, each with one of its paths.
fn files_below(root: &Path) -> BTreeMap<Inode, PathBuf> {
    let (mut all, mut folders) = (BTreeMap::new(), vec![root.to_owned()]);
    while let Some(folder) = folders.pop() {
        let entries = fs::read_dir(folder).into_iter().flatten().flatten();
        for (path, metadata) in entries.filter_map(|entry| Some((entry.path(), entry.metadata().ok()?))) {
            if metadata.is_dir() {
                folders.push(path.clone());
            }
            all.extend(number(&metadata).map(|file| (file, path)));
        }
    }
    all
}

/// The files that programs have mapped for writing, each with its last known real path.
#[derive(Debug, Default)]
pub(super) struct MappedFiles(BTreeMap<Inode, PathBuf>);

impl MappedFiles {
    pub(super) fn add(&mut self, file: Inode) {
        self.0.entry(file).or_default();
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Updates the tree with what was written to this file through memory, if it is mapped.
    pub(super) fn read_back(&mut self, file: Inode, root: &Path, tree: &mut Tree) -> io::Result<()> {
        let Some(path) = self.0.get_mut(&file) else { return Ok(()) };
        if path.symlink_metadata().ok().as_ref().and_then(number) != Some(file) {
            // The file may have no name yet, or none any more.
            let Some(found) = files_below(root).remove(&file) else { return Ok(()) };
            *path = found;
        }
        tree.observe_bytes(file, &fs::read(path)?);
        Ok(())
    }

    pub(super) fn read_back_all(&mut self, root: &Path, tree: &mut Tree) -> io::Result<()> {
        self.0.retain(|file, _| tree.has(*file));
        let files: Vec<Inode> = self.0.keys().copied().collect();
        files.into_iter().try_for_each(|file| self.read_back(file, root, tree))
    }
}

/// Makes the real folder match the tree, and leaves alone what already does. Files keep their times. Returns the files with a
/// source that were recreated with only holes, and so are pending again.
pub(super) fn restore(tree: &Tree, sources: &BTreeMap<Inode, Source>, root: &Path) -> io::Result<Vec<Inode>> {
    let (times, kept, named, hollow) = Default::default();
    let mut restoring = Restoring { tree, sources, times, kept, named, hollow };
    restoring.prune(Some(ROOT), root)?;
    restoring.restore_folder(ROOT, root)?;
    Ok(restoring.hollow)
}

struct Restoring<'a> {
    tree: &'a Tree,
    sources: &'a BTreeMap<Inode, Source>,
    times: BTreeMap<Inode, Timespec>,
    /// The real paths that already match the tree, each with its real mode.
    kept: BTreeMap<OsString, u32>,
    /// One real path of each file that exists, for creating hard links.
    named: BTreeMap<Inode, PathBuf>,
    hollow: Vec<Inode>,
}

impl Restoring<'_> {
    /// Removes the names that the tree does not have in this folder. If `folder` is `None`, it removes all.
    fn prune(&mut self, folder: Option<Inode>, real: &Path) -> io::Result<()> {
        for entry in fs::read_dir(real)?.collect::<io::Result<Vec<_>>>()? {
            let (path, found) = (entry.path(), entry.metadata()?);
            let file = number(&found);
            self.times.extend(file.map(|file| (file, modified(&found))));
            let wanted = folder.and_then(|folder| self.tree.named(folder, entry.file_name().as_bytes()));
            let kept = file.filter(|file| wanted == Some((*file, found.mode() & S_IFMT)));
            let mode = found.mode() | if found.is_dir() { 0o700 } else { 0o600 };
            if mode != found.mode() {
                fs::set_permissions(&path, fs::Permissions::from_mode(mode & 0o7777))?;
            }
            if found.is_dir() {
                self.prune(kept, &path)?;
            }
            match kept {
                Some(file) => {
                    self.kept.insert(path.clone().into(), mode);
                    self.named.insert(file, path);
                }
                None if found.is_dir() => fs::remove_dir(path)?,
                None => fs::remove_file(path)?,
            }
        }
        Ok(())
    }

    fn restore_folder(&mut self, folder: Inode, to: &Path) -> io::Result<()> {
        for (name, inode, node) in self.tree.children(folder) {
            let (path, kind) = (to.join(OsStr::from_bytes(&names::unescape(name))), node.mode & S_IFMT);
            let kept = self.kept.get(path.as_os_str()).copied();
            let is_written = kind == S_IFREG && !self.sources.contains_key(&inode);
            // `kept` is the real mode if this name has survived `prune`. The second part is another name of the same file.
            match (kept, self.named.get(&inode).filter(|_| kind != S_IFDIR)) {
                (Some(_), _) if is_written => {
                    let file = File::options().read(true).write(true).custom_flags(libc::O_NOATIME).open(&path)?;
                    sparse::repair(&file, node.content.view())?;
                }
                (Some(mode), _) if mode == node.mode && kind != S_IFDIR => continue,
                (Some(_), _) => {}
                (None, Some(first)) => {
                    fs::hard_link(first, path)?;
                    continue;
                }
                (None, None) => self.create(&path, inode, node)?,
            }
            if kind == S_IFDIR {
                self.restore_folder(inode, &path)?;
            }
            // A write clears the set-ID bits (`0o6_000`), so those are always set again.
            if kind != S_IFLNK && (kept != Some(node.mode) || node.mode & 0o6_000 != 0) {
                fs::set_permissions(&path, fs::Permissions::from_mode(node.mode & 0o7777))?;
            }
            set_times(&path, inode, self.times.get(&inode).copied().unwrap_or(UNCHANGED))?;
        }
        Ok(())
    }

    fn create(&mut self, path: &Path, inode: Inode, node: &Node) -> io::Result<()> {
        match (FileType::from_raw_mode(node.mode), self.sources.get(&inode)) {
            (FileType::Directory, _) => fs::create_dir(path)?,
            (FileType::Symlink, _) => symlink(OsStr::from_bytes(node.content.view()), path)?,
            (kind @ (FileType::Fifo | FileType::Socket), _) => mknodat(CWD, path, kind, Mode::RWXU, 0)?,
            (_, Some(source)) => {
                File::create(path)?.set_len(source.entry.size)?;
                self.hollow.push(inode);
            }
            (_, None) => sparse::write(path, node.content.view())?,
        }
        self.named.insert(inode, path.to_owned());
        Ok(())
    }
}
