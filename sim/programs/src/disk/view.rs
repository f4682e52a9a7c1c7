//! What one host sees of its machine's disk: its mount table, over its image or over the real machine's files.
//!
//! For installed programs, the disk's root is their root. The sources of all mounts are stored below `/sys` on the disk, where
//! no program sees files of the disk.
//!
//! Here a `name` is a path as the host sees it. `own` is what the disk has there, and `lower` is what the image has.

use std::{
    fs::{self, Metadata},
    io,
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
};

use dacapo_preload::{
    abi::{S_IFDIR, S_IFREG},
    files::{
        mounts::{MOUNTS_MAX, Options, PATH_BYTES_MAX},
        paths::DELETED,
    },
    life::Life,
};

use super::{Disk, owners::Owner};
use crate::root::{Root, below, follow_links};

/// The folder of the disk that holds the sources of all mounts.
pub(super) const MOUNTED: &str = "/sys";

/// The folder of the disk that holds each tmpfs of each incarnation.
pub(super) const MEMORY: &str = "/sys/memory";

/// The modification time of what is put on a container's disk: the beginning of 2025.
pub(super) const PUT_AT: i64 = 1_735_689_600;

pub(super) const FOLDER: Owner = Owner::of(0, S_IFDIR | 0o755);
pub(super) const FILE: Owner = Owner::of(0, S_IFREG | 0o644);

#[derive(Debug, Clone)]
pub(super) struct Mount {
    /// The path as the host sees it. `source` is the path on the disk. Neither contains symbolic links.
    pub(super) target: PathBuf,
    pub(super) source: PathBuf,
    pub(super) options: Options,
    pub(super) is_folder: bool,
}

/// The view of a host. By default it sees the disk as it is.
#[derive(Debug, Clone, Default)]
pub(crate) struct View {
    pub(super) image: Option<Root>,
    /// A later mount hides the earlier ones.
    pub(super) mounts: Vec<Mount>,
    /// Its working directory, which may be in a tmpfs.
    pub(super) directory: Option<PathBuf>,
}

impl View {
    /// Whether the host has no image and no mounts.
    pub(crate) const fn is_plain(&self) -> bool {
        self.image.is_none() && self.mounts.is_empty()
    }

    /// Passes this view to a new incarnation of the host.
    pub(crate) fn apply_to(&self, life: &Life) {
        if let Some(Root { folder, index }) = &self.image {
            life.set_image(folder.as_os_str().as_bytes(), index.as_os_str().as_bytes());
        }
        for Mount { target, source, options, .. } in &self.mounts {
            life.mount(target.as_os_str().as_bytes(), source.as_os_str().as_bytes(), *options);
        }
    }

    /// Gives a starting incarnation an empty tmpfs for each that it mounts. These get new names, since the disk's tree may not
    /// have applied all operations on the old ones yet.
    pub(crate) fn renew_memory(&mut self, disk: &mut Disk, incarnation: u64) -> io::Result<()> {
        for mut mount in std::mem::take(&mut self.mounts) {
            if mount.options.is_in_memory {
                let old = below(&disk.root, &mount.source);
                // This fails if a power cut has removed it already.
                let _ = if mount.is_folder { fs::remove_dir_all(old) } else { fs::remove_file(old) };
                mount.source.set_extension(incarnation.to_string());
                let owner = if mount.is_folder { Owner::of(0, S_IFDIR | 0o1_777) } else { FILE };
                disk.make_owned(&mount.source, (owner, PUT_AT), &[])?;
            }
            if self.is_in_memory(&mount.target) {
                self.ensure(disk, &mount.target, mount.is_folder)?;
            }
            self.mounts.push(mount);
        }
        let directory = self.directory.as_ref().filter(|directory| self.is_in_memory(directory));
        directory.map_or(Ok(()), |directory| self.ensure(disk, directory, true))
    }

    /// Returns the path by which the host knows a path of the disk, if it has mounted that.
    pub(crate) fn name_of(&self, path: &Path) -> Option<PathBuf> {
        self.mounts.iter().find_map(|mount| Some(below(&mount.target, path.strip_prefix(&mount.source).ok()?)))
    }

