//! What a simulated process and its supervisor share. The *shared page* is memory that holds the time and the host's status.
//! Over the *control socket*, the process reports what it opens, and passes the other ends of its sockets.
//!
//! Either the process runs or the supervisor does. Whichever of them has the turn may write every field.

use core::sync::atomic::{AtomicI64, AtomicU8, AtomicU32, AtomicU64};

/// The version of this layout. Both sides come from one build.
pub const LAYOUT: u32 = 1;

/// The file descriptors of a process's shared page and control socket. Programs get the numbers below these.
pub const SHARED_PAGE_FD: i32 = 1_000;
/// See [`SHARED_PAGE_FD`].
pub const CONTROL_SOCKET_FD: i32 = 1_001;

/// The environment variable by which a started program knows that it is simulated.
pub const VARIABLE: &str = "DACAPO_SIMULATED";

/// The most host names that a process can look up.
pub const NAMES_MAX: usize = 256;
/// The longest name of a host.
pub(crate) const NAME_BYTES_MAX: usize = 55;

/// The longest path of a working directory, with its zero.
pub const DIRECTORY_BYTES_MAX: usize = 1_024;

/// The most file descriptors, and the most sockets, that a process can have at once.
pub const FDS_MAX: usize = 16_384;

/// The monotonic clock at the beginning of a run.
pub const ORIGIN_NS: u64 = 1_000_000_000_000;

/// An entry in the table of host names.
#[repr(C)]
pub struct Name {
    /// The IPv4 address; 0 marks the end of the table.
    pub address: AtomicU32,
    /// The length of the name.
    pub length: AtomicU8,
    /// The name.
    pub bytes: [AtomicU8; NAME_BYTES_MAX],
}

/// The memory that a host shares with its supervisor.
#[repr(C)]
pub struct SharedPage {
    /// [`LAYOUT`].
    pub layout: AtomicU32,
    /// The futex on which the supervisor waits. The host sets it to 1 when it gives the turn back.
    pub rests: AtomicU32,
    /// 1 if something may have arrived on the host's sockets.
    pub delivered: AtomicU32,
    /// 1 if the host has sent so much that it may be waiting for buffer space.
    pub is_full: AtomicU32,
    /// The run's time.
    pub now_ns: AtomicU64,
    /// When the host wants to run again if nothing arrives; `u64::MAX` means never.
    pub wake_ns: AtomicU64,
    /// The seed of all random draws in this incarnation of the host.
    pub seed: AtomicU64,
    /// The wall clock at the beginning of the run, with the host's offset.
    pub wall_origin_ns: AtomicI64,
    /// How far the host's clocks are ahead (below zero: behind) at `clock_since_ns`.
    pub clock_ahead_ns: AtomicI64,
    /// Since when the clocks have this drift.
    pub clock_since_ns: AtomicU64,
    /// Nanoseconds that they gain in a second.
    pub clock_drift_ppb: AtomicI64,
    /// A signal that the process gets at its next turn; 0: none.
    pub signal: AtomicU32,
    /// How the host ended: 0 while it runs; otherwise `ENDED` with its exit code, or [`ABORTED`] with a signal.
    pub ended: AtomicU32,
    /// Counts the host's readings of a clock in this turn. After too many, time passes by itself.
    pub clock_reads: AtomicU32,
    /// How long looking up a name takes.
    pub lookup_ns: AtomicU64,
    /// 1 if looking up names fails.
    pub lookup_fails: AtomicU32,
    /// 1 if the process has done anything in its turn that others could see.
    pub active: AtomicU32,
    /// The number of threads that wait for a lock without a timeout.
    pub locked: AtomicU32,
    /// The process's own address.
    pub address: AtomicU32,
    /// How many bytes of `root` hold the folder that is the host's own disk; 0: it has none.
    pub root_length: AtomicU32,
    /// The path of that folder. The machine's processes share a [`Disk`](crate::files::machine::Disk) beside it.
    pub root: [AtomicU8; 512],
    /// All hosts by name.
    pub names: [Name; NAMES_MAX],
    /// The outcome of each socket's connection: [`CONNECTED`], or an `errno`. The index is the socket's number, wrapped around.
    pub fates: [AtomicU32; FDS_MAX],
}

