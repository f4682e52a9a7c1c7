//! Interactive debugging of a host, which is then *attended*. A crash is reported while the process still exists, pdb can read
//! the user's input, and a *command* that the user starts on the host gets the real terminal.
//! The program notices none of this, unless it enters pdb.

use crate::{
    abi::{self, errno, nr},
    life::{Life, Member, life, news, own},
    output,
    raw::{self, Arguments, failed},
    signals::{self, Origin},
    turn_cell::{TurnCell, TurnText},
};

/// What Python's debugger writes before it reads a command.
pub const PDB_PROMPT: &str = "(Pdb) ";

/// The longest command for pdb, which is the longest line of a terminal.
const LINE_BYTES_MAX: usize = 4_096;

/// Why a process has stopped in the middle of its turn. It goes on with the next turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
#[non_exhaustive]
pub enum Pause {
    /// No process has stopped.
    None = 0,
    /// It is about to die of a fault or an abort.
    Crash,
    /// pdb waits for [`Life::type_line`].
    Prompt,
}

/// This module's part of the state that a host's processes share.
#[repr(C)]
pub(crate) struct AttendanceState {
    /// The id of the real process whose children may attach a debugger; 0 if the host is not attended.
    console: TurnCell<u32>,
    pause: TurnCell<Pause>,
    /// The line that the user has typed for pdb.
    line: TurnText<LINE_BYTES_MAX>,
    /// The simulated id of the latest command's first process; 0 before the first command.
    command_pid: TurnCell<i32>,
    /// The command's `wait` status plus one; 0 while it runs.
    status: TurnCell<i32>,
    /// The process group that has the terminal.
    foreground: TurnCell<i32>,
    /// The id of the command's process that waits only for its standard input; 0 if there is none.
    reader: TurnCell<i32>,
}

impl Life {
    /// Marks the host as attended. `console` is the id of the real process whose children may attach a debugger.
    pub fn attend(&self, console: u32) {
        self.attended.console.set(console);
    }

    /// Returns why the last turn was suspended, and clears the reason.
    pub fn take_pause(&self) -> Pause {
        self.attended.pause.replace(Pause::None)
    }

    /// Answers a [`Pause::Prompt`].
    pub fn type_line(&self, line: &[u8]) {
        self.attended.line.set(line);
    }

    /// Marks the process that the supervisor has just started as the user's command.
    pub fn begin_command(&self) {
        let (attended, member) = (&self.attended, self.runner());
        member.is_added.set(true);
        attended.command_pid.set(member.number.get());
        attended.foreground.set(member.group.get());
        attended.status.set(0);
    }

    /// Returns the command's `wait` status, once it has ended.
    pub fn command_status(&self) -> Option<i32> {
        Some(self.attended.status.get() - 1).filter(|status| *status >= 0)
    }

    /// Makes the command check whether its real input and output are ready.
    pub fn poll_command(&self) {
        self.command_members().for_each(|member| member.notify(news::FILES));
    }

    /// Sends what Ctrl-C sends.
    pub fn interrupt_command(&self) {
        const SIGINT: i32 = 2;
        let foreground = self.command_members().filter(|member| member.group.get() == self.attended.foreground.get());
        foreground.for_each(|member| signals::post(member, SIGINT, Origin::default()));
    }

    /// Whether one process of the command waits for input, and all others for their children.
    pub fn command_awaits_input(&self) -> bool {
        let has_child = |number| self.command_members().any(|child| child.parent.get() == number);
        let is_waiting = |pid| pid == self.attended.reader.get() || has_child(pid);
        self.command_members().map(|member| member.number.get()).all(is_waiting)
    }

    /// Stops the host's own program for good.
    pub fn stop_program(&self) {
        self.living().filter(|member| !member.is_added.get()).for_each(|member| member.is_stopped.set(true));
    }

    fn command_members(&self) -> impl Iterator<Item = &Member> {
        self.living().filter(|member| self.belongs_to_command(member))
    }

    /// A process is *added* if it descends from one that the supervisor has started on the running host. Those of earlier
    /// commands have lower ids than the latest command's first process.
    fn belongs_to_command(&self, member: &Member) -> bool {
        let first_pid = self.attended.command_pid.get();
        member.is_added.get() && first_pid > 0 && member.number.get() >= first_pid
    }
}

/// Whether the host is attended.
pub(crate) fn is_on() -> bool {
    life().attended.console.get() != 0
}

/// Whether this process belongs to the user's command.
pub(crate) fn is_command() -> bool {
    life().belongs_to_command(own())
}

/// `PR_SET_PTRACER`
pub(crate) const SET_PTRACER: usize = 0x5961_6d61;

