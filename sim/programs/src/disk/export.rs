//! Copies a disk to a real folder for a person to inspect, without the simulator's markers.

use std::{
    fs::{self, File, Permissions},
    io,
    os::unix::{
        ffi::OsStrExt as _,
        fs::{PermissionsExt as _, symlink},
    },
    path::Path,
};

use dacapo_preload::{
    abi::{S_IFDIR, S_IFLNK, S_IFMT, S_IFREG},
    files::paths::DELETED,
};
use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, utimensat};

use super::{Disk, View, below, entry::Entry, metadata_below, names_in, real, sparse, view::MOUNTED};

impl Disk {
    /// Writes a host's own files, synced or not, to a folder that is new or empty.
    pub(crate) fn export(&self, view: &View, to: &Path) -> io::Result<()> {
        let failed =
            |why: String| io::Error::other(format!("cannot copy to {}: {why}; name another directory", to.display()));
        if fs::read_dir(to).is_ok_and(|mut entries| entries.next().is_some()) {
            return Err(failed("it is not empty".to_owned()));
        }
        let top = Path::new("/");
        let on_disk = view.mounts.iter().filter(|mount| !mount.options.is_in_memory);
        let mounts = on_disk.map(|mount| (mount.source.as_path(), mount.target.as_path()));
        for (source, target) in view.image.is_none().then_some((top, top)).into_iter().chain(mounts) {
            self.export_mount(source, target, to).map_err(|error| failed(error.to_string()))?;
        }
        remove(to, MOUNTED.as_ref()).map(drop)
    }

    fn export_mount(&self, source: &Path, target: &Path, to: &Path) -> io::Result<()> {
        // A mount replaces what the copy has at its target. It is skipped if its source or its target does not exist.
        if metadata_below(&self.root, source).is_none() || (target.parent().is_some() && !remove(to, target)?) {
            return Ok(());
        }
        self.entry(source)?.map_or(Ok(()), |entry| self.export_entry(source, &entry, &below(to, target), true))
    }

    /// Exports one entry. Leaves out the links that mark deleted files, and gives files the times that programs have seen.
    /// Pending files stay pending, since the run continues.
    fn export_entry(&self, path: &Path, entry: &Entry, to: &Path, is_top: bool) -> io::Result<()> {
        match entry.mode & S_IFMT {
            S_IFDIR => {
                fs::create_dir_all(to)?;
                let own = |name| self.entry(&path.join(name)).transpose();
                let all: io::Result<Vec<_>> = if self.holds(entry) {
                    names_in(&entry.real)?.into_iter().filter_map(own).collect()
                } else {
                    entry.children()
                };
                for child in all? {
                    self.export_entry(&path.join(&child.name), &child, &to.join(&child.name), false)?;
                }
            }
            S_IFREG => _ = sparse::copy(&entry.real, &File::create(to)?)?,
            S_IFLNK => match fs::read_link(&entry.real)? {
                target if target.as_os_str().as_bytes() == DELETED.to_bytes() => return Ok(()),
                target => symlink(target, to)?,
            },
            _ => real::make_pipe(to)?,
        }
        if entry.mode & S_IFMT != S_IFLNK && !(is_top && entry.is_folder()) {
            fs::set_permissions(to, Permissions::from_mode(entry.mode & 0o7777))?;
        }
        let Some([tv_sec, tv_nsec]) = entry.time else { return Ok(()) };
        let time = Timespec { tv_sec, tv_nsec };
        Ok(utimensat(CWD, to, &Timestamps { last_access: time, last_modification: time }, AtFlags::SYMLINK_NOFOLLOW)?)
    }
}

/// Removes something from the copy. Returns whether it was there.
fn remove(copy: &Path, path: &Path) -> io::Result<bool> {
    let Some(found) = metadata_below(copy, path) else { return Ok(false) };
    if found.is_dir() { fs::remove_dir_all(below(copy, path)) } else { fs::remove_file(below(copy, path)) }
        .map(|()| true)
}
