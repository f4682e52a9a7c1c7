//! Who answers which system call.

use crate::{
    abi::{self, Timespec, errno, nr, nr::Treatment},
    commands, files, process,
    raw::{self, Arguments, failed},
    scheduling, signals, sockets, threads, time, timers, trap, waiting,
};

/// Answers a system call of a program: as the table in [`nr`] says.
///
/// # Safety
/// Every pointer among `arguments` is valid and aligned for what system call `number` reads or writes through it, until
/// this returns. Unlike the kernel, this function does not answer a bad pointer with `EFAULT`. Whatever else the call
/// does, such as unmapping memory, is the caller's responsibility.
pub unsafe fn answer(number: usize, arguments: Arguments) -> isize {
    if threads::shared_page().is_some() {
        match nr::call(number) {
            Some((_, Treatment::Simulated | Treatment::Harmless)) => {}
            Some((_, Treatment::Ignored)) => return 0,
            Some((_, Treatment::Absent)) => return failed(errno::ENOSYS),
            Some((name, Treatment::Refused(error))) => return process::refuses_call(name, error),
            None => return process::refuses_number(b"system call", number as u64, errno::ENOSYS),
        }
    }
    let Some(me) = threads::me() else {
        // SAFETY: this thread is not simulated, so the kernel gets the call unchanged, with the pointers that the
        // caller guarantees for it.
        return unsafe { raw::call(number, arguments) };
    };
    if !is_quiet(number) {
        threads::is_active();
    }
    let [a, b, c, d, ..] = arguments;
    // SAFETY: each arm takes the arguments in the meaning that Linux gives them for `number`, and the caller guarantees
    // that their pointers are valid and aligned for that.
    unsafe {
        match number {
            nr::READ | nr::WRITE | nr::READV | nr::WRITEV => match files::transfer::transfer(me, number, arguments) {
                Some(result) => result,
                None => waiting::transfer(me, number, arguments),
            },
            nr::PREAD64 | nr::PWRITE64 | nr::PREADV | nr::PWRITEV | nr::PREADV2 | nr::PWRITEV2 => {
                let result = files::transfer::transfer(me, number, arguments);
                result.unwrap_or_else(|| raw::call(number, arguments))
            }
            nr::FUTEX => time::futex(me, arguments),
            nr::EPOLL_WAIT | nr::EPOLL_PWAIT => waiting::epoll(me, arguments),
            nr::SENDTO | nr::RECVFROM | nr::SENDMSG | nr::RECVMSG => waiting::message(me, number, arguments),
            nr::CLOCK_GETTIME => {
                *(b as *mut Timespec) = time::read(me, a as i32);
                0
            }
            nr::GETTIMEOFDAY => {
                let now = time::read(me, abi::CLOCK_REALTIME);
                if let Some(place) = (a as *mut [i64; 2]).as_mut() {
                    *place = [now.seconds, now.nanoseconds / 1_000];
                }
                0
            }
            nr::TIME => {
                let now = time::read(me, abi::CLOCK_REALTIME).seconds;
                if let Some(place) = (a as *mut i64).as_mut() {
                    *place = now;
                }
                now as isize
            }
            nr::TIMES => (time::read(me, abi::CLOCK_MONOTONIC).ns() / 10_000_000) as isize,
            nr::SCHED_YIELD => {
                threads::yields(me);
                0
            }
            nr::NANOSLEEP => time::sleep(me, *(a as *const Timespec), b),
            nr::CLOCK_NANOSLEEP => time::sleep_until(me, a as i32, b as i32, *(c as *const Timespec), d),
            nr::GETRANDOM => {
                if b > 0 {
                    files::random::fill(core::slice::from_raw_parts_mut(a as *mut u8, b));
                }
                b as isize
            }
            nr::POLL => waiting::poll_ms(me, arguments),
            nr::PPOLL => waiting::ppoll(me, arguments),
            nr::SELECT => waiting::select(me, arguments, 1_000),
            nr::PSELECT6 => waiting::select(me, arguments, 1),
            nr::SOCKET => sockets::open(me, arguments),
            nr::BIND => files::local::name(number, arguments).unwrap_or_else(|| sockets::bind(me, arguments)),
            nr::LISTEN => sockets::listen(me, arguments),
            nr::CONNECT => files::local::name(number, arguments).unwrap_or_else(|| sockets::connect(me, arguments)),
            nr::ACCEPT => sockets::accept(me, arguments, 0),
            nr::ACCEPT4 => sockets::accept(me, arguments, d as i32),
            nr::GETSOCKNAME | nr::GETPEERNAME => sockets::name(number, arguments),
            nr::SETSOCKOPT => sockets::set_option(arguments),
            nr::GETSOCKOPT => sockets::option(arguments),
            nr::CLOSE => close(me, arguments),
            nr::DUP | nr::DUP2 | nr::DUP3 => duplicate(me, number, arguments),
            nr::FCNTL => commands::of_file(me, arguments),
            nr::IOCTL => commands::of_device(arguments),
            nr::PRCTL => commands::of_process(arguments),
            nr::SETPRIORITY => scheduling::set_priority(arguments),
            nr::GETPRIORITY => scheduling::priority(arguments),
            nr::SCHED_GETPARAM => scheduling::parameters(arguments),
            nr::PRLIMIT64 => scheduling::limit(arguments),
            nr::CAPGET => scheduling::capabilities(arguments),
            nr::WAIT4 | nr::WAITID => failed(errno::ECHILD),
            nr::RT_SIGACTION => trap::action(arguments),
            nr::EXIT_GROUP => process::exit(a as i32),
            nr::KILL | nr::TGKILL => process::kill(me, number, arguments),
            nr::TKILL => process::kill(me, nr::TGKILL, [0, a, b, 0, 0, 0]),
            nr::GETPID | nr::GETPGID | nr::GETPGRP | nr::GETSID | nr::SETSID => process::number(),
            nr::GETPPID => 0,
            nr::GETTID => threads::number(me) as isize,
            nr::UNAME => process::system(arguments),
            nr::SCHED_GETAFFINITY => process::processors(arguments),
            nr::SHUTDOWN => {
                // Other threads may wait for this very socket.
                threads::touch();
                raw::call(number, arguments)
            }
            nr::GETRUSAGE => process::usage(me, arguments),
            nr::SYSINFO => process::machine(me, arguments),
            nr::GETCPU => process::processor(arguments),
            nr::SENDMMSG | nr::RECVMMSG => waiting::messages(me, number, arguments),
            nr::TIMERFD_CREATE => timers::create(arguments),
            nr::TIMERFD_SETTIME | nr::TIMERFD_GETTIME => timers::set_or_get(number, arguments),
            nr::ALARM => timers::alarm(a),
            nr::SETITIMER => timers::set_interval(arguments),
            nr::GETITIMER => timers::set_interval([a, 0, b, 0, 0, 0]),
            nr::PAUSE => signals::pause(me),
            nr::RT_SIGSUSPEND => signals::suspend(me, arguments),
            nr::RT_SIGTIMEDWAIT => signals::wait_for(me, arguments),
            nr::FORK | nr::VFORK | nr::CLONE => process::refuses(b"another process (fork)", errno::EAGAIN),
            nr::EXECVE | nr::EXECVEAT => process::refuses(b"another program (exec)", errno::EACCES),
            _ => files::answer(me, number, arguments),
        }
    }
}

