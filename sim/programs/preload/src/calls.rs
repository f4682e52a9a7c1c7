//! Dispatches each system call of a program to the module that simulates it. `me` is always the calling thread's index.
//!
//! Hooks surround the calls: `variations` injects preemption and faults, `observed` reports calls to the supervisor, and
//! `steps` lets a trial hold a thread at a call on a file.

use core::sync::atomic::Ordering::Relaxed;

use crate::{
    abi::{self, Timespec, errno, nr, nr::Treatment},
    audit, commands, descriptors,
    family::{ends, exec, fork, groups, users},
    files, fixup, head_start, ipc,
    life::{life, own},
    limits, linux,
    message::{self, MESSAGES_FD, Message},
    observed::{self, steps},
    process, processor,
    raw::{self, Arguments, failed},
    scheduling, signals, sockets,
    threads::{self, births},
    time, timers,
    turn_cell::TurnCell,
    variations, waiting,
};

/// Handles a call that has come through [`exports`](crate::exports), on the program's stack. Whatever needs the thread's
/// registers goes through the trap instead: new threads and processes, and signal handlers.
///
/// # Safety
/// As for [`answer`].
pub(crate) unsafe fn from_export(number: usize, arguments: Arguments) -> isize {
    if matches!(number, nr::CLONE | nr::FORK | nr::VFORK) {
        // SAFETY: the caller's guarantee is what `call_via_trap` needs.
        return unsafe { call_via_trap(number, arguments) };
    }
    loop {
        // SAFETY: the caller's guarantee is what `enter` needs.
        let result = unsafe { enter(number, &arguments) };
        run_handlers();
        if result != signals::RESTART {
            return result;
        }
    }
}

/// Called on the program's stack after a C library function has taken or released a lock. If the run switches threads
/// between calls, this counts as a call.
pub(crate) fn after_lock(number: usize) {
    if number == variations::UNLOCK {
        steps::on_mutex_release();
    }
    if let Some(me) = threads::me().filter(|_| linux::rules().switch_every > 0) {
        begin_call(me, number);
        threads::turns::count_call(me);
        variations::after(me, number, [0; 6], 0);
        run_handlers();
    } else if let Some(me) = threads::me().filter(|_| is_in_lock_loop()) {
        threads::turns::yields(me);
        run_handlers();
    }
}

/// Counts a lock operation. After very many without a system call, the thread may be polling for another thread's work.
fn is_in_lock_loop() -> bool {
    // The limit is odd, so a thread that holds its lock at one yield does not hold it at the next.
    const LOCKS_MAX: u32 = 100_003;
    // The host's count of calls at the last lock operation, and the lock operations since that count last changed.
    static SINCE_CALL: TurnCell<(u64, u32)> = TurnCell::new((0, 0));
    let (previous_calls, previous_locks) = SINCE_CALL.get();
    let calls = life().calls.load(Relaxed);
    let locks = if previous_calls == calls { previous_locks % LOCKS_MAX + 1 } else { 1 };
    SINCE_CALL.set((calls, locks));
    locks == LOCKS_MAX && threads::turns::has_peers()
}

/// # Safety
/// As for [`answer`].
unsafe fn call_via_trap(number: usize, arguments: Arguments) -> isize {
    // SAFETY: the trap answers the call as `answer` does, and the caller guarantees what that needs.
    unsafe { processor::call_through(processor::trapped_call as *const () as usize, number, arguments) }
}

/// Whether a signal can be delivered, or a wait with a temporary mask has left the usual mask to be restored.
pub(crate) fn has_handlers_to_run() -> bool {
    signals::deliverable(threads::running()) != 0 || threads::running().usual_mask.get().is_some()
}

fn run_handlers() {
    if has_handlers_to_run() {
        // SAFETY: this call takes no arguments.
        unsafe { call_via_trap(nr::RESTART_SYSCALL, [0; 6]) };
    }
}

fn begin_call(me: usize, number: usize) {
    life().calls.store(life().calls.load(Relaxed) + 1, Relaxed);
    variations::before(me, number);
}

