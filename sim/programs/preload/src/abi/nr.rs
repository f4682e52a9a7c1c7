//! Every system call: its number on x86-64 and on aarch64, and how a simulation treats it.
//!
//! Where a processor lacks an older call, the C library still has a function for it. The call then gets a number from
//! `MADE_UP` on, which the kernel never sees.

use self::Treatment::{Absent, Harmless, Ignored, Refused, Simulated};
use super::errno::{EINVAL, ENOSYS, EPERM};

/// The first made-up call number. No processor has calls with such numbers.
pub(crate) const MADE_UP: usize = 0x1_0000;
const NONE: usize = usize::MAX;

/// How a simulation treats a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Treatment {
    /// [`calls`](crate::calls) handles it.
    Simulated,
    /// The kernel handles it, since it concerns only the process itself.
    Harmless,
    /// It returns 0 and does nothing.
    Ignored,
    /// It fails with `ENOSYS`, as in an older kernel, and is not traced. Libraries expect that.
    Absent,
    /// It fails with this error, and the trace has its name.
    Refused(i32),
}

macro_rules! calls {
    ($($treatment:expr => { $($name:ident $x86_64:expr, $aarch64:expr;)* })*) => {
        $($(
            #[doc = concat!("`", stringify!($name), "`")]
            pub const $name: usize = match ($x86_64, $aarch64) {
                (here, _) if cfg!(target_arch = "x86_64") => here,
                (there, NONE) => MADE_UP + there,
                (_, here) => here,
            };
        )*)*

        /// Returns the name of a call in capitals, and its treatment. A number that is not listed is refused, too.
        pub const fn call(number: usize) -> Option<(&'static str, Treatment)> {
            match number {
                $($($name => Some((stringify!($name), $treatment)),)*)*
                _ => None,
            }
        }
    };
}

