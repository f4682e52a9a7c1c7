//! How a process comes to be simulated: before a program's constructors, or in the middle of one that has just split in two.

use core::{
    ffi::{CStr, c_char, c_int, c_void},
    mem::transmute,
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
};

use crate::{
    abi::nr,
    files,
    libc::Original,
    process, raw,
    shared_page::{LAYOUT, SHARED_PAGE_FD, SharedPage, VARIABLE},
    threads, trap,
};

/// From here on this process is simulated: its shared page and its control socket are where they belong.
#[cfg_attr(preload, unsafe(no_mangle))]
pub extern "C" fn dacapo_begin() {
    const READ_AND_WRITE: usize = 3;
    const SHARED: usize = 1;
    let arguments = [0, size_of::<SharedPage>(), READ_AND_WRITE, SHARED, SHARED_PAGE_FD as usize, 0];
    // SAFETY: the kernel chooses the address, so no mapping is replaced, and this one is never unmapped. The supervisor
    // has made the file as large as a `SharedPage`, which consists of atomics, for which any bytes are valid.
    let page = unsafe {
        let place = raw::call(nr::MMAP, arguments);
        if place < 0 { raw::exit(72) } else { &*(place as *const SharedPage) }
    };
    if page.layout.load(Relaxed) != LAYOUT {
        raw::exit(73);
    }
    trap::prepare_thread();
    threads::begin(page);
    files::machine::begin();
    if !trap::begin() {
        process::say(&[
            b"refused the filter of system calls by this machine: only calls of the C library are simulated",
        ]);
    }
}

#[cfg(preload)]
#[used]
#[unsafe(link_section = ".init_array")]
static FIRST: unsafe extern "C" fn(c_int, usize, *const *const c_char) = first;

/// The first constructor of the process. A host is simulated from here on.
///
/// # Safety
/// `variables` is the environment on the process's first stack, behind which the kernel has put the auxiliary vector.
pub unsafe extern "C" fn first(_: c_int, _: usize, variables: *const *const c_char) {
    const AT_RANDOM: usize = 25;
    // SAFETY: the caller guarantees C strings up to a null, and behind it pairs of numbers up to one that begins with 0.
    // The value of `AT_RANDOM` points to 16 bytes of that stack, from which the C library has taken what it needs.
    unsafe {
        let count = (0..usize::MAX).take_while(|n| !(*variables.add(*n)).is_null()).count();
        let value = |n| CStr::from_ptr(*variables.add(n)).to_bytes().strip_prefix(VARIABLE.as_bytes());
        if !(0..count).any(|n| value(n) == Some(b"=host")) {
            return;
        }
        dacapo_begin();
        let pairs = variables.add(count + 1).cast::<[usize; 2]>();
        let mut pairs = (0..usize::MAX).map(|n| *pairs.add(n)).take_while(|[kind, _]| *kind != 0);
        if let Some([_, bytes]) = pairs.find(|[kind, _]| *kind == AT_RANDOM) {
            (bytes as *mut [u64; 2]).write_unaligned(files::random::of_start());
        }
    }
}

type Main = extern "C" fn(c_int, *mut *mut c_char, *mut *mut c_char) -> c_int;
type Begin = unsafe extern "C" fn(Main, c_int, *mut *mut c_char, usize, usize, usize, usize) -> c_int;

static MAIN: AtomicUsize = AtomicUsize::new(0);

/// The function with which each program begins; it gets another `main`.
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
        let begin: Begin = transmute(REAL.address());
        begin(our_main, count, arguments, init, fini, rtld_fini, stack_end)
    }
}

/// What the variable says: `host` for a program that is a host; `call:` and a number for one that calls a function of
/// its own instead, so many bytes after its beginning.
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

/// What `dl_iterate_phdr` says of a loaded file, as far as it matters.
#[repr(C)]
struct Loaded {
    address: usize,
}

#[link(name = "c")]
unsafe extern "C" {
    fn dl_iterate_phdr(visit: extern "C" fn(*const Loaded, usize, *mut c_void) -> c_int, data: *mut c_void) -> c_int;
}

/// Where the program is in memory.
pub fn beginning() -> usize {
    extern "C" fn visit(loaded: *const Loaded, _: usize, data: *mut c_void) -> c_int {
        // SAFETY: `dl_iterate_phdr` passes a `dl_phdr_info`, whose first field is the address, and hands on `data`,
        // which points to the local `address` below.
        unsafe { *data.cast::<usize>() = (*loaded).address };
        1
    }
    let mut address = 0_usize;
    // SAFETY: `visit` has the callback's signature, and writes one `usize` to `address`, which outlives the call.
    unsafe { dl_iterate_phdr(visit, (&raw mut address).cast()) };
    address
}