/// Handles a program's system call, as the table in [`nr`] says.
///
/// # Safety
/// Every pointer among `arguments` is valid and aligned for what system call `number` reads or writes through it, until
/// this returns; or it faults, and the result is `EFAULT`. Whatever else the call does, such as unmapping memory, is the
/// caller's responsibility.
pub(crate) unsafe fn answer(number: usize, arguments: Arguments) -> isize {
    // SAFETY: the call is passed on unchanged, with the pointers that the caller guarantees.
    unsafe { enter(number, &arguments) }
}

/// Exports, the trap and patched call sites all lead here.
///
/// It borrows the arguments: an export has just stored them one by one, and copying them at once stalls the processor.
///
/// # Safety
/// As for [`answer`].
unsafe fn enter(number: usize, arguments: &Arguments) -> isize {
    // SAFETY: the call is passed on unchanged. A handler that owns something while it follows a pointer has a fixup of its own.
    unsafe {
        let Some(me) = threads::me() else { return raw::call(number, *arguments) };
        fixup::or_efault(|| dispatch(me, number, *arguments))
    }
}

/// # Safety
/// As for [`answer`].
unsafe fn dispatch(me: usize, number: usize, arguments: Arguments) -> isize {
    // SAFETY: every callee gets the call unchanged, with the pointers that the caller guarantees.
    unsafe {
        begin_call(me, number);
        let result = match nr::call(number) {
            // As with harmless calls, no variation or fault is injected at these two.
            _ if number == nr::GETRLIMIT => return limits::exchange(arguments[0], 0, arguments[1]),
            _ if number == nr::SETRLIMIT => return limits::exchange(arguments[0], arguments[1], 0),
            Some((_, Treatment::Simulated)) => {
                head_start::before_call(me, number, arguments);
                let step = if steps::is_on() { steps::before(number, arguments) } else { None };
                if observed::is_on() {
                    observed::before(number, arguments);
                }
                let result = simulate(me, number, arguments);
                // Check again: observation may have been switched on while the thread was blocked.
                if observed::is_on() {
                    observed::after(number, arguments, result);
                }
                if steps::is_in_race() {
                    observed::requests::after(number, arguments, result);
                    steps::hand_over(number, result);
                }
                if let Some(kind) = step {
                    steps::after(kind, number, arguments, result);
                }
                result
            }
            // Only some mappings are harmless, and `files` tells them apart.
            Some((_, Treatment::Harmless)) if number == nr::MMAP => {
                head_start::before_call(me, number, arguments);
                return files::answer(me, number, arguments);
            }
            Some((_, Treatment::Harmless)) => return raw::call(number, arguments),
            _ if number == nr::CHROOT && files::facts::is_noop_chroot(files::text(arguments[0]).to_bytes()) => 0,
            Some((_, Treatment::Ignored)) => 0,
            Some((_, Treatment::Absent)) => failed(errno::ENOSYS),
            Some((name, Treatment::Refused(error))) => process::refuse_listed(number, name, error),
            None => process::refuses_number(b"system call", number as u64, errno::ENOSYS),
        };
        audit::record_call(me, number, arguments, result);
        threads::turns::count_call(me);
        variations::after(me, number, arguments, result);
        result
    }
}

