//! Linux's constants and structure layouts for the two supported processors. They are defined here because the loaded
//! library has no dependencies. A test compares each with the crate `libc`.

pub mod nr;

/// Error numbers.
pub mod errno {
    macro_rules! errors {
        ($($name:ident $value:expr;)*) => {
            $(
                #[doc = concat!("`", stringify!($name), "`")]
                pub const $name: i32 = $value;
            )*
        };
    }

    errors! {
        EPERM 1;
        ENOENT 2;
        ESRCH 3;
        EINTR 4;
        EIO 5;
        ENXIO 6;
        E2BIG 7;
        ENOEXEC 8;
        EBADF 9;
        ECHILD 10;
        EAGAIN 11;
        ENOMEM 12;
        EACCES 13;
        EFAULT 14;
        EBUSY 16;
        EEXIST 17;
        EXDEV 18;
        ENODEV 19;
        ENOTDIR 20;
        EISDIR 21;
        EINVAL 22;
        EMFILE 24;
        ENOTTY 25;
        EFBIG 27;
        ENOSPC 28;
        EROFS 30;
        EPIPE 32;
        ERANGE 34;
        ENAMETOOLONG 36;
        ENOSYS 38;
        ENOTEMPTY 39;
        ELOOP 40;
        EIDRM 43;
        EDESTADDRREQ 89;
        EMSGSIZE 90;
        ENOPROTOOPT 92;
        EOPNOTSUPP 95;
        EAFNOSUPPORT 97;
        EADDRINUSE 98;
        EADDRNOTAVAIL 99;
        ENETUNREACH 101;
        ECONNRESET 104;
        EISCONN 106;
        ENOTCONN 107;
        ETIMEDOUT 110;
        ECONNREFUSED 111;
        EHOSTUNREACH 113;
        EALREADY 114;
        EINPROGRESS 115;
    }
}

/// C's `timespec`.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Timespec {
    /// Whole seconds.
    pub seconds: i64,
    /// The fraction of a second.
    pub nanoseconds: i64,
}

impl Timespec {
    /// Converts from nanoseconds.
    pub(crate) const fn of_ns(ns: i64) -> Self {
        Self { seconds: ns.div_euclid(1_000_000_000), nanoseconds: ns.rem_euclid(1_000_000_000) }
    }

    /// Converts to nanoseconds, saturating on overflow.
    pub(crate) const fn ns(self) -> i64 {
        self.seconds.saturating_mul(1_000_000_000).saturating_add(self.nanoseconds)
    }
}

/// C's `pollfd`.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct PollFd {
    /// The file descriptor.
    pub(crate) fd: i32,
    /// The events to wait for.
    pub(crate) events: i16,
    /// The events that have occurred.
    pub(crate) revents: i16,
}

/// Something can be read.
pub(crate) const POLLIN: i16 = 1;
/// Something can be written.
pub(crate) const POLLOUT: i16 = 4;

/// C's `iovec`: one buffer of a vectored read or write.
#[repr(C)]
#[derive(Debug, Clone, Copy)]
pub(crate) struct IoVec {
    /// Where it begins.
    pub(crate) base: *mut u8,
    /// Its length.
    pub(crate) len: usize,
}

/// C's `msghdr`: a message with its address and ancillary data.
#[repr(C)]
#[derive(Debug, Clone, Copy)]
pub(crate) struct MsgHdr {
    /// The address.
    pub(crate) name: *mut u8,
    /// Its length.
    pub(crate) name_len: u32,
    /// The buffers.
    pub(crate) iov: *mut IoVec,
    /// The number of buffers.
    pub(crate) iov_len: usize,
    /// The ancillary data.
    pub(crate) control: *mut u8,
    /// Its length.
    pub(crate) control_len: usize,
    /// Flags of what was received.
    pub(crate) flags: i32,
}

/// C's `mmsghdr`: one of several messages, and how much of it was sent or received.
#[repr(C)]
#[derive(Debug, Clone, Copy)]
pub(crate) struct MMsgHdr {
    /// The message.
    pub(crate) message: MsgHdr,
    /// The count of its bytes.
    pub(crate) count: u32,
}

