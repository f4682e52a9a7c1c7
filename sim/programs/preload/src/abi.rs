//! Numbers and layouts of Linux, for the two processors that are supported. The loaded library depends on nothing, so
//! they stand here; a test compares each with the crate `libc`.

/// The numbers of system calls. Where a processor lacks an older call, functions of the C library still do what it did:
/// it has a number from [`MADE_UP`](nr::MADE_UP) on, which the system never sees.
pub mod nr {
    /// No processor has calls with such numbers.
    pub const MADE_UP: usize = 0x1_0000;
    const NONE: usize = usize::MAX;

    macro_rules! numbers {
        ($($name:ident $x86_64:expr, $aarch64:expr;)*) => {
            $(
                #[doc = concat!("`", stringify!($name), "`")]
                pub const $name: usize = match ($x86_64, $aarch64) {
                    (here, _) if cfg!(target_arch = "x86_64") => here,
                    (there, NONE) => MADE_UP + there,
                    (_, here) => here,
                };
            )*
        };
    }

    numbers! {
        READ 0, 63;
        WRITE 1, 64;
        OPEN 2, NONE;
        CLOSE 3, 57;
        STAT 4, NONE;
        FSTAT 5, 80;
        LSTAT 6, NONE;
        POLL 7, NONE;
        LSEEK 8, 62;
        MMAP 9, 222;
        MPROTECT 10, 226;
        MUNMAP 11, 215;
        RT_SIGACTION 13, 134;
        RT_SIGPROCMASK 14, 135;
        IOCTL 16, 29;
        PREAD64 17, 67;
        PWRITE64 18, 68;
        READV 19, 65;
        WRITEV 20, 66;
        ACCESS 21, NONE;
        PIPE 22, NONE;
        SELECT 23, NONE;
        SCHED_YIELD 24, 124;
        MSYNC 26, 227;
        DUP 32, 23;
        DUP2 33, NONE;
        PAUSE 34, NONE;
        NANOSLEEP 35, 101;
        ALARM 37, NONE;
        SETITIMER 38, 103;
        GETPID 39, 172;
        SENDFILE 40, 71;
        SOCKET 41, 198;
        CONNECT 42, 203;
        ACCEPT 43, 202;
        SENDTO 44, 206;
        RECVFROM 45, 207;
        SENDMSG 46, 211;
        RECVMSG 47, 212;
        SHUTDOWN 48, 210;
        BIND 49, 200;
        LISTEN 50, 201;
        GETSOCKNAME 51, 204;
        GETPEERNAME 52, 205;
        SOCKETPAIR 53, 199;
        SETSOCKOPT 54, 208;
        GETSOCKOPT 55, 209;
        CLONE 56, 220;
        FORK 57, NONE;
        VFORK 58, NONE;
        EXECVE 59, 221;
        EXIT 60, 93;
        KILL 62, 129;
        UNAME 63, 160;
        FCNTL 72, 25;
        FLOCK 73, 32;
        FSYNC 74, 82;
        FDATASYNC 75, 83;
        TRUNCATE 76, 45;
        FTRUNCATE 77, 46;
        GETDENTS64 217, 61;
        GETCWD 79, 17;
        CHDIR 80, 49;
        FCHDIR 81, 50;
        RENAME 82, NONE;
        MKDIR 83, NONE;
        RMDIR 84, NONE;
        CREAT 85, NONE;
        LINK 86, NONE;
        UNLINK 87, NONE;
        SYMLINK 88, NONE;
        READLINK 89, NONE;
        CHMOD 90, NONE;
        CHOWN 92, NONE;
        LCHOWN 94, NONE;
        UMASK 95, 166;
        GETTIMEOFDAY 96, 169;
        TIMES 100, 153;
        GETPPID 110, 173;
        FCHMOD 91, 52;
        FCHOWN 93, 55;
        UTIME 132, NONE;
        MKNOD 133, NONE;
        STATFS 137, 43;
        FSTATFS 138, 44;
        SYNC 162, 81;
        SETXATTR 188, 5;
        LSETXATTR 189, 6;
        FSETXATTR 190, 7;
        GETXATTR 191, 8;
        LGETXATTR 192, 9;
        FGETXATTR 193, 10;
        LISTXATTR 194, 11;
        LLISTXATTR 195, 12;
        FLISTXATTR 196, 13;
        REMOVEXATTR 197, 14;
        LREMOVEXATTR 198, 15;
        FREMOVEXATTR 199, 16;
        UTIMES 235, NONE;
        INOTIFY_ADD_WATCH 254, 27;
        MKNODAT 259, 33;
        FUTIMESAT 261, NONE;
        SYNC_FILE_RANGE 277, 84;
        SYNCFS 306, 267;
        FCHMODAT2 452, 452;
        SIGALTSTACK 131, 132;
        PRCTL 157, 167;
        GETTID 186, 178;
        TIME 201, NONE;
        FUTEX 202, 98;
        SCHED_GETAFFINITY 204, 123;
        TIMER_CREATE 222, 107;
        CLOCK_GETTIME 228, 113;
        CLOCK_NANOSLEEP 230, 115;
        EXIT_GROUP 231, 94;
        EPOLL_WAIT 232, NONE;
        TGKILL 234, 131;
        OPENAT 257, 56;
        MKDIRAT 258, 34;
        FCHOWNAT 260, 54;
        NEWFSTATAT 262, 79;
        UNLINKAT 263, 35;
        RENAMEAT 264, 38;
        LINKAT 265, 37;
        SYMLINKAT 266, 36;
        READLINKAT 267, 78;
        FCHMODAT 268, 53;
        FACCESSAT 269, 48;
        PSELECT6 270, 72;
        PPOLL 271, 73;
        UTIMENSAT 280, 88;
        EPOLL_PWAIT 281, 22;
        TIMERFD_CREATE 283, 85;
        TIMERFD_SETTIME 286, 86;
        GETRUSAGE 98, 165;
        SYSINFO 99, 179;
        IO_SETUP 206, 0;
        SPLICE 275, 76;
        TEE 276, 77;
        VMSPLICE 278, 75;
        GETCPU 309, 168;
        TIMERFD_GETTIME 287, 87;
        RT_SIGPENDING 127, 136;
        RT_SIGQUEUEINFO 129, 138;
        RT_TGSIGQUEUEINFO 297, 240;
        RT_SIGTIMEDWAIT 128, 137;
        RT_SIGSUSPEND 130, 133;
        FALLOCATE 285, 47;
        ACCEPT4 288, 242;
        EVENTFD2 290, 19;
        EPOLL_CREATE1 291, 20;
        DUP3 292, 24;
        PIPE2 293, 59;
        PREADV 295, 69;
        PWRITEV 296, 70;
        RECVMMSG 299, 243;
        SENDMMSG 307, 269;
        RENAMEAT2 316, 276;
        SECCOMP 317, 277;
        GETRANDOM 318, 278;
        MEMFD_CREATE 319, 279;
        EXECVEAT 322, 281;
        COPY_FILE_RANGE 326, 285;
        PREADV2 327, 286;
        PWRITEV2 328, 287;
        STATX 332, 291;
        IO_URING_SETUP 425, 425;
        CLONE3 435, 435;
        CLOSE_RANGE 436, 436;
        OPENAT2 437, 437;
        FACCESSAT2 439, 439;
        EPOLL_PWAIT2 441, 441;
        FUTEX_WAITV 449, 449;
    }
}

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
        EBADF 9;
        EAGAIN 11;
        ENOMEM 12;
        EACCES 13;
        EFAULT 14;
        EEXIST 17;
        EXDEV 18;
        ENODEV 19;
        ENOTDIR 20;
        EISDIR 21;
        EINVAL 22;
        EMFILE 24;
        EFBIG 27;
        ENOSPC 28;
        EROFS 30;
        EPIPE 32;
        ERANGE 34;
        ENAMETOOLONG 36;
        ENOSYS 38;
        ENOTEMPTY 39;
        ELOOP 40;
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