calls! {
    Simulated => {
        READ 0, 63;
        WRITE 1, 64;
        OPEN 2, NONE;
        CLOSE 3, 57;
        STAT 4, NONE;
        FSTAT 5, 80;
        LSTAT 6, NONE;
        POLL 7, NONE;
        RT_SIGACTION 13, 134;
        RT_SIGPROCMASK 14, 135;
        RT_SIGRETURN 15, 139;
        IOCTL 16, 29;
        PREAD64 17, 67;
        PWRITE64 18, 68;
        READV 19, 65;
        WRITEV 20, 66;
        ACCESS 21, NONE;
        SELECT 23, NONE;
        SCHED_YIELD 24, 124;
        MSYNC 26, 227;
        SHMGET 29, 194;
        SHMAT 30, 196;
        SHMCTL 31, 195;
        DUP 32, 23;
        DUP2 33, NONE;
        PAUSE 34, NONE;
        NANOSLEEP 35, 101;
        GETITIMER 36, 102;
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
        SETSOCKOPT 54, 208;
        GETSOCKOPT 55, 209;
        CLONE 56, 220;
        FORK 57, NONE;
        VFORK 58, NONE;
        EXECVE 59, 221;
        EXIT 60, 93;
        WAIT4 61, 260;
        KILL 62, 129;
        UNAME 63, 160;
        SEMGET 64, 190;
        SEMOP 65, 193;
        SEMCTL 66, 191;
        SHMDT 67, 197;
        FCNTL 72, 25;
        FLOCK 73, 32;
        FSYNC 74, 82;
        FDATASYNC 75, 83;
        TRUNCATE 76, 45;
        FTRUNCATE 77, 46;
        GETCWD 79, 17;
        CHDIR 80, 49;
        RENAME 82, NONE;
        MKDIR 83, NONE;
        RMDIR 84, NONE;
        CREAT 85, NONE;
        LINK 86, NONE;
        UNLINK 87, NONE;
        SYMLINK 88, NONE;
        READLINK 89, NONE;
        CHMOD 90, NONE;
        FCHMOD 91, 52;
        CHOWN 92, NONE;
        FCHOWN 93, 55;
        LCHOWN 94, NONE;
        GETTIMEOFDAY 96, 169;
        GETRLIMIT 97, 163;
        GETRUSAGE 98, 165;
        SYSINFO 99, 179;
        TIMES 100, 153;
        GETUID 102, 174;
        GETGID 104, 176;
        SETUID 105, 146;
        SETGID 106, 144;
        GETEUID 107, 175;
        GETEGID 108, 177;
        SETPGID 109, 154;
        GETPPID 110, 173;
        GETPGRP 111, NONE;
        SETSID 112, 157;
        SETREUID 113, 145;
        SETREGID 114, 143;
        GETGROUPS 115, 158;
        SETGROUPS 116, 159;
        SETRESUID 117, 147;
        GETRESUID 118, 148;
        SETRESGID 119, 149;
        GETRESGID 120, 150;
        GETPGID 121, 155;
        SETFSUID 122, 151;
        SETFSGID 123, 152;
        GETSID 124, 156;
        CAPGET 125, 90;
        RT_SIGPENDING 127, 136;
        RT_SIGTIMEDWAIT 128, 137;
        RT_SIGSUSPEND 130, 133;
        SIGALTSTACK 131, 132;
        UTIME 132, NONE;
        MKNOD 133, NONE;
        STATFS 137, 43;
        FSTATFS 138, 44;
        GETPRIORITY 140, 141;
        SETPRIORITY 141, 140;
        SCHED_GETPARAM 143, 121;
        PRCTL 157, 167;
        SETRLIMIT 160, 164;
        SYNC 162, 81;
        GETTID 186, 178;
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
        TKILL 200, 130;
        TIME 201, NONE;
        FUTEX 202, 98;
        SCHED_GETAFFINITY 204, 123;
        SCHED_SETAFFINITY 203, 122;
        SCHED_SETPARAM 142, 118;
        SCHED_SETSCHEDULER 144, 119;
        SCHED_GETSCHEDULER 145, 120;
        SCHED_RR_GET_INTERVAL 148, 127;
        SPLICE 275, 76;
        GETDENTS64 217, 61;
        SET_TID_ADDRESS 218, 96;
        RESTART_SYSCALL 219, 128;
        SEMTIMEDOP 220, 192;
        TIMER_CREATE 222, 107;
        TIMER_SETTIME 223, 110;
        TIMER_GETTIME 224, 108;
        TIMER_GETOVERRUN 225, 109;
        TIMER_DELETE 226, 111;
        CLOCK_GETTIME 228, 113;
        CLOCK_NANOSLEEP 230, 115;
        EXIT_GROUP 231, 94;
        EPOLL_WAIT 232, NONE;
        EPOLL_CTL 233, 21;
        TGKILL 234, 131;
        UTIMES 235, NONE;
        WAITID 247, 95;
        INOTIFY_ADD_WATCH 254, 27;
        OPENAT 257, 56;
        MKDIRAT 258, 34;
        MKNODAT 259, 33;
        FCHOWNAT 260, 54;
        FUTIMESAT 261, NONE;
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
        SYNC_FILE_RANGE 277, 84;
        UTIMENSAT 280, 88;
        EPOLL_PWAIT 281, 22;
        SIGNALFD 282, NONE;
        TIMERFD_CREATE 283, 85;
        FALLOCATE 285, 47;
        TIMERFD_SETTIME 286, 86;
        TIMERFD_GETTIME 287, 87;
        ACCEPT4 288, 242;
        SIGNALFD4 289, 74;
        DUP3 292, 24;
        PREADV 295, 69;
        PWRITEV 296, 70;
        RECVMMSG 299, 243;
        PRLIMIT64 302, 261;
        SYNCFS 306, 267;
        SENDMMSG 307, 269;
        GETCPU 309, 168;
        RENAMEAT2 316, 276;
        GETRANDOM 318, 278;
        EXECVEAT 322, 281;
        COPY_FILE_RANGE 326, 285;
        PREADV2 327, 286;
        PWRITEV2 328, 287;
        STATX 332, 291;
        RSEQ 334, 293;
        PIDFD_SEND_SIGNAL 424, 424;
        PIDFD_OPEN 434, 434;
        CLOSE_RANGE 436, 436;
        FACCESSAT2 439, 439;
    }
    // Memory and new descriptors of this process.
    Harmless => {
        LSEEK 8, 62;
        MMAP 9, 222;
        MPROTECT 10, 226;
        MUNMAP 11, 215;
        BRK 12, 214;
        PIPE 22, NONE;
        MREMAP 25, 216;
        MINCORE 27, 232;
        MADVISE 28, 233;
        SOCKETPAIR 53, 199;
        FCHDIR 81, 50;
        UMASK 95, 166;
        PERSONALITY 135, 92;
        SCHED_GET_PRIORITY_MAX 146, 125;
        SCHED_GET_PRIORITY_MIN 147, 126;
        ARCH_PRCTL 158, NONE;
        READAHEAD 187, 213;
        EPOLL_CREATE 213, NONE;
        FADVISE64 221, 223;
        CLOCK_GETRES 229, 114;
        INOTIFY_INIT 253, NONE;
        INOTIFY_RM_WATCH 255, 28;
        EVENTFD 284, NONE;
        EVENTFD2 290, 19;
        EPOLL_CREATE1 291, 20;
        PIPE2 293, 59;
        INOTIFY_INIT1 294, 26;
        MEMFD_CREATE 319, 279;
        MEMBARRIER 324, 283;
        MSEAL 462, 462;
    }
    // These need no effect: the simulation does the scheduling, users are only numbers, and no host swaps.
    Ignored => {
        CAPSET 126, 91;
        MLOCK 149, 228;
        MUNLOCK 150, 229;
        MLOCKALL 151, 230;
        MUNLOCKALL 152, 231;
        IOPRIO_SET 251, 30;
        IOPRIO_GET 252, 31;
        SET_ROBUST_LIST 273, 99;
        SCHED_SETATTR 314, 274;
        MLOCK2 325, 284;
    }
    // Newer forms of simulated calls, and what describes the real machine's memory, scheduler and processes.
    Absent => {
        MBIND 237, 235;
        SET_MEMPOLICY 238, 237;
        GET_MEMPOLICY 239, 236;
        SCHED_GETATTR 315, 275;
        PKEY_MPROTECT 329, 288;
        PKEY_ALLOC 330, 289;
        PKEY_FREE 331, 290;
        CLONE3 435, 435;
        OPENAT2 437, 437;
        EPOLL_PWAIT2 441, 441;
        FUTEX_WAITV 449, 449;
        SET_MEMPOLICY_HOME_NODE 450, 450;
        FCHMODAT2 452, 452;
    }
    // Calls that would change the machine or inspect other processes. They are refused even for root.
    Refused(EPERM) => {
        PTRACE 101, 117;
        SYSLOG 103, 116;
        VHANGUP 153, 58;
        PIVOT_ROOT 155, 41;
        ADJTIMEX 159, 171;
        CHROOT 161, 51;
        ACCT 163, 89;
        SETTIMEOFDAY 164, 170;
        MOUNT 165, 40;
        UMOUNT2 166, 39;
        SWAPON 167, 224;
        SWAPOFF 168, 225;
        REBOOT 169, 142;
        SETHOSTNAME 170, 161;
        SETDOMAINNAME 171, 162;
        IOPL 172, NONE;
        IOPERM 173, NONE;
        INIT_MODULE 175, 105;
        DELETE_MODULE 176, 106;
        QUOTACTL 179, 60;
        CLOCK_SETTIME 227, 112;
        KEXEC_LOAD 246, 104;
        UNSHARE 272, 97;
        PERF_EVENT_OPEN 298, 241;
        FANOTIFY_INIT 300, 262;
        FANOTIFY_MARK 301, 263;
        OPEN_BY_HANDLE_AT 304, 265;
        CLOCK_ADJTIME 305, 266;
        SETNS 308, 268;
        PROCESS_VM_READV 310, 270;
        PROCESS_VM_WRITEV 311, 271;
        FINIT_MODULE 313, 273;
        KEXEC_FILE_LOAD 320, 294;
        BPF 321, 280;
        OPEN_TREE 428, 428;
        MOVE_MOUNT 429, 429;
        FSOPEN 430, 430;
        FSCONFIG 431, 431;
        FSMOUNT 432, 432;
        FSPICK 433, 433;
        MOUNT_SETATTR 442, 442;
        QUOTACTL_FD 443, 443;
    }
    // Programs fall back to reading and writing.
    Refused(EINVAL) => {
        TEE 276, 77;
        VMSPLICE 278, 75;
    }
    // Not simulated.
    Refused(ENOSYS) => {
        MSGGET 68, 186;
        MSGSND 69, 189;
        MSGRCV 70, 188;
        MSGCTL 71, 187;
        GETDENTS 78, NONE;
        RT_SIGQUEUEINFO 129, 138;
        USTAT 136, NONE;
        SYSFS 139, NONE;
        MODIFY_LDT 154, NONE;
        SET_THREAD_AREA 205, NONE;
        IO_SETUP 206, 0;
        IO_DESTROY 207, 1;
        IO_GETEVENTS 208, 4;
        IO_SUBMIT 209, 2;
        IO_CANCEL 210, 3;
        GET_THREAD_AREA 211, NONE;
        REMAP_FILE_PAGES 216, 234;
        MQ_OPEN 240, 180;
        MQ_UNLINK 241, 181;
        MQ_TIMEDSEND 242, 182;
        MQ_TIMEDRECEIVE 243, 183;
        MQ_NOTIFY 244, 184;
        MQ_GETSETATTR 245, 185;
        ADD_KEY 248, 217;
        REQUEST_KEY 249, 218;
        KEYCTL 250, 219;
        MIGRATE_PAGES 256, 238;
        GET_ROBUST_LIST 274, 100;
        MOVE_PAGES 279, 239;
        RT_TGSIGQUEUEINFO 297, 240;
        NAME_TO_HANDLE_AT 303, 264;
        KCMP 312, 272;
        SECCOMP 317, 277;
        USERFAULTFD 323, 282;
        IO_PGETEVENTS 333, 292;
        IO_URING_SETUP 425, 425;
        IO_URING_ENTER 426, 426;
        IO_URING_REGISTER 427, 427;
        PIDFD_GETFD 438, 438;
        PROCESS_MADVISE 440, 440;
        LANDLOCK_CREATE_RULESET 444, 444;
        LANDLOCK_ADD_RULE 445, 445;
        LANDLOCK_RESTRICT_SELF 446, 446;
        MEMFD_SECRET 447, 447;
        PROCESS_MRELEASE 448, 448;
    }
}
