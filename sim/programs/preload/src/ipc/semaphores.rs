//! Sets of semaphores.

use super::{OBJECTS_MAX, Object, REMOVE, SET, STATUS, find_or_make, place_of};
use crate::{
    abi::{Timespec, errno},
    life::life,
    raw::Arguments,
    threads::{self, Wait, Woken},
    time,
    turn_cell::TurnCell,
};

/// In one set.
const SEMAPHORES_MAX: usize = 256;
const VALUE_MAX: i32 = 32_767;

#[repr(C)]
pub(crate) struct Semaphores {
    objects: [Object; OBJECTS_MAX],
    values: [TurnCell<[u16; SEMAPHORES_MAX]>; OBJECTS_MAX],
    /// When each was last operated on; programs tell by that whether it is ready.
    used_s: [TurnCell<u32>; OBJECTS_MAX],
}

/// `struct sembuf`
#[repr(C)]
#[derive(Clone, Copy)]
struct Operation {
    semaphore: u16,
    change: i16,
    flags: i16,
}

/// What is added to each at this process's end.
static UNDO: [[TurnCell<i16>; SEMAPHORES_MAX]; OBJECTS_MAX] =
    [const { [const { TurnCell::new(0) }; SEMAPHORES_MAX] }; OBJECTS_MAX];
static HAS_UNDO: TurnCell<bool> = TurnCell::new(false);

/// `semget`
pub(crate) fn get([key, count, flags, ..]: Arguments) -> Result<isize, i32> {
    let (all, count) = (&life().semaphores, count as u32 as usize);
    if count > SEMAPHORES_MAX {
        return Err(errno::EINVAL);
    }
    let (place, is_new) = find_or_make(&all.objects, key as u32, count, flags)?;
    if is_new {
        all.values[place].set([0; SEMAPHORES_MAX]);
        all.used_s[place].set(0);
    }
    Ok(place as isize + 1)
}

/// `semtimedop`
///
/// # Safety
/// `first` points to `count` aligned `struct sembuf`s, and `patience` is null or points to an aligned `Timespec`.
pub(crate) unsafe fn operate(me: usize, [id, first, count, patience, ..]: Arguments) -> Result<isize, i32> {
    const DOES_NOT_WAIT: i16 = 0o4_000;
    const IS_UNDONE: i16 = 0x1000;
    let all = &life().semaphores;
    let place =
        place_of(&all.objects, id).and_then(|place| if count as u32 == 0 { Err(errno::EINVAL) } else { Ok(place) })?;
    // SAFETY: the caller guarantees both until this returns.
    let (operations, due_ns) = unsafe {
        let due_ns = (patience as *const Timespec).as_ref().map(|time| time::after(time.ns()));
        (core::slice::from_raw_parts(first as *const Operation, count as u32 as usize), due_ns)
    };
    while let Some(blocked) = try_all(place, operations)? {
        if blocked.flags & DOES_NOT_WAIT != 0 || due_ns.is_some_and(|due| due <= threads::now_ns()) {
            return Err(errno::EAGAIN);
        }
        if let Woken::Interrupted { .. } = threads::wait(me, Wait::Anything, due_ns) {
            return Err(errno::EINTR);
        }
        place_of(&all.objects, id).map_err(|_| errno::EIDRM)?;
    }
    for operation in operations.iter().filter(|operation| operation.flags & IS_UNDONE != 0) {
        UNDO[place][usize::from(operation.semaphore)].change(|sum| sum.saturating_sub(operation.change));
        HAS_UNDO.set(true);
    }
    all.used_s[place].set(crate::files::machine::wall(threads::now_ns()).seconds as u32);
    threads::touch_all();
    Ok(0)
}

/// Does all of them, or none: then the first that has to wait.
fn try_all(place: usize, operations: &[Operation]) -> Result<Option<Operation>, i32> {
    let all = &life().semaphores;
    let mut values = all.values[place].get();
    for operation in operations {
        let value =
            values[..all.objects[place].size.get()].get_mut(usize::from(operation.semaphore)).ok_or(errno::EFBIG)?;
        match i32::from(*value) + i32::from(operation.change) {
            new if new < 0 || operation.change == 0 && new != 0 => return Ok(Some(*operation)),
            new @ ..=VALUE_MAX => *value = new as u16,
            _ => return Err(errno::ERANGE),
        }
    }
    all.values[place].set(values);
    Ok(None)
}

/// `semctl`
///
/// # Safety
/// `argument` points to a writable `struct semid_ds` for `IPC_STAT`, and to one `u16` for each semaphore for `GETALL` and
/// `SETALL`.
pub(crate) unsafe fn control([id, semaphore, command, argument, ..]: Arguments) -> Result<isize, i32> {
    const GET_ONE: u32 = 12;
    const GET_ALL: u32 = 13;
    const SET_ONE: u32 = 16;
    const SET_ALL: u32 = 17;
    /// Of a `struct semid_ds`, whose count of semaphores is the sixth from the end.
    const WORDS: usize = if cfg!(target_arch = "x86_64") { 26 } else { 22 };
    let all = &life().semaphores;
    let place = place_of(&all.objects, id)?;
    let (object, mut values) = (&all.objects[place], all.values[place].get());
    let (count, semaphore) = (object.size.get(), semaphore as u32 as usize);
    match command as u32 & 0xff {
        REMOVE => {
            object.key.set(0);
            object.size.set(0);
        }
        STATUS => {
            let mut status = object.status::<WORDS>();
            (status[12], status[WORDS - 6]) = (all.used_s[place].get(), count as u32);
            // SAFETY: the caller guarantees the structure.
            unsafe { (argument as *mut [u32; WORDS]).write_unaligned(status) };
        }
        GET_ONE => return values[..count].get(semaphore).map(|value| *value as isize).ok_or(errno::EINVAL),
        SET_ONE if !(0..=VALUE_MAX).contains(&(argument as i32)) => return Err(errno::ERANGE),
        SET_ONE => *values[..count].get_mut(semaphore).ok_or(errno::EINVAL)? = argument as u16,
        // SAFETY: the caller guarantees `count` values.
        GET_ALL => unsafe { (argument as *mut u16).copy_from(values.as_ptr(), count) },
        // SAFETY: the caller guarantees `count` values, and the local array has room for any set.
        SET_ALL => unsafe { values.as_mut_ptr().copy_from(argument as *const u16, count) },
        // Who has used one last, and how many wait for it, is not kept.
        SET | 11 | 14 | 15 => {}
        _ => return Err(errno::EINVAL),
    }
    all.values[place].set(values);
    threads::touch_all();
    Ok(0)
}

/// The process ends.
pub(crate) fn undo() {
    for (values, sums) in life().semaphores.values.iter().zip(&UNDO).filter(|_| HAS_UNDO.get()) {
        values.change(|values| core::array::from_fn(|n| values[n].saturating_add_signed(sums[n].get())));
    }
}

/// This is the child of a `fork`, which has nothing to undo.
pub(crate) fn are_forked() {
    if HAS_UNDO.replace(false) {
        UNDO.as_flattened().iter().for_each(|sum| sum.set(0));
    }
}
