//! Starts gdb on a process of a paused run. `gdb_script.py` gives gdb the program's symbols and threads.

use std::{
    io::{self, Read as _},
    os::fd::AsRawFd as _,
    process::{Child, Command},
};

use rustix::io::{FdFlags, fcntl_setfd};

use super::terminal::TerminalLoan;

/// A running gdb, which owns the terminal.
pub(super) struct Gdb {
    child: Child,
    /// Whether gdb has resumed its process, so that the run has to continue.
    pub(super) has_resumed: bool,
    _terminal: TerminalLoan,
}

impl Gdb {
    /// Returns when gdb has ended or has resumed the process.
    pub(super) fn attach(process: u32, arguments: &[String]) -> io::Result<Self> {
        // gdb inherits one end of this pipe. Its script writes a byte to it when it resumes the process.
        let (mut resumed, theirs) = io::pipe()?;
        fcntl_setfd(&theirs, FdFlags::empty())?;
        let start =
            format!("python import os; exec(os.environ.pop('DACAPO_GDB')); attach({process}, {})", theirs.as_raw_fd());
        let terminal = TerminalLoan::new();
        let mut gdb = Command::new("gdb");
        let child =
            gdb.env("DACAPO_GDB", include_str!("gdb_script.py")).args(["-q", "-ex", &start]).args(arguments).spawn()?;
        drop(theirs);
        Ok(Self { child, has_resumed: resumed.read_exact(&mut [0]).is_ok(), _terminal: terminal })
    }

    /// Waits for gdb to exit, and returns its exit code.
    pub(super) fn wait(mut self) -> u8 {
        self.child.wait().ok().and_then(|status| status.code()).map_or(1, |code| code as u8)
    }
}
