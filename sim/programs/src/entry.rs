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
        // SAFETY: `of_client` has seen a value of this type, which has no size: nothing is read.
        let client: C = unsafe { NonNull::dangling().read() };
        Box::pin(client(host, operation))
    };
    client as usize - dacapo_preload::begin::beginning()
}

/// The client at such a place.
pub(crate) fn client(offset: usize) -> Client {
    // SAFETY: it was worked out from such a function, in another process of this very program.
    unsafe { std::mem::transmute(dacapo_preload::begin::beginning() + offset) }
}

/// Calls a function that is named by its type alone.
fn calls<M: Fn() -> T + Copy, T: Termination>() -> i32 {
    // SAFETY: `of` has seen a value of this type, which has no size: nothing is read.
    let main: M = unsafe { NonNull::dangling().read() };
    code_of(main())
}

/// Where a function is, as an offset from the program's beginning in memory.
pub(crate) fn offset(entry: Entry) -> usize {
    entry as usize - dacapo_preload::begin::beginning()
}

/// Calls the function at such a place.
pub(crate) fn call(offset: usize) -> i32 {
    // SAFETY: it was worked out from such a function, in another process of this very program.
    let entry: Entry = unsafe { std::mem::transmute(dacapo_preload::begin::beginning() + offset) };
    entry()
}
