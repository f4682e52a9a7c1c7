//! `execve`. The seccomp filter outlasts it but the signal handler does not, so the new program's loader could make no call.
//! The kernel therefore executes this library, which installs the handler and then [loads](crate::loader) the program.

use core::ffi::CStr;

use super::{fork, users};
use crate::{
    abi::{self, errno, nr},
    descriptors,
    files::{
        paths::{self, Last, PATH_MAX, PathTarget, Place},
        permissions,
        system::{self, Mapping, done},
    },
    image::File,
    ipc,
    life::own,
    loader,
    process::LIBRARY_FD,
    raw::{self, Arguments},
    signals,
    threads::{self, births, turns},
};

/// The simulated duration of an `exec`, so that a script that starts commands in a loop lets other hosts work.
const EXEC_NS: u64 = 200_000;

/// The deepest nesting of scripts as interpreters, and the longest `#!` line. Both are as in Linux.
const SCRIPTS_MAX: usize = 5;
const LINE_BYTES: usize = 256;

/// The size limits of one argument or variable, and of all together. They are Linux's with the usual stack limit.
const TEXT_BYTES_MAX: usize = 128 << 10;
const TEXTS_BYTES_MAX: usize = (2 << 20) - PATH_MAX;

/// `execveat`, which returns only if it fails.
///
/// # Safety
/// `path` is a C string. `arguments` and `variables` are null, or arrays of C strings that end with null.
pub(crate) unsafe fn exec(me: usize, [folder, path, arguments, variables, flags, _]: Arguments) -> Result<isize, i32> {
    // SAFETY: the caller guarantees all three.
    let (path, (argv, argv_bytes), (_, envp_bytes)) =
        unsafe { (CStr::from_ptr(path as *const _), strings(arguments)?, strings(variables)?) };
    if argv_bytes + envp_bytes > TEXTS_BYTES_MAX {
        return Err(errno::E2BIG);
    }
    let fd_path = paths::link_of(folder as i32);
    let path = if path.is_empty() && flags as i32 & abi::AT_EMPTY_PATH != 0 { fd_path.as_text() } else { path };
    // Each script puts two words before the arguments.
    let mut memory = Mapping::new((2 * SCRIPTS_MAX + argv.len() + 2) * size_of::<usize>()).ok_or(errno::ENOMEM)?;
    // SAFETY: any bytes are a valid number, and `align_to_mut` sees to the alignment.
    let (_, list, _) = unsafe { memory.align_to_mut::<usize>() };
    list[2 * SCRIPTS_MAX..][..argv.len()].copy_from_slice(argv);
    let mut lines = [[0; LINE_BYTES]; SCRIPTS_MAX];
    let (place, first) = resolve_program(folder as i32, path, list, &mut lines)?;
    own().name.set(system::last_name(path.to_bytes()));
    // SAFETY: the list has the caller's arguments and words of `path` and `lines`, and zeros behind them.
    unsafe { replace_program(me, &place, &list[first..], variables) }
}

/// Returns a null-terminated array of C strings as a slice of addresses, and the total bytes that it takes.
///
/// # Safety
/// `list` is null, or an array of C strings that ends with null and lasts for `'a`.
pub(super) unsafe fn strings<'a>(list: usize) -> Result<(&'a [usize], usize), i32> {
    if list == 0 {
        return Ok((&[], 0));
    }
    // SAFETY: the caller guarantees the array up to its null, and the strings.
    unsafe {
        let count = (0..usize::MAX).take_while(|n| *(list as *const usize).add(*n) != 0).count();
        let list = core::slice::from_raw_parts(list as *const usize, count);
        let mut lengths = list.iter().map(|text| CStr::from_ptr(*text as *const _).count_bytes() + 1);
        let add = |sum, length| {
            if length > TEXT_BYTES_MAX { Err(errno::E2BIG) } else { Ok(sum + length + size_of::<usize>()) }
        };
        Ok((list, lengths.try_fold(0, add)?))
    }
}