    /// Adds a mount, and creates its mount point.
    pub(super) fn add(&mut self, disk: &mut Disk, mount: Mount) -> io::Result<()> {
        if self.mounts.len() == MOUNTS_MAX {
            return Err(io::Error::other(format!(
                "a host has at most {MOUNTS_MAX} mounts; mount a directory above them"
            )));
        }
        if [&mount.target, &mount.source].iter().any(|path| path.as_os_str().len() > PATH_BYTES_MAX) {
            return Err(io::Error::other(format!("the path has more than {PATH_BYTES_MAX} bytes; use a shorter one")));
        }
        self.ensure(disk, &mount.target, mount.is_folder)?;
        self.mounts.push(mount);
        Ok(())
    }

    /// Ensures that the disk has a folder or a file at a path without links, and the folders above it.
    pub(super) fn ensure(&self, disk: &mut Disk, name: &Path, is_folder: bool) -> io::Result<()> {
        let path = self.on_disk(name);
        let (own, lower) = (disk.metadata(&path), self.in_image(name));
        let has_wrong_type = |found: &Metadata| !found.is_symlink() && found.is_dir() != is_folder;
        if own.as_ref().or(lower.as_ref()).is_some_and(has_wrong_type) {
            let (is, wanted) = if is_folder { ("file", "directory") } else { ("directory", "file") };
            let name = name.display();
            return Err(io::Error::other(format!(
                "{name} is a {is} there, and a {wanted} is needed; correct the path"
            )));
        }
        if own.is_some_and(|found| !found.is_symlink()) {
            return Ok(());
        }
        name.parent().map_or(Ok(()), |folder| self.ensure(disk, folder, true))?;
        let stated = match self.image.as_ref().zip(lower.filter(Metadata::is_dir)) {
            Some((image, lower)) => image.owner_and_time(&lower)?,
            None => (if is_folder { FOLDER } else { FILE }, PUT_AT),
        };
        disk.make_owned(&path, stated, &[])
    }

    /// Follows the links in a path as the host would. For an installed program, only those of the real machine count.
    pub(super) fn resolve(&self, disk: &mut Disk, path: &Path) -> io::Result<PathBuf> {
        let link = |name: &Path| {
            let own = self.on_disk(name);
            // The disk hides the image. Without an image, the real machine counts, except for its temporary folders.
            let real = match (&self.image, disk.metadata(&own)) {
                (Some(_), Some(_)) => below(&disk.root, &own),
                (Some(image), None) => self.in_image(name).map(|_| below(&image.folder, name))?,
                (None, None) if !name.ancestors().any(crate::file::is_temporary) => name.to_owned(),
                (None, _) => return None,
            };
            // A link to `DELETED` only marks a file as deleted.
            fs::read_link(real).ok().filter(|target| target.as_os_str().as_bytes() != DELETED.to_bytes())
        };
        follow_links(path, link).ok_or_else(|| io::Error::other("its links lead in a circle; use another path"))
    }

    /// Follows the links in a path, except for a link in its last component.
    pub(super) fn resolve_folder(&self, disk: &mut Disk, path: &Path) -> io::Result<PathBuf> {
        match path.parent().zip(path.file_name()) {
            Some((folder, name)) => Ok(self.resolve(disk, folder)?.join(name)),
            None => self.resolve(disk, path),
        }
    }

    /// Translates a path as the host sees it into a path on the disk.
    pub(super) fn on_disk(&self, name: &Path) -> PathBuf {
        self.at(name).map_or_else(|| name.to_owned(), |(mount, rest)| below(&mount.source, rest))
    }

    /// Returns what the image has at a path, unless a mount hides that.
    pub(super) fn in_image(&self, name: &Path) -> Option<Metadata> {
        let image = self.image.as_ref().filter(|_| self.at(name).is_none_or(|(mount, _)| mount.options.shows_lower))?;
        super::metadata_below(&image.folder, name)
    }

    fn is_in_memory(&self, name: &Path) -> bool {
        self.at(name).is_some_and(|(mount, _)| mount.options.is_in_memory)
    }

    /// Returns the mount that covers a path, and the rest of the path below its target.
    fn at<'a>(&self, name: &'a Path) -> Option<(&Mount, &'a Path)> {
        self.mounts.iter().rev().find_map(|mount| Some((mount, name.strip_prefix(&mount.target).ok()?)))
    }
}
