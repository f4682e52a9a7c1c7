//! The disk of a machine: a real folder, which its processes see as their whole file system, and which outlives them.
//!
//! Beside the folder are two files: a page of state that the processes share, and, if the machine's power can be cut, the
//! *journal* of all their operations on the disk. The journal is applied to the *tree*, a model of what a power cut would leave.

mod bytecode;
mod copies;
mod entry;
mod export;
mod ext4;
mod folder;
mod index;
mod losses;
mod names;
mod originals;
mod owners;
mod pipes;
mod real;
mod saved;
mod setup;
mod sparse;
mod tree;
mod view;

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    ffi::{OsStr, OsString},
    fs::{self, File, Metadata},
    io::{self, BufReader, ErrorKind, Read as _, Seek as _, SeekFrom},
    mem::offset_of,
    os::unix::{
        ffi::OsStrExt as _,
        fs::{FileExt as _, PermissionsExt as _, symlink},
    },
    path::{Component, Path, PathBuf},
    rc::Rc,
    sync::atomic::Ordering::Relaxed,
};

use dacapo_disk::{Cut, Inode};
use dacapo_preload::{
    abi::{S_IFDIR, S_IFIFO, S_IFLNK, S_IFMT, S_IFREG},
    files::{
        journal::{DURABLE, EVERYTHING, MAPPED, Record, What},
        machine::{self, JOURNAL, STATE},
        paths::DELETED,
    },
    life::Life,
    shared_page::SharedPage,
};

use self::{
    copies::Source,
    entry::Entry,
    losses::Before,
    real::{MappedFiles, mark},
    tree::{ROOT, Tree},
};
pub(crate) use self::{
    folder::RunFolder,
    originals::{MachineFiles, Store, Viewer},
    setup::Setup,
    view::View,
};
use crate::root::below;

/// A journal of this size is applied to the tree without waiting for a power cut, so that it does not grow for ever.
const JOURNAL_MAX: u64 = 64 << 20;

/// How often the system writes back what nobody has synced, in simulated time.
const WRITTEN_BACK_EVERY_NS: u64 = 30_000_000_000;

/// What is wrong with a disk at the moment. Shares are in thousandths.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Impairment {
    /// The share of reads that fail.
    pub(crate) reads_fail_permille: u32,
    /// The share of syncs that fail. What they should have written may be lost for good.
    pub(crate) syncs_fail_permille: u32,
    /// The share of syncs that report success, but have done nothing.
    pub(crate) syncs_lie_permille: u32,
    /// The share of syncs that take `stall_ns` longer.
    pub(crate) syncs_stall_permille: u32,
    /// How long a sync stalls.
    pub(crate) stall_ns: u64,
    /// How long a write takes.
    pub(crate) write_ns: u64,
    /// How long a sync takes.
    pub(crate) sync_ns: u64,
    /// The bytes by which files may still grow. `None` means no limit.
    pub(crate) room_bytes: Option<u64>,
}

impl Default for Impairment {
    /// No impairment, on a disk that syncs in half a millisecond.
    fn default() -> Self {
        Self {
            reads_fail_permille: 0,
            syncs_fail_permille: 0,
            syncs_lie_permille: 0,
            syncs_stall_permille: 0,
            stall_ns: 0,
            write_ns: 0,
            sync_ns: 500_000,
            room_bytes: None,
        }
    }
}

/// A disk that is shared by its machine and by each incarnation that may wait for a pending file.
pub(crate) type SharedDisk = Rc<RefCell<Disk>>;

/// A simulated disk. A copied file or folder is *pending* until a program first uses it, and is *filled* then.
#[derive(Debug)]
pub(crate) struct Disk {
    root: PathBuf,
    state: File,
    /// The journal file, and the tree to which its records have been applied so far.
    journal: Option<(File, Tree)>,
    mapped: MappedFiles,
    sources: BTreeMap<Inode, Source>,
    /// The root of the saved disk that this one began as.
    saved: Option<Entry>,
    /// What was copied to it before the run, as (destination, entry).
    copied: Vec<(PathBuf, Entry)>,
    /// The error with which a pending file or folder could not be filled.
    failure: Option<io::Error>,
    seed: u64,
    written_back_ns: u64,
    /// When ext4 last committed by itself. `committed_bytes` is the journal's length then, until the tree has applied that commit.
    committed_ns: u64,
    committed_bytes: Option<u64>,
}

