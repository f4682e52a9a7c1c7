//! Starts a command as `execvp` does: by the `PATH` among its variables, on the host's disk. No other program is needed.

use core::ffi::CStr;

use super::exec::{exec, strings};
use crate::{
    abi::{self, errno},
    life::own,
    message::Text,
    process, raw, threads,
};

/// Executes the command that is this process's program, or exits as a shell would.
///
/// # Safety
/// `stack` is as the kernel has built it: a count, at least one argument, and the variables.
pub(crate) unsafe fn run(stack: *mut usize) -> ! {
    let command = own().program.get();
    // SAFETY: the caller guarantees that the variables follow the null behind the arguments, and that they are C strings.
    let (variables, path) = unsafe {
        let variables = stack.add(*stack + 2) as usize;
        let mut all = strings(variables).unwrap_or_default().0.iter().map(|it| CStr::from_ptr(*it as *const _));
        (variables, all.find_map(|it| it.to_bytes().strip_prefix(b"PATH=")).unwrap_or(b"/bin:/usr/bin"))
    };
    // A command with a slash is not searched for: an empty `PATH` has one empty folder.
    let path = if command.contains(&b'/') { &[] } else { path };
    let mut exists = false;
    for folder in path.split(|byte| *byte == b':') {
        let file = Text::of(&[folder, if folder.is_empty() { b"" } else { b"/" }, &command, b"\0"]);
        let Ok(file) = CStr::from_bytes_with_nul(&file) else { continue };
        // SAFETY: the caller guarantees the stack, and `variables` are those on it.
        exists |= !matches!(unsafe { try_exec(file, stack, variables) }, Err(errno::ENOENT | errno::ENOTDIR));
    }
    let (code, reason) = if exists { (126, "it is not executable") } else { (127, "No such file or directory") };
    raw::write(2, &Text::of(&[b"cannot run ", &command, b": ", reason.as_bytes(), b"\n"]));
    process::exit(code)
}

/// Executes one file; with the shell, if it is a script without `#!`.
///
/// # Safety
/// As for [`run`], and `variables` are those on the stack.
unsafe fn try_exec(file: &CStr, stack: *mut usize, variables: usize) -> Result<isize, i32> {
    let (file, shell) = (file.as_ptr() as usize, c"/bin/sh".as_ptr() as usize);
    // SAFETY: both lists end with the null of the arguments. The shell's list overwrites the count, which is then restored.
    unsafe {
        let start = |file, list| exec(threads::running_index(), [abi::AT_FDCWD as usize, file, list, variables, 0, 0]);
        let result = start(file, stack.add(1) as usize);
        if result == Err(errno::ENOEXEC) {
            let saved = stack.cast::<[usize; 2]>().replace([shell, file]);
            let _ = start(shell, stack as usize);
            stack.cast::<[usize; 2]>().write(saved);
        }
        result
    }
}
