//! The files that a container begins with: the folder of its image, and what is mounted over that.

use std::{
    ffi::OsString,
    fs,
    path::{Component, Path, PathBuf},
};

use serde::{Deserialize, Serialize};

/// Symbolic links that are followed for one path, as in Linux.
const LINKS_MAX: usize = 40;

/// An unpacked image. It has to be sealed before a host runs in it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Root {
    /// All its layers in one, without whiteouts, devices and pipes. The path has no links.
    pub(crate) folder: PathBuf,
    /// The file that has the attributes of all in the folder. It lies outside of that.
    pub(crate) index: PathBuf,
}

/// What an image says of a file.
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
    /// A volume that is empty gets the content and the owner that the image has at the target.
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
    /// Returns the file that has each [`Pipe`], as JSON.
    pub(crate) fn list_of_pipes(&self) -> PathBuf {
        self.index.with_extension("pipes")
    }

    /// Returns the real path of one in the image. Links are followed inside the image.
    pub(crate) fn resolve(&self, inside: &Path) -> PathBuf {
        let resolved = follow_links(inside, |path| fs::read_link(below(&self.folder, path)).ok());
        resolved.map(|path| below(&self.folder, &path)).unwrap_or_default()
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

    /// Whether what is written through one of the two can be seen through the other.
    pub(crate) fn shares_with(&self, other: &Self) -> bool {
        use MountSource::{Bind, Volume};
        match (&self.source, &other.source) {
            (Bind(_), Bind(_)) if self.is_read_only && other.is_read_only => false,
            (Bind(one), Bind(other)) | (Volume(one), Volume(other)) => one.starts_with(other) || other.starts_with(one),
            _ => false,
        }
    }
}

/// Returns an absolute path below a folder.
pub(crate) fn below(root: &Path, path: &Path) -> PathBuf {
    root.components().chain(path.components().filter(|part| *part != Component::RootDir)).collect()
}

/// Returns a path without `.` and `..`. Links are not followed.
pub(crate) fn normal(whole: &Path) -> PathBuf {
    whole.components().fold(PathBuf::new(), |mut path, part| {
        if part == Component::ParentDir {
            path.pop();
        } else {
            path.push(part);
        }
        path
    })
}

/// Returns an absolute path without links and `..`; none if links lead in a circle. `link` is asked only about paths whose
/// folders have no links.
pub(crate) fn follow_links(path: &Path, mut link: impl FnMut(&Path) -> Option<PathBuf>) -> Option<PathBuf> {
    let parts = |path: &Path| path.iter().rev().map(ToOwned::to_owned).collect::<Vec<_>>();
    let (mut done, mut left, mut links) = (PathBuf::from("/"), parts(path), 0);
    while let Some(part) = left.pop() {
        if part == ".." {
            done.pop();
        } else if part != "." {
            done.push(part);
            if let Some(target) = link(&done) {
                links = Some(links + 1).filter(|links| *links <= LINKS_MAX)?;
                done.pop();
                left.extend(parts(&target));
            }
        }
    }
    Some(done)
}
