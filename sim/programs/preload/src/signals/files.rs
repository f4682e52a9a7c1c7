//! `signalfd`. The kernel hears of no signal, so it is a counter of events, which is readable while one of its signals is
//! pending.

use super::{UNBLOCKABLE, interrupted, take_one};
use crate::{
    abi::{self, PollFd, errno, nr},
    held::Held,
    life::own,
    raw::{self, Arguments, failed},
    threads::{self, Wait, Woken},
    waiting,
};

/// File descriptors and their signals; those in use come first.
static FILES: [Held<(i32, u64)>; 32] = [const { Held::new((0, 0)) }; 32];
static COUNT: Held<usize> = Held::new(0);

fn all() -> &'static [Held<(i32, u64)>] {
    &FILES[..COUNT.get()]
}

/// The signals of a file descriptor, if it is such a file.
pub(crate) fn signals_of(fd: i32) -> Option<u64> {
    all().iter().map(Held::get).find(|(its, _)| *its == fd).map(|(_, signals)| signals)
}

fn add(fd: i32, signals: u64) {
    closes(fd);
    if let Some(free) = FILES.get(COUNT.get()) {
        free.set((fd, signals));
        COUNT.change(|count| count + 1);
    }
}

/// A file descriptor is about to be closed.
pub(crate) fn closes(fd: i32) {
    if let Some(file) = all().iter().find(|file| file.get().0 == fd) {
        file.set(FILES[COUNT.change(|count| count - 1) - 1].get());
    }
}

/// Another file descriptor for the same.
pub(crate) fn duplicated(from: i32, to: i32) {
    if let Some(signals) = signals_of(from) {
        add(to, signals);
    }
}

/// `signalfd4`
///
/// # Safety
/// `signals` points to a signal set.
pub(crate) unsafe fn open([fd, signals, _, flags, ..]: Arguments) -> isize {
    // SAFETY: the caller guarantees eight bytes.
    let signals = unsafe { (signals as *const u64).read_unaligned() } & !UNBLOCKABLE;
    let fd = match fd as i32 {
        -1 if COUNT.get() == FILES.len() => failed(errno::EMFILE),
        -1 => raw::counter(flags as i32),
        fd if signals_of(fd).is_some() => fd as isize,
        _ => failed(errno::EINVAL),
    };
    if fd >= 0 {
        add(fd as i32, signals);
        show();
    }
    fd
}

/// What is pending has changed.
pub(super) fn show() {
    for (fd, signals) in all().iter().map(Held::get) {
        let pending = threads::all().fold(own().pending.get(), |all, thread| all | thread.pending.get());
        let is_readable = raw::poll(&mut [PollFd { fd, events: abi::POLLIN, revents: 0 }]) > 0;
        match (pending & signals != 0, is_readable) {
            (true, false) => _ = raw::write(fd, &1_u64.to_ne_bytes()),
            (false, true) => _ = crate::files::system::read(fd, &mut [0; 8]),
            _ => {}
        }
    }
}

/// `read`
///
/// # Safety
/// `out` points to `length` writable bytes.
pub(crate) unsafe fn read(me: usize, [fd, out, length, ..]: Arguments) -> isize {
    type Told = [i32; 32];
    let (signals, room) = (signals_of(fd as i32).unwrap_or(0), length / size_of::<Told>());
    loop {
        let mut count = 0;
        while count < room
            && let Some((signal, origin)) = take_one(signals)
        {
            let mut told: Told = [0; 32];
            told[..5].copy_from_slice(&[signal, 0, origin.code, origin.process, origin.user as i32]);
            told[10] = origin.value as i32;
            // SAFETY: the caller guarantees room for more than `count` of them.
            unsafe { (out as *mut Told).add(count).write_unaligned(told) };
            count += 1;
        }
        match count {
            0 if room == 0 => return failed(errno::EINVAL),
            0 if !waiting::blocks(fd as i32) => return raw::WOULD_WAIT,
            0 => {}
            _ => return (count * size_of::<Told>()) as isize,
        }
        if let Woken::Interrupted { restarts } = threads::wait(me, Wait::Anything, None) {
            return interrupted(restarts);
        }
    }
}

/// This is the child of a `fork`: it has signals of its own, and so needs counters of its own.
pub(crate) fn are_forked() {
    for (fd, _) in all().iter().map(Held::get) {
        let new = raw::counter(raw::flags(fd) as i32 & abi::NONBLOCK);
        let flags = if raw::closes_at_exec(fd) { abi::CLOEXEC } else { 0 };
        // SAFETY: `dup3` takes numbers, and replaces a counter of this module by another.
        unsafe { raw::call(nr::DUP3, [new as usize, fd as usize, flags as usize, 0, 0, 0]) };
        raw::close(new as i32);
    }
}