/// Seconds and nanoseconds.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Timespec {
    /// Whole seconds.
    pub seconds: i64,
    /// The rest.
    pub nanoseconds: i64,
}

impl Timespec {
    /// From a count of nanoseconds.
    pub const fn of_ns(ns: i64) -> Self {
        Self { seconds: ns.div_euclid(1_000_000_000), nanoseconds: ns.rem_euclid(1_000_000_000) }
    }

    /// As a count of nanoseconds; far futures are the last one that can be counted.
    pub const fn ns(self) -> i64 {
        self.seconds.saturating_mul(1_000_000_000).saturating_add(self.nanoseconds)
    }
}

/// What `poll` is asked about a file descriptor.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PollFd {
    /// Which.
    pub fd: i32,
    /// What is waited for.
    pub events: i16,
    /// What there is.
    pub revents: i16,
}

/// Something can be read.
pub const POLLIN: i16 = 1;
/// Something can be written.
pub const POLLOUT: i16 = 4;

/// A part of what is read or written.
#[repr(C)]
#[derive(Debug, Clone, Copy)]
pub struct IoVec {
    /// Where it begins.
    pub base: *mut u8,
    /// Its length.
    pub len: usize,
}

/// A message with its address and what travels beside it.
#[repr(C)]
#[derive(Debug, Clone, Copy)]
pub struct MsgHdr {
    /// The address.
    pub name: *mut u8,
    /// Its length.
    pub name_len: u32,
    /// The parts.
    pub iov: *mut IoVec,
    /// How many.
    pub iov_len: usize,
    /// What travels beside it.
    pub control: *mut u8,
    /// Its length.
    pub control_len: usize,
    /// Flags of what was received.
    pub flags: i32,
}

