//! Describes what is to be copied to a disk: a file or a folder of the real machine, of an image, or of a saved disk.

use std::{
    fs::{self, Metadata},
    io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    rc::Rc,
};

use dacapo_preload::{
    abi::{S_IFDIR, S_IFMT},
    files::owners::{ANYBODY, real_mode},
};
use serde::{Deserialize, Serialize};

use super::{names, names_in, owners::Owner, view::PUT_AT};
use crate::{bound::bound_entries, root::Root};

/// Where a file comes from. This decides which of its attributes the copy keeps.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Origin {
    /// The real machine, for an installed program. The listed names are left out. Files keep their times. Folders do not, since
    /// their times change with what is left out.
    Real(Vec<String>),
    /// The real machine, for a container. The copy has no owner and a fixed time, and is the same under the usual values of
    /// `umask`, 002 and 022. So it is the same in every checkout.
    Bind(Vec<String>),
    Image(Root),
    /// A saved disk.
    Saved,
}

/// A file, a folder or a link, as it is to appear on a disk.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Entry {
    #[serde(with = "names")]
    pub(super) name: PathBuf,
    /// Type and permissions of the disk's real file.
    pub(super) mode: u32,
    pub(super) size: u64,
    /// Its modification time for programs, as [seconds, nanoseconds]. Without one, it gets the time of its first access.
    pub(super) time: Option<[i64; 2]>,
    pub(super) owner: Option<Owner>,
    /// A number that all hard links of one file have in common. A folder has one if anything below it has.
    pub(super) shared: Option<u32>,
    /// The real path of its content. For a folder of a saved disk, this is a file that lists its entries.
    #[serde(with = "names")]
    pub(super) real: PathBuf,
    pub(super) origin: Rc<Origin>,
}

impl Entry {
    /// Describes what a real path leads to. A socket or a pipe is not copied.
    pub(super) fn of(real: &Path, origin: Origin) -> io::Result<Option<Self>> {
        Self::describe(real.canonicalize()?, &Rc::new(origin))
    }

    /// Reads the entries of a folder of a saved disk.
    pub(super) fn read(list: &Path) -> io::Result<Vec<Self>> {
        let mut all: Vec<Self> = serde_json::from_slice(&fs::read(list)?)?;
        for entry in &mut all {
            entry.real = list.parent().unwrap_or(list).join(&entry.real);
        }
        Ok(all)
    }

    pub(super) const fn is_folder(&self) -> bool {
        self.mode & S_IFMT == S_IFDIR
    }

    /// Returns the entries of a folder, sorted by name.
    pub(super) fn children(&self) -> io::Result<Vec<Self>> {
        let left_out = match &*self.origin {
            Origin::Saved => return Self::read(&self.real),
            Origin::Real(left_out) | Origin::Bind(left_out) => left_out.as_slice(),
            Origin::Image(_) => &[],
        };
        // Only the services of compose files leave anything out.
        let mut paths = match left_out {
            [] => names_in(&self.real)?.into_iter().map(|name| self.real.join(name)).collect(),
            _ => bound_entries(&self.real)?,
        };
        paths.retain(|path| left_out.iter().all(|name| !path.ends_with(name)));
        paths.into_iter().filter_map(|path| Self::describe(path, &self.origin).transpose()).collect()
    }

    fn describe(real: PathBuf, origin: &Rc<Origin>) -> io::Result<Option<Self>> {
        let is_copied = |found: &Metadata| found.is_dir() || found.is_file() || found.is_symlink();
        let found = match real.symlink_metadata() {
            Ok(found) if is_copied(&found) => found,
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => return Ok(None),
        };
        let owned = match &**origin {
            Origin::Real(_) | Origin::Saved => None,
            Origin::Bind(_) => {
                // Drops the set-ID bits, and the group's write permission unless everybody may write.
                let mode = found.mode() & if found.mode() & 0o002 == 0 { !0o6_020 } else { !0o6_000 };
                // A folder that not even its owner may read counts as empty. It gets permissions, since programs are to fill it.
                let is_closed = found.is_dir() && mode & 0o500 != 0o500;
                Some((Owner::of(ANYBODY, if is_closed { mode | 0o700 } else { mode }), PUT_AT))
            }
            Origin::Image(image) => {
                Some(image.owner_and_time(&found).map(|(owner, seconds)| (Owner { origin: 0, ..owner }, seconds))?)
            }
        };
        let (mode, time) = match owned {
            Some((owner, seconds)) => (owner.mode & S_IFMT | real_mode(owner.mode), Some([seconds, 0])),
            // The real user who runs the simulation must be able to fill a folder, and to remove it.
            None if found.is_dir() => (found.mode() | 0o700, None),
            None => (found.mode(), Some([found.mtime(), found.mtime_nsec()])),
        };
        let (name, owner) = (real.file_name().unwrap_or_default().into(), owned.map(|(owner, _)| owner));
        Ok(Some(Self { name, mode, size: found.len(), time, owner, shared: None, real, origin: Rc::clone(origin) }))
    }
}