/// # Safety
/// As for [`answer`].
unsafe fn simulate(me: usize, number: usize, arguments: Arguments) -> isize {
    const CWD: usize = abi::AT_FDCWD as usize;
    if !is_quiet(number) {
        // This marks the host as active: it does something that the supervisor must see.
        threads::mark_active();
    }
    let [a, b, c, d, ..] = arguments;
    // SAFETY: each arm takes the arguments in the meaning that Linux gives them for `number`, and the caller guarantees
    // that their pointers are valid and aligned for that.
    unsafe {
        if let Some(result) = descriptors::kind::answer(me, number, arguments) {
            return result;
        }
        match number {
            nr::WRITE if a as i32 == MESSAGES_FD => message::write(Message::Hosted, b, c),
            // A read yields one byte while a trial holds a step, and none otherwise.
            nr::READ if a as i32 == MESSAGES_FD => (c > 0 && steps::is_holding()).into(),
            // `files` takes the host's own files and the random device. Any other descriptor may have to wait.
            nr::READ | nr::WRITE | nr::READV | nr::WRITEV => match files::transfer::transfer(me, number, arguments) {
                Some(result) => result,
                None => waiting::transfer(me, number, arguments),
            },
            nr::PREAD64 | nr::PWRITE64 | nr::PREADV | nr::PWRITEV | nr::PREADV2 | nr::PWRITEV2 => {
                let result = files::transfer::transfer(me, number, arguments);
                result.unwrap_or_else(|| files::zero::transfer_whole(number, arguments))
            }
            nr::FUTEX => time::futex(me, arguments),
            nr::EPOLL_WAIT => waiting::epoll(me, arguments),
            nr::EPOLL_PWAIT => signals::with_mask(me, arguments[4], || waiting::epoll(me, arguments)),
            nr::EPOLL_CTL => {
                // Another thread may wait for what is added.
                threads::touch();
                raw::call(number, arguments)
            }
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
            nr::TIMES => process::times(me, a),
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
            nr::PPOLL => signals::with_mask(me, d, || waiting::ppoll(me, arguments)),
            // The last argument of `waiting::select` is the unit of the timeout's fraction, in nanoseconds.
            nr::SELECT => waiting::select(me, arguments, 1_000),
            nr::PSELECT6 => {
                let mask = (arguments[5] as *const usize).as_ref().map_or(0, |mask| *mask);
                signals::with_mask(me, mask, || waiting::select(me, arguments, 1))
            }
            nr::SOCKET => sockets::open(me, arguments),
            nr::BIND => files::local::name(number, arguments).unwrap_or_else(|| sockets::bind(me, arguments)),
            nr::LISTEN => sockets::listen(me, arguments),
            nr::CONNECT => files::local::name(number, arguments).unwrap_or_else(|| sockets::connect(me, arguments)),
            nr::ACCEPT => sockets::accept(me, arguments, 0),
            nr::ACCEPT4 => sockets::accept(me, arguments, d as i32),
            nr::GETSOCKNAME | nr::GETPEERNAME => sockets::name(number, arguments),
            nr::SETSOCKOPT => sockets::set_option(arguments),
            nr::GETSOCKOPT => sockets::option(arguments),
            nr::CLOSE => descriptors::close(a as i32),
            nr::CLOSE_RANGE => descriptors::close_range(arguments),
            nr::DUP | nr::DUP2 | nr::DUP3 => descriptors::duplicate(number, arguments),
            nr::FCNTL => commands::of_file(me, arguments),
            nr::IOCTL => commands::of_device(arguments),
            nr::PRCTL => commands::of_process(arguments),
            nr::SETPRIORITY => scheduling::set_priority(arguments),
            nr::GETPRIORITY => scheduling::priority(arguments),
            nr::SCHED_GETPARAM
            | nr::SCHED_SETPARAM
            | nr::SCHED_GETSCHEDULER
            | nr::SCHED_SETSCHEDULER
            | nr::SCHED_GETAFFINITY
            | nr::SCHED_SETAFFINITY
            | nr::SCHED_RR_GET_INTERVAL => scheduling::answer(number, arguments),
            nr::PRLIMIT64 => scheduling::limit(arguments),
            nr::CAPGET => scheduling::capabilities(arguments),
            nr::CLONE => fork::clone(me, arguments),
            nr::FORK => fork::clone(me, [0; 6]),
            nr::VFORK => fork::clone(me, [abi::CLONE_VFORK, 0, 0, 0, 0, 0]),
            nr::EXECVE => exec::exec(me, [CWD, a, b, c, 0, 0]).unwrap_or_else(failed),
            nr::EXECVEAT => exec::exec(me, arguments).unwrap_or_else(failed),
            nr::WAIT4 => ends::wait4(me, arguments),
            nr::WAITID => ends::waitid(me, arguments),
            nr::EXIT => births::end(a as i32),
            nr::EXIT_GROUP => process::exit(a as i32),
            nr::SET_TID_ADDRESS => births::set_tid_address(a),
            // A forked test has registered its first thread already, and glibc then demands that all other threads succeed.
            nr::RSEQ if own().program.is_empty() => 0,
            nr::RSEQ => failed(errno::ENOSYS),
            nr::GETPID => own().number.get() as isize,
            nr::GETPPID => own().parent.get() as isize,
            nr::GETPGID | nr::GETPGRP | nr::GETSID | nr::SETPGID | nr::SETSID => groups::answer(number, arguments),
            nr::GETUID
            | nr::GETEUID
            | nr::GETRESUID
            | nr::SETUID
            | nr::SETREUID
            | nr::SETRESUID
            | nr::SETFSUID
            | nr::GETGID
            | nr::GETEGID
            | nr::GETRESGID
            | nr::SETGID
            | nr::SETREGID
            | nr::SETRESGID
            | nr::SETFSGID => users::answer(number, arguments),
            nr::GETGROUPS | nr::SETGROUPS => users::get_or_set_groups(number, arguments),
            nr::FSTAT | nr::NEWFSTATAT | nr::STATX if descriptors::is_reserved(a as i32) => failed(errno::EBADF),
            nr::SHMGET => ipc::memory::get(arguments).unwrap_or_else(failed),
            nr::SHMAT => ipc::memory::attach(arguments).unwrap_or_else(failed),
            nr::SHMDT => ipc::memory::detach(a).unwrap_or_else(failed),
            nr::SHMCTL => ipc::memory::control(arguments).unwrap_or_else(failed),
            nr::SEMGET => ipc::semaphores::get(arguments).unwrap_or_else(failed),
            nr::SEMOP => ipc::semaphores::operate(me, [a, b, c, 0, 0, 0]).unwrap_or_else(failed),
            nr::SEMTIMEDOP => ipc::semaphores::operate(me, arguments).unwrap_or_else(failed),
            nr::SEMCTL => ipc::semaphores::control(arguments).unwrap_or_else(failed),
            nr::KILL | nr::TGKILL => process::kill(me, number, arguments),
            nr::TKILL => signals::kill_thread(None, a as i32, b as i32),
            nr::RT_SIGACTION => signals::actions::action(arguments),
            nr::RT_SIGPROCMASK => signals::actions::mask(arguments),
            nr::SIGALTSTACK => signals::actions::stack(arguments),
            nr::RT_SIGPENDING => {
                (a as *mut u64).write_unaligned(signals::pending(threads::running()));
                0
            }
            // No call is left to restart, and the trap itself handles the return from a signal handler.
            nr::RESTART_SYSCALL | nr::RT_SIGRETURN => failed(errno::EINTR),
            nr::GETTID => threads::number(me) as isize,
            nr::UNAME => process::system(arguments),
            nr::SPLICE => files::transfer::splice(me, arguments),
            nr::SHUTDOWN => {
                // Others may wait for this very socket.
                threads::touch_all();
                raw::call(number, arguments)
            }
            nr::GETRUSAGE => process::usage(me, arguments),
            nr::SYSINFO => process::machine(me, arguments),
            nr::GETCPU => process::processor(arguments),
            nr::SENDMMSG | nr::RECVMMSG => waiting::messages(me, number, arguments),
            nr::TIMER_CREATE => timers::create_posix(arguments),
            nr::TIMER_SETTIME | nr::TIMER_GETTIME | nr::TIMER_GETOVERRUN | nr::TIMER_DELETE => {
                timers::control_posix(number, arguments)
            }
            nr::ALARM => timers::alarm(a),
            nr::SETITIMER => timers::set_interval(arguments),
            nr::GETITIMER => timers::set_interval([a, 0, b, 0, 0, 0]),
            nr::PAUSE => signals::pause(me),
            nr::RT_SIGSUSPEND => signals::suspend(me, arguments),
            nr::RT_SIGTIMEDWAIT => signals::wait_for(me, arguments),
            _ => files::answer(me, number, arguments),
        }
    }
}

/// Whether a call affects only the calling process.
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
            | nr::RT_SIGPROCMASK
            | nr::GETPID
    )
}
