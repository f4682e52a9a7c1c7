//! The file that takes what a host writes. To a client it is a terminal, so that libraries hold no line back. The file of
//! assertions is one to every program.

use core::ffi::CStr;

use crate::{
    abi::{self, IoVec, errno, nr},
    attended,
    descriptors::{self, Kind, kind::terminal},
    files::system::{self, Status},
    linux,
    message::{self, Message},
    observed::steps::{self, StepKind},
    process::SAID_FD,
    raw::{Arguments, failed},
};

/// Where programs are told to write their assertions. It is no file of their disk, so no fault takes a line.
pub const ASSERTIONS: &str = "/run/sdk.jsonl";

/// Whether this is the status of the output.
pub(crate) fn is(status: &Status) -> bool {
    system::status_of(SAID_FD).is_ok_and(|output| (output.device, output.number) == (status.device, status.number))
}

/// Whether a path leads to the output. Each opening of it has to append.
pub(crate) fn is_at(path: &CStr) -> bool {
    system::status(path, 0).is_ok_and(|status| is(&status))
}

/// Whether a file descriptor is one of the output.
pub(crate) fn is_open_as(fd: i32) -> bool {
    system::status_of(fd).is_ok_and(|status| is(&status))
}

/// Opens the file of assertions. To the kernel it is the output, so what is written in an unusual way is still heard.
pub(crate) fn open(flags: i32) -> isize {
    const _: () = assert!(SAID_FD == 1_002);
    match system::open(c"/proc/self/fd/1002", abi::O_WRONLY | abi::O_APPEND | flags & abi::CLOEXEC, 0) {
        error @ ..0 => error,
        fd => descriptors::install(fd as i32, Kind::Reports).map_or_else(failed, |_| fd),
    }
}

fn is_for_reports(fd: i32) -> bool {
    matches!(descriptors::kind_of(fd), Some(Kind::Reports))
}

/// Answers a call that writes to the file of assertions.
///
/// # Safety
/// As for [`calls::answer`](crate::calls::answer).
pub(crate) unsafe fn report(number: usize, [_, base, count, ..]: Arguments) -> Option<isize> {
    steps::report_actor(StepKind::Reports, 0);
    // SAFETY: the caller guarantees the bytes, or the `count` parts and their bytes.
    unsafe {
        let parts = (0..count).map(|n| (base as *const IoVec).add(n).read_unaligned());
        match number {
            nr::WRITE | nr::PWRITE64 => Some(message::write(Message::Reported, base, count)),
            nr::WRITEV => {
                Some(parts.map(|it| message::write(Message::Reported, it.base as usize, it.len).max(0)).sum())
            }
            _ => None,
        }
    }
}

/// Makes the status of a descriptor that of a terminal, if it is to be one. glibc asks no further about a regular file.
pub(crate) fn disguise(fd: i32, status: &mut Status) {
    if is_for_reports(fd) || linux::rules().has_terminal && is(status) {
        status.set_kind(abi::S_IFCHR);
    }
}

/// An `ioctl` of terminals.
///
/// # Safety
/// `place` is valid for the structure of the command.
pub(crate) unsafe fn of_terminal(fd: i32, command: u32, place: usize) -> isize {
    /// The kernel's `termios2`, which begins as its `termios` does: four words of flags, the discipline with 19 control
    /// characters, and two speeds. Nothing is translated or echoed.
    const SETTINGS: [u32; 11] = [0, 0, 0xbf, 0, 0, 0, 0, 0, 0, 38_400, 38_400];
    /// Rows and columns, and no pixels.
    const SIZE: [u32; 2] = [24 + (80 << 16), 0];
    if attended::is_command() {
        // SAFETY: the caller guarantees the same.
        return unsafe { attended::of_terminal(fd, command, place) };
    }
    if terminal::is_open_as(fd) {
        // SAFETY: the caller guarantees the same.
        return unsafe { terminal::control(command, place) };
    }
    if !(is_for_reports(fd) || linux::rules().has_terminal && is_open_as(fd)) {
        return failed(errno::ENOTTY);
    }
    let answer: &[u32] = match command {
        // `TCGETS`, `TCGETS2`, `TIOCGWINSZ`
        0x5401 => &SETTINGS[..9],
        0x802c_542a => &SETTINGS,
        0x5413 => &SIZE,
        // The forms of `TCSETS` and `TCSETS2`, and `TCSBRK` and `TCFLSH`, have no effect.
        0x5402..=0x5404 | 0x402c_542b..=0x402c_542d | 0x5409 | 0x540b => &[],
        _ => return failed(errno::ENOTTY),
    };
    for (n, word) in answer.iter().enumerate() {
        // SAFETY: the caller guarantees the structure of the command, which is as long as its answer.
        unsafe { (place as *mut u32).add(n).write_unaligned(*word) };
    }
    0
}