/// Ancillary data that passes one file descriptor: a `cmsghdr` and its payload.
#[repr(C)]
#[derive(Debug, Clone, Copy)]
pub(crate) struct ControlFd {
    /// The length of this structure without the padding.
    pub(crate) len: usize,
    /// `SOL_SOCKET`.
    pub(crate) level: i32,
    /// `SCM_RIGHTS`.
    pub(crate) kind: i32,
    /// The file descriptor.
    pub(crate) fd: i32,
    /// Padding.
    pub(crate) rest: i32,
}

/// C's `sockaddr_in`. The port and the address are in network byte order.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct SockAddrIn {
    /// `AF_INET`.
    pub(crate) family: u16,
    /// The port.
    pub(crate) port: u16,
    /// The address.
    pub(crate) address: u32,
    /// Padding.
    pub(crate) rest: [u8; 8],
}

/// C's `sockaddr_in6`.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct SockAddrIn6 {
    /// `AF_INET6`.
    pub(crate) family: u16,
    /// The port.
    pub(crate) port: u16,
    /// Not used.
    pub(crate) flow: u32,
    /// The address.
    pub(crate) address: [u8; 16],
    /// Not used.
    pub(crate) scope: u32,
}

/// `AF_UNIX`
pub(crate) const AF_UNIX: i32 = 1;
/// `AF_INET`
pub(crate) const AF_INET: i32 = 2;
/// `AF_INET6`
pub(crate) const AF_INET6: i32 = 10;
/// `SOCK_STREAM`
pub(crate) const SOCK_STREAM: i32 = 1;
/// `SOCK_DGRAM`
pub(crate) const SOCK_DGRAM: i32 = 2;
/// `SOCK_NONBLOCK`, and `O_NONBLOCK`.
pub(crate) const NONBLOCK: i32 = 0o4000;
/// `SOCK_CLOEXEC`, and `O_CLOEXEC`.
pub(crate) const CLOEXEC: i32 = 0o2_000_000;
/// `IPPROTO_TCP`
pub(crate) const IPPROTO_TCP: i32 = 6;
/// `IPPROTO_UDP`, and `SOL_UDP`.
pub(crate) const IPPROTO_UDP: i32 = 17;
/// `IPPROTO_IPV6`
pub(crate) const IPPROTO_IPV6: i32 = 41;
/// `IPV6_V6ONLY`
pub(crate) const IPV6_V6ONLY: i32 = 26;
/// `SO_REUSEPORT`
pub(crate) const SO_REUSEPORT: i32 = 15;
/// `SOL_SOCKET`
pub(crate) const SOL_SOCKET: i32 = 1;
/// `SO_TYPE`
pub(crate) const SO_TYPE: i32 = 3;
/// `SO_ERROR`
pub(crate) const SO_ERROR: i32 = 4;
/// `SO_SNDBUF`
pub(crate) const SO_SNDBUF: i32 = 7;
/// `SO_RCVBUF`
pub(crate) const SO_RCVBUF: i32 = 8;
/// `SO_RCVTIMEO`
pub(crate) const SO_RCVTIMEO: i32 = 20;
/// `SO_SNDTIMEO`
pub(crate) const SO_SNDTIMEO: i32 = 21;
/// `SO_ACCEPTCONN`
pub(crate) const SO_ACCEPTCONN: i32 = 30;
/// `SO_PROTOCOL`
pub(crate) const SO_PROTOCOL: i32 = 38;
/// `SO_DOMAIN`
pub(crate) const SO_DOMAIN: i32 = 39;
/// `SCM_RIGHTS`
pub(crate) const SCM_RIGHTS: i32 = 1;
/// `MSG_TRUNC`
pub(crate) const MSG_TRUNC: i32 = 0x20;
/// `MSG_WAITALL`
pub(crate) const MSG_WAITALL: i32 = 0x100;
/// `MSG_WAITFORONE`
pub(crate) const MSG_WAITFORONE: i32 = 0x1_0000;
/// `MSG_PEEK`
pub(crate) const MSG_PEEK: i32 = 2;
/// `MSG_DONTWAIT`
pub(crate) const MSG_DONTWAIT: i32 = 0x40;
/// `MSG_NOSIGNAL`
pub(crate) const MSG_NOSIGNAL: i32 = 0x4000;
/// `MSG_CMSG_CLOEXEC`
pub(crate) const MSG_CMSG_CLOEXEC: i32 = 0x4000_0000;

