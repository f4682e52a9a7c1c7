//! What a bind takes from a real folder in which containers have left their data.
//!
//! After `docker compose up`, a folder such as `./pgdata` belongs to a user of the container. A run begins as in a fresh checkout:
//! a folder that cannot be read is empty, and a file that cannot be read is not there. Some databases leave their folder and a few
//! files readable, and would not start on those alone. So a folder is also empty if most of it cannot be read, unless it is root's.

use std::{
    collections::{BTreeSet, VecDeque},
    fs::{self, File},
    io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

/// The search for what to tell the user ends after so many entries. Data lies near the top.
const SEARCHED_MAX: usize = 5_000;

/// Returns what a bind has of a real folder, in the order of the names.
#[doc(hidden)]
pub fn bound_entries(folder: &Path) -> io::Result<Vec<PathBuf>> {
    Ok(Listing::of(folder)?.taken)
}

/// Returns what binds of these paths go without, but for what is in folders of the `uncopied` names.
pub(crate) fn left_out(paths: &[PathBuf], uncopied: &[String]) -> BTreeSet<PathBuf> {
    let mut open: VecDeque<PathBuf> = paths.iter().cloned().collect();
    let (mut found, mut searched) = (BTreeSet::new(), 0);
    while let Some(folder) = open.pop_front().filter(|_| searched < SEARCHED_MAX) {
        let Ok(Listing { mut taken, left_out }) = Listing::of(&folder) else { continue };
        searched += taken.len();
        found.extend(left_out);
        taken.retain(|path| !path.is_symlink() && uncopied.iter().all(|name| !path.ends_with(name)));
        open.extend(taken);
    }
    found
}

struct Listing {
    taken: Vec<PathBuf>,
    /// Files, or the folder itself.
    left_out: Vec<PathBuf>,
}

impl Listing {
    fn of(folder: &Path) -> io::Result<Self> {
        if is_denied(folder) && !folder.is_file() {
            return Ok(Self::empty(folder));
        }
        let entries = fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect::<io::Result<BTreeSet<_>>>()?;
        let denied: BTreeSet<PathBuf> = entries.iter().filter(|path| is_denied(path)).cloned().collect();
        if 2 * denied.len() > entries.len() && is_of_their_owner(folder, &denied) {
            return Ok(Self::empty(folder));
        }
        let (left_out, taken) = entries.into_iter().partition(|path| denied.contains(path) && !path.is_dir());
        Ok(Self { taken, left_out })
    }

    fn empty(folder: &Path) -> Self {
        Self { taken: Vec::new(), left_out: vec![folder.to_owned()] }
    }
}

/// Whether a folder belongs to the same user as these entries, and that is not root.
fn is_of_their_owner(folder: &Path, entries: &BTreeSet<PathBuf>) -> bool {
    let owner = |path: &Path| path.metadata().map_or(0, |found| found.uid());
    owner(folder) != 0 && entries.iter().any(|path| owner(path) == owner(folder))
}

fn is_denied(path: &Path) -> bool {
    let tried = path.symlink_metadata().and_then(|found| {
        if found.is_dir() && found.mode() & 0o555 != 0o555 {
            // With the dot, this needs the permission to enter it, too.
            fs::read_dir(path.join("."))?;
        } else if found.is_file() && found.mode() & 0o444 != 0o444 {
            File::open(path)?;
        }
        Ok(())
    });
    tried.is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied)
}
