//! Saves and loads a disk as a preparation has left it: a folder with its files, and a second folder with a list of entries
//! for each directory. Pending files are only listed, not copied, since the preparation is repeated when an original changes.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::{MetadataExt as _, symlink},
    path::{Path, PathBuf},
    rc::Rc,
};

use dacapo_preload::abi::{S_IFDIR, S_IFIFO, S_IFLNK, S_IFMT, S_IFREG};

use super::{
    Disk, below,
    entry::{Entry, Origin},
    names_in, real, sparse,
    tree::IN_MEMORY,
    view::MEMORY,
};

/// The name of the list whose only entry is the root. The other lists have numbers as names.
const TOP: &str = "top";

impl Disk {
    /// Writes the disk to a new folder of the real machine, and its lists to one beside that.
    pub(crate) fn save(&self, to: &Path) -> io::Result<()> {
        let lists = lists_folder(to);
        fs::create_dir_all(&lists)?;
        let files = Path::new("..").join(to.file_name().unwrap_or_default());
        let root = self.save_entry(Path::new("/"), &lists, &files)?;
        fs::write(lists.join(TOP), serde_json::to_vec(root.as_slice())?)
    }

    /// Fills an empty disk with what [`save`](Self::save) has written.
    pub(crate) fn load(&mut self, saved: &Path) -> io::Result<()> {
        self.saved = Entry::read(&lists_folder(saved).join(TOP))?.pop();
        self.saved.clone().map_or(Ok(()), |root| self.put_entry(Path::new("/"), root))
    }

    /// Copies a folder in the root of the saved disk once more, to another path.
    pub(super) fn load_again(&mut self, name: &str, path: &Path) -> io::Result<()> {
        let all = self.saved.as_ref().map(Entry::children).transpose()?.unwrap_or_default();
        let folder = all.into_iter().find(|entry| entry.name == Path::new(name) && entry.is_folder());
        folder.map_or(Ok(()), |folder| self.put_entry(path, folder))
    }

    /// Describes what is at a path. Sockets and what is in memory are left out.
    pub(super) fn entry(&self, path: &Path) -> io::Result<Option<Entry>> {
        let real = below(&self.root, path);
        let found = real.symlink_metadata()?;
        let is_in_memory = found.is_dir() && [IN_MEMORY, MEMORY].iter().any(|folder| path == Path::new(folder));
        if is_in_memory || !matches!(found.mode() & S_IFMT, S_IFDIR | S_IFREG | S_IFLNK | S_IFIFO) {
            return Ok(None);
        }
        let (file, pending) = (real::number(&found), self.pending(&found));
        let owner = file.and_then(|file| self.owner(file));
        Ok(Some(Entry {
            name: path.file_name().unwrap_or_default().into(),
            mode: found.mode() | if found.is_dir() { 0o700 } else { 0 },
            size: if found.is_file() { found.len() } else { 0 },
            time: real::simulated_time(&found),
            owner,
            shared: file.filter(|_| owner.is_some() && !found.is_dir() && found.nlink() > 1).map(|file| file.0),
            real: pending.map_or(real, |original| original.real.clone()),
            origin: pending.map_or_else(|| Rc::new(Origin::Saved), |original| Rc::clone(&original.origin)),
        }))
    }

    /// Whether the content of an entry is in the disk's folder.
    pub(super) fn holds(&self, entry: &Entry) -> bool {
        entry.real.starts_with(&self.root)
    }

    /// Saves an entry and all below it. `files` is the folder for the files, relative to `lists`, since the result will be moved.
    fn save_entry(&self, path: &Path, lists: &Path, files: &Path) -> io::Result<Option<Entry>> {
        let Some(mut entry) = self.entry(path)? else { return Ok(None) };
        if !self.holds(&entry) {
            return Ok(Some(entry));
        }
        let from = std::mem::replace(&mut entry.real, below(files, path));
        let to = lists.join(&entry.real);
        match entry.mode & S_IFMT {
            S_IFDIR => {
                fs::create_dir(to)?;
                let mut inside = Vec::new();
                for name in names_in(&from)? {
                    inside.extend(self.save_entry(&path.join(name), lists, files)?);
                }
                entry.shared = inside.iter().find_map(|entry| entry.shared);
                entry.real = from.metadata()?.ino().to_string().into();
                fs::write(lists.join(&entry.real), serde_json::to_vec(&inside)?)?;
            }
            S_IFREG => _ = sparse::copy(&from, &File::create(to)?)?,
            S_IFLNK => symlink(fs::read_link(from)?, to)?,
            // A pipe has no content, and is saved only if it has an owner.
            _ if entry.owner.is_none() => return Ok(None),
            _ => {}
        }
        Ok(Some(entry))
    }
}

/// Returns the folder of the lists. Its name cannot collide with that of a machine, since those have no spaces.
fn lists_folder(saved: &Path) -> PathBuf {
    let mut path = saved.as_os_str().to_owned();
    path.push(" lists");
    path.into()
}
