//! The terminal of a container with `tty`, and the input of one with `stdin_open`. Nobody ever types.
//!
//! No real terminal is used. The input is an empty pipe that is also open for writing, so it never ends, and every polling
//! call works on it. What is written goes to the host's output unchanged. Settings are stored, but have no effect.

use crate::{
    abi::{self, errno, nr},
    descriptors::{self, Kind},
    files::{
        paths,
        system::{self, Status, done},
    },
    life::{self, life, own},
    output,
    process::SAID_FD,
    raw::{self, Arguments, failed},
    turn_cell::TurnCell,
};

pub(crate) const PATH: &str = "/dev/pts/0";
pub(crate) const MODE: u32 = abi::S_IFCHR | 0o620;

const TCGETS: u32 = 0x5401;
const TCSETS: u32 = 0x5402;
const TCSETSF: u32 = 0x5404;
const TCSBRK: u32 = 0x5409;
const TIOCSCTTY: u32 = 0x540e;
const TIOCGPGRP: u32 = 0x540f;
const TIOCSPGRP: u32 = 0x5410;
const TIOCGWINSZ: u32 = 0x5413;
const TIOCSWINSZ: u32 = 0x5414;
const TIOCNOTTY: u32 = 0x5422;
const TIOCGSID: u32 = 0x5429;
const TCGETS2: u32 = 0x802c_542a;
const TCSETS2: u32 = 0x402c_542b;
const TCSETSF2: u32 = 0x402c_542d;

/// The kernel's `termios`: four words of flags, then the discipline and 19 control characters. `termios2` adds two speeds.
type Settings = [u32; 9];

/// The settings that Linux gives a new terminal.
const COOKED: Settings = [0x500, 0x5, 0xbf, 0x8a3b, 0x7f1c_0300, 0x0100_0415, 0x1a13_1100, 0x170f_1200, 0x16];

#[repr(C)]
pub(crate) struct Terminal {
    settings: TurnCell<Settings>,
    /// Rows, columns, and two counts of pixels.
    size: TurnCell<[u16; 4]>,
    /// The process group in the foreground.
    foreground: TurnCell<i32>,
}

/// Sets up the standard descriptors of a host's first process.
pub(crate) fn begin() {
    let (first, terminal) = (life().runtime.first.get(), &life().runtime.terminal);
    if first.has_terminal {
        terminal.settings.set(COOKED);
        terminal.size.set([24, 80, 0, 0]);
        terminal.foreground.set(1);
        set_standard_fd(0, open(abi::O_RDWR));
        // Write-only, because libuv reopens a terminal in the mode that it finds, and must then get the output.
        set_standard_fd(1, open(abi::O_WRONLY));
        set_standard_fd(2, open(abi::O_WRONLY));
    } else if first.has_open_input {
        set_standard_fd(0, open_idle_pipe(0));
    }
}

/// Returns whether this process has a terminal. As in Docker, a health check has none.
pub(crate) fn exists() -> bool {
    life::current().is_some_and(|life| life.runtime.first.get().has_terminal) && !own().is_added.get()
}

pub(crate) fn is_open_as(fd: i32) -> bool {
    exists() && (matches!(descriptors::kind_of(fd), Some(Kind::Terminal)) || is_output(fd))
}

fn is_output(fd: i32) -> bool {
    descriptors::kind_of(fd).is_none() && output::is_open_as(fd)
}

pub(crate) fn open(flags: i32) -> Result<isize, i32> {
    let passed_flags = flags & (abi::CLOEXEC | abi::NONBLOCK);
    if flags & abi::O_WRONLY != 0 {
        return done(system::open(paths::link_of(SAID_FD).as_text(), abi::O_WRONLY | abi::O_APPEND | passed_flags, 0));
    }
    let fd = open_idle_pipe(passed_flags)?;
    descriptors::install(fd as i32, Kind::Terminal)?;
    Ok(fd)
}

/// Changes a status to that of the terminal. `ttyname` compares the status of a descriptor with that of the path.
pub(crate) fn describe(status: &mut Status) {
    const DEVPTS: u64 = 0x18;
    const FIRST_PSEUDOTERMINAL: u32 = 136 << 8;
    status.set_mode(MODE);
    status.set_rdev(FIRST_PSEUDOTERMINAL);
    status.set_links(1);
    (status.device, status.number, status.size, status.blocks, status.block) = (DEVPTS, 3, 0, 0, 1_024);
}

/// `write` and `writev`
///
/// # Safety
/// The bytes of the call are readable.
pub(super) unsafe fn write(number: usize, [_, base, count, ..]: Arguments) -> isize {
    // SAFETY: the caller guarantees the bytes.
    unsafe { raw::call(number, [SAID_FD as usize, base, count, 0, 0, 0]) }
}

/// `ioctl`
///
/// # Safety
/// `place` is valid for the structure of the command.
pub(crate) unsafe fn control(command: u32, place: usize) -> isize {
    let terminal = &life().runtime.terminal;
    let (settings, size, number) = (place as *mut Settings, place as *mut [u16; 4], place as *mut i32);
    // SAFETY: each arm uses the structure of its command, which the caller guarantees.
    unsafe {
        match command {
            TCGETS => settings.write_unaligned(terminal.settings.get()),
            TCGETS2 => {
                settings.write_unaligned(terminal.settings.get());
                settings.add(1).cast::<[u32; 2]>().write_unaligned([38_400; 2]);
            }
            TCSETS..=TCSETSF | TCSETS2..=TCSETSF2 => terminal.settings.set(settings.read_unaligned()),
            TIOCGWINSZ => size.write_unaligned(terminal.size.get()),
            TIOCSWINSZ => terminal.size.set(size.read_unaligned()),
            TIOCGPGRP => number.write_unaligned(terminal.foreground.get()),
            TIOCSPGRP => terminal.foreground.set(number.read_unaligned()),
            TIOCGSID => number.write_unaligned(1),
            // These drain, flush, claim or give up the terminal, and have no effect.
            TCSBRK..=TIOCSCTTY | TIOCNOTTY => {}
            _ => return failed(errno::ENOTTY),
        }
    }
    0
}

fn open_idle_pipe(flags: i32) -> Result<isize, i32> {
    let mut ends = [0_i32; 2];
    // SAFETY: `pipe2` writes two descriptors to the local `ends`.
    done(unsafe { raw::call(nr::PIPE2, [&raw mut ends as usize, 0, 0, 0, 0, 0]) })?;
    // The result gets the lowest free number, as that of any `open` does.
    raw::close(ends[0]);
    let read_write = system::open(paths::link_of(ends[1]).as_text(), abi::O_RDWR | flags, 0);
    raw::close(ends[1]);
    done(read_write)
}

fn set_standard_fd(standard: usize, opened: Result<isize, i32>) {
    let fd = opened.expect("a new process has free descriptors");
    descriptors::duplicate(nr::DUP3, [fd as usize, standard, 0, 0, 0, 0]);
    descriptors::close(fd as i32);
}
