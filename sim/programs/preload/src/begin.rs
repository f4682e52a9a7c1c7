//! The entry points at which a process becomes simulated. Either the kernel executes this library in place of a program, and
//! the library then loads the program, or a test forks and its child calls `dacapo_begin`.

use core::{
    ffi::{CStr, c_char, c_int},
    mem::transmute,
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
};

use crate::{
    abi::{self, nr},
    descriptors,
    family::{command, fork, users, users::Users},
    files, gate, layout,
    libc::{self, Original},
    life::{self, Life, own},
    loader,
    message::{self, Refusal},
    process, processor, raw,
    shared_page::{LAYOUT, SHARED_PAGE_FD, VARIABLE},
    signals, symbols,
    threads::{self, births, turns},
    trap,
};

/// The exit status of a process that cannot map the host's shared memory.
const EXIT_NO_MEMORY: i32 = 72;
/// The exit status of a process whose supervisor lays out the shared memory differently.
const EXIT_OTHER_LAYOUT: i32 = 73;

/// Makes this process simulated. The descriptors of the host's shared memory and of the control socket must be in place.
#[cfg_attr(preload, unsafe(no_mangle))]
pub extern "C" fn dacapo_begin() {
    // Despite its name, this only records what the processor can do.
    processor::has_abilities(libc::auxv_entry(loader::AT_HWCAP2));
    gate::open();
    layout::pin_for_function();
    begin();
    join_core();
}

/// The entry point when the kernel executes the library. Joins the host, loads the program and jumps to it.
///
/// # Safety
/// `stack` is as the kernel has built it: `argc`, arguments, environment and auxiliary vector. The library is relocated.
#[cfg_attr(not(preload), expect(dead_code, reason = "only the library itself is executed"))]
pub(crate) unsafe extern "C" fn executed(stack: *mut usize) -> ! {
    gate::open();
    // SAFETY: the caller guarantees the stack, and the library has no heap.
    let stack = unsafe { layout::pin_for_program(stack) };
    let is_first = begin();
    if own().searches_path.replace(false) {
        // SAFETY: the caller guarantees the stack, and the supervisor has put the command first among the arguments.
        unsafe { command::run(stack) }
    }
    files::paths::set_loading(is_first);
    users::begin_program(&fork::name());
    // SAFETY: the caller guarantees that nulls end the arguments and the variables, and type 0 ends the auxiliary vector.
    let entry = unsafe {
        // The variables follow `argc`, the arguments and a null. The auxiliary vector follows the variables and a null.
        let variables = stack.add(*stack + 2);
        let variable_count = (0..usize::MAX).take_while(|n| *variables.add(*n) != 0).count();
        let auxv = variables.add(variable_count + 1).cast::<[usize; 2]>();
        let auxv_count = (0..usize::MAX).take_while(|n| (*auxv.add(*n))[0] != 0).count();
        loader::load(core::slice::from_raw_parts_mut(auxv, auxv_count + 1), variables)
    };
    match entry {
        // SAFETY: the program is mapped, and finds on the stack what the kernel would have given it.
        Ok(entry) => unsafe { processor::enter(entry, stack) },
        Err(error) => {
            let reason: &[u8] = match error {
                abi::errno::ENOENT => b"it or its loader does not exist",
                abi::errno::EPERM => b"it needs a filter of system calls, which this machine does not allow",
                _ => b"it is no program for this machine",
            };
            for part in [b"cannot load ", &*own().program.get(), b": ", reason, b"\n"] {
                raw::write(2, part);
            }
            // A shell gives this status to a command that it cannot execute.
            process::exit(126)
        }
    }
}

/// Maps the host's shared memory and joins it. The gate must be open. Returns whether this is the host's first process.
fn begin() -> bool {
    let arguments = [0, size_of::<Life>(), abi::READ_AND_WRITE, abi::MAP_SHARED as usize, SHARED_PAGE_FD as usize, 0];
    // SAFETY: the kernel chooses the address, so no mapping is replaced, and this one is never unmapped. The supervisor has
    // made the file as large as a `Life`, for which zeros are valid.
    let life = unsafe {
        let address = raw::call(nr::MMAP, arguments);
        if address < 0 {
            raw::exit(EXIT_NO_MEMORY)
        }
        &*(address as *const Life)
    };
    if life.page.layout.load(Relaxed) != LAYOUT {
        raw::exit(EXIT_OTHER_LAYOUT);
    }
    life::join(life);
    births::begin();
    let is_first = !life.is_started.replace(true);
    if is_first {
        begin_host(life);
    } else if own().is_joining.replace(false) {
        join_host(life);
    } else {
        resume_after_exec();
    }
    is_first
}

fn begin_host(life: &Life) {
    // Start-up until here was not the program's doing, so the first turn begins only now.
    life.wake_supervisor();
    let news = own().await_turn();
    life.real_users.set(Users::real());
    // A real program's clocks get a random skew below 1 ms. A forked test has no `program`. The 3 names this draw.
    if !own().program.is_empty() {
        life.skew_ns.set((threads::draw(life.page.seed.load(Relaxed), 3, 0) % 1_000_000) as i64);
    }
    enter_disk();
    files::container::begin();
    descriptors::kind::terminal::begin();
    if !trap::begin() {
        life.is_unfiltered.set(true);
        message::refuse(Refusal::Filter, &[]);
    }
    turns::take_news(news);
}

