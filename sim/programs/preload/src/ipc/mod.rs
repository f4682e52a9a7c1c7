//! System V shared memory and semaphores. The kernel's would be shared by all hosts and all runs, and outlive them. These
//! end with the host's incarnation, as in a container.

pub(crate) mod memory;
pub(crate) mod semaphores;

use crate::{abi::errno, life::own, turn_cell::TurnCell};

/// The most objects of each kind at once.
const OBJECTS_MAX: usize = 128;

const IPC_RMID: u32 = 0;
const IPC_SET: u32 = 1;
const IPC_STAT: u32 = 2;

/// What a segment and a semaphore set have in common. The id is the index of its slot, plus one.
#[repr(C)]
struct Object {
    /// 0 if no key leads to it.
    key: TurnCell<u32>,
    mode: TurnCell<u32>,
    /// The number of bytes or semaphores; 0 if this slot is free.
    size: TurnCell<usize>,
}

impl Object {
    /// Returns its `ipc_perm`, padded with zeros.
    fn status<const WORDS: usize>(&self) -> [u32; WORDS] {
        let (mut status, users) = ([0; WORDS], own().users.get());
        status[..6].copy_from_slice(&[
            self.key.get(),
            users.user(),
            users.group(),
            users.user(),
            users.group(),
            self.mode.get(),
        ]);
        status
    }
}

/// Returns the index of the object with this key, and whether it was just created.
fn find_or_create(objects: &[Object], key: u32, size: usize, flags: usize) -> Result<(usize, bool), i32> {
    let (creates, is_exclusive) = (flags & 0o1_000 != 0, flags & 0o2_000 != 0); // `IPC_CREAT`, `IPC_EXCL`
    match objects.iter().position(|object| key != 0 && object.key.get() == key) {
        Some(_) if creates && is_exclusive => return Err(errno::EEXIST),
        Some(index) if size > objects[index].size.get() => return Err(errno::EINVAL),
        Some(index) => return Ok((index, false)),
        None if key != 0 && !creates => return Err(errno::ENOENT),
        None if size == 0 => return Err(errno::EINVAL),
        None => {}
    }
    let index = objects.iter().position(|object| object.size.get() == 0).ok_or(errno::ENOSPC)?;
    objects[index].key.set(key);
    objects[index].mode.set(flags as u32 & 0o777);
    objects[index].size.set(size);
    Ok((index, true))
}

fn index_of(objects: &[Object], id: usize) -> Result<usize, i32> {
    let index = (id as u32 as usize).wrapping_sub(1);
    objects.get(index).filter(|object| object.size.get() > 0).map(|_| index).ok_or(errno::EINVAL)
}
