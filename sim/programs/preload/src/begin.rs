//! How a process comes to be simulated: when the kernel executes this library in the place of a program, or in the middle of
//! a test that has just split in two.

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

/// From here on this process is simulated: its life and its control socket are where they belong.
#[cfg_attr(preload, unsafe(no_mangle))]
pub extern "C" fn dacapo_begin() {
    processor::has_abilities(libc::fact(loader::MORE_ABILITIES));
    gate::open();
    layout::fix_for_function();
    begin();
    join_core();
}

/// The kernel has executed the library.
///
/// # Safety
/// `stack` is as the kernel has made it: a count, arguments, variables and facts. The library is relocated.
#[cfg_attr(not(preload), expect(dead_code, reason = "only the library itself is executed"))]
pub(crate) unsafe extern "C" fn executed(stack: *mut usize) -> ! {
    gate::open();
    // SAFETY: the caller guarantees the stack, and the library has no heap.
    let stack = unsafe { layout::fix_for_program(stack) };
    let is_first = begin();
    if own().searches_path.replace(false) {
        // SAFETY: the caller guarantees the stack, and the supervisor has put the command first among the arguments.
        unsafe { command::run(stack) }
    }
    files::paths::set_loading(is_first);
    users::begin_program(&fork::name());
    // SAFETY: the caller guarantees that a null ends the arguments, another the variables, and the kind 0 the facts.
    let entry = unsafe {
        let variables = stack.add(*stack + 2);
        let facts =
            variables.add((0..usize::MAX).take_while(|n| *variables.add(*n) != 0).count() + 1).cast::<[usize; 2]>();
        let count = (0..usize::MAX).take_while(|n| (*facts.add(*n))[0] != 0).count();
        loader::load(core::slice::from_raw_parts_mut(facts, count + 1), variables)
    };
    match entry {
        // SAFETY: the program is mapped, and finds on the stack what the kernel would have given it.
        Ok(entry) => unsafe { processor::enter(entry, stack) },
        Err(error) => {
            let why: &[u8] = match error {
                abi::errno::ENOENT => b"it or its loader does not exist",
                abi::errno::EPERM => b"it needs a filter of system calls, which this machine does not allow",
                _ => b"it is no program for this machine",
            };
            for part in [b"cannot load ", &*own().program.get(), b": ", why, b"\n"] {
                raw::write(2, part);
            }
            process::exit(126)
        }
    }
}

/// Joins the life, once the gate is open. Returns whether the life begins with this process.
fn begin() -> bool {
    let arguments = [0, size_of::<Life>(), abi::READ_AND_WRITE, abi::MAP_SHARED as usize, SHARED_PAGE_FD as usize, 0];
    // SAFETY: the kernel chooses the address, so no mapping is replaced, and this one is never unmapped. The supervisor has
    // made the file as large as a `Life`, for which zeros are valid.
    let life = unsafe {
        let place = raw::call(nr::MMAP, arguments);
        if place < 0 { raw::exit(72) } else { &*(place as *const Life) }
    };
    if life.page.layout.load(Relaxed) != LAYOUT {
        raw::exit(73);
    }
    life::join(life);
    births::begin();
    let is_first = !life.is_started.replace(true);
    if is_first {
        begin_host(life);
    } else if own().is_joining.replace(false) {
        join_host(life);
    } else {
        go_on();
    }
    is_first
}

fn begin_host(life: &Life) {
    // Everything before this was not the program's.
    life.wake_supervisor();
    let news = own().await_turn();
    life.real_users.set(Users::real());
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
    // Once the supervisor goes on, the turn may be another process's.
    let member = own();
    life.wake_supervisor();
    let news = member.await_turn();
    enter_disk();
    trap::begin();
    turns::take_news(news);
}

/// As in a container, the working directory is entered before the process becomes its user.
fn enter_disk() {
    own().users.set(Users::of([0; 2]));
    files::machine::begin();
    own().users.set(Users::first());
}

/// After an `exec`, during which the process has kept the turn.
fn go_on() {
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

/// Tells the core, if there is one, where glibc is.
extern "C" fn join_core() {
    let Some(core) = gate::find() else { return };
    symbols::each_loaded(|loaded| {
        // SAFETY: the C library has given the name and the address of a loaded file.
        unsafe {
            let name = files::system::last_name(files::text(loaded.name as usize).to_bytes());
            if [&b"libc.so"[..], b"libpthread.so", b"ld-linux"].iter().any(|part| name.starts_with(part)) {
                (core.is_loaded)(loaded.address);
            }
        }
        false
    });
}

type Main = extern "C" fn(c_int, *mut *mut c_char, *mut *mut c_char) -> c_int;
type Begin = unsafe extern "C" fn(Main, c_int, *mut *mut c_char, usize, usize, usize, usize) -> c_int;

static MAIN: AtomicUsize = AtomicUsize::new(0);

/// The function with which each program begins; the fork server gets another `main`.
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
    MAIN.store(main as usize, Relaxed);
    // SAFETY: the next `__libc_start_main` is glibc's, which has the signature `Begin`. It gets the start-up code's own
    // arguments, and a `main` of the same type.
    unsafe {
        // musl runs constructors only after this.
        if gate::core().or_else(gate::find).is_none() {
            layout::fix_for_fork_server(count as usize, arguments);
        }
        let begin: Begin = transmute(REAL.address());
        begin(if gate::core().is_some() { main } else { our_main }, count, arguments, init, fini, rtld_fini, stack_end)
    }
}

/// If the variable says `call:` and a number, the program calls a function of its own instead, so many bytes after its
/// beginning.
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
    let main: Main = unsafe { transmute(MAIN.load(Relaxed)) };
    main(count, arguments, variables)
}

/// The value of our variable. The program does not see it, nor that it was preloaded into.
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

/// Where the program is in memory.
pub fn beginning() -> usize {
    let mut address = 0;
    symbols::each_loaded(|program| {
        address = program.address;
        true
    });
    address
}