/// `AT_FDCWD`
pub(crate) const AT_FDCWD: i32 = -100;
/// `AT_SYMLINK_NOFOLLOW`
pub(crate) const AT_SYMLINK_NOFOLLOW: i32 = 0x100;
/// `AT_REMOVEDIR`
pub(crate) const AT_REMOVEDIR: i32 = 0x200;
/// `AT_SYMLINK_FOLLOW`
pub(crate) const AT_SYMLINK_FOLLOW: i32 = 0x400;
/// `AT_EMPTY_PATH`
pub(crate) const AT_EMPTY_PATH: i32 = 0x1000;
/// `O_WRONLY`
pub(crate) const O_WRONLY: i32 = 1;
/// `O_RDWR`
pub(crate) const O_RDWR: i32 = 2;
/// `O_CREAT`
pub(crate) const O_CREAT: i32 = 0o100;
/// `O_EXCL`
pub(crate) const O_EXCL: i32 = 0o200;
/// `O_TRUNC`
pub(crate) const O_TRUNC: i32 = 0o1000;
/// `O_APPEND`
pub(crate) const O_APPEND: i32 = 0o2000;
/// `O_DIRECTORY`
pub(crate) const O_DIRECTORY: i32 = if cfg!(target_arch = "x86_64") { 0o200_000 } else { 0o40_000 };
/// `O_NOFOLLOW`
pub(crate) const O_NOFOLLOW: i32 = if cfg!(target_arch = "x86_64") { 0o400_000 } else { 0o100_000 };
/// `O_NOATIME`
pub(crate) const O_NOATIME: i32 = 0o1_000_000;
/// `O_PATH`
pub(crate) const O_PATH: i32 = 0o10_000_000;
/// The bit of `O_TMPFILE` that no other flag has.
pub(crate) const O_TMPFILE: i32 = 0o20_000_000;
/// `W_OK`
pub(crate) const W_OK: i32 = 2;
/// `RENAME_NOREPLACE`
pub(crate) const RENAME_NOREPLACE: i32 = 1;
/// `RENAME_EXCHANGE`
pub(crate) const RENAME_EXCHANGE: i32 = 2;
/// `LOCK_NB`
pub(crate) const LOCK_NB: i32 = 4;
/// `PROT_WRITE`
pub(crate) const PROT_WRITE: i32 = 2;
/// `MAP_SHARED`; `MAP_SHARED_VALIDATE` has the bit too, and `MAP_PRIVATE` has not.
pub(crate) const MAP_SHARED: i32 = 1;
pub(crate) const MAP_PRIVATE: usize = 2;
pub(crate) const MAP_FIXED: usize = 0x10;
pub(crate) const MAP_ANONYMOUS: usize = 0x20;
pub(crate) const MAP_FIXED_NOREPLACE: usize = 0x10_0000;
pub(crate) const READ_AND_WRITE: usize = 3;
pub(crate) const READ_AND_EXECUTE: usize = 5;
/// `S_IFIFO`
pub const S_IFIFO: u32 = 0o010_000;
pub(crate) const S_IFSOCK: u32 = 0o140_000;
/// `S_IFMT`
pub const S_IFMT: u32 = 0o170_000;
/// `S_IFREG`
pub const S_IFREG: u32 = 0o100_000;
/// `S_IFDIR`
pub const S_IFDIR: u32 = 0o040_000;
/// `S_IFCHR`
pub(crate) const S_IFCHR: u32 = 0o020_000;
/// `S_IFBLK`
pub(crate) const S_IFBLK: u32 = 0o060_000;
/// `S_IFLNK`
pub const S_IFLNK: u32 = 0o120_000;