/// One of several messages, and how much of it was sent or received.
#[repr(C)]
#[derive(Debug, Clone, Copy)]
pub struct MMsgHdr {
    /// The message.
    pub message: MsgHdr,
    /// The count of its bytes.
    pub count: u32,
}

/// A file descriptor that travels beside a message.
#[repr(C)]
#[derive(Debug, Clone, Copy)]
pub struct ControlFd {
    /// The length of all this without what fills it up.
    pub len: usize,
    /// `SOL_SOCKET`.
    pub level: i32,
    /// `SCM_RIGHTS`.
    pub kind: i32,
    /// The file descriptor.
    pub fd: i32,
    /// Fills it up.
    pub rest: i32,
}

/// An address of IPv4; ports and addresses are in network order.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default)]
pub struct SockAddrIn {
    /// `AF_INET`.
    pub family: u16,
    /// The port.
    pub port: u16,
    /// The address.
    pub address: u32,
    /// Fills it up.
    pub rest: [u8; 8],
}

/// An address of IPv6.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default)]
pub struct SockAddrIn6 {
    /// `AF_INET6`.
    pub family: u16,
    /// The port.
    pub port: u16,
    /// Not used.
    pub flow: u32,
    /// The address.
    pub address: [u8; 16],
    /// Not used.
    pub scope: u32,
}

