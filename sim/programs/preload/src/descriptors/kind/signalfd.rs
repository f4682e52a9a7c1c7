//! `signalfd`. Simulated signals never reach the kernel, so the real descriptor is an `eventfd`, which is kept readable while
//! one of its signals is pending.

use super::{Kind, open_eventfd, set_readable, wrong_kind};
use crate::{
    abi::{self, errno, nr},
    descriptors::{description, kind_of, table},
    life::own,
    raw::{self, Arguments, failed},
    signals::{UNBLOCKABLE, interrupted, take_one},
    threads::{self, Wait, Woken},
    waiting,
};

fn mask_of(fd: i32) -> Option<u64> {
    if let Some(Kind::Signalfd { mask }) = kind_of(fd) { Some(mask) } else { None }
}

/// `signalfd4`
///
/// # Safety
/// `signals` points to a signal set.
pub(super) unsafe fn open([fd, signals, _, flags, ..]: Arguments) -> isize {
    // SAFETY: the caller guarantees eight bytes.
    let kind = Kind::Signalfd { mask: unsafe { (signals as *const u64).read_unaligned() } & !UNBLOCKABLE };
    let result = match (fd as i32, description(fd as i32)) {
        (-1, _) => open_eventfd(kind, flags as i32),
        (fd, Some(description)) if mask_of(fd).is_some() => {
            description.kind.set(kind);
            fd as isize
        }
        (fd, _) => wrong_kind(fd),
    };
    refresh_all();
    result
}

/// Brings each `signalfd` of this process up to date with its pending signals.
pub(crate) fn refresh_all() {
    for (fd, _) in table::eventfds() {
        mask_of(fd).inspect(|mask| refresh(fd, *mask));
    }
}

fn refresh(fd: i32, mask: u64) {
    let pending = threads::all().fold(own().pending.get(), |all, thread| all | thread.pending.get());
    set_readable(fd, pending & mask != 0);
}

/// `read`
///
/// # Safety
/// `out` points to `length` writable bytes.
pub(super) unsafe fn read(me: usize, [fd, out, length, ..]: Arguments) -> isize {
    type SignalInfo = [i32; 32];
    let (signals, capacity) = (mask_of(fd as i32).unwrap_or(0), length / size_of::<SignalInfo>());
    loop {
        let mut count = 0;
        while count < capacity
            && let Some((signal, origin)) = take_one(signals)
        {
            let mut info: SignalInfo = [0; 32];
            // `signalfd_siginfo` begins with the signal, an `errno`, the code, the process and the user. Word 10 is `ssi_status`.
            info[..5].copy_from_slice(&[signal, 0, origin.code, origin.process, origin.user as i32]);
            info[10] = origin.value as i32;
            // SAFETY: the caller guarantees room for more than `count` entries.
            unsafe { (out as *mut SignalInfo).add(count).write_unaligned(info) };
            count += 1;
        }
        match count {
            0 if capacity == 0 => return failed(errno::EINVAL),
            0 if !waiting::blocks(fd as i32) => return raw::WOULD_WAIT,
            0 => {}
            _ => return (count * size_of::<SignalInfo>()) as isize,
        }
        if let Woken::Interrupted { restarts } = threads::wait(me, Wait::Anything, None) {
            return interrupted(restarts);
        }
    }
}

/// Gives an inherited descriptor an `eventfd` of its own, since each process reads its own signals from it.
pub(super) fn unshare(fd: i32, mask: u64) {
    let new = raw::eventfd(raw::flags(fd) as i32 & abi::NONBLOCK);
    let flags = if raw::is_cloexec(fd) { abi::CLOEXEC } else { 0 };
    // SAFETY: `dup3` takes numbers, and replaces an `eventfd` of this module by another.
    unsafe { raw::call(nr::DUP3, [new as usize, fd as usize, flags as usize, 0, 0, 0]) };
    raw::close(new as i32);
    refresh(fd, mask);
}
