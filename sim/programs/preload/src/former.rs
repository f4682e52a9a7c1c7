//! Deprecated names from earlier releases, kept so that code that uses them still compiles.

use core::ffi::{c_int, c_void};

use crate::{
    life::{life, own},
    shared_page::{ENDED, SharedPage},
    signals::{self, Origin},
    threads::{self, Woken},
};

#[link(name = "c")]
unsafe extern "C" {
    #[link_name = "pthread_create"]
    fn create_thread(
        thread: *mut usize,
        how: *const c_void,
        start: extern "C" fn(usize) -> usize,
        argument: usize,
    ) -> c_int;
    #[link_name = "pthread_join"]
    fn join_thread(thread: usize, out: *mut usize) -> c_int;
    fn pthread_key_create(key: *mut u32, destructor: extern "C" fn(usize)) -> c_int;
    fn pthread_getspecific(key: u32) -> usize;
    fn pthread_setspecific(key: u32, value: usize) -> c_int;
}

macro_rules! deprecated {
    ($note:literal: $($item:item)*) => { $(#[doc = $note] #[deprecated(note = $note)] $item)* };
}

deprecated! { "renamed: see `shared_page` and `let_supervisor_work`":
    pub fn desk() -> Option<&'static SharedPage> { threads::shared_page() }
    pub fn let_keeper_work(me: usize) { threads::let_supervisor_work(me); }
}

deprecated! { "threads begin and end with `clone` and `exit`, and this has no effect":
    pub const fn begin(_: &'static SharedPage) {}
    pub const fn create(_: usize, _: usize) -> usize { 0 }
    pub const fn was_not_created(_: usize) {}
    pub const fn is_called(_: usize, _: usize) {}
    pub const fn called(_: usize) -> Option<usize> { None }
    pub const fn arrives(_: usize) -> (usize, usize) { (0, 0) }
    pub const fn prepare_thread() {}
    pub const fn leave_thread() {}
}

deprecated! { "the library keeps signals and processes by itself":
    pub fn process() -> i32 { crate::life::current().map_or(0, |life| life.progress().0 as i32) }
    pub fn system_number(_: usize) -> i32 { life().progress().0 as i32 }
    pub fn interrupts(thread: usize, signal: i32) { signals::direct(threads::get(thread), signal); }
    pub fn interrupt(_: Option<usize>, signal: i32) { signals::send(own(), signal, Origin::default()); }
    pub fn take(signal: i32, _: i32) -> Woken {
        signals::direct(threads::running(), signal);
        signals::interruption(threads::running()).map_or(Woken::There, |restarts| Woken::Interrupted { restarts })
    }
    pub fn end(how: u32) { crate::family::ends::end((how as i32 & 0xff) << if how & ENDED == 0 { 0 } else { 8 }) }
}

deprecated! { "one table has all descriptors, whatever their kind":
    pub fn closes(fd: i32) { crate::descriptors::remove(fd); }
    pub fn closes_socket(_: usize, fd: i32) { crate::descriptors::remove(fd); }
    pub fn duplicated(from: i32, to: isize) { crate::descriptors::duplicated(from, to); }
}

deprecated! { "use the C library's own":
    pub const DESTRUCTOR_ROUNDS: u32 = 4;
    pub fn new_key(destructor: extern "C" fn(usize)) -> u32 {
        let mut key = 0;
        // SAFETY: glibc writes one `pthread_key_t` to the local `key`.
        unsafe { pthread_key_create(&raw mut key, destructor) };
        key
    }
    pub fn specific(key: u32) -> usize {
        // SAFETY: glibc checks the key.
        unsafe { pthread_getspecific(key) }
    }
    pub fn set_specific(key: u32, value: usize) {
        // SAFETY: glibc checks the key, and does not follow the value.
        unsafe { pthread_setspecific(key, value) };
    }
    pub unsafe extern "C" fn pthread_create(thread: *mut usize, how: *const c_void, start: extern "C" fn(usize) -> usize, argument: usize) -> c_int {
        // SAFETY: the caller guarantees what the C function of this name needs.
        unsafe { create_thread(thread, how, start, argument) }
    }
    pub unsafe extern "C" fn pthread_join(thread: usize, out: *mut usize) -> c_int {
        // SAFETY: the caller guarantees what the C function of this name needs.
        unsafe { join_thread(thread, out) }
    }
}