/// Sent as the port of [`ControlKind::Close`]: the socket has a connection, which is to be reset.
pub const ABORTS: u32 = u32::MAX;

/// Sent instead of a [`ControlKind`]: the [`Tuning`](crate::sockets::Tuning) of the socket has changed.
pub const TUNED: u32 = 0x100;

/// Sent instead of a [`ControlKind`]: the socket wants `port`. Its entry in `fates` is to say whether connections still use that port.
pub const WANTS_PORT: u32 = 0x101;

/// In `fates`: the socket's connection was established.
pub const CONNECTED: u32 = u32::MAX;
/// In `ended`: the host has exited, and the low bits are its exit code.
pub(crate) const ENDED: u32 = 0x100;
/// In `ended`: the host was killed, and the low bits are the signal.
pub const ABORTED: u32 = 0x200;

/// The kind of a message from a process to its supervisor. `port`, `address` and `local` are fields of `ControlMessage`.
#[repr(u32)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ControlKind {
    /// A socket was created. Its other end is passed with the message.
    Socket = 1,
    /// The socket listens at `port` of `address`.
    Listen = 2,
    /// The socket connects to `port` of `address`, from `local`.
    Connect = 3,
    /// The last process that had the socket has closed it.
    Close = 4,
    /// A datagram socket was created. Its other end is passed with the message.
    Datagrams = 5,
    /// The socket receives datagrams at `port` of `address`; if `local` is an address, from there only.
    Bind = 6,
}

impl ControlKind {
    /// From its number.
    pub const fn of(number: u32) -> Option<Self> {
        Some(match number {
            1 => Self::Socket,
            2 => Self::Listen,
            3 => Self::Connect,
            4 => Self::Close,
            5 => Self::Datagrams,
            6 => Self::Bind,
            _ => return None,
        })
    }
}

/// One message over the control socket.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ControlMessage {
    /// A [`ControlKind`].
    pub what: u32,
    /// The socket's number in this incarnation of the host.
    pub socket: u32,
    /// Its file descriptor.
    pub fd: u32,
    /// An IPv4 address.
    pub address: u32,
    /// A port.
    pub port: u32,
    /// The connecting socket's own address and port.
    pub local: [u32; 2],
    /// The address families: [`SHORT`], `LONG` or both.
    pub families: u32,
}

/// The address family IPv4.
pub const SHORT: u32 = 1;
/// The address family IPv6. Its only address that is not IPv4-mapped is the loopback address.
pub(crate) const LONG: u32 = 2;

/// The description of an incoming connection, which the supervisor sends over the listening socket.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Caller {
    /// The caller's address.
    pub address: u32,
    /// The caller's port.
    pub port: u32,
    /// The address that was called.
    pub own: u32,
    /// The new socket's number. It is even, since those that a process creates are odd.
    pub number: u32,
    /// [`SHORT`] or `LONG`.
    pub families: u32,
}

/// The header of each datagram between a process and its supervisor.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Stamp {
    /// The other host's address: the datagram's destination or source.
    pub address: u32,
    /// The port there.
    pub port: u32,
    /// [`SHORT`] or `LONG`.
    pub families: u32,
    /// If not 0, there is no payload, and this is the `errno` that an earlier datagram has met.
    pub error: u32,
}

macro_rules! bytes {
    ($name:ident) => {
        impl $name {
            /// Returns the bytes that are sent.
            pub fn as_bytes(&self) -> &[u8] {
                // SAFETY: each of these types is `repr(C)` with only `u32` in it, so it has no padding. The slice
                // borrows `self`.
                unsafe { core::slice::from_raw_parts(core::ptr::from_ref(self).cast(), size_of::<Self>()) }
            }

            /// Returns the bytes as a buffer to receive into.
            pub fn as_bytes_mut(&mut self) -> &mut [u8] {
                // SAFETY: each of these types has only `u32` in it and no padding, so any bytes are a valid value. The
                // slice borrows `self` exclusively.
                unsafe { core::slice::from_raw_parts_mut(core::ptr::from_mut(self).cast(), size_of::<Self>()) }
            }
        }
    };
}
bytes!(ControlMessage);
bytes!(Caller);
bytes!(Stamp);
