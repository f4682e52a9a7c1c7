//! System V semaphore sets.

use super::{IPC_RMID, IPC_SET, IPC_STAT, OBJECTS_MAX, Object, find_or_create, index_of};
use crate::{
    abi::{Timespec, errno},
    life::life,
    raw::Arguments,
    threads::{self, Wait, Woken},
    time,
    turn_cell::TurnCell,
};

/// The most semaphores in one set.
const SEMAPHORES_MAX: usize = 256;
const VALUE_MAX: i32 = 32_767;

#[repr(C)]
pub(crate) struct Semaphores {
    objects: [Object; OBJECTS_MAX],
    values: [TurnCell<[u16; SEMAPHORES_MAX]>; OBJECTS_MAX],
    /// `sem_otime`: when each set was last operated on. Programs use it to tell whether a set is initialised.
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

/// For `SEM_UNDO`: what is added to each semaphore when this process ends.
static UNDO: [[TurnCell<i16>; SEMAPHORES_MAX]; OBJECTS_MAX] =
    [const { [const { TurnCell::new(0) }; SEMAPHORES_MAX] }; OBJECTS_MAX];
static HAS_UNDO: TurnCell<bool> = TurnCell::new(false);

/// `semget`
pub(crate) fn get([key, count, flags, ..]: Arguments) -> Result<isize, i32> {
    let (all, count) = (&life().semaphores, count as u32 as usize);
    if count > SEMAPHORES_MAX {
        return Err(errno::EINVAL);
    }
    let (index, is_new) = find_or_create(&all.objects, key as u32, count, flags)?;
    if is_new {
        all.values[index].set([0; SEMAPHORES_MAX]);
        all.used_s[index].set(0);
    }
    Ok(index as isize + 1)
}

/// `semtimedop`
///
/// # Safety
/// `first` points to `count` aligned `struct sembuf`s, and `timeout` is null or points to an aligned `Timespec`.
pub(crate) unsafe fn operate(me: usize, [id, first, count, timeout, ..]: Arguments) -> Result<isize, i32> {
    const IPC_NOWAIT: i16 = 0o4_000;
    const SEM_UNDO: i16 = 0x1000;
    let all = &life().semaphores;
    let index =
        index_of(&all.objects, id).and_then(|index| if count as u32 == 0 { Err(errno::EINVAL) } else { Ok(index) })?;
    // SAFETY: the caller guarantees both until this returns.
    let (operations, due_ns) = unsafe {
        let due_ns = (timeout as *const Timespec).as_ref().map(|time| time::after(time.ns()));
        (core::slice::from_raw_parts(first as *const Operation, count as u32 as usize), due_ns)
    };
    while let Some(blocked) = try_all(index, operations)? {
        if blocked.flags & IPC_NOWAIT != 0 || due_ns.is_some_and(|due| due <= threads::now_ns()) {
            return Err(errno::EAGAIN);
        }
        if let Woken::Interrupted { .. } = threads::wait(me, Wait::Anything, due_ns) {
            return Err(errno::EINTR);
        }
        index_of(&all.objects, id).map_err(|_| errno::EIDRM)?;
    }
    for operation in operations.iter().filter(|operation| operation.flags & SEM_UNDO != 0) {
        UNDO[index][usize::from(operation.semaphore)].change(|sum| sum.saturating_sub(operation.change));
        HAS_UNDO.set(true);
    }
    all.used_s[index].set(crate::files::machine::wall(threads::now_ns()).seconds as u32);
    threads::touch_all();
    Ok(0)
}

/// Applies all operations or none. In the latter case, returns the first one that has to wait.
fn try_all(index: usize, operations: &[Operation]) -> Result<Option<Operation>, i32> {
    let all = &life().semaphores;
    let mut values = all.values[index].get();
    for operation in operations {
        let value =
            values[..all.objects[index].size.get()].get_mut(usize::from(operation.semaphore)).ok_or(errno::EFBIG)?;
        match i32::from(*value) + i32::from(operation.change) {
            // A change of 0 waits for the value to become 0.
            new if new < 0 || (operation.change == 0 && new != 0) => return Ok(Some(*operation)),
            new @ ..=VALUE_MAX => *value = new as u16,
            _ => return Err(errno::ERANGE),
        }
    }
    all.values[index].set(values);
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
    /// The words of a `struct semid_ds`. Word 12 is `sem_otime`, and the count of semaphores is the sixth from the end.
    const WORDS: usize = if cfg!(target_arch = "x86_64") { 26 } else { 22 };
    let all = &life().semaphores;
    let index = index_of(&all.objects, id)?;
    let (object, mut values) = (&all.objects[index], all.values[index].get());
    let (count, semaphore) = (object.size.get(), semaphore as u32 as usize);
    match command as u32 & 0xff {
        IPC_RMID => {
            object.key.set(0);
            object.size.set(0);
        }
        IPC_STAT => {
            let mut status = object.status::<WORDS>();
            (status[12], status[WORDS - 6]) = (all.used_s[index].get(), count as u32);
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
        // `GETPID`, `GETNCNT` and `GETZCNT` return 0, since the last user and the waiters are not tracked.
        IPC_SET | 11 | 14 | 15 => {}
        _ => return Err(errno::EINVAL),
    }
    all.values[index].set(values);
    threads::touch_all();
    Ok(0)
}

/// Applies the `SEM_UNDO` adjustments when the process ends.
pub(crate) fn undo() {
    for (values, sums) in life().semaphores.values.iter().zip(&UNDO).filter(|_| HAS_UNDO.get()) {
        values.change(|values| core::array::from_fn(|n| values[n].saturating_add_signed(sums[n].get())));
    }
}

/// Called in the child of a `fork`, which has nothing to undo.
pub(crate) fn after_fork() {
    if HAS_UNDO.replace(false) {
        UNDO.as_flattened().iter().for_each(|sum| sum.set(0));
    }
}
