//! Decides which entries a bind mount copies from a real folder in which containers have left their data.
//!
//! After `docker compose up`, a folder such as `./pgdata` belongs to a user of the container. A run begins as in a fresh checkout:
//! a folder that cannot be read is empty, and a file that cannot be read is absent. Some databases leave their folder and a few
//! files readable, and would not start on those alone. So a folder is also empty if most of it is unreadable, unless root owns it.

use std::{
    collections::{BTreeSet, VecDeque},
    fs::{self, File},
    io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

/// The search for left-out entries to report ends after this many entries. Data folders lie near the top.
const SEARCHED_MAX: usize = 5_000;

/// Returns the entries of a real folder that a bind mount includes, sorted by name.
#[doc(hidden)]
pub fn bound_entries(folder: &Path) -> io::Result<Vec<PathBuf>> {
    Ok(Listing::read(folder)?.included)
}

/// Returns the entries that bind mounts of these paths leave out. Folders with one of the `uncopied` names are not searched.
pub(crate) fn left_out(paths: &[PathBuf], uncopied: &[String]) -> BTreeSet<PathBuf> {
    let mut queue: VecDeque<PathBuf> = paths.iter().cloned().collect();
    let (mut found, mut searched) = (BTreeSet::new(), 0);
    while let Some(folder) = queue.pop_front().filter(|_| searched < SEARCHED_MAX) {
        let Ok(Listing { mut included, left_out }) = Listing::read(&folder) else { continue };
        searched += included.len();
        found.extend(left_out);
        included.retain(|path| !path.is_symlink() && uncopied.iter().all(|name| !path.ends_with(name)));
        queue.extend(included);
    }
    found
}

struct Listing {
    included: Vec<PathBuf>,
    /// The unreadable files, or the folder itself if it counts as empty.
    left_out: Vec<PathBuf>,
}

impl Listing {
    fn read(folder: &Path) -> io::Result<Self> {
        if is_denied(folder) && !folder.is_file() {
            return Ok(Self::empty(folder));
        }
        let entries = fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect::<io::Result<BTreeSet<_>>>()?;
        let denied: BTreeSet<PathBuf> = entries.iter().filter(|path| is_denied(path)).cloned().collect();
        if 2 * denied.len() > entries.len() && shares_non_root_owner(folder, &denied) {
            return Ok(Self::empty(folder));
        }
        let (left_out, included) = entries.into_iter().partition(|path| denied.contains(path) && !path.is_dir());
        Ok(Self { included, left_out })
    }

    fn empty(folder: &Path) -> Self {
        Self { included: Vec::new(), left_out: vec![folder.to_owned()] }
    }
}

/// Whether a folder's owner is not root, and owns at least one of these entries.
fn shares_non_root_owner(folder: &Path, entries: &BTreeSet<PathBuf>) -> bool {
    let owner = |path: &Path| path.metadata().map_or(0, |found| found.uid());
    owner(folder) != 0 && entries.iter().any(|path| owner(path) == owner(folder))
}

/// Whether reading is forbidden. It is tried only if the mode does not let everybody read (and enter a folder).
fn is_denied(path: &Path) -> bool {
    let result = path.symlink_metadata().and_then(|found| {
        if found.is_dir() && found.mode() & 0o555 != 0o555 {
            // With the `.`, this also needs the permission to enter the folder.
            fs::read_dir(path.join("."))?;
        } else if found.is_file() && found.mode() & 0o444 != 0o444 {
            File::open(path)?;
        }
        Ok(())
    });
    result.is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied)
}
