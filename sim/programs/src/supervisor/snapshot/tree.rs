//! Saves the folder of a run's disks, and rolls it back.
//!
//! A file whose inode and `st_ctime` are unchanged is left alone. Writes through a mapping change neither. So a file that was
//! mapped when the run was frozen is always rewritten, and the library changes `st_ctime` of those that are mapped later.
//! A deleted file is recreated. Programs cannot tell, since they do not see real inodes.

use std::{
    collections::BTreeMap,
    ffi::OsString,
    fs::{self, Metadata, Permissions},
    io,
    os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink},
    path::{Path, PathBuf},
};

use rustix::{
    event::poll,
    fs::{CWD, FileType, Mode, OFlags, mknodat},
    time::{ClockId, Timespec, clock_gettime},
};

use super::{
    ensure,
    store::{Content, Store, open_own, restore_status},
    unsupported,
};

/// The memory that one file costs, in the kernel and here.
const NODE_BYTES: u64 = 1_500;

/// The clock of file systems ticks at least every 10 ms, unless somebody sets it back.
const TICK_MS_MAX: u32 = 1_000;

/// The saved state of the folder.
pub(super) struct Tree {
    pub(super) root: PathBuf,
    /// The inode that each path had. A folder comes before what is in it.
    names: BTreeMap<OsString, u64>,
    nodes: BTreeMap<u64, Node>,
    rolled_back_at: Timespec,
}

struct Node {
    status: Metadata,
    /// The inode and `st_ctime` that the file had when it was last known to match the saved state.
    stamp: Stamp,
    body: Body,
    is_always_written: bool,
    /// Frozen processes have private pages of it, which a change of the file can destroy.
    must_not_change: bool,
}

enum Body {
    File(Content),
    Link(PathBuf),
    None,
}

/// An inode, and the seconds and nanoseconds of `st_ctime`.
type Stamp = (u64, i64, i64);

/// The saved files that a rollback has found: the paths and the stamp of each, by its saved inode.
type Found = BTreeMap<u64, (Vec<OsString>, Stamp)>;

impl Tree {
    pub(super) fn save(root: &Path, store: &mut Store) -> io::Result<Self> {
        let (names, nodes, rolled_back_at) = Default::default();
        let mut tree = Self { root: root.to_owned(), names, nodes, rolled_back_at };
        tree.save_inside(root, store)?;
        Ok(tree)
    }

    /// Returns a path of the file that had this inode.
    pub(super) fn path_of(&self, inode: u64) -> Option<&Path> {
        self.names.iter().find(|(_, its)| **its == inode).map(|(path, _)| Path::new(path))
    }

    /// Records that a process has mapped this file. Returns its inode, or `None` if there is no such file.
    pub(super) fn record_mapping(&mut self, path: &Path, is_shared: bool, may_write: bool) -> Option<u64> {
        let inode = *self.names.get(path.as_os_str())?;
        let node = self.nodes.get_mut(&inode)?;
        node.is_always_written |= is_shared && may_write;
        node.must_not_change |= !is_shared;
        Some(inode)
    }

    pub(super) fn roll_back(&mut self, store: &Store) -> io::Result<()> {
        let mut found = Found::new();
        self.prune(&self.root, &mut found)?;
        self.create_missing(&mut found)?;
        // `nodes` and `found` have the same keys now.
        for (node, (paths, stamp)) in self.nodes.values_mut().zip(found.values()) {
            if *stamp == node.stamp && !node.is_always_written {
                continue;
            }
            ensure(!node.must_not_change, "a file that is changed while a program has it loaded")?;
            let path = Path::new(&paths[0]);
            if let Body::File(content) = &node.body {
                store.restore(content, &open_own(path, OFlags::WRONLY)?)?;
            }
            restore_status(path, &node.status)?;
            node.stamp = stamp_of(&path.symlink_metadata()?);
        }
        self.rolled_back_at = clock_gettime(ClockId::Realtime);
        Ok(())
    }

    /// Restores the saved status of a file that was recreated after the rollback, and of its folder.
    pub(super) fn restore_status(&self, path: &Path) -> io::Result<()> {
        for path in path.ancestors().take(2) {
            if let Some(inode) = self.names.get(path.as_os_str()) {
                restore_status(path, &self.nodes[inode].status)?;
            }
        }
        Ok(())
    }

