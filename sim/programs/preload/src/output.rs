//! The *output*, the file that receives what a host prints, and the file of assertions. Both can pose as terminals, so that
//! libraries do not buffer lines: the output for a client, and the file of assertions for every program.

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

/// Where programs are told to write their assertions. It is not on their disk, so no fault can lose a line.
pub const ASSERTIONS: &str = "/run/sdk.jsonl";

/// Whether a file's status is that of the output.
pub(crate) fn is_output(status: &Status) -> bool {
    system::status_of(SAID_FD).is_ok_and(|output| (output.device, output.number) == (status.device, status.number))
}

/// Whether a path leads to the output, which must always be opened for appending.
pub(crate) fn is_at(path: &CStr) -> bool {
    system::status(path, 0).is_ok_and(|status| is_output(&status))
}

/// Whether a file descriptor refers to the output.
pub(crate) fn is_open_as(fd: i32) -> bool {
    system::status_of(fd).is_ok_and(|status| is_output(&status))
}

/// Opens the file of assertions. The real file is the output, so what is written by an unusual call is not lost.
pub(crate) fn open(flags: i32) -> isize {
    const _: () = assert!(SAID_FD == 1_002);
    match system::open(c"/proc/self/fd/1002", abi::O_WRONLY | abi::O_APPEND | flags & abi::CLOEXEC, 0) {
        error @ ..0 => error,
        fd => descriptors::install(fd as i32, Kind::Reports).map_or_else(failed, |_| fd),
    }
}

/// Whether a file descriptor refers to the file of assertions.
fn is_assertions(fd: i32) -> bool {
    matches!(descriptors::kind_of(fd), Some(Kind::Reports))
}

/// Handles a call that writes to the file of assertions. Returns `None` for other calls.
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

/// Marks a status as a character device's if `fd` poses as a terminal. glibc does not even check a regular file for that.
pub(crate) fn disguise(fd: i32, status: &mut Status) {
    if is_assertions(fd) || (linux::rules().has_terminal && is_output(status)) {
        status.set_kind(abi::S_IFCHR);
    }
}

/// Handles a terminal `ioctl`.
///
/// # Safety
/// `place` is valid for the structure of the command.
pub(crate) unsafe fn tty_ioctl(fd: i32, command: u32, place: usize) -> isize {
    /// The kernel's `termios2`, which begins as its `termios` does: four words of flags, the discipline with 19 control
    /// characters, and two speeds. Nothing is translated or echoed.
    const SETTINGS: [u32; 11] = [0, 0, 0xbf, 0, 0, 0, 0, 0, 0, 38_400, 38_400];
    /// Rows and columns, and no pixels.
    const SIZE: [u32; 2] = [24 + (80 << 16), 0];
    if attended::is_command() {
        // SAFETY: the caller guarantees the command's structure.
        return unsafe { attended::terminal_ioctl(fd, command, place) };
    }
    if terminal::is_open_as(fd) {
        // SAFETY: the caller guarantees the command's structure.
        return unsafe { terminal::control(command, place) };
    }
    let poses_as_terminal = is_assertions(fd) || (linux::rules().has_terminal && is_open_as(fd));
    if !poses_as_terminal {
        return failed(errno::ENOTTY);
    }
    let answer: &[u32] = match command {
        0x5401 => &SETTINGS[..9], // `TCGETS`
        0x802c_542a => &SETTINGS, // `TCGETS2`
        0x5413 => &SIZE,          // `TIOCGWINSZ`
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