/// `F_DUPFD`
pub(crate) const F_DUPFD: i32 = 0;
/// `F_GETFL`
pub(crate) const F_GETFL: i32 = 3;
/// `F_SETFL`
pub(crate) const F_SETFL: i32 = 4;
/// `F_SETLKW`
pub(crate) const F_SETLKW: i32 = 7;
/// `F_SETLK`
pub(crate) const F_SETLK: i32 = 6;
/// `F_OFD_SETLK`
pub(crate) const F_OFD_SETLK: i32 = 37;
/// `F_OFD_SETLKW`
pub(crate) const F_OFD_SETLKW: i32 = 38;
/// `F_DUPFD_CLOEXEC`
pub(crate) const F_DUPFD_CLOEXEC: i32 = 1030;
/// `FIONBIO`
pub(crate) const FIONBIO: usize = 0x5421;

/// `FUTEX_WAIT`
pub(crate) const FUTEX_WAIT: i32 = 0;
/// `FUTEX_WAKE`
pub(crate) const FUTEX_WAKE: i32 = 1;
/// `FUTEX_REQUEUE`
pub(crate) const FUTEX_REQUEUE: i32 = 3;
/// `FUTEX_CMP_REQUEUE`
pub(crate) const FUTEX_CMP_REQUEUE: i32 = 4;
/// `FUTEX_WAIT_BITSET`
pub(crate) const FUTEX_WAIT_BITSET: i32 = 9;
/// `FUTEX_WAKE_BITSET`
pub(crate) const FUTEX_WAKE_BITSET: i32 = 10;
/// `FUTEX_PRIVATE_FLAG`
pub(crate) const FUTEX_PRIVATE_FLAG: i32 = 128;
/// `FUTEX_CLOCK_REALTIME`
pub(crate) const FUTEX_CLOCK_REALTIME: i32 = 256;

/// `CLOCK_REALTIME`
pub(crate) const CLOCK_REALTIME: i32 = 0;
/// `CLOCK_MONOTONIC`
pub(crate) const CLOCK_MONOTONIC: i32 = 1;
/// `CLOCK_PROCESS_CPUTIME_ID`
pub(crate) const CLOCK_PROCESS_CPUTIME_ID: i32 = 2;
/// `CLOCK_THREAD_CPUTIME_ID`
pub(crate) const CLOCK_THREAD_CPUTIME_ID: i32 = 3;
/// `CLOCK_REALTIME_COARSE`
pub(crate) const CLOCK_REALTIME_COARSE: i32 = 5;
/// `CLOCK_TAI`
pub(crate) const CLOCK_TAI: i32 = 11;
/// `TIMER_ABSTIME`
pub(crate) const TIMER_ABSTIME: i32 = 1;

/// `SIGABRT`
pub(crate) const SIGABRT: i32 = 6;
/// `SIGKILL`
pub(crate) const SIGKILL: i32 = 9;
/// `SIGALRM`
pub(crate) const SIGALRM: i32 = 14;
/// `SIGSEGV`
pub(crate) const SIGSEGV: i32 = 11;
/// `SIGSYS`
pub(crate) const SIGSYS: i32 = 31;
pub(crate) const SIGILL: i32 = 4;
pub(crate) const SIGTRAP: i32 = 5;
pub(crate) const SIGBUS: i32 = 7;
pub(crate) const SIGFPE: i32 = 8;
pub(crate) const SIGPIPE: i32 = 13;
pub(crate) const SIGCHLD: i32 = 17;
pub(crate) const SIGCONT: i32 = 18;
pub(crate) const SIGSTOP: i32 = 19;
pub(crate) const SIGURG: i32 = 23;
pub(crate) const SIGXFSZ: i32 = 25;
pub(crate) const SIGWINCH: i32 = 28;

pub(crate) const CLONE_VM: usize = 0x100;
pub(crate) const CLONE_VFORK: usize = 0x4000;
pub(crate) const CLONE_PARENT: usize = 0x8000;
pub(crate) const CLONE_THREAD: usize = 0x1_0000;
pub(crate) const CLONE_SETTLS: usize = 0x8_0000;
pub(crate) const CLONE_PARENT_SETTID: usize = 0x10_0000;
pub(crate) const CLONE_CHILD_CLEARTID: usize = 0x20_0000;
pub(crate) const CLONE_CHILD_SETTID: usize = 0x100_0000;

#[cfg(test)]
mod tests;