impl Disk {
    /// Creates an empty disk in a new folder. If its power can be cut, all operations on it are journalled.
    pub(crate) fn new(root: PathBuf, seed: u64, can_lose_power: bool) -> io::Result<Self> {
        fs::create_dir_all(&root)?;
        let open_beside = |end: &str| {
            let mut path = root.clone().into_os_string();
            path.push(end);
            File::options().read(true).write(true).create(true).truncate(true).open(path)
        };
        let state = open_beside(STATE)?;
        state.set_len(size_of::<machine::Disk>() as u64)?;
        let journal = can_lose_power.then(|| open_beside(JOURNAL)).transpose()?.map(|file| (file, Tree::default()));
        let disk = Self {
            root,
            state,
            journal,
            mapped: MappedFiles::default(),
            sources: BTreeMap::new(),
            saved: None,
            copied: Vec::new(),
            failure: None,
            seed,
            written_back_ns: 0,
            committed_ns: 0,
            committed_bytes: None,
        };
        disk.write_state(offset_of!(machine::Disk, files), &ROOT.0.to_ne_bytes())?;
        disk.write_state(offset_of!(machine::Disk, is_journaled), &u32::from(can_lose_power).to_ne_bytes())?;
        mark(&disk.root, ROOT)?;
        disk.set_impairment(&Impairment::default())?;
        Ok(disk)
    }

    /// Draws from another seed from now on. Unless it can lose power, it keeps no journal any longer.
    pub(crate) fn continue_with(&mut self, seed: u64, can_lose_power: bool) -> io::Result<()> {
        self.seed = seed;
        if can_lose_power {
            return Ok(());
        }
        (self.journal, self.mapped) = Default::default();
        self.write_state(offset_of!(machine::Disk, is_journaled), &0_u32.to_ne_bytes())
    }

    /// Whether power cuts leave each sector of a torn write old or new from now on. Otherwise it may be noise.
    pub(crate) fn keep_sectors_whole(&mut self, are_whole: bool) {
        if let Some((_, tree)) = &mut self.journal {
            tree.has_whole_sectors = are_whole;
        }
    }

    /// Whether names survive power cuts as on ext4 from now on. Otherwise only what POSIX promises does.
    pub(crate) fn keep_names_in_order(&mut self, are_ordered: bool) {
        if let Some((_, tree)) = &mut self.journal {
            tree.has_ordered_names = are_ordered;
        }
    }

    /// Tells a new process of the machine where the disk's real folder is.
    pub(crate) fn prepare(&self, page: &SharedPage) {
        let root = self.root.as_os_str().as_bytes();
        debug_assert!(root.len() <= page.root.len(), "folders of runs have short names");
        page.root.iter().zip(root).for_each(|(to, from)| to.store(*from, Relaxed));
        page.root_length.store(root.len() as u32, Relaxed);
    }

    /// Sets what goes wrong from now on.
    pub(crate) fn set_impairment(&self, impairment: &Impairment) -> io::Result<()> {
        let Impairment { reads_fail_permille, syncs_fail_permille, syncs_lie_permille, syncs_stall_permille, .. } =
            *impairment;
        for (at, permille) in [
            (offset_of!(machine::Disk, reads_fail_permille), reads_fail_permille),
            (offset_of!(machine::Disk, syncs_fail_permille), syncs_fail_permille),
            (offset_of!(machine::Disk, syncs_lie_permille), syncs_lie_permille),
            (offset_of!(machine::Disk, syncs_stall_permille), syncs_stall_permille),
        ] {
            self.write_state(at, &permille.to_ne_bytes())?;
        }
        for (at, number) in [
            (offset_of!(machine::Disk, stall_ns), impairment.stall_ns),
            (offset_of!(machine::Disk, write_ns), impairment.write_ns),
            (offset_of!(machine::Disk, sync_ns), impairment.sync_ns),
            (offset_of!(machine::Disk, room_bytes), impairment.room_bytes.unwrap_or(u64::MAX)),
        ] {
            self.write_state(at, &number.to_ne_bytes())?;
        }
        Ok(())
    }

    /// Whether a program has changed a file or a folder in this run.
    pub(crate) fn has_changed(&self) -> io::Result<bool> {
        Ok(self.read_state(offset_of!(machine::Disk, has_changed))? != 0)
    }

    fn read_state(&self, at: usize) -> io::Result<u32> {
        let mut number = [0; 4];
        self.state.read_exact_at(&mut number, at as u64)?;
        Ok(u32::from_ne_bytes(number))
    }

