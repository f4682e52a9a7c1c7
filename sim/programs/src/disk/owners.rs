//! The owners and permissions of a disk's files. The preload library stores them in a table, not in the real file system.

use std::{io, os::unix::fs::FileExt as _, path::Path};

use dacapo_disk::Inode;
use dacapo_preload::{
    abi::S_IFMT,
    files::{
        machine::OWNERS_AT,
        owners::{FILES_MAX, real_mode},
    },
};
use serde::{Deserialize, Serialize};

use super::{Disk, below, index, real};

/// An entry of that table.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Owner {
    pub(super) user: u32,
    pub(super) group: u32,
    /// Type and permissions.
    pub(super) mode: u32,
    /// The entry number of the image's file that this file stands for, or 0.
    pub(super) origin: u32,
}

impl Owner {
    /// Creates an owner whose user and group both have this id.
    pub(super) const fn of(id: u32, mode: u32) -> Self {
        Self { user: id, group: id, mode, origin: 0 }
    }
}

impl Disk {
    /// Creates a durable entry with an owner, and a time in seconds. An existing folder only gets these attributes.
    pub(super) fn make_owned(&mut self, path: &Path, (owner, seconds): (Owner, i64), bytes: &[u8]) -> io::Result<()> {
        self.create(path, owner.mode & S_IFMT | real_mode(owner.mode), bytes)?;
        let real = below(&self.root, path);
        let Some(file) = real::number(&real.symlink_metadata()?) else { return Ok(()) };
        real::set_times(&real, file, real::shifted([seconds, 0]))?;
        self.set_owner(file, owner)
    }

    pub(super) fn owner(&self, file: Inode) -> Option<Owner> {
        let [user, group, mode, origin] = index::read_entry(&self.state, place(file)?).ok()?;
        (mode != 0).then_some(Owner { user, group, mode, origin })
    }

    pub(super) fn set_owner(&self, file: Inode, Owner { user, group, mode, origin }: Owner) -> io::Result<()> {
        place(file).map_or(Ok(()), |at| self.state.write_all_at(&index::bytes(&[user, group, mode, origin]), at as u64))
    }
}

/// The offset of a file's owner in the state file, if the table has room for it.
fn place(file: Inode) -> Option<usize> {
    ((file.0 as usize) < FILES_MAX).then(|| OWNERS_AT + file.0 as usize * size_of::<Owner>())
}
