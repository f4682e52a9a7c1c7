//! Gives the reader of database tables a disk's current files and their originals. Reading never fills a pending file.

use std::{
    collections::{BTreeSet, VecDeque},
    fs,
    path::{Path, PathBuf},
};

use super::{
    Disk, SharedDisk, View, bytecode,
    entry::{Entry, Origin},
    metadata_below, names_in,
    view::{MEMORY, MOUNTED},
};
use crate::{
    file::is_temporary,
    root::below,
    system::HostSpec,
    tables::{FileState, Files, server::Product, sqlite},
};

/// The search for databases that nobody has opened inspects at most this many files of a machine, and skips `CODE_FOLDERS`.
const SEARCHED_FILES_MAX: usize = 20_000;
const CODE_FOLDERS: [&str; 4] = [".git", "node_modules", "site-packages", bytecode::PYCACHE];

/// The disk of a machine, and how its hosts see it.
pub(crate) struct MachineFiles<'a> {
    pub(crate) disk: SharedDisk,
    pub(crate) hosts: Vec<Viewer<'a>>,
}

/// A host of a machine, with its view of the disk.
pub(crate) struct Viewer<'a> {
    /// The host's index in the run.
    pub(crate) index: usize,
    pub(crate) spec: &'a HostSpec,
    pub(crate) view: View,
}

/// A database on a disk.
pub(crate) enum Store {
    Sqlite,
    /// A server's data directory. If `is_open` is false, no server has started in it, or a power cut has hidden that.
    Server {
        product: Product,
        is_open: bool,
    },
}

impl MachineFiles<'_> {
    /// Finds the databases in the folders that programs have touched. Skips bytecode, which may be thousands of files.
    pub(crate) fn stores(&self) -> Vec<(PathBuf, Store)> {
        let (disk, mut stores, mut folders) = (self.disk.borrow(), Vec::new(), vec![PathBuf::from("/")]);
        while let Some(folder) = folders.pop() {
            let real = below(&disk.root, &folder);
            let names = names_in(&real).unwrap_or_default();
            if let Some((product, marker)) =
                Product::MARKERS.into_iter().find(|it| names.iter().any(|name| name == it.1))
            {
                let is_open = matches!(self.state(&folder.join(marker)), FileState::Opened { .. });
                stores.push((folder, Store::Server { product, is_open }));
                continue;
            }
            for name in names.into_iter().filter(|name| name != bytecode::PYCACHE) {
                let real = real.join(&name);
                match real.symlink_metadata() {
                    Ok(found) if found.is_dir() && disk.pending(&found).is_none() => folders.push(folder.join(name)),
                    Ok(found) if sqlite::is_database(&disk.state_of(real, &found)) => {
                        stores.push((folder.join(name), Store::Sqlite));
                    }
                    _ => {}
                }
            }
        }
        stores
    }

    /// The files that programs have opened or created, except for those of databases, of code, and in memory.
    pub(crate) fn opened_plain_files(&self) -> Vec<PathBuf> {
        let mut left_out = BTreeSet::from([PathBuf::from(MEMORY)]);
        for (store, _) in self.stores() {
            left_out
                .extend(["", "-wal", "-shm", "-journal"].map(|end| PathBuf::from(format!("{}{end}", store.display()))));
        }
        let (mut found, mut waiting) = (Vec::new(), vec![PathBuf::from("/")]);
        while let Some(path) = waiting.pop() {
            if left_out.contains(&path) || CODE_FOLDERS.iter().any(|name| path.ends_with(name)) {
                continue;
            }
            match self.state(&path) {
                FileState::Opened { .. } => found.push(path),
                _ => waiting.extend(self.names(&path).iter().map(|name| path.join(name))),
            }
        }
        found
    }

    /// The files of SQLite that programs have opened.
    pub(crate) fn opened_sqlite(&self) -> Vec<PathBuf> {
        self.stores().into_iter().filter(|(_, store)| matches!(store, Store::Sqlite)).map(|(path, _)| path).collect()
    }

    /// Finds the SQLite files that no program has opened, breadth first, in the disk's initial copies and the working directories.
    pub(crate) fn unopened_sqlite(&self) -> BTreeSet<PathBuf> {
        let mut waiting = VecDeque::from(self.disk.borrow().copied.clone());
        for host in &self.hosts {
            let Some(path) = host.spec.directory.as_ref().filter(|it| it.parent().is_some()) else { continue };
            let path = host.view.on_disk(path);
            let entry = host.lower(&path).and_then(|real| Entry::of(&real, Origin::Real(Vec::new())).ok()?);
            waiting.extend(entry.map(|entry| (path, entry)));
        }
        let (mut found, mut seen) = (BTreeSet::new(), 0);
        while let Some((path, entry)) = waiting.pop_front() {
            seen += 1;
            if !entry.is_folder() {
                let is_database = sqlite::is_database(&FileState::Opened { real: entry.real, bytes: entry.size });
                found.extend((is_database && self.state(&path) == FileState::Untouched).then_some(path));
            } else if seen + waiting.len() < SEARCHED_FILES_MAX && !CODE_FOLDERS.iter().any(|it| path.ends_with(it)) {
                waiting.extend(entry.children().unwrap_or_default().into_iter().map(|it| (path.join(&it.name), it)));
            }
        }
        found
    }

    /// Whether the disk itself has a file, and does not only show that of the real machine or of an image.
    pub(crate) fn has_own(&self, path: &Path) -> bool {
        self.current(path).is_some_and(|real| Some(real) != self.lower(path))
    }

    /// The path on the disk of the file that a host knows by this name.
    pub(crate) fn path_of(&self, host: usize, name: &Path) -> Option<PathBuf> {
        Some(self.hosts.iter().find(|it| it.index == host)?.view.on_disk(name))
    }

    /// The real path that holds the bytes of the file that a host knows by this name.
    pub(crate) fn file_of(&self, host: usize, name: &Path) -> Option<PathBuf> {
        self.current(&self.path_of(host, name)?)
    }

    fn lower(&self, path: &Path) -> Option<PathBuf> {
        self.hosts.iter().find_map(|host| host.lower(path))
    }
}

