//! The real folder in which a run keeps its disks. Memory is fastest, but a container's `/dev/shm` is small and `noexec`.

use std::{
    cmp::Reverse,
    fs::{self, DirBuilder, File},
    io,
    os::unix::fs::{DirBuilderExt as _, MetadataExt as _},
    path::{Path, PathBuf},
};

use rustix::fs::{StatVfsMountFlags, statvfs};

use super::{real, tree::ROOT};

/// The prefix of the names of these folders.
const PREFIX: &str = "dacapo-disks-";

/// More free bytes than this make no difference: a file of the largest size fits, with its journal.
const AMPLE_BYTES: u64 = 2 << 30;

/// The longest path of a parent. The preload library has 512 bytes for a disk's path, which includes the disk's own name.
const PARENT_BYTES_MAX: usize = 256;

/// A folder that belongs to one run. It is removed when this value is dropped.
#[derive(Debug)]
pub(crate) struct RunFolder {
    pub(crate) path: PathBuf,
    /// The lock on the folder, which shows that the run is alive.
    _lock: File,
}

impl RunFolder {
    pub(crate) fn new() -> io::Result<Self> {
        Self::in_best_of(&["/dev/shm".into(), std::env::temp_dir(), "/var/tmp".into()])
    }

    pub(crate) fn parent(&self) -> &Path {
        self.path.parent().unwrap_or(&self.path)
    }

    fn in_best_of(parents: &[PathBuf]) -> io::Result<Self> {
        let (mut parents, mut errors) = (parents.to_vec(), Vec::new());
        // The leftovers of killed runs may be why the first candidate has little space.
        parents.iter().take(1).for_each(|first| remove_abandoned(first));
        let first = parents.first().cloned();
        parents.sort_by_cached_key(|parent| Reverse(fitness(parent)));
        for parent in &parents {
            if Some(parent) != first.as_ref() {
                remove_abandoned(parent);
            }
            match Self::create_in(parent) {
                Ok(folder) => return Ok(folder),
                Err(error) => errors.push(format!("{}: {error}", parent.display())),
            }
        }
        let errors = errors.join("; ");
        Err(io::Error::other(format!(
            "there is no directory for the simulated disks ({errors}); set TMPDIR to one that you can write"
        )))
    }

    fn create_in(parent: &Path) -> io::Result<Self> {
        // The path must be canonical, since the preload library compares it with paths that the kernel returns.
        let parent = parent.canonicalize()?;
        if parent.as_os_str().len() > PARENT_BYTES_MAX {
            return Err(io::Error::other("the path is too long"));
        }
        let path = new_folder(&parent)?;
        let lock = File::open(&path)?;
        lock.lock()?;
        let folder = Self { path, _lock: lock };
        real::mark(&folder.path, ROOT)?;
        if real::number(&folder.path.metadata()?) != Some(ROOT) {
            return Err(io::Error::other("its file system does not keep nanoseconds, or times after 2038"));
        }
        Ok(folder)
    }
}

impl Drop for RunFolder {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.path);
    }
}

/// Rates a folder: whether programs can be executed in it, and its free bytes up to `AMPLE_BYTES`.
fn fitness(folder: &Path) -> Option<(bool, u64)> {
    let found = statvfs(folder).ok()?;
    // A tmpfs without a limit has no blocks.
    let free = if found.f_blocks == 0 { u64::MAX } else { found.f_bavail.saturating_mul(found.f_frsize) };
    Some((!found.f_flag.contains(StatVfsMountFlags::NOEXEC), free.min(AMPLE_BYTES)))
}

/// Removes the folders that killed runs have left. An empty folder stays, since its run may be about to lock it.
fn remove_abandoned(parent: &Path) {
    let entries = fs::read_dir(parent).into_iter().flatten().flatten();
    for entry in entries.filter(|entry| entry.file_name().as_encoded_bytes().starts_with(PREFIX.as_bytes())) {
        let is_ours = entry.metadata().is_ok_and(|it| it.is_dir() && it.uid() == rustix::process::geteuid().as_raw());
        let is_used = is_ours && fs::read_dir(entry.path()).is_ok_and(|mut inside| inside.next().is_some());
        let Some(folder) = is_used.then(|| File::open(entry.path()).ok()).flatten() else { continue };
        // Its run may have removed it meanwhile, and another may have taken the name.
        if folder.try_lock().is_ok() && folder.metadata().is_ok_and(|it| it.nlink() > 0) {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

/// Creates a folder that no other run has. A killed run, or one in another namespace, may have had this process id.
fn new_folder(parent: &Path) -> io::Result<PathBuf> {
    let mut attempt = 0_u32;
    loop {
        let folder = parent.join(format!("{PREFIX}{}-{attempt}", std::process::id()));
        match DirBuilder::new().mode(0o700).create(&folder) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => attempt += 1,
            result => return result.map(|()| folder),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_of_processes_with_one_number_have_folders_of_their_own() {
        let (one, other) = (RunFolder::new().unwrap(), RunFolder::new().unwrap());
        assert_ne!(one.path, other.path);
        drop(one);
        assert!(other.path.is_dir());
    }

    #[test]
    fn what_a_killed_run_has_left_is_removed_and_a_living_run_keeps_its_disks() {
        let living = RunFolder::new().unwrap();
        let parent = living.path.join("parent");
        fs::create_dir_all(parent.join(format!("{PREFIX}1-0/db"))).unwrap();
        drop(RunFolder::in_best_of(&[living.path.join("missing"), parent.clone()]).unwrap());
        drop(RunFolder::new().unwrap());
        assert_eq!(fs::read_dir(parent).unwrap().count(), 0);
    }

    #[test]
    fn without_a_folder_the_error_names_those_that_were_tried() {
        let error = RunFolder::in_best_of(&["/dev/null/disks".into()]).unwrap_err().to_string();
        assert!(error.contains("/dev/null/disks: ") && error.contains("TMPDIR"), "{error}");
    }
}