/// Lets the console's debugger attach where Yama allows that only to ancestors. A child does not inherit this.
pub(crate) fn allow_debugger() {
    if is_on() {
        // SAFETY: this `prctl` takes numbers. It fails where there is no Yama.
        unsafe { raw::call(nr::PRCTL, [SET_PTRACER, life().attended.console.get() as usize, 0, 0, 0, 0]) };
    }
}

/// Called before this process exits: records a command's status, or pauses on a crash of an attended program.
pub(crate) fn on_exit(status: i32) {
    if own().number.get() == life().attended.command_pid.get() {
        life().attended.status.set(status + 1);
    } else if is_on() && is_crash(status) && !own().is_added.get() {
        crashes();
    }
}

pub(crate) const fn is_crash(status: i32) -> bool {
    matches!(status, abi::SIGILL | abi::SIGABRT | abi::SIGBUS | abi::SIGFPE | abi::SIGSEGV)
}

/// gdb has a breakpoint here, since it must pass the signals of faults on to the library.
#[inline(never)]
pub(crate) extern "C" fn crashes() {
    pause(Pause::Crash);
}

fn pause(reason: Pause) {
    life().await_run();
    life().attended.pause.set(reason);
    life().suspend_turn();
}

/// Runs `wait`. If it is a command that waits only for input, the supervisor stops the clock meanwhile.
pub(crate) fn mark_reader<T>(is_for_input: bool, wait: impl FnOnce() -> T) -> T {
    let reader = (is_for_input && is_command()).then(|| &life().attended.reader);
    reader.inspect(|reader| reader.set(own().number.get()));
    let result = wait();
    reader.inspect(|reader| reader.set(0));
    result
}

/// Handles the write of pdb's prompt, and the read that follows it. Every other read of the standard input gets end-of-file,
/// as in a campaign. The prompt is kept out of the output, where it would precede the program's next line.
///
/// # Safety
/// As for [`calls::answer`](crate::calls::answer).
pub(crate) unsafe fn serve_pdb(number: usize, [fd, base, length, ..]: Arguments) -> Option<isize> {
    static PENDING_PROMPTS: TurnCell<u32> = TurnCell::new(0);
    match (number, fd as i32) {
        (nr::WRITE, fd @ (1 | 2)) if length > 0 => {
            // SAFETY: the caller guarantees the bytes.
            let bytes = unsafe { core::slice::from_raw_parts(base as *const u8, length) };
            // Any other write is left to the caller.
            let before_prompt = bytes.strip_suffix(PDB_PROMPT.as_bytes()).filter(|_| output::is_open_as(fd))?;
            raw::write(fd, before_prompt);
            PENDING_PROMPTS.change(|prompts| prompts + 1);
            Some(length as isize)
        }
        (nr::READ, 0) if PENDING_PROMPTS.get() > 0 => {
            PENDING_PROMPTS.change(|prompts| prompts - 1);
            pause(Pause::Prompt);
            let line = life().attended.line.get();
            let count = line.len().min(length);
            // SAFETY: the caller guarantees `length` writable bytes.
            unsafe { (base as *mut u8).copy_from(line.as_ptr(), count) };
            Some(count as isize)
        }
        _ => None,
    }
}

/// Handles a command's terminal `ioctl`. The terminal is real, but process groups are simulated.
///
/// # Safety
/// `place` is valid for the structure of the command.
pub(crate) unsafe fn terminal_ioctl(fd: i32, command: u32, place: usize) -> isize {
    const GET_SETTINGS: u32 = 0x5401;
    const GET_GROUP: u32 = 0x540f;
    const SET_GROUP: u32 = 0x5410;
    let mut settings = [0_u32; 9];
    // SAFETY: the caller guarantees the structure, which is an `int` for groups. `settings` is as large as a `termios`.
    unsafe {
        let ioctl = |command: u32, place| raw::call(nr::IOCTL, [fd as usize, command as usize, place, 0, 0, 0]);
        match command {
            // `TCGETS` to `TCFLSH` (settings, draining, flow, flushing), `TIOCGWINSZ`, `TCGETS2`, and `TCSETS2` to `TCSETSF2`.
            GET_SETTINGS..=0x540b | 0x5413 | 0x802c_542a | 0x402c_542b..=0x402c_542d => return ioctl(command, place),
            // Only a terminal has settings.
            _ if ioctl(GET_SETTINGS, &raw mut settings as usize) < 0 => return failed(errno::ENOTTY),
            GET_GROUP => (place as *mut i32).write_unaligned(life().attended.foreground.get()),
            SET_GROUP => life().attended.foreground.set((place as *const i32).read_unaligned()),
            _ => return failed(errno::ENOTTY),
        }
    }
    0
}
