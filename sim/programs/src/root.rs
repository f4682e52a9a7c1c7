//! Describes a container's initial file system: the folder of its image, and what is mounted over that.

use std::{
    ffi::OsString,
    fs,
    path::{Component, Path, PathBuf},
};

use serde::{Deserialize, Serialize};

/// At most this many symbolic links are followed for one path, as in Linux.
const LINKS_MAX: usize = 40;

/// An unpacked image. It has to be sealed before a host runs in it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Root {
    /// The folder with all layers merged, without whiteouts, devices and pipes. Its path contains no symbolic links.
    pub(crate) folder: PathBuf,
    /// The file that holds the attributes of every entry in `folder`. It lies outside that folder.
    pub(crate) index: PathBuf,
}

/// The attributes that an image gives a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Attributes {
    pub(crate) user: u32,
    pub(crate) group: u32,
    /// Its permissions.
    pub(crate) mode: u32,
    /// In seconds since 1970.
    pub(crate) modified: i64,
}

/// A named pipe of an image.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Pipe {
    pub(crate) path: OsString,
    pub(crate) attributes: Attributes,
}

/// An entry of a host's mount table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MountSpec {
    pub(crate) target: PathBuf,
    pub(crate) source: MountSource,
    pub(crate) is_read_only: bool,
    /// Whether an empty volume gets the content and the owner that the image has at the target.
    pub(crate) copies_image: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum MountSource {
    /// The name of a volume, perhaps with a path in it. The hosts of a machine share it.
    Volume(PathBuf),
    /// A volume that an installed program of the machine has at this path.
    Installed(PathBuf),
    Anonymous,
    /// A file or a folder of the real machine. The hosts of a machine share one copy of it.
    Bind(PathBuf),
    /// A file with this content.
    Text(String),
    /// A tmpfs, which is empty at each start.
    Memory,
    /// The image itself, at `/`.
    Image,
}

impl Root {
    /// Returns the path of the JSON file that lists each [`Pipe`].
    pub(crate) fn pipes_file(&self) -> PathBuf {
        self.index.with_extension("pipes")
    }

    /// Translates a path inside the image into a real path. Links are followed inside the image.
    pub(crate) fn resolve(&self, inside: &Path) -> PathBuf {
        let resolved = follow_links(inside, |path| fs::read_link(below(&self.folder, path)).ok());
        resolved.map_or_default(|path| below(&self.folder, &path))
    }

    /// Whether the image has a command in one of the folders of a `PATH`.
    pub(crate) fn has_command(&self, name: &str, path: &str) -> bool {
        path.split(':').any(|folder| self.resolve(&Path::new(folder).join(name)).is_file())
    }
}

impl MountSpec {
    pub(crate) fn new(target: impl Into<PathBuf>, source: MountSource) -> Self {
        Self { target: target.into(), source, is_read_only: false, copies_image: true }
    }

    /// Whether what is written through one of the two mounts can be seen through the other.
    pub(crate) fn shares_with(&self, other: &Self) -> bool {
        use MountSource::{Bind, Volume};
        match (&self.source, &other.source) {
            (Bind(_), Bind(_)) if self.is_read_only && other.is_read_only => false,
            (Bind(one), Bind(other)) | (Volume(one), Volume(other)) => one.starts_with(other) || other.starts_with(one),
            _ => false,
        }
    }
}

/// Appends an absolute `path` to `root`.
pub(crate) fn below(root: &Path, path: &Path) -> PathBuf {
    root.components().chain(path.components().filter(|part| *part != Component::RootDir)).collect()
}

/// Returns a path without `.` and `..`. Links are not followed.
pub(crate) fn normalise(original: &Path) -> PathBuf {
    original.components().fold(PathBuf::new(), |mut path, part| {
        if part == Component::ParentDir {
            path.pop();
        } else {
            path.push(part);
        }
        path
    })
}

/// Returns an absolute path without links and `..`, or `None` if the links form a loop. `read_link` is called only with paths
/// whose parent folders contain no links.
pub(crate) fn follow_links(path: &Path, mut read_link: impl FnMut(&Path) -> Option<PathBuf>) -> Option<PathBuf> {
    let parts = |path: &Path| path.iter().rev().map(ToOwned::to_owned).collect::<Vec<_>>();
    let (mut resolved, mut remaining, mut links) = (PathBuf::from("/"), parts(path), 0);
    while let Some(part) = remaining.pop() {
        if part == ".." {
            resolved.pop();
        } else if part != "." {
            resolved.push(part);
            if let Some(target) = read_link(&resolved) {
                links += 1;
                if links > LINKS_MAX {
                    return None;
                }
                resolved.pop();
                remaining.extend(parts(&target));
            }
        }
    }
    Some(resolved)
}