/// `AF_UNIX`
pub const AF_UNIX: i32 = 1;
/// `AF_INET`
pub const AF_INET: i32 = 2;
/// `AF_INET6`
pub const AF_INET6: i32 = 10;
/// `SOCK_STREAM`
pub const SOCK_STREAM: i32 = 1;
/// `SOCK_DGRAM`
pub const SOCK_DGRAM: i32 = 2;
/// `SOCK_NONBLOCK`, and `O_NONBLOCK`.
pub const NONBLOCK: i32 = 0o4000;
/// `SOCK_CLOEXEC`, and `O_CLOEXEC`.
pub const CLOEXEC: i32 = 0o2_000_000;
/// `IPPROTO_TCP`
pub const IPPROTO_TCP: i32 = 6;
/// `IPPROTO_UDP`, and `SOL_UDP`.
pub const IPPROTO_UDP: i32 = 17;
/// `IPPROTO_IPV6`
pub const IPPROTO_IPV6: i32 = 41;
/// `IPV6_V6ONLY`
pub const IPV6_V6ONLY: i32 = 26;
/// `SO_REUSEPORT`
pub const SO_REUSEPORT: i32 = 15;
/// `SOL_SOCKET`
pub const SOL_SOCKET: i32 = 1;
/// `SO_TYPE`
pub const SO_TYPE: i32 = 3;
/// `SO_ERROR`
pub const SO_ERROR: i32 = 4;
/// `SO_SNDBUF`
pub const SO_SNDBUF: i32 = 7;
/// `SO_RCVBUF`
pub const SO_RCVBUF: i32 = 8;
/// `SO_RCVTIMEO`
pub const SO_RCVTIMEO: i32 = 20;
/// `SO_SNDTIMEO`
pub const SO_SNDTIMEO: i32 = 21;
/// `SO_ACCEPTCONN`
pub const SO_ACCEPTCONN: i32 = 30;
/// `SO_PROTOCOL`
pub const SO_PROTOCOL: i32 = 38;
/// `SO_DOMAIN`
pub const SO_DOMAIN: i32 = 39;
/// `SCM_RIGHTS`
pub const SCM_RIGHTS: i32 = 1;
/// `MSG_TRUNC`
pub const MSG_TRUNC: i32 = 0x20;
/// `MSG_WAITALL`
pub const MSG_WAITALL: i32 = 0x100;
/// `MSG_WAITFORONE`
pub const MSG_WAITFORONE: i32 = 0x1_0000;
/// `MSG_PEEK`
pub const MSG_PEEK: i32 = 2;
/// `MSG_DONTWAIT`
pub const MSG_DONTWAIT: i32 = 0x40;
/// `MSG_NOSIGNAL`
pub const MSG_NOSIGNAL: i32 = 0x4000;
/// `MSG_CMSG_CLOEXEC`
pub const MSG_CMSG_CLOEXEC: i32 = 0x4000_0000;

/// `AT_FDCWD`
pub const AT_FDCWD: i32 = -100;
/// `AT_SYMLINK_NOFOLLOW`
pub const AT_SYMLINK_NOFOLLOW: i32 = 0x100;
/// `AT_REMOVEDIR`
pub const AT_REMOVEDIR: i32 = 0x200;
/// `AT_SYMLINK_FOLLOW`
pub const AT_SYMLINK_FOLLOW: i32 = 0x400;
/// `AT_EMPTY_PATH`
pub const AT_EMPTY_PATH: i32 = 0x1000;
/// `O_WRONLY`
pub const O_WRONLY: i32 = 1;
/// `O_RDWR`
pub const O_RDWR: i32 = 2;
/// `O_CREAT`
pub const O_CREAT: i32 = 0o100;
/// `O_EXCL`
pub const O_EXCL: i32 = 0o200;
/// `O_TRUNC`
pub const O_TRUNC: i32 = 0o1000;
/// `O_APPEND`
pub const O_APPEND: i32 = 0o2000;
/// `O_DIRECTORY`
pub const O_DIRECTORY: i32 = if cfg!(target_arch = "x86_64") { 0o200_000 } else { 0o40_000 };
/// `O_NOFOLLOW`
pub const O_NOFOLLOW: i32 = if cfg!(target_arch = "x86_64") { 0o400_000 } else { 0o100_000 };
/// `O_NOATIME`
pub const O_NOATIME: i32 = 0o1_000_000;
/// `O_PATH`
pub const O_PATH: i32 = 0o10_000_000;
/// The bit of `O_TMPFILE` that no other flag has.
pub const O_TMPFILE: i32 = 0o20_000_000;
/// `W_OK`
pub const W_OK: i32 = 2;
/// `RENAME_NOREPLACE`
pub const RENAME_NOREPLACE: i32 = 1;
/// `RENAME_EXCHANGE`
pub const RENAME_EXCHANGE: i32 = 2;
/// `LOCK_NB`
pub const LOCK_NB: i32 = 4;
/// `PROT_WRITE`
pub const PROT_WRITE: i32 = 2;
/// `MAP_SHARED`; `MAP_SHARED_VALIDATE` has the bit too, and `MAP_PRIVATE` has not.
pub const MAP_SHARED: i32 = 1;
/// `S_IFMT`
pub const S_IFMT: u32 = 0o170_000;
/// `S_IFREG`
pub const S_IFREG: u32 = 0o100_000;
/// `S_IFDIR`
pub const S_IFDIR: u32 = 0o040_000;
/// `S_IFLNK`
pub const S_IFLNK: u32 = 0o120_000;

