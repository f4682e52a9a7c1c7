//! The library that Dacapo loads into simulated programs.
//!
//! This crate is internal to Dacapo. Its items change in any release.
//!
//! A program keeps its code and its memory, but this library handles its system calls. Only the thread that has the *turn*
//! runs, and a call that would block passes the turn on. Time is simulated. Traffic for other hosts goes to the
//! *supervisor*, the process that drives the run. Files are real, and are stored in a folder of the host.
//!
//! This crate is compiled twice. As an ordinary dependency it provides [`LIBRARY`], the compiled library as bytes, and the
//! layout of the shared memory ([`shared_page`]). Only the loaded library exports the C library's symbols.
//!
//! Nothing in the library allocates, locks or unwinds: it runs inside of signal handlers, and between two instructions
//! of any program.
//!
//! | module | content |
//! |---|---|
//! | [`shared_page`], [`life`] | what the processes of a host share with each other and with the supervisor |
//! | [`message`], [`output`] | a host's messages to the supervisor; what a host prints |
//! | [`threads`], `spin`, `ahead` | the thread scheduler; spin loops; an idle host that advances its own clock |
//! | [`linux`], `variations`, `exceptions` | preemption and faults between two calls; specially treated programs and files |
//! | [`time`], [`timers`], `vdso` | clocks, sleeps, futexes and timers |
//! | [`attended`] | debuggers, and a command that has the real terminal |
//! | [`orders`], `head_start` | what a process does for a snapshot; the part of a restart that a snapshot can hold |
//! | [`signals`] | which thread gets a signal, and when |
//! | [`waiting`], `descriptors` | reading, writing, polling; the table of descriptors, and their kinds |
//! | [`sockets`], [`datagrams`], [`names`], `addrinfo` | TCP, UDP, and names of hosts |
//! | [`files`] | files and random numbers |
//! | [`process`], `family`, `ipc` | what a process learns about itself; `fork`, `exec`, `wait` and users; System V IPC |
//! | [`scheduling`], [`limits`] | priorities and capabilities; resource limits |
//! | [`commands`], [`interfaces`] | `ioctl`, `fcntl` and `prctl`; the interfaces of a host |
//! | [`runtime`], `routes` | what only a container has; its routing table |
//! | [`calls`], `fixup`, `audit` | dispatch of system calls to these modules; bad pointers; a hash of all calls |
//! | [`filter`], `gate`, `patch` | which calls the kernel gets, by the table in [`abi::nr`]; what is done without a filter |
//! | [`exports`], `locks`, `musl`, [`trap`] | how calls arrive here: through replaced C functions, or as signals |
//! | [`begin`], `loader`, `image`, `layout`, `passwd` | start-up; how, at which address and as which user a program is loaded |
//! | [`raw`], [`libc`], `symbols`, [`abi`], `processor` | access to the real kernel, C library and processor |

#![doc(hidden)]
#![cfg_attr(not(test), no_std)]
#![allow(
    unsafe_code,
    reason = "it stands between programs and the system, where nothing else can; each block says why it is right"
)]
#![warn(clippy::undocumented_unsafe_blocks)]

#[cfg(target_os = "linux")]
pub mod abi;
#[cfg(target_os = "linux")]
pub mod addresses;
#[cfg(target_os = "linux")]
mod addrinfo;
#[cfg(target_os = "linux")]
mod ahead;
#[cfg(target_os = "linux")]
pub mod attended;
#[cfg(target_os = "linux")]
mod audit;
#[cfg(target_os = "linux")]
pub mod begin;
#[cfg(target_os = "linux")]
pub mod calls;
#[cfg(target_os = "linux")]
pub mod commands;
#[cfg(target_os = "linux")]
pub mod datagrams;
#[cfg(target_os = "linux")]
mod descriptors;
#[cfg(target_os = "linux")]
mod exceptions;
#[cfg(target_os = "linux")]
pub mod exports;
#[cfg(target_os = "linux")]
mod family;
#[cfg(target_os = "linux")]
pub mod files;
#[cfg(target_os = "linux")]
pub mod filter;
#[cfg(target_os = "linux")]
mod fixup;
#[cfg(target_os = "linux")]
mod gate;
#[cfg(target_os = "linux")]
mod head_start;
#[cfg(target_os = "linux")]
mod image;
#[cfg(target_os = "linux")]
pub mod interfaces;
#[cfg(target_os = "linux")]
mod ipc;
#[cfg(target_os = "linux")]
mod layout;
#[cfg(target_os = "linux")]
mod leap;
#[cfg(target_os = "linux")]
pub mod libc;
#[cfg(target_os = "linux")]
pub mod life;
#[cfg(target_os = "linux")]
pub mod limits;
#[cfg(target_os = "linux")]
pub mod linux;
#[cfg(target_os = "linux")]
mod loader;
#[cfg(target_os = "linux")]
mod locks;
#[cfg(target_os = "linux")]
pub mod message;
#[cfg(target_os = "linux")]
mod musl;
#[cfg(target_os = "linux")]
pub mod names;
#[cfg(target_os = "linux")]
mod neighbours;
#[cfg(target_os = "linux")]
pub mod observed;
#[cfg(target_os = "linux")]
pub mod orders;
#[cfg(target_os = "linux")]
pub mod output;
#[cfg(target_os = "linux")]
mod passwd;
#[cfg(target_os = "linux")]
mod patch;
#[cfg(target_os = "linux")]
pub mod process;
#[cfg(target_os = "linux")]
mod processor;
#[cfg(target_os = "linux")]
pub mod raw;
#[cfg(target_os = "linux")]
mod routes;
#[cfg(target_os = "linux")]
pub mod runtime;
#[cfg(target_os = "linux")]
pub mod scheduling;
#[cfg(target_os = "linux")]
pub mod shared_page;
#[cfg(target_os = "linux")]
pub mod signals;
#[cfg(target_os = "linux")]
pub mod sockets;
#[cfg(target_os = "linux")]
mod spin;
#[cfg(target_os = "linux")]
mod symbols;
#[cfg(target_os = "linux")]
pub mod threads;
#[cfg(target_os = "linux")]
pub mod time;
#[cfg(target_os = "linux")]
pub mod timers;
#[cfg(target_os = "linux")]
pub mod trap;
#[cfg(target_os = "linux")]
mod turn_cell;
#[cfg(target_os = "linux")]
mod variations;
#[cfg(target_os = "linux")]
mod vdso;
#[cfg(target_os = "linux")]
pub mod waiting;

/// The compiled library, to be loaded into programs. `None` on platforms where it cannot work.
#[cfg(carried)]
pub static LIBRARY: Option<&[u8]> = Some(include_bytes!(concat!(env!("OUT_DIR"), "/libdacapo_preload.so")));
/// The compiled library, to be loaded into programs. `None` on platforms where it cannot work.
#[cfg(not(carried))]
pub static LIBRARY: Option<&[u8]> = None;

#[cfg(preload)]
#[panic_handler]
fn panic(panic: &core::panic::PanicInfo<'_>) -> ! {
    let (line, file) = panic.location().map_or((0, ""), |place| (place.line(), place.file()));
    message::Message::Panicked(line, file.as_bytes()).send_quietly();
    raw::exit(74)
}

/// Nothing unwinds here, but the precompiled `core` crate refers to this symbol.
#[cfg(preload)]
#[unsafe(no_mangle)]
extern "C" fn rust_eh_personality() {}