/// Begins a process that the supervisor has added.
fn join_host(life: &Life) {
    // Once the supervisor continues, another process may get the turn.
    let member = own();
    life.wake_supervisor();
    let news = member.await_turn();
    enter_disk();
    trap::begin();
    turns::take_news(news);
}

/// As in a container, the working directory is entered before the process becomes its user.
fn enter_disk() {
    // User and group 0 are root.
    own().users.set(Users::of([0; 2]));
    files::machine::begin();
    own().users.set(Users::initial());
}

/// Sets up the new program after an `exec`, during which the process has kept the turn.
fn resume_after_exec() {
    trap::catch_signals();
    signals::actions::inherit();
    files::machine::open();
    descriptors::after_exec();
    signals::route();
}

/// The first constructor of a program that glibc's loader has loaded.
#[cfg(preload)]
#[used]
#[unsafe(link_section = ".init_array")]
static FIRST: extern "C" fn() = join_core;

/// Tells the *core*, the copy of this library that the kernel has executed, where glibc is loaded. There may be no core.
extern "C" fn join_core() {
    let Some(core) = gate::find() else { return };
    symbols::each_loaded(|loaded| {
        // SAFETY: the C library has given the name and the address of a loaded file.
        unsafe {
            let name = files::system::last_name(files::text(loaded.name as usize).to_bytes());
            if [&b"libc.so"[..], b"libpthread.so", b"ld-linux"].iter().any(|part| name.starts_with(part)) {
                (core.on_loaded)(loaded.address);
            }
        }
        // Go on to the next loaded file.
        false
    });
}

type Main = extern "C" fn(c_int, *mut *mut c_char, *mut *mut c_char) -> c_int;
type StartMain = unsafe extern "C" fn(Main, c_int, *mut *mut c_char, usize, usize, usize, usize) -> c_int;

static PROGRAM_MAIN: AtomicUsize = AtomicUsize::new(0);

/// Replaces glibc's start-up function. If there is no core, the program is a fork server, and starts in `our_main`.
///
/// # Safety
/// Only a program's start-up code calls it, once, with the arguments that glibc's function of this name expects.
#[cfg_attr(preload, unsafe(no_mangle))]
pub unsafe extern "C" fn __libc_start_main(
    main: Main,
    count: c_int,
    arguments: *mut *mut c_char,
    init: usize,
    fini: usize,
    rtld_fini: usize,
    stack_end: usize,
) -> c_int {
    static REAL: Original = Original::of(c"__libc_start_main");
    PROGRAM_MAIN.store(main as usize, Relaxed);
    // SAFETY: the next `__libc_start_main` is glibc's, which has the signature `StartMain`. It gets the start-up code's own
    // arguments, and a `main` of the same type.
    unsafe {
        // musl runs constructors only after this.
        if gate::core().or_else(gate::find).is_none() {
            layout::pin_for_fork_server(count as usize, arguments);
        }
        let start: StartMain = transmute(REAL.address());
        start(if gate::core().is_some() { main } else { our_main }, count, arguments, init, fini, rtld_fini, stack_end)
    }
}

/// Calls the program's `main`. If the environment variable `VARIABLE` is `call:OFFSET`, calls the function at that offset
/// in the executable instead.
extern "C" fn our_main(count: c_int, arguments: *mut *mut c_char, variables: *mut *mut c_char) -> c_int {
    // SAFETY: glibc passes `main` the process's environment: a writable array of C strings that ends with null. The
    // strings are never freed, and the program's `main` has not run yet.
    let mode = unsafe { take_variable(variables) };
    if let Some(digits) = mode.and_then(|mode| mode.strip_prefix(b"call:")) {
        let offset = digits.iter().fold(0, |number, digit| number * 10 + usize::from(digit - b'0'));
        // SAFETY: only `ForkServer::start` sets `call:`. It starts its own executable, and gives the offset in it of a
        // function of this type.
        let function: extern "C" fn() -> c_int = unsafe { transmute(beginning() + offset) };
        return function();
    }
    // SAFETY: `__libc_start_main` stored a `Main` there before it let glibc call this function.
    let main: Main = unsafe { transmute(PROGRAM_MAIN.load(Relaxed)) };
    main(count, arguments, variables)
}

/// Removes `VARIABLE` and `LD_PRELOAD` from the environment, to hide them from the program. Returns the value of the first.
///
/// # Safety
/// `variables` is a writable array of C strings that ends with null, and no other thread uses it. The strings stay
/// unchanged for `'a`.
unsafe fn take_variable<'a>(variables: *mut *mut c_char) -> Option<&'a [u8]> {
    let (mut from, mut to, mut value) = (variables, variables, None);
    // SAFETY: the caller guarantees an array of C strings that ends with null. `from` stops at that null and `to` never
    // passes `from`, so both stay inside the array.
    unsafe {
        while !(*from).is_null() {
            let variable = CStr::from_ptr(*from).to_bytes();
            let ours = variable.strip_prefix(VARIABLE.as_bytes()).and_then(|rest| rest.strip_prefix(b"="));
            if ours.is_some() {
                value = ours;
            } else if !variable.starts_with(b"LD_PRELOAD=") {
                *to = *from;
                to = to.add(1);
            }
            from = from.add(1);
        }
        *to = core::ptr::null_mut();
    }
    value
}

/// Returns the address at which the executable is loaded.
pub fn beginning() -> usize {
    let mut address = 0;
    symbols::each_loaded(|program| {
        address = program.address;
        // Stop at the first loaded file, which is the executable.
        true
    });
    address
}