/// `F_DUPFD`
pub const F_DUPFD: i32 = 0;
/// `F_GETFL`
pub const F_GETFL: i32 = 3;
/// `F_SETFL`
pub const F_SETFL: i32 = 4;
/// `F_SETLKW`
pub const F_SETLKW: i32 = 7;
/// `F_SETLK`
pub const F_SETLK: i32 = 6;
/// `F_OFD_SETLK`
pub const F_OFD_SETLK: i32 = 37;
/// `F_OFD_SETLKW`
pub const F_OFD_SETLKW: i32 = 38;
/// `F_DUPFD_CLOEXEC`
pub const F_DUPFD_CLOEXEC: i32 = 1030;
/// `FIONBIO`
pub const FIONBIO: usize = 0x5421;
/// `FIONREAD`
pub const FIONREAD: usize = 0x541B;

/// `FUTEX_WAIT`
pub const FUTEX_WAIT: i32 = 0;
/// `FUTEX_WAKE`
pub const FUTEX_WAKE: i32 = 1;
/// `FUTEX_REQUEUE`
pub const FUTEX_REQUEUE: i32 = 3;
/// `FUTEX_CMP_REQUEUE`
pub const FUTEX_CMP_REQUEUE: i32 = 4;
/// `FUTEX_WAIT_BITSET`
pub const FUTEX_WAIT_BITSET: i32 = 9;
/// `FUTEX_WAKE_BITSET`
pub const FUTEX_WAKE_BITSET: i32 = 10;
/// `FUTEX_PRIVATE_FLAG`
pub const FUTEX_PRIVATE_FLAG: i32 = 128;
/// `FUTEX_CLOCK_REALTIME`
pub const FUTEX_CLOCK_REALTIME: i32 = 256;

/// `CLOCK_REALTIME`
pub const CLOCK_REALTIME: i32 = 0;
/// `CLOCK_MONOTONIC`
pub const CLOCK_MONOTONIC: i32 = 1;
/// `CLOCK_PROCESS_CPUTIME_ID`
pub const CLOCK_PROCESS_CPUTIME_ID: i32 = 2;
/// `CLOCK_THREAD_CPUTIME_ID`
pub const CLOCK_THREAD_CPUTIME_ID: i32 = 3;
/// `CLOCK_REALTIME_COARSE`
pub const CLOCK_REALTIME_COARSE: i32 = 5;
/// `CLOCK_TAI`
pub const CLOCK_TAI: i32 = 11;
/// `TIMER_ABSTIME`
pub const TIMER_ABSTIME: i32 = 1;

/// `SIGABRT`
pub const SIGABRT: i32 = 6;
/// `SIGKILL`
pub const SIGKILL: i32 = 9;
/// `SIGALRM`
pub const SIGALRM: i32 = 14;
/// `SIGSEGV`
pub const SIGSEGV: i32 = 11;
/// `SIGSYS`
pub const SIGSYS: i32 = 31;

#[cfg(test)]
mod tests;