/// Follows `#!` lines to the program that runs a file. Returns it, and the index in `list` at which its arguments begin.
fn resolve_program(
    folder: i32,
    path: &CStr,
    list: &mut [usize],
    lines: &mut [[u8; LINE_BYTES]],
) -> Result<(Place, usize), i32> {
    let mut place = executable(folder, path.to_bytes())?;
    let mut name = path.as_ptr() as usize;
    let mut first = 2 * SCRIPTS_MAX;
    for line in lines {
        let file = File::open(&place.merged())?;
        file.read_at(&mut line[..LINE_BYTES - 1], 0);
        let Some((interpreter, argument)) = parse_shebang(line) else {
            loader::check(&file)?;
            return Ok((place, first));
        };
        place = executable(abi::AT_FDCWD, interpreter)?;
        // The script's name replaces the first argument. The interpreter and its own argument go in front of it.
        list[first] = core::mem::replace(&mut name, interpreter.as_ptr() as usize);
        for word in [argument, interpreter].into_iter().filter(|word| !word.is_empty()) {
            first -= 1;
            list[first] = word.as_ptr() as usize;
        }
    }
    Err(errno::ELOOP)
}

/// Parses a `#!` line into the interpreter and its one argument, and terminates each with a zero.
fn parse_shebang(line: &mut [u8; LINE_BYTES]) -> Option<(&[u8], &[u8])> {
    let is_blank = |byte: &u8| matches!(byte, b' ' | b'\t');
    let text = line.strip_prefix(b"#!")?.split(|byte| matches!(byte, b'\n' | 0)).next()?;
    // These are indices in `line`, where the text begins behind the two bytes of `#!`.
    let start = 2 + text.iter().position(|byte| !is_blank(byte))?;
    let end = 2 + text.iter().rposition(|byte| !is_blank(byte))? + 1;
    let middle = line[start..end].iter().position(is_blank).map_or(end, |length| start + length);
    let argument = line[middle..end].iter().position(|byte| !is_blank(byte)).map_or(end, |blanks| middle + blanks);
    (line[middle], line[end]) = (0, 0);
    Some((&line[start..middle], &line[argument..end]))
}

/// Resolves a path, and checks that the file may be executed.
pub(crate) fn executable(folder: i32, path: &[u8]) -> Result<Place, i32> {
    let mut place = paths::find(folder, path, Last::Followed, false)?;
    if place.is_system() {
        // A path in `/proc` or `/dev` may be a link to an open file.
        let mut text = [0; PATH_MAX];
        let length = done(system::read_link(&place.lower(), &mut text)).map_err(|_| errno::EACCES)? as usize;
        let length = paths::to_name(&mut text, length);
        place = paths::find(abi::AT_FDCWD, &text[..length], Last::Followed, false)?;
    }
    if place.found == PathTarget::Nothing {
        return Err(errno::ENOENT);
    }
    permissions::check(&place, permissions::EXECUTE)?;
    let status = system::status(&place.merged(), 0)?;
    if status.is(abi::S_IFREG) && status.mode() & 0o111 != 0 { Ok(place) } else { Err(errno::EACCES) }
}

/// # Safety
/// `arguments` and `variables` are arrays of C strings that end with null; the latter may be null.
unsafe fn replace_program(me: usize, program: &Place, arguments: &[usize], variables: usize) -> ! {
    let thread = threads::running();
    births::keep_only_running();
    turns::delay(me, EXEC_NS);
    descriptors::before_exec();
    ipc::memory::detach_all();
    fork::release_parent();
    own().mask.set(thread.mask.get());
    own().pending.set(signals::pending(thread));
    own().program.set(program.name());
    users::on_exec(program);
    let call = [
        LIBRARY_FD as usize,
        c"".as_ptr() as usize,
        arguments.as_ptr() as usize,
        variables,
        abi::AT_EMPTY_PATH as usize,
        0,
    ];
    // SAFETY: the caller guarantees both arrays, and the empty path means the open file.
    unsafe { raw::call(nr::EXECVEAT, call) };
    // As in Linux, when an `exec` fails after the old program is given up.
    signals::die(abi::SIGSEGV)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_line_of_a_script_is_read_as_linux_reads_it() {
        let split = |text: &str| {
            let mut line = [0; LINE_BYTES];
            line[..text.len()].copy_from_slice(text.as_bytes());
            parse_shebang(&mut line).map(|(first, second)| [first, second].map(|word| word.escape_ascii().to_string()))
        };
        assert_eq!(split("#!/bin/sh\necho a b").unwrap(), ["/bin/sh", ""]);
        assert_eq!(split("#! /usr/bin/env \t-S sh -e \n").unwrap(), ["/usr/bin/env", "-S sh -e"]);
        assert_eq!(split("#!/bin/sh\r\n").unwrap(), ["/bin/sh\\r", ""]);
        assert_eq!([split("#! \n/bin/sh"), split("\x7fELF"), split("")], [None, None, None]);
    }
}
