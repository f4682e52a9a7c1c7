//! Shared memory and semaphores of System V. The kernel's would be shared by all hosts and all runs, and outlive them. These
//! end with the life, as in a container.

pub(crate) mod memory;
pub(crate) mod semaphores;

use crate::{abi::errno, life::own, turn_cell::TurnCell};

/// Of each kind at once.
const OBJECTS_MAX: usize = 128;

const REMOVE: u32 = 0;
const SET: u32 = 1;
const STATUS: u32 = 2;

/// What both kinds have. Its id is its place, plus one.
#[repr(C)]
struct Object {
    /// 0: no key leads to it.
    key: TurnCell<u32>,
    mode: TurnCell<u32>,
    /// Bytes or semaphores; 0: this place is free.
    size: TurnCell<usize>,
}

impl Object {
    /// Its `ipc_perm`, and zeros for what follows.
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

/// The place of the object with this key, and whether it was made just now.
fn find_or_make(objects: &[Object], key: u32, size: usize, flags: usize) -> Result<(usize, bool), i32> {
    let (creates, is_exclusive) = (flags & 0o1_000 != 0, flags & 0o2_000 != 0);
    match objects.iter().position(|object| key != 0 && object.key.get() == key) {
        Some(_) if creates && is_exclusive => return Err(errno::EEXIST),
        Some(place) if size > objects[place].size.get() => return Err(errno::EINVAL),
        Some(place) => return Ok((place, false)),
        None if key != 0 && !creates => return Err(errno::ENOENT),
        None if size == 0 => return Err(errno::EINVAL),
        None => {}
    }
    let place = objects.iter().position(|object| object.size.get() == 0).ok_or(errno::ENOSPC)?;
    objects[place].key.set(key);
    objects[place].mode.set(flags as u32 & 0o777);
    objects[place].size.set(size);
    Ok((place, true))
}

fn place_of(objects: &[Object], id: usize) -> Result<usize, i32> {
    let place = (id as u32 as usize).wrapping_sub(1);
    objects.get(place).filter(|object| object.size.get() > 0).map(|_| place).ok_or(errno::EINVAL)
}
