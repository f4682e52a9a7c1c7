//! Holds every number and layout against the crate `libc`, on the processor that runs the tests.

#![expect(clippy::cast_lossless, reason = "the numbers have many types, some of them as wide as an address")]

use std::mem::offset_of;

use super::*;

macro_rules! same {
    ($($ours:path = $theirs:ident,)*) => {
        $(assert_eq!($ours as i64, ::libc::$theirs as i64, stringify!($theirs));)*
    };
}

#[test]
fn calls_have_the_numbers_of_the_system() {
    macro_rules! all {
        ($($theirs:ident)*) => { [$((stringify!($theirs), ::libc::$theirs as usize)),*] };
    }
    let common = all! {
        SYS_read SYS_write SYS_close SYS_fstat SYS_lseek SYS_mmap SYS_mprotect SYS_munmap SYS_brk SYS_rt_sigaction
        SYS_rt_sigprocmask SYS_rt_sigreturn SYS_ioctl SYS_pread64 SYS_pwrite64 SYS_readv SYS_writev SYS_sched_yield
        SYS_mremap SYS_msync SYS_mincore SYS_madvise SYS_shmget SYS_shmat SYS_shmctl SYS_dup SYS_nanosleep
        SYS_getitimer SYS_setitimer SYS_getpid SYS_sendfile SYS_socket SYS_connect SYS_accept SYS_sendto SYS_recvfrom
        SYS_sendmsg SYS_recvmsg SYS_shutdown SYS_bind SYS_listen SYS_getsockname SYS_getpeername SYS_socketpair
        SYS_setsockopt SYS_getsockopt SYS_clone SYS_execve SYS_exit SYS_wait4 SYS_kill SYS_uname SYS_semget SYS_semop
        SYS_semctl SYS_shmdt SYS_msgget SYS_msgsnd SYS_msgrcv SYS_msgctl SYS_fcntl SYS_flock SYS_fsync SYS_fdatasync
        SYS_truncate SYS_ftruncate SYS_getcwd SYS_chdir SYS_fchdir SYS_fchmod SYS_fchown SYS_umask SYS_gettimeofday
        SYS_getrusage SYS_sysinfo SYS_times SYS_ptrace SYS_getuid SYS_syslog SYS_getgid SYS_setuid SYS_setgid
        SYS_geteuid SYS_getegid SYS_setpgid SYS_getppid SYS_setsid SYS_setreuid SYS_setregid SYS_getgroups
        SYS_setgroups SYS_setresuid SYS_getresuid SYS_setresgid SYS_getresgid SYS_getpgid SYS_setfsuid SYS_setfsgid
        SYS_getsid SYS_capget SYS_capset SYS_rt_sigpending SYS_rt_sigtimedwait SYS_rt_sigqueueinfo SYS_rt_sigsuspend
        SYS_sigaltstack SYS_personality SYS_statfs SYS_fstatfs SYS_getpriority SYS_setpriority SYS_sched_setparam
        SYS_sched_getparam SYS_sched_setscheduler SYS_sched_getscheduler SYS_sched_get_priority_max
        SYS_sched_get_priority_min SYS_sched_rr_get_interval SYS_mlock SYS_munlock SYS_mlockall SYS_munlockall
        SYS_vhangup SYS_pivot_root SYS_prctl SYS_adjtimex SYS_chroot SYS_sync SYS_acct SYS_settimeofday SYS_mount
        SYS_umount2 SYS_swapon SYS_swapoff SYS_reboot SYS_sethostname SYS_setdomainname SYS_init_module
        SYS_delete_module SYS_quotactl SYS_gettid SYS_readahead SYS_setxattr SYS_lsetxattr SYS_fsetxattr SYS_getxattr
        SYS_lgetxattr SYS_fgetxattr SYS_listxattr SYS_llistxattr SYS_flistxattr SYS_removexattr SYS_lremovexattr
        SYS_fremovexattr SYS_tkill SYS_futex SYS_sched_setaffinity SYS_sched_getaffinity SYS_io_setup SYS_io_destroy
        SYS_io_getevents SYS_io_submit SYS_io_cancel SYS_remap_file_pages SYS_getdents64 SYS_set_tid_address
        SYS_restart_syscall SYS_semtimedop SYS_fadvise64 SYS_timer_create SYS_timer_settime SYS_timer_gettime
        SYS_timer_getoverrun SYS_timer_delete SYS_clock_settime SYS_clock_gettime SYS_clock_getres SYS_clock_nanosleep
        SYS_exit_group SYS_epoll_ctl SYS_tgkill SYS_mbind SYS_set_mempolicy SYS_get_mempolicy SYS_mq_open
        SYS_mq_unlink SYS_mq_timedsend SYS_mq_timedreceive SYS_mq_notify SYS_mq_getsetattr SYS_kexec_load SYS_waitid
        SYS_add_key SYS_request_key SYS_keyctl SYS_ioprio_set SYS_ioprio_get SYS_inotify_add_watch
        SYS_inotify_rm_watch SYS_migrate_pages SYS_openat SYS_mkdirat SYS_mknodat SYS_fchownat SYS_newfstatat
        SYS_unlinkat SYS_linkat SYS_symlinkat SYS_readlinkat SYS_fchmodat SYS_faccessat SYS_pselect6 SYS_ppoll
        SYS_unshare SYS_set_robust_list SYS_get_robust_list SYS_splice SYS_tee SYS_vmsplice SYS_move_pages
        SYS_utimensat SYS_epoll_pwait SYS_timerfd_create SYS_fallocate SYS_timerfd_settime SYS_timerfd_gettime
        SYS_accept4 SYS_signalfd4 SYS_eventfd2 SYS_epoll_create1 SYS_dup3 SYS_pipe2 SYS_inotify_init1 SYS_preadv
        SYS_pwritev SYS_rt_tgsigqueueinfo SYS_perf_event_open SYS_recvmmsg SYS_fanotify_init SYS_fanotify_mark
        SYS_prlimit64 SYS_name_to_handle_at SYS_open_by_handle_at SYS_clock_adjtime SYS_syncfs SYS_sendmmsg SYS_setns
        SYS_getcpu SYS_process_vm_readv SYS_process_vm_writev SYS_kcmp SYS_finit_module SYS_sched_setattr
        SYS_sched_getattr SYS_renameat2 SYS_seccomp SYS_getrandom SYS_memfd_create SYS_kexec_file_load SYS_bpf
        SYS_execveat SYS_userfaultfd SYS_membarrier SYS_mlock2 SYS_copy_file_range SYS_preadv2 SYS_pwritev2
        SYS_pkey_mprotect SYS_pkey_alloc SYS_pkey_free SYS_statx SYS_rseq SYS_pidfd_send_signal SYS_io_uring_setup
        SYS_io_uring_enter SYS_io_uring_register SYS_open_tree SYS_move_mount SYS_fsopen SYS_fsconfig SYS_fsmount
        SYS_fspick SYS_pidfd_open SYS_clone3 SYS_close_range SYS_openat2 SYS_pidfd_getfd SYS_faccessat2
        SYS_process_madvise SYS_epoll_pwait2 SYS_mount_setattr SYS_quotactl_fd SYS_landlock_create_ruleset
        SYS_landlock_add_rule SYS_landlock_restrict_self SYS_memfd_secret SYS_process_mrelease SYS_futex_waitv
        SYS_set_mempolicy_home_node SYS_mseal
    };
    #[cfg(target_arch = "x86_64")]
    let older = all! {
        SYS_open SYS_stat SYS_lstat SYS_poll SYS_access SYS_pipe SYS_select SYS_dup2 SYS_pause SYS_alarm SYS_fork
        SYS_vfork SYS_getdents SYS_rename SYS_mkdir SYS_rmdir SYS_creat SYS_link SYS_unlink SYS_symlink SYS_readlink
        SYS_chmod SYS_chown SYS_lchown SYS_getrlimit SYS_getpgrp SYS_utime SYS_mknod SYS_ustat SYS_sysfs
        SYS_modify_ldt SYS_arch_prctl SYS_setrlimit SYS_iopl SYS_ioperm SYS_time SYS_set_thread_area
        SYS_get_thread_area SYS_epoll_create SYS_epoll_wait SYS_utimes SYS_inotify_init SYS_futimesat SYS_renameat
        SYS_sync_file_range SYS_signalfd SYS_eventfd SYS_fchmodat2
    };
    #[cfg(not(target_arch = "x86_64"))]
    let older = [];
    for (name, number) in common.into_iter().chain(older) {
        assert_eq!(nr::call(number).map(|(ours, _)| format!("SYS_{}", ours.to_lowercase())).as_deref(), Some(name));
    }
}