    /// Writes to the state page, which the processes have mapped.
    fn write_state(&self, at: usize, bytes: &[u8]) -> io::Result<()> {
        self.state.write_all_at(bytes, at as u64)
    }

    /// Puts a file on the disk before the run, with all the folders that it needs. A script is made executable.
    pub(crate) fn put(&mut self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        self.create(path, mode_of_text(bytes), bytes)
    }

    /// Puts a symbolic link on the disk. It replaces an empty folder.
    pub(crate) fn put_link(&mut self, path: &Path, target: &Path) -> io::Result<()> {
        let _ = fs::remove_dir(below(&self.root, path));
        self.create(path, S_IFLNK | 0o777, target.as_os_str().as_bytes())
    }

    /// Puts a folder on the disk that hides the real machine's entries at that path, unless the disk has the folder already.
    pub(crate) fn put_volume(&mut self, path: &Path) -> io::Result<()> {
        let is_new = !below(&self.root, path).exists();
        self.put_folder(path)?;
        let shows_real = is_new && !crate::file::is_temporary(path);
        let real = fs::read_dir(path).into_iter().flatten().flatten().filter(|_| shows_real);
        let names: BTreeSet<_> = real.map(|entry| entry.file_name()).collect();
        names.into_iter().try_for_each(|name| self.create(&path.join(name), S_IFLNK | 0o777, DELETED.to_bytes()))
    }

    /// Puts an empty folder on the disk.
    pub(crate) fn put_folder(&mut self, path: &Path) -> io::Result<()> {
        self.create(path, S_IFDIR | 0o755, &[])
    }

    /// Returns the metadata at a path, and fills the folders on the way. No link is followed, since it may lead out of the disk.
    fn metadata(&mut self, path: &Path) -> Option<Metadata> {
        let mut real = self.root.clone();
        path.iter().skip(1).try_fold(real.metadata().ok()?, |above, name| {
            real.push(name);
            let found = above.is_dir().then(|| real.symlink_metadata().ok())??;
            if found.is_dir() && self.pending(&found).is_some() {
                self.fill(&real);
            }
            Some(found)
        })
    }

    /// Creates a durable file, folder, pipe or link, with the folders above it. It replaces a file that is there.
    fn create(&mut self, path: &Path, mode: u32, bytes: &[u8]) -> io::Result<()> {
        let mut names: Vec<&OsStr> = Vec::new();
        for part in path.components() {
            match part {
                Component::Normal(name) => names.push(name),
                Component::ParentDir => drop(names.pop()),
                _ => {}
            }
        }
        let mut current = PathBuf::from("/");
        for (index, name) in names.iter().enumerate() {
            current.push(name);
            let real = below(&self.root, &current);
            let mode = if index + 1 == names.len() { mode } else { S_IFDIR | 0o755 };
            // A link that was copied may lead out of the disk, so none is followed.
            match real.symlink_metadata() {
                Ok(found) if found.is_dir() && mode & S_IFMT == S_IFDIR => {
                    self.fill_found(&real, &found)?;
                    continue;
                }
                Ok(_) => fs::remove_file(&real)?,
                Err(_) => {}
            }
            match mode & S_IFMT {
                S_IFDIR => fs::create_dir(&real)?,
                S_IFIFO => real::make_pipe(&real)?,
                S_IFLNK => symlink(OsStr::from_bytes(bytes), &real)?,
                _ => sparse::write(&real, bytes)?,
            }
            if mode & S_IFMT != S_IFLNK {
                fs::set_permissions(&real, fs::Permissions::from_mode(mode & 0o7777))?;
            }
            let file = self.next_inode()?;
            mark(&real, file)?;
            if let Some((_, tree)) = &mut self.journal {
                let named = Record { mode, ..Record::of(What::Name, file.0, DURABLE) };
                tree.apply(&named, current.as_os_str().as_bytes(), self.seed);
                if !matches!(mode & S_IFMT, S_IFDIR | S_IFIFO) {
                    tree.apply(&Record::of(What::Write, file.0, 0), bytes, self.seed);
                    tree.apply(&Record::of(What::Sync, file.0, 0), &[], self.seed);
                }
            }
        }
        Ok(())
    }

    fn next_inode(&self) -> io::Result<Inode> {
        let next = self.read_state(offset_of!(machine::Disk, files))? + 1;
        self.write_state(offset_of!(machine::Disk, files), &next.to_ne_bytes())?;
        Ok(Inode(next))
    }

