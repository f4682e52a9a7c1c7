//! `pidfd`. It is readable once its process has ended. A host never reuses a process id, so the id is all its state.

use super::{Kind, open_eventfd, set_readable};
use crate::{
    abi::{self, errno},
    descriptors::{self, description, kind_of},
    family::{ends, fork},
    life::{Member, life, own},
    process,
    processor::Info,
    raw::{self, Arguments, failed},
    signals, waiting,
};

pub(super) const P_PIDFD: u32 = 3;
pub(super) const CLONE_PIDFD: usize = 0x1000;

/// `pidfd_open`
pub(super) fn open([pid, flags, ..]: Arguments) -> isize {
    let (pid, flags) = (pid as i32, flags as i32);
    if pid <= 0 || flags & !abi::NONBLOCK != 0 {
        return failed(errno::EINVAL);
    }
    if life().member(pid).is_none() {
        return failed(errno::ESRCH);
    }
    let fd = open_eventfd(Kind::Pidfd { pid }, flags | abi::CLOEXEC);
    if fd >= 0 {
        refresh(fd as i32, pid);
    }
    fd
}

/// `pidfd_send_signal`
pub(super) fn send_signal([fd, signal, info, flags, ..]: Arguments) -> isize {
    match pid_of(fd) {
        _ if flags as u32 != 0 => failed(errno::EINVAL),
        None => failed(errno::EBADF),
        Some(_) if info != 0 => process::refuses(b"pidfd_send_signal with a value", errno::ENOSYS),
        Some(pid) => signals::kill(pid, signal as i32),
    }
}

/// `waitid` with `P_PIDFD`
///
/// # Safety
/// As for [`ends::waitid`].
pub(super) unsafe fn wait(me: usize, [_, fd, out, options, usage, _]: Arguments) -> isize {
    const P_PID: usize = 1;
    const WNOHANG: usize = 1;
    let Some(pid) = pid_of(fd) else {
        return failed(if (fd as i32).is_negative() { errno::EINVAL } else { errno::EBADF });
    };
    let all_options = if waiting::blocks(fd as i32) { options } else { options | WNOHANG };
    let mut info: Info = [0; 32];
    // SAFETY: `info` is a local `siginfo_t`, and the caller guarantees `usage` and `out`.
    unsafe {
        let result = ends::waitid(me, [P_PID, pid as usize, &raw mut info as usize, all_options, usage, 0]);
        if result == 0 && out != 0 {
            (out as *mut Info).write_unaligned(info);
        }
        // A signal number of 0 in `info` means that the child has nothing to report yet.
        if result == 0 && info[0] == 0 && options & WNOHANG == 0 { raw::WOULD_WAIT } else { result }
    }
}

/// `clone` with `CLONE_PIDFD`, which Go uses wherever `pidfd_open` works.
///
/// # Safety
/// As for [`fork::clone`], and the third argument points to a writable `int`.
pub(super) unsafe fn clone(me: usize, mut arguments: Arguments) -> isize {
    let [flags, _, out, ..] = arguments;
    if flags & (abi::CLONE_THREAD | abi::CLONE_PARENT_SETTID) != 0 {
        return failed(errno::EINVAL);
    }
    // The descriptor is opened first, so that a failure leaves no child. Until the child exists, it refers to this process.
    let fd = open_eventfd(Kind::Pidfd { pid: own().number.get() }, abi::CLOEXEC) as i32;
    if fd < 0 {
        return fd as isize;
    }
    arguments[0] &= !CLONE_PIDFD;
    // SAFETY: the caller guarantees the `int`, and what `clone` needs.
    let pid = unsafe {
        (out as *mut i32).write_unaligned(fd);
        fork::clone(me, arguments) as i32
    };
    // The result is 0 in the child, which does not get the descriptor.
    if pid <= 0 {
        descriptors::close(fd);
    } else if let Some(description) = pid_of(fd as usize).and(description(fd)) {
        description.kind.set(Kind::Pidfd { pid });
        refresh(fd, pid);
    }
    pid as isize
}

/// Makes `fd` readable if its process has ended. An ending process wakes all that poll, so each of them gets here in time.
pub(super) fn refresh(fd: i32, pid: i32) {
    if !life().member(pid).is_some_and(Member::is_alive) {
        set_readable(fd, true);
    }
}

fn pid_of(fd: usize) -> Option<i32> {
    if let Some(Kind::Pidfd { pid }) = kind_of(fd as i32) { Some(pid) } else { None }
}
