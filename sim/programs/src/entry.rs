//! Passes functions to other processes of this executable, as offsets from its base address.

use std::{pin::Pin, process::Termination, ptr::NonNull};

use dacapo_properties::Operation;

use crate::program::exit_code;

/// A function that a host can run.
pub(crate) type Entry = fn() -> i32;

/// Returns the offset of an `Entry` that calls the given `main` function. It is valid in every process of this executable.
pub(crate) fn of<M: Fn() -> T + Copy + Send + 'static, T: Termination>(_: M) -> usize {
    const { assert!(size_of::<M>() == 0, "a program is a function, or a closure that captures nothing") };
    offset(call_main::<M, T>)
}

/// An error of any type.
pub(crate) type AnyError = Box<dyn std::error::Error + Send + Sync>;

/// A pending response: its status and body.
pub(crate) type ResponseFuture = Pin<Box<dyn Future<Output = Result<(u16, String), AnyError>>>>;

/// Sends an operation to a host.
pub(crate) type Client = fn(String, Operation) -> ResponseFuture;

/// Returns the offset of a `Client` that calls the given function. It is valid in every process of this executable.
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

/// Returns the client at an offset from `of_client`.
pub(crate) fn client(offset: usize) -> Client {
    // SAFETY: the only caller passes an offset that `of_client` took from a `Client` in another process of the same
    // executable. That needs the function to be in the executable itself, not in a shared library.
    unsafe { std::mem::transmute(dacapo_preload::begin::beginning() + offset) }
}

/// Calls a function that is named by its type alone.
fn call_main<M: Fn() -> T + Copy, T: Termination>() -> i32 {
    // SAFETY: only `of` names this function. It asserts that `M` has no size, so the aligned dangling pointer reads
    // nothing, and it was given a value of `M`, which is `Copy`.
    let main: M = unsafe { NonNull::dangling().read() };
    exit_code(main())
}

/// Returns a function's offset from the executable's base address.
pub(crate) fn offset(entry: Entry) -> usize {
    entry as usize - dacapo_preload::begin::beginning()
}

/// Calls the `Entry` at this offset.
pub(crate) fn call_at(offset: usize) -> i32 {
    // SAFETY: the only caller passes an offset that `of` took from an `Entry` in another process of the same
    // executable. That needs the function to be in the executable itself, not in a shared library.
    let entry: Entry = unsafe { std::mem::transmute(dacapo_preload::begin::beginning() + offset) };
    entry()
}
