//! What a simulated process and its supervisor share: one page of memory with the time, the turn and a few facts, and
//! the *control socket*, over which the process says what it opens, and hands over the other ends of its sockets.
//!
//! Either the process runs or the supervisor does. Who has the turn may write everything.

use core::sync::atomic::{AtomicI64, AtomicU8, AtomicU32, AtomicU64};

/// The version of all this; both sides come from one build.
pub const LAYOUT: u32 = 1;

/// The file descriptors under which a process finds its shared page and its control socket. Programs get the
/// numbers below.
pub const SHARED_PAGE_FD: i32 = 1_000;
/// See [`SHARED_PAGE_FD`].
pub const CONTROL_SOCKET_FD: i32 = 1_001;

/// The environment variable by which a started program knows that it is simulated.
pub const VARIABLE: &str = "DACAPO_SIMULATED";

/// Names of hosts that a process can look up.
pub const NAMES_MAX: usize = 256;
/// The longest name of a host.
pub const NAME_BYTES_MAX: usize = 55;

/// The longest path of a working directory, with its zero.
pub const DIRECTORY_BYTES_MAX: usize = 1_024;

/// File descriptors, and sockets at once, that a process can have.
pub const FDS_MAX: usize = 16_384;

/// The monotonic clock at the beginning of a run.
pub const ORIGIN_NS: u64 = 1_000_000_000_000;

/// A host by name.
#[repr(C)]
pub struct Name {
    /// Its address, as a number; 0: no more names.
    pub address: AtomicU32,
    /// Its length, and the name.
    pub length: AtomicU8,
    /// The name.
    pub bytes: [AtomicU8; NAME_BYTES_MAX],
}

/// See the module.
#[repr(C)]
pub struct SharedPage {
    /// [`LAYOUT`].
    pub layout: AtomicU32,
    /// Not used.
    #[deprecated(note = "each process has a word of its own")]
    pub go: AtomicU32,
    /// 1 if it rests.
    pub rests: AtomicU32,
    /// 1 if something may have arrived on its sockets.
    pub delivered: AtomicU32,
    /// 1 if it has sent so much that it may wait for room.
    pub is_full: AtomicU32,
    /// The run's time.
    pub now_ns: AtomicU64,
    /// When the process wants to go on if nothing arrives; the greatest number: never.
    pub wake_ns: AtomicU64,
    /// What all that is drawn in this life depends on.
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
    /// How it ended: 0 while it lives; else [`ENDED`] and its exit code, or [`ABORTED`] and a signal.
    pub ended: AtomicU32,
    /// The number that the host's clock reads before time passes by itself.
    pub clock_reads: AtomicU32,
    /// How long looking up a name takes.
    pub lookup_ns: AtomicU64,
    /// 1 if looking up names fails.
    pub lookup_fails: AtomicU32,
    /// 1 if the process has done anything in its turn that others could see.
    pub active: AtomicU32,
    /// Threads that wait for a lock, for as long as it takes.
    pub locked: AtomicU32,
    /// The process's own address.
    pub address: AtomicU32,
    /// How many bytes of `root` hold the folder that is the host's own disk; 0: it has none.
    pub root_length: AtomicU32,
    /// The folder. Its machine's processes share [`Disk`](crate::files::machine::Disk) beside it.
    pub root: [AtomicU8; 512],
    /// All hosts by name.
    pub names: [Name; NAMES_MAX],
    /// By the number of a socket, from the beginning again at the end: what became of its connection ([`CONNECTED`], or
    /// an error number).
    pub fates: [AtomicU32; FDS_MAX],
}

/// In the place of the port of [`Tell::Close`]: the socket has a connection, which is to be reset.
pub const ABORTS: u32 = u32::MAX;

/// In the place of a [`Tell`]: the [`Tuning`](crate::sockets::Tuning) of the socket has changed.
pub const TUNED: u32 = 0x100;

/// In the place of a [`Tell`]: the socket wants `port`. Its fate is to say whether connections still have that.
pub const WANTS_PORT: u32 = 0x101;

/// The connection of a socket came to be.
pub const CONNECTED: u32 = u32::MAX;
/// With an exit code.
pub const ENDED: u32 = 0x100;
/// With a signal.
pub const ABORTED: u32 = 0x200;

/// What the process tells its supervisor.
#[repr(u32)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tell {
    /// A socket was made; its other end comes with this.
    Socket = 1,
    /// It listens at `port` of `address`.
    Listen = 2,
    /// It calls `port` of `address`, from `local`.
    Connect = 3,
    /// The last process that had it has closed it.
    Close = 4,
    /// A socket for datagrams was made; its other end comes with this.
    Datagrams = 5,
    /// It receives datagrams at `port` of `address`; if `local` is an address, from there only.
    Bind = 6,
}

impl Tell {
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
pub struct Told {
    /// A [`Tell`].
    pub what: u32,
    /// The socket's number in this life.
    pub socket: u32,
    /// Its file descriptor.
    pub fd: u32,
    /// An address of IPv4, as a number.
    pub address: u32,
    /// A port.
    pub port: u32,
    /// The caller's own address, and its port.
    pub local: [u32; 2],
    /// Which addresses are meant: [`SHORT`], [`LONG`] or both.
    pub families: u32,
}

/// Addresses of IPv4.
pub const SHORT: u32 = 1;
/// Addresses of IPv6. The only one of them that is no address of IPv4 is that of the host itself.
pub const LONG: u32 = 2;

/// What comes with an accepted connection over its listener.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Caller {
    /// The caller's address.
    pub address: u32,
    /// The caller's port.
    pub port: u32,
    /// The address that was called.
    pub own: u32,
    /// The new socket's number: even, since those that a process makes are odd.
    pub number: u32,
    /// [`SHORT`] or [`LONG`].
    pub families: u32,
}

/// What stands before the bytes of each datagram between a process and its supervisor.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Stamp {
    /// The other host's address: where it goes, or where it comes from.
    pub address: u32,
    /// The port there.
    pub port: u32,
    /// [`SHORT`] or [`LONG`].
    pub families: u32,
    /// Instead of bytes: the error that an earlier datagram has met.
    pub error: u32,
}

macro_rules! bytes {
    ($name:ident) => {
        impl $name {
            /// As it travels.
            pub fn as_bytes(&self) -> &[u8] {
                // SAFETY: each of these types is `repr(C)` with only `u32` in it, so it has no padding. The slice
                // borrows `self`.
                unsafe { core::slice::from_raw_parts(core::ptr::from_ref(self).cast(), size_of::<Self>()) }
            }

            /// A buffer for one that arrives.
            pub fn as_bytes_mut(&mut self) -> &mut [u8] {
                // SAFETY: each of these types has only `u32` in it and no padding, so any bytes are a valid value. The
                // slice borrows `self` exclusively.
                unsafe { core::slice::from_raw_parts_mut(core::ptr::from_mut(self).cast(), size_of::<Self>()) }
            }
        }
    };
}
bytes!(Told);
bytes!(Caller);
bytes!(Stamp);