impl Files for MachineFiles<'_> {
    fn state(&self, path: &Path) -> FileState {
        let disk = self.disk.borrow();
        if let Some(found) = metadata_below(&disk.root, path) {
            return disk.state_of(below(&disk.root, path), &found);
        }
        let above = path.ancestors().find_map(|folder| metadata_below(&disk.root, folder));
        let is_pending = above.is_some_and(|found| disk.pending(&found).is_some());
        if is_pending || self.lower(path).is_some() { FileState::Untouched } else { FileState::Missing }
    }

    fn original(&self, path: &Path) -> Option<PathBuf> {
        let disk = self.disk.borrow();
        let copied = disk.copied.iter().rev().find_map(|(top, entry)| entry.find(path.strip_prefix(top).ok()?));
        match copied {
            // A symbolic link may mark that the preparation has deleted the lower file.
            Some(entry) => Some(entry.real).filter(|real| !real.is_symlink()),
            None => self.lower(path),
        }
    }

    fn names(&self, folder: &Path) -> Vec<String> {
        let root = &self.disk.borrow().root;
        let is_folder = metadata_below(root, folder).is_some_and(|found| found.is_dir());
        let names = is_folder.then(|| names_in(&below(root, folder)).unwrap_or_default());
        names.into_iter().flatten().filter_map(|name| name.into_string().ok()).collect()
    }
}

impl Viewer<'_> {
    /// The name by which this host knows a path of the disk, if it can see that path.
    pub(crate) fn name_of(&self, path: &Path) -> Option<PathBuf> {
        let is_plain = self.view.image.is_none() && !path.starts_with(MOUNTED);
        self.view.name_of(path).or_else(|| is_plain.then(|| path.to_owned()))
    }

    /// The *lower* file: that of its image, or of the real machine, which this host sees where the disk has none.
    fn lower(&self, path: &Path) -> Option<PathBuf> {
        let name = self.name_of(path)?;
        if let Some(image) = &self.view.image {
            return self.view.in_image(&name).filter(|it| !it.is_symlink()).map(|_| below(&image.folder, &name));
        }
        let is_in = |folder: &PathBuf| name.starts_with(folder);
        let mut project = self.spec.directory.iter().filter(|it| it.ancestors().skip(1).any(is_temporary));
        // A host has its own temporary folders, but sees a project that lies below one.
        let is_in_own_temporary = name.ancestors().any(is_temporary) && !project.any(is_in);
        let is_hidden = self.spec.volumes.iter().any(is_in) || is_in_own_temporary;
        (name == path && !is_hidden && name.exists()).then_some(name)
    }
}

impl Disk {
    fn state_of(&self, real: PathBuf, found: &fs::Metadata) -> FileState {
        match self.pending(found) {
            _ if !found.is_file() => FileState::Missing,
            Some(_) => FileState::Untouched,
            None => FileState::Opened { real, bytes: found.len() },
        }
    }
}

impl Entry {
    /// Returns the entry at a relative path below this one.
    fn find(&self, path: &Path) -> Option<Self> {
        let mut entry = self.clone();
        for name in path {
            let inside = entry.is_folder().then(|| entry.children())?.ok()?;
            entry = inside.into_iter().find(|it| it.name == name)?;
        }
        Some(entry)
    }
}