#[test]
fn errors_and_flags_are_those_of_the_system() {
    same! {
        errno::EPERM = EPERM,
        errno::ENOENT = ENOENT,
        errno::ESRCH = ESRCH,
        errno::EINTR = EINTR,
        errno::EIO = EIO,
        errno::EBADF = EBADF,
        errno::EAGAIN = EAGAIN,
        errno::ENOMEM = ENOMEM,
        errno::EACCES = EACCES,
        errno::EFAULT = EFAULT,
        errno::EBUSY = EBUSY,
        errno::EEXIST = EEXIST,
        errno::EXDEV = EXDEV,
        errno::ENODEV = ENODEV,
        errno::ENOTDIR = ENOTDIR,
        errno::EISDIR = EISDIR,
        errno::EINVAL = EINVAL,
        errno::EMFILE = EMFILE,
        errno::EFBIG = EFBIG,
        errno::ENOSPC = ENOSPC,
        errno::EROFS = EROFS,
        errno::EPIPE = EPIPE,
        errno::ERANGE = ERANGE,
        errno::ENAMETOOLONG = ENAMETOOLONG,
        errno::ENOSYS = ENOSYS,
        errno::ENOTEMPTY = ENOTEMPTY,
        errno::ELOOP = ELOOP,
        errno::EDESTADDRREQ = EDESTADDRREQ,
        errno::EMSGSIZE = EMSGSIZE,
        errno::ENOPROTOOPT = ENOPROTOOPT,
        errno::EOPNOTSUPP = EOPNOTSUPP,
        errno::EAFNOSUPPORT = EAFNOSUPPORT,
        errno::EADDRINUSE = EADDRINUSE,
        errno::EADDRNOTAVAIL = EADDRNOTAVAIL,
        errno::ENETUNREACH = ENETUNREACH,
        errno::ECONNRESET = ECONNRESET,
        errno::EISCONN = EISCONN,
        errno::ENOTCONN = ENOTCONN,
        errno::ETIMEDOUT = ETIMEDOUT,
        errno::ECONNREFUSED = ECONNREFUSED,
        errno::EHOSTUNREACH = EHOSTUNREACH,
        errno::EALREADY = EALREADY,
        errno::EINPROGRESS = EINPROGRESS,
        POLLIN = POLLIN,
        POLLOUT = POLLOUT,
        AF_UNIX = AF_UNIX,
        AF_INET = AF_INET,
        AF_INET6 = AF_INET6,
        SOCK_STREAM = SOCK_STREAM,
        SOCK_DGRAM = SOCK_DGRAM,
        IPPROTO_TCP = IPPROTO_TCP,
        IPPROTO_UDP = IPPROTO_UDP,
        IPPROTO_IPV6 = IPPROTO_IPV6,
        IPV6_V6ONLY = IPV6_V6ONLY,
        SO_REUSEPORT = SO_REUSEPORT,
        SOL_SOCKET = SOL_SOCKET,
        SO_TYPE = SO_TYPE,
        SO_ERROR = SO_ERROR,
        SO_SNDBUF = SO_SNDBUF,
        SO_RCVBUF = SO_RCVBUF,
        SO_RCVTIMEO = SO_RCVTIMEO,
        SO_SNDTIMEO = SO_SNDTIMEO,
        SO_ACCEPTCONN = SO_ACCEPTCONN,
        SO_PROTOCOL = SO_PROTOCOL,
        SO_DOMAIN = SO_DOMAIN,
        SCM_RIGHTS = SCM_RIGHTS,
        MSG_TRUNC = MSG_TRUNC,
        MSG_WAITALL = MSG_WAITALL,
        MSG_WAITFORONE = MSG_WAITFORONE,
        MSG_PEEK = MSG_PEEK,
        MSG_DONTWAIT = MSG_DONTWAIT,
        MSG_NOSIGNAL = MSG_NOSIGNAL,
        MSG_CMSG_CLOEXEC = MSG_CMSG_CLOEXEC,
        AT_FDCWD = AT_FDCWD,
        AT_SYMLINK_NOFOLLOW = AT_SYMLINK_NOFOLLOW,
        AT_REMOVEDIR = AT_REMOVEDIR,
        AT_SYMLINK_FOLLOW = AT_SYMLINK_FOLLOW,
        AT_EMPTY_PATH = AT_EMPTY_PATH,
        O_WRONLY = O_WRONLY,
        O_RDWR = O_RDWR,
        O_CREAT = O_CREAT,
        O_EXCL = O_EXCL,
        O_TRUNC = O_TRUNC,
        O_APPEND = O_APPEND,
        O_DIRECTORY = O_DIRECTORY,
        O_NOFOLLOW = O_NOFOLLOW,
        O_NOATIME = O_NOATIME,
        O_PATH = O_PATH,
        W_OK = W_OK,
        RENAME_NOREPLACE = RENAME_NOREPLACE,
        RENAME_EXCHANGE = RENAME_EXCHANGE,
        LOCK_NB = LOCK_NB,
        PROT_WRITE = PROT_WRITE,
        MAP_SHARED = MAP_SHARED,
        S_IFMT = S_IFMT,
        S_IFREG = S_IFREG,
        S_IFDIR = S_IFDIR,
        S_IFCHR = S_IFCHR,
        S_IFBLK = S_IFBLK,
        errno::ECHILD = ECHILD,
        errno::ENOTTY = ENOTTY,
        S_IFLNK = S_IFLNK,
        F_DUPFD = F_DUPFD,
        F_GETFL = F_GETFL,
        F_SETFL = F_SETFL,
        F_SETLKW = F_SETLKW,
        F_SETLK = F_SETLK,
        F_OFD_SETLK = F_OFD_SETLK,
        F_OFD_SETLKW = F_OFD_SETLKW,
        F_DUPFD_CLOEXEC = F_DUPFD_CLOEXEC,
        FIONBIO = FIONBIO,
        FUTEX_WAIT = FUTEX_WAIT,
        FUTEX_WAKE = FUTEX_WAKE,
        FUTEX_REQUEUE = FUTEX_REQUEUE,
        FUTEX_CMP_REQUEUE = FUTEX_CMP_REQUEUE,
        FUTEX_WAIT_BITSET = FUTEX_WAIT_BITSET,
        FUTEX_WAKE_BITSET = FUTEX_WAKE_BITSET,
        FUTEX_PRIVATE_FLAG = FUTEX_PRIVATE_FLAG,
        FUTEX_CLOCK_REALTIME = FUTEX_CLOCK_REALTIME,
        CLOCK_REALTIME = CLOCK_REALTIME,
        CLOCK_MONOTONIC = CLOCK_MONOTONIC,
        CLOCK_PROCESS_CPUTIME_ID = CLOCK_PROCESS_CPUTIME_ID,
        CLOCK_THREAD_CPUTIME_ID = CLOCK_THREAD_CPUTIME_ID,
        CLOCK_REALTIME_COARSE = CLOCK_REALTIME_COARSE,
        CLOCK_TAI = CLOCK_TAI,
        TIMER_ABSTIME = TIMER_ABSTIME,
        SIGABRT = SIGABRT,
        SIGKILL = SIGKILL,
        SIGALRM = SIGALRM,
        SIGSEGV = SIGSEGV,
        SIGSYS = SIGSYS,
    }
}

#[test]
fn what_travels_is_laid_out_as_the_system_has_it() {
    assert_eq!(size_of::<Timespec>(), size_of::<::libc::timespec>());
    assert_eq!(size_of::<PollFd>(), size_of::<::libc::pollfd>());
    assert_eq!(size_of::<IoVec>(), size_of::<::libc::iovec>());
    assert_eq!(size_of::<MsgHdr>(), size_of::<::libc::msghdr>());
    assert_eq!(offset_of!(MsgHdr, control), offset_of!(::libc::msghdr, msg_control));
    assert_eq!(offset_of!(MsgHdr, flags), offset_of!(::libc::msghdr, msg_flags));
    assert_eq!(size_of::<SockAddrIn>(), size_of::<::libc::sockaddr_in>());
    assert_eq!(size_of::<SockAddrIn6>(), size_of::<::libc::sockaddr_in6>());
    assert_eq!(offset_of!(SockAddrIn6, address), offset_of!(::libc::sockaddr_in6, sin6_addr));
    assert_eq!(size_of::<crate::files::system::Status>(), size_of::<::libc::stat>());
}
