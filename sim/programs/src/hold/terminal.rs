//! Reads from and writes to the console's real terminal, and lends it to a command or a debugger.

use std::{
    fmt::Display,
    io::{self, Write as _},
    mem::zeroed,
    sync::atomic::{AtomicBool, Ordering::SeqCst},
};

static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Writes to the standard error, also in a test that captures its output. The standard output is left to commands.
pub(super) fn show(text: impl Display) {
    // A closed stderr is no reason to stop.
    let _ = writeln!(io::stderr(), "{text}");
}

/// Prompts for a line of input. It reads nothing beyond the line, since the rest may be meant for a command.
pub(super) fn prompt(prompt: &str) -> Option<String> {
    let _ = write!(io::stderr(), "{prompt}");
    let (mut line, mut byte) = (Vec::new(), [0]);
    while byte != *b"\n" && rustix::io::retry_on_intr(|| rustix::io::read(io::stdin(), &mut byte)) == Ok(1) {
        line.extend(byte);
    }
    let text = String::from_utf8_lossy(&line).trim_end().to_owned();
    // No terminal has echoed the line, so it is shown here.
    if line.is_empty() || !io::IsTerminal::is_terminal(&io::stdin()) {
        show(&text);
    }
    (!line.is_empty()).then_some(text)
}

/// Whether Ctrl-C was pressed during a [`TerminalLoan`] since the last call.
pub(super) fn take_interrupt() -> bool {
    IS_INTERRUPTED.swap(false, SeqCst)
}

/// Lends the terminal to another process. Meanwhile Ctrl-C does not end this one. Ctrl-Z is off: the borrower would keep reading.
pub(super) struct TerminalLoan {
    /// The former action for Ctrl-C and the former settings, which are restored when the loan ends.
    action: libc::sigaction,
    settings: Option<libc::termios>,
}

impl TerminalLoan {
    pub(super) fn new() -> Self {
        extern "C" fn note(_: libc::c_int) {
            IS_INTERRUPTED.store(true, SeqCst);
        }
        take_interrupt();
        // SAFETY: zeros are valid for both structures, all pointers are to locals, and the handler only stores an atomic.
        unsafe {
            let (mut ours, mut action, mut settings): (libc::sigaction, _, _) = (zeroed(), zeroed(), zeroed());
            (ours.sa_sigaction, ours.sa_flags) = (note as *const () as usize, libc::SA_RESTART);
            libc::sigaction(libc::SIGINT, &raw const ours, &raw mut action);
            // A job in the background would be stopped for changing the settings.
            let has_terminal = libc::tcgetpgrp(0) == libc::getpgrp() && libc::tcgetattr(0, &raw mut settings) == 0;
            let settings = has_terminal.then_some(settings);
            if let Some(mut changed) = settings {
                changed.c_cc[libc::VSUSP] = libc::_POSIX_VDISABLE;
                libc::tcsetattr(0, libc::TCSANOW, &raw const changed);
            }
            Self { action, settings }
        }
    }
}

impl Drop for TerminalLoan {
    fn drop(&mut self) {
        // SAFETY: both calls read what the same calls have returned in `new`.
        unsafe {
            libc::sigaction(libc::SIGINT, &raw const self.action, std::ptr::null_mut());
            if let Some(settings) = &self.settings {
                libc::tcsetattr(0, libc::TCSANOW, settings);
            }
        }
    }
}
