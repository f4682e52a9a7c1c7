//! Wrappers of the C library's lock functions. A free lock is taken without a system call, so they notify the core (see `gate`),
//! which can then switch threads there too. So does `munmap`, which goes to the kernel untrapped and is slow there.

#![cfg_attr(not(preload), expect(dead_code, reason = "only the loaded library has these names"))]

use core::{
    ffi::{CStr, c_int, c_void},
    mem::transmute,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

use crate::{
    abi::nr,
    gate,
    libc::{self, Original},
    raw,
    variations::{LOCK, UNLOCK},
};

/// # Safety
/// The original is a function that takes a pointer and returns an `int`, and `lock` is valid for it.
unsafe fn through(original: &Original, lock: *mut c_void, number: usize) -> c_int {
    /// Guards against recursion: a program's own `dl_iterate_phdr` may lock during the look-up. No other thread runs meanwhile.
    static IS_RESOLVING: AtomicBool = AtomicBool::new(false);
    if !original.is_found() {
        if IS_RESOLVING.swap(true, Relaxed) {
            return 0;
        }
        original.address();
        IS_RESOLVING.store(false, Relaxed);
        // Before glibc 2.34, a program without threads may lack the library that has it.
        if !original.is_found() {
            return 0;
        }
    }
    // SAFETY: the caller guarantees the function's signature and its argument.
    let result =
        unsafe { transmute::<*mut c_void, unsafe extern "C" fn(*mut c_void) -> c_int>(original.address())(lock) };
    if let Some(core) = gate::core() {
        (core.after_lock)(number);
    }
    result
}

/// # Safety
/// As for the C function of this name.
#[cfg_attr(preload, unsafe(no_mangle))]
unsafe extern "C" fn munmap(address: *mut c_void, length: usize) -> c_int {
    // SAFETY: the caller gives up the mapping, and the kernel reads no memory.
    let result = unsafe { raw::call(nr::MUNMAP, [address as usize, length, 0, 0, 0, 0]) };
    if let Some(core) = gate::core() {
        (core.after_lock)(nr::MUNMAP);
    }
    libc::returned(result) as c_int
}

macro_rules! locks {
    ($($name:ident = $number:ident;)*) => {
        $(
            /// # Safety
            /// As for the C function of this name.
            #[cfg_attr(preload, unsafe(no_mangle))]
            unsafe extern "C" fn $name(lock: *mut c_void) -> c_int {
                static ORIGINAL: Original = Original::of(match CStr::from_bytes_with_nul(concat!(stringify!($name), "\0").as_bytes()) {
                    Ok(name) => name,
                    Err(_) => panic!("a name has no zero in it"),
                });
                // SAFETY: each of these takes a pointer and returns an `int`, and the caller guarantees the pointer.
                unsafe { through(&ORIGINAL, lock, $number) }
            }
        )*
    };
}

locks! {
    pthread_mutex_lock = LOCK;
    pthread_mutex_unlock = UNLOCK;
    pthread_rwlock_rdlock = LOCK;
    pthread_rwlock_wrlock = LOCK;
    pthread_rwlock_unlock = UNLOCK;
    sem_trywait = LOCK;
    sem_post = UNLOCK;
}