/// Whether a call concerns nobody but the process.
const fn is_quiet(number: usize) -> bool {
    matches!(
        number,
        nr::FUTEX
            | nr::EPOLL_WAIT
            | nr::EPOLL_PWAIT
            | nr::POLL
            | nr::PPOLL
            | nr::CLOCK_GETTIME
            | nr::GETTIMEOFDAY
            | nr::NANOSLEEP
            | nr::CLOCK_NANOSLEEP
            | nr::SCHED_YIELD
            | nr::GETRANDOM
    )
}

/// # Safety
/// The caller owns the file descriptor in the first argument, and does not use it afterwards.
unsafe fn close(me: usize, arguments: Arguments) -> isize {
    let fd = arguments[0] as i32;
    // What is the simulation's own stays open, whatever a program tidies up.
    if (crate::shared_page::SHARED_PAGE_FD..=files::journal::JOURNAL_FD).contains(&fd) {
        return failed(errno::EBADF);
    }
    sockets::closes(me, fd);
    files::open::closes(fd);
    timers::closes(fd);
    threads::touch();
    raw::close(fd)
}

/// # Safety
/// `number` is `dup`, `dup2` or `dup3`. The caller owns the file descriptor that the last two replace.
unsafe fn duplicate(me: usize, number: usize, arguments: Arguments) -> isize {
    if number != nr::DUP && arguments[0] != arguments[1] {
        sockets::closes(me, arguments[1] as i32);
        files::open::closes(arguments[1] as i32);
    }
    // SAFETY: `dup`, `dup2` and `dup3` take no pointer, and the caller owns the file descriptor that they may replace.
    let new = unsafe { raw::call(number, arguments) };
    sockets::duplicated(arguments[0] as i32, new);
    files::open::duplicated(arguments[0] as i32, new);
    new
}
