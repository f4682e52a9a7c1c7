//! Loads a program into this process, as the kernel would into a new one. Its own loader, if it has one, is simulated too.

use core::ffi::CStr;

use crate::{
    abi::{self, errno},
    family::exec::executable,
    files::{paths, random, system},
    image::File,
    life::{life, own},
    message::{self, Refusal},
    patch, processor,
    turn_cell::TurnCell,
    vdso,
};

/// The auxiliary vector: what the kernel tells a new program, as kinds and values.
pub(crate) type Facts = [[usize; 2]];

const TABLE: usize = 3;
const SEGMENTS: usize = 5;
const PAGE: usize = 6;
const LOADER: usize = 7;
const ENTRY: usize = 9;
pub(crate) const RANDOM: usize = 25;
pub(crate) const MORE_ABILITIES: usize = 26;
const PATH: usize = 31;
const VDSO: usize = 33;

/// Those of this program; none of a function of the test.
static FACTS: TurnCell<&[u8]> = TurnCell::new(&[]);

/// The content of `/proc/self/auxv`.
pub(crate) fn facts() -> &'static [u8] {
    FACTS.get()
}

/// Whether a program can be loaded.
pub(crate) fn check(file: &File) -> Result<(), i32> {
    let mut room = [0; 256];
    let interpreter = file.program()?.interpreter(&mut room);
    if life().is_unfiltered.get() && !interpreter.is_some_and(is_of_glibc) {
        message::refuse(Refusal::UnfilteredProgram, &[]);
        return Err(errno::EPERM);
    }
    interpreter.map_or(Ok(()), |path| File::open(&executable(abi::AT_FDCWD, path)?.merged())?.program().map(drop))
}

fn is_of_glibc(interpreter: &[u8]) -> bool {
    system::last_name(interpreter).starts_with(b"ld-linux")
}

/// Maps this process's program, and makes the facts its own. Returns where it begins.
///
/// # Safety
/// `facts` and `variables` are those that the kernel has made, with the zeros at their ends.
pub(crate) unsafe fn load(facts: &'static mut Facts, variables: *mut usize) -> Result<usize, i32> {
    const SET_NAME: usize = 15;
    let fact = |kind| facts.iter().find(|[its, _]| *its == kind).map_or(0, |[_, value]| *value);
    let page = fact(PAGE);
    processor::has_abilities(fact(MORE_ABILITIES));
    processor::hide_random_numbers();
    let place = executable(abi::AT_FDCWD, &own().program.get())?;
    own().program.set(place.name());
    let file = File::open(&place.merged())?;
    check(&file)?;
    let (program, mut room) = (file.program()?, [0; 256]);
    let moved = program.map(page).inspect_err(|error| {
        if *error == errno::EPERM && place.found == paths::Found::Own {
            message::Message::DiskFailed(errno::EPERM as u32).send();
        }
    })?;
    let interpreter = program.interpreter(&mut room);
    let (loader, entry) = match interpreter {
        Some(path) => load_interpreter(&executable(abi::AT_FDCWD, path)?.merged(), page)?,
        None => (0, moved + program.header.entry),
    };
    if !interpreter.is_some_and(is_of_glibc) {
        paths::set_loading(false);
    }
    // SAFETY: the caller guarantees the variables.
    unsafe { crate::musl::preload(interpreter.unwrap_or_default(), variables) };
    // The library's own memory has no fixed address.
    let path = system::memory(place.name().len() + 1).ok_or(errno::ENOMEM)?;
    path[..place.name().len()].copy_from_slice(place.name());
    // For `ps` and `top` on the real machine.
    let name = crate::threads::running().name.get();
    // SAFETY: the kernel reads the local name, which ends with a zero.
    unsafe { crate::raw::call(abi::nr::PRCTL, [SET_NAME, name.as_ptr() as usize, 0, 0, 0, 0]) };
    let users = own().users.get();
    for [kind, value] in facts.iter_mut() {
        *value = match *kind {
            TABLE => moved + program.table(),
            SEGMENTS => program.header.segments.into(),
            LOADER => loader,
            ENTRY => moved + program.header.entry,
            11 | 12 => users.user() as usize,
            13 | 14 => users.group() as usize,
            // `RNDR`
            MORE_ABILITIES if cfg!(target_arch = "aarch64") => *value & !(1 << 16),
            PATH => path.as_ptr() as usize,
            VDSO => vdso::make().ok_or(errno::ENOMEM)?,
            RANDOM => {
                // SAFETY: the kernel has put 16 bytes there, on the stack.
                random::fill(unsafe { &mut *(*value as *mut [u8; 16]) });
                *value
            }
            _ => *value,
        };
    }
    // SAFETY: the facts are numbers, and stay at the top of the first stack.
    FACTS.set(unsafe { core::slice::from_raw_parts(facts.as_ptr().cast(), size_of_val(facts)) });
    Ok(entry)
}

/// Where it is, and where it begins.
fn load_interpreter(path: &CStr, page: usize) -> Result<(usize, usize), i32> {
    let file = File::open(path)?;
    let program = file.program()?;
    let moved = program.map(page)?;
    // SAFETY: without a filter `check` has found it to be glibc's loader, which is a library, and now mapped.
    unsafe { patch::if_unfiltered(moved) };
    Ok((moved, moved + program.header.entry))
}
