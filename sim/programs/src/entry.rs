//! Functions that another process of this very program can call.

use std::{pin::Pin, process::Termination, ptr::NonNull};

use dacapo_properties::Operation;

use crate::program::code_of;

/// A function that a host can run.
pub(crate) type Entry = fn() -> i32;

/// Where `main` is in this program, whichever process asks.
pub(crate) fn of<M: Fn() -> T + Copy + Send + 'static, T: Termination>(_: M) -> usize {
    const { assert!(size_of::<M>() == 0, "a program is a function, or a closure that captures nothing") };
    offset(calls::<M, T>)
}

/// Whatever went wrong.
pub(crate) type AnyError = Box<dyn std::error::Error + Send + Sync>;

/// An answer that is under way.
pub(crate) type Answering = Pin<Box<dyn Future<Output = Result<(u16, String), AnyError>>>>;

/// Does an operation at a host.
pub(crate) type Client = fn(String, Operation) -> Answering;

/// Where `client` is in this program, whichever process asks.
pub(crate) fn of_client<C, A>(_: C) -> usize
where
    C: Fn(String, Operation) -> A + Copy + Send + 'static,
    A: Future<Output = Result<(u16, String), AnyError>> + 'static,
{
    const { assert!(size_of::<C>() == 0, "a client is a function, or a closure that captures nothing") };
    let client: Client = |host, operation| {
        // SAFETY: `C` has no size, as asserted above, so the aligned dangling pointer reads nothing. `of_client` was
        // given a value of `C`, which is `Copy`, so another one may be made.
        let client: C = unsafe { NonNull::dangling().read() };
        Box::pin(client(host, operation))
    };
    client as usize - dacapo_preload::begin::beginning()
}

/// The client at such a place.
pub(crate) fn client(offset: usize) -> Client {
    // SAFETY: the only caller passes an offset that `of_client` took from a `Client` in another process of the same
    // executable. That needs the function to be in the executable itself, not in a shared library.
    unsafe { std::mem::transmute(dacapo_preload::begin::beginning() + offset) }
}

/// Calls a function that is named by its type alone.
fn calls<M: Fn() -> T + Copy, T: Termination>() -> i32 {
    // SAFETY: only `of` names this function. It asserts that `M` has no size, so the aligned dangling pointer reads
    // nothing, and it was given a value of `M`, which is `Copy`.
    let main: M = unsafe { NonNull::dangling().read() };
    code_of(main())
}

/// Where a function is, as an offset from the program's beginning in memory.
pub(crate) fn offset(entry: Entry) -> usize {
    entry as usize - dacapo_preload::begin::beginning()
}

/// Calls the function at such a place.
pub(crate) fn call(offset: usize) -> i32 {
    // SAFETY: the only caller passes an offset that `of` took from an `Entry` in another process of the same
    // executable. That needs the function to be in the executable itself, not in a shared library.
    let entry: Entry = unsafe { std::mem::transmute(dacapo_preload::begin::beginning() + offset) };
    entry()
}