    /// Waits until any later change of a file gets a different `st_ctime` than the changes of the rollback.
    pub(super) fn await_next_tick(&self) -> io::Result<()> {
        for _ in 0..TICK_MS_MAX {
            if clock_gettime(ClockId::RealtimeCoarse) > self.rolled_back_at {
                return Ok(());
            }
            poll(&mut [], Some(&Timespec { tv_sec: 0, tv_nsec: 1_000_000 }))?;
        }
        Err(unsupported("the clock of this machine was set back"))
    }

    #[cfg(test)]
    pub(super) fn forget_contents(&mut self) {
        for node in self.nodes.values_mut().filter(|node| node.status.is_file() && !node.is_always_written) {
            node.body = Body::None;
        }
    }

    fn save_inside(&mut self, folder: &Path, store: &mut Store) -> io::Result<()> {
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let (path, status) = (entry.path(), entry.metadata()?);
            self.names.insert(path.clone().into(), status.ino());
            if self.nodes.contains_key(&status.ino()) {
                continue;
            }
            store.charge(NODE_BYTES)?;
            let body = match FileType::from_raw_mode(status.mode()) {
                FileType::RegularFile => Body::File(store.save(&open_own(&path, OFlags::NOATIME)?)?),
                FileType::Symlink => Body::Link(fs::read_link(&path)?),
                FileType::Directory => self.save_inside(&path, store).map(|()| Body::None)?,
                FileType::Fifo | FileType::Socket => Body::None,
                _ => return Err(unsupported("a device on a disk")),
            };
            // The rollback itself changes folders, and each new incarnation maps the state file that lies beside its disk.
            let is_always_written = status.is_dir() || folder == self.root;
            let node = Node { stamp: stamp_of(&status), status, body, is_always_written, must_not_change: false };
            self.nodes.insert(node.status.ino(), node);
        }
        Ok(())
    }

    /// Removes each name that is new, or refers to a different file than it did.
    fn prune(&self, folder: &Path, found: &mut Found) -> io::Result<()> {
        for entry in fs::read_dir(folder)?.collect::<io::Result<Vec<_>>>()? {
            let (path, status) = (entry.path(), entry.metadata()?);
            if status.is_dir() {
                if status.mode() & 0o700 != 0o700 {
                    fs::set_permissions(&path, Permissions::from_mode(0o700))?;
                }
                self.prune(&path, found)?;
            }
            match self.names.get(path.as_os_str()).filter(|inode| self.nodes[*inode].can_stay(&status)) {
                Some(inode) => found.entry(*inode).or_insert((Vec::new(), stamp_of(&status))).0.push(path.into()),
                None if status.is_dir() => fs::remove_dir(path)?,
                None => fs::remove_file(path)?,
            }
        }
        Ok(())
    }

    fn create_missing(&self, found: &mut Found) -> io::Result<()> {
        for (path, inode) in &self.names {
            let (paths, _) = found.entry(*inode).or_default();
            if paths.contains(path) {
                continue;
            }
            let node = &self.nodes[inode];
            match (paths.first(), &node.body) {
                (Some(first), _) => fs::hard_link(first, path)?,
                (None, Body::Link(target)) => symlink(target, path)?,
                (None, _) if node.status.is_dir() => fs::create_dir(path)?,
                (None, _) => mknodat(CWD, path, FileType::from_raw_mode(node.status.mode()), Mode::RWXU, 0)?,
            }
            paths.push(path.clone());
        }
        Ok(())
    }
}

impl Node {
    /// Whether the file that is now at one of the node's paths can be restored in place.
    fn can_stay(&self, now: &Metadata) -> bool {
        let is_same = if now.is_file() { now.ino() == self.stamp.0 } else { stamp_of(now) == self.stamp };
        now.file_type() == self.status.file_type() && (now.is_dir() || is_same)
    }
}

fn stamp_of(status: &Metadata) -> Stamp {
    (status.ino(), status.ctime(), status.ctime_nsec())
}