    /// Is called after a process of the machine has run. A file that it has begun to sync may have changed through mapped memory.
    pub(crate) fn after_turn(&mut self, life: &Life) -> io::Result<()> {
        self.check()?;
        let (has_mapped, has_synced) = life.take_news_of_disk();
        if has_mapped || (has_synced && !self.mapped.is_empty()) { self.apply_journal() } else { Ok(()) }
    }

    /// Keeps the journal short, and writes back what has waited for long. Call this now and then, while none of the machine's
    /// processes runs.
    pub(crate) fn maintain(&mut self, now_ns: u64) -> io::Result<()> {
        let Some((file, _)) = &self.journal else { return Ok(()) };
        let is_due = now_ns >= self.written_back_ns + WRITTEN_BACK_EVERY_NS;
        let bytes = file.metadata()?.len();
        if now_ns >= self.committed_ns + ext4::COMMIT_EVERY_NS {
            (self.committed_ns, self.committed_bytes) = (now_ns, Some(bytes));
        }
        if is_due || bytes > JOURNAL_MAX {
            self.apply_journal()?;
        }
        if is_due && let Some((_, tree)) = &mut self.journal {
            self.mapped.read_back_all(&self.root, tree)?;
            tree.write_back();
            self.written_back_ns = now_ns;
        }
        Ok(())
    }

    /// Cuts the power, after the machine's processes have ended: what was not synced is kept, lost or torn. Returns each file that
    /// this has changed, with the rest of a sentence about it.
    pub(crate) fn cut(&mut self, cut: Cut) -> io::Result<Vec<(String, String)>> {
        self.apply_journal()?;
        let Some((_, tree)) = &mut self.journal else {
            return Err(io::Error::new(ErrorKind::Unsupported, "nobody has noted what was written to this disk"));
        };
        std::mem::take(&mut self.mapped).read_back_all(&self.root, tree)?;
        let before = Before::of(tree);
        let on_ext4 = tree.cut(cut, self.seed);
        let losses = before.losses(tree, &on_ext4);
        real::restore(tree, &self.sources, &self.root)?.into_iter().try_for_each(|file| self.reset_to_pending(file))?;
        Ok(losses)
    }

    /// Applies the journal to the tree, and empties it.
    fn apply_journal(&mut self) -> io::Result<()> {
        let Some((file, tree)) = &mut self.journal else { return Ok(()) };
        file.seek(SeekFrom::Start(0))?;
        let mut reader = BufReader::with_capacity(1 << 16, &*file);
        let (mut record, mut bytes, mut read) = (Record::default(), Vec::new(), 0);
        loop {
            if self.committed_bytes.take_if(|committed| *committed <= read).is_some() {
                tree.ext4.commit();
            }
            match reader.read_exact(record.as_bytes_mut()) {
                Ok(()) => {}
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => break,
                Err(error) => return Err(error),
            }
            bytes.resize(record.length as usize, 0);
            reader.read_exact(&mut bytes)?;
            read += (size_of::<Record>() + bytes.len()) as u64;
            // Before a copied file is first changed, the tree needs its original bytes.
            if record.what == MAPPED || matches!(What::of(record.what), Some(What::Write | What::Resize)) {
                let file = Inode(record.file);
                if let Some(source) = self.sources.remove(&file) {
                    tree.set_initial(file, source.read()?);
                }
            }
            match What::of(record.what) {
                None if record.what == MAPPED => {
                    self.mapped.add(Inode(record.file));
                    continue;
                }
                Some(What::SyncBegins) => self.mapped.read_back(Inode(record.file), &self.root, tree)?,
                Some(What::Sync) if record.file == EVERYTHING => self.mapped.read_back_all(&self.root, tree)?,
                _ => {}
            }
            tree.apply(&record, &bytes, self.seed);
        }
        file.set_len(0)
    }
}

/// Returns the metadata at an absolute path below `root`. No link is followed, since it may lead out of that folder.
fn metadata_below(root: &Path, path: &Path) -> Option<Metadata> {
    let mut real = root.to_owned();
    path.iter().skip(1).try_fold(root.metadata().ok()?, |above, name| {
        real.push(name);
        above.is_dir().then(|| real.symlink_metadata().ok())?
    })
}

fn mode_of_text(bytes: &[u8]) -> u32 {
    S_IFREG | if bytes.starts_with(b"#!") { 0o755 } else { 0o644 }
}

/// Returns the names in a real folder, in order.
fn names_in(folder: &Path) -> io::Result<BTreeSet<OsString>> {
    fs::read_dir(folder)?.map(|entry| Ok(entry?.file_name())).collect()
}

#[cfg(test)]
mod tests;
