//! Loads a program into this process, as the kernel would into a new one. Its dynamic loader, if any, runs simulated too.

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

/// The auxiliary vector: pairs of type and value that the kernel passes to a new program.
pub(crate) type AuxVector = [[usize; 2]];

const AT_PHDR: usize = 3;
const AT_PHNUM: usize = 5;
const AT_PAGESZ: usize = 6;
const AT_BASE: usize = 7;
const AT_ENTRY: usize = 9;
pub(crate) const AT_RANDOM: usize = 25;
pub(crate) const AT_HWCAP2: usize = 26;
const AT_EXECFN: usize = 31;
const AT_SYSINFO_EHDR: usize = 33;

/// This program's auxiliary vector; empty in a function of the test.
static AUXV: TurnCell<&[u8]> = TurnCell::new(&[]);

/// The content of `/proc/self/auxv`.
pub(crate) fn auxv() -> &'static [u8] {
    AUXV.get()
}

/// Checks that a program and its dynamic loader can be loaded.
pub(crate) fn check(file: &File) -> Result<(), i32> {
    let mut buffer = [0; 256];
    let interpreter = file.read_program()?.interpreter(&mut buffer);
    // Without a filter, the calls are caught by patching glibc, so only its programs can be simulated.
    if life().is_unfiltered.get() && !interpreter.is_some_and(is_glibc_loader) {
        message::refuse(Refusal::UnfilteredProgram, &[]);
        return Err(errno::EPERM);
    }
    let Some(path) = interpreter else { return Ok(()) };
    let location = executable(abi::AT_FDCWD, path)?;
    File::open(&location.merged())?.read_program().map(drop)
}

fn is_glibc_loader(interpreter: &[u8]) -> bool {
    system::last_name(interpreter).starts_with(b"ld-linux")
}

/// Maps this process's program, and rewrites the auxiliary vector to describe it. Returns the entry address.
///
/// # Safety
/// `auxv` and `variables` are those that the kernel has built, including their terminating zeros.
pub(crate) unsafe fn load(auxv: &'static mut AuxVector, variables: *mut usize) -> Result<usize, i32> {
    const SET_NAME: usize = 15;
    let value_of = |kind| auxv.iter().find(|[entry_kind, _]| *entry_kind == kind).map_or(0, |[_, value]| *value);
    let page = value_of(AT_PAGESZ);
    processor::has_abilities(value_of(AT_HWCAP2));
    processor::hide_random_numbers();
    let location = executable(abi::AT_FDCWD, &own().program.get())?;
    own().program.set(location.name());
    let file = File::open(&location.merged())?;
    check(&file)?;
    let program = file.read_program()?;
    let mut buffer = [0; 256];
    let bias = program.map(page).inspect_err(|error| {
        // The program is on the host's own disk, whose real file system does not allow executing.
        if *error == errno::EPERM && location.found == paths::PathTarget::Own {
            message::Message::DiskFailed(errno::EPERM as u32).send();
        }
    })?;
    let interpreter = program.interpreter(&mut buffer);
    let (loader, entry) = match interpreter {
        Some(path) => load_interpreter(&executable(abi::AT_FDCWD, path)?.merged(), page)?,
        None => (0, bias + program.header.entry),
    };
    // With glibc's loader, loading goes on until it has found the libraries (see `gate`).
    if !interpreter.is_some_and(is_glibc_loader) {
        paths::set_loading(false);
    }
    // SAFETY: the caller guarantees the variables.
    unsafe { crate::musl::preload(interpreter.unwrap_or_default(), variables) };
    // The path is copied because the library's own memory has no fixed address.
    let path = system::memory(location.name().len() + 1).ok_or(errno::ENOMEM)?;
    path[..location.name().len()].copy_from_slice(location.name());
    // For `ps` and `top` on the real machine.
    let name = crate::threads::running().name.get();
    // SAFETY: the kernel reads the local name, which ends with a zero.
    unsafe { crate::raw::call(abi::nr::PRCTL, [SET_NAME, name.as_ptr() as usize, 0, 0, 0, 0]) };
    let users = own().users.get();
    for [kind, value] in auxv.iter_mut() {
        *value = match *kind {
            AT_PHDR => bias + program.table_address(),
            AT_PHNUM => program.header.phnum.into(),
            AT_BASE => loader,
            AT_ENTRY => bias + program.header.entry,
            // `AT_UID` and `AT_EUID`, then `AT_GID` and `AT_EGID`.
            11 | 12 => users.user() as usize,
            13 | 14 => users.group() as usize,
            // Hides `RNDR`, the processor's instruction for random numbers.
            AT_HWCAP2 if cfg!(target_arch = "aarch64") => *value & !(1 << 16),
            AT_EXECFN => path.as_ptr() as usize,
            AT_SYSINFO_EHDR => vdso::build().ok_or(errno::ENOMEM)?,
            AT_RANDOM => {
                // SAFETY: the kernel has put 16 bytes there, on the stack.
                random::fill(unsafe { &mut *(*value as *mut [u8; 16]) });
                *value
            }
            _ => *value,
        };
    }
    // SAFETY: the vector consists of numbers, and stays at the top of the first stack.
    AUXV.set(unsafe { core::slice::from_raw_parts(auxv.as_ptr().cast(), size_of_val(auxv)) });
    Ok(entry)
}

/// Maps a dynamic loader. Returns its base address and its entry address.
fn load_interpreter(path: &CStr, page: usize) -> Result<(usize, usize), i32> {
    let file = File::open(path)?;
    let program = file.read_program()?;
    let bias = program.map(page)?;
    // SAFETY: without a filter `check` has found it to be glibc's loader, which is a library, and now mapped.
    unsafe { patch::if_unfiltered(bias) };
    Ok((bias, bias + program.header.entry))
}
