//! One incarnation of a host: a process and its descendants. They run only while the supervisor waits for them, and all
//! of them are children of the supervisor. The two sides pass the *turn* to each other through shared memory.

use std::{
    cell::{Cell, RefCell},
    ffi::{CString, OsStr},
    io,
    os::{
        fd::{AsFd, AsRawFd, OwnedFd, RawFd},
        unix::{ffi::OsStrExt as _, net::UnixStream},
    },
    ptr,
    sync::atomic::Ordering::{Relaxed, SeqCst},
    time::Duration,
};

use dacapo_preload::{
    files::journal::JOURNAL_FD,
    life::{ASKS_FOR_PLACE, Life},
    message::MESSAGES_FD,
    process::{LIBRARY_FD, SAID_FD},
    shared_page::{self, ABORTED, Caller, ControlMessage, SharedPage},
};
use rustix::{
    fs::{MemfdFlags, memfd_create},
    io::Errno,
    mm::{MapFlags, ProtFlags, mmap, munmap},
    net::{
        AddressFamily, RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage,
        SendFlags, SocketFlags, SocketType, recvmsg, sendmsg, socketpair,
    },
    process::{Pid, Signal, WaitOptions, kill_process, waitpid},
    thread::futex,
};

use super::{
    effort::{Effort, Pace, SUSPECT_AFTER, Sample, WAIT_MAX, WORK_MAX},
    inbox::{Inbox, InboxItem},
};
use crate::{disk::SharedDisk, hold::wire, observe::stacks::reader::Reader};

/// The bits of the shared page's `ended` that hold the exit code or the signal.
const CODE_OR_SIGNAL: u32 = 0xff;

/// The exit code of a Rust program that has panicked.
const PANICKED: i32 = 101;

/// The exit code with which a shell reports a command that it cannot find.
const NOT_EXECUTED: i32 = 127;

/// What an incarnation runs.
pub(crate) enum Code {
    /// A function of this very program, with its variables.
    Function(Vec<(String, String)>, Box<dyn FnOnce() -> i32 + Send>),
    Program(Executable),
    /// A person's command, with their standard input, output and error.
    Command(Executable, Vec<OwnedFd>),
}

impl Code {
    fn executable(&self) -> Option<&Executable> {
        match self {
            Self::Function(..) => None,
            Self::Program(executable) | Self::Command(executable, _) => Some(executable),
        }
    }

    fn path(&self) -> &[u8] {
        self.executable().map_or(&[], |executable| executable.path.as_bytes())
    }
}

/// An existing program, in the form that `execve` takes.
#[derive(Clone)]
pub(crate) struct Executable {
    pub(super) path: CString,
    /// The path is a command, which is looked for in the host's `PATH`.
    pub(super) searches_path: bool,
    pub(super) arguments: Vec<CString>,
    pub(super) variables: Vec<CString>,
}

/// Where the standard output of a process goes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stdout {
    Captured,
    Dropped,
}

/// How a turn ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Turn {
    /// It waits, at most until this time.
    Rests { until_ns: u64 },
    /// It has ended.
    Ended(End),
}

/// How a process ended.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) enum End {
    /// With this code.
    Code(i32),
    /// By this signal.
    Signal(i32),
    /// It never stopped computing, and was killed. Holds the file and offset of the code, if it made no calls.
    Hung(Option<String>),
    /// It waited for something outside of the simulation, and was ended.
    Strayed,
}

/// The memory that the supervisor shares with the processes of a host.
pub(crate) struct Shared(ptr::NonNull<Life>);

impl Shared {
    fn new(file: impl AsFd) -> io::Result<Self> {
        let flags = ProtFlags::READ | ProtFlags::WRITE;
        // SAFETY: the kernel chooses the address, so no mapping is replaced. The only caller, `Process::start`, has
        // made the file as large as a `Life`.
        let address = unsafe { mmap(ptr::null_mut(), size_of::<Life>(), flags, MapFlags::SHARED, file, 0)? };
        ptr::NonNull::new(address.cast()).map(Self).ok_or_else(|| io::Error::other("no memory"))
    }

    pub(crate) fn life(&self) -> &Life {
        // SAFETY: the mapping is aligned to a page and lasts until `self` is dropped. A `Life` begins as zeros, and is
        // made to be written by whoever has the turn.
        unsafe { self.0.as_ref() }
    }
}

impl std::ops::Deref for Shared {
    type Target = SharedPage;

    fn deref(&self) -> &SharedPage {
        &self.life().page
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        // SAFETY: address and size are those that `new` has mapped, and every reference from `deref` borrows `self`, so
        // none is left.
        let unmapped = unsafe { munmap(self.0.as_ptr().cast(), size_of::<Life>()) };
        debug_assert!(unmapped.is_ok());
    }
}

/// The supervisor's handle on the processes of one incarnation.
pub(crate) struct Process {
    pub(crate) page: Shared,
    disk: Option<SharedDisk>,
    control_socket: OwnedFd,
    /// What each process that the supervisor starts inherits: the shared memory file, and its end of the control socket.
    inherited: [OwnedFd; 2],
    pub(super) inbox: Inbox,
    pub(super) stacks: RefCell<Reader>,
    /// An end that is not reported yet: the process ended before its first turn, or while it was ahead of the run.
    pending_end: Option<End>,
    /// How often the process was signalled to report which code it is executing.
    location_queries: Cell<u32>,
    /// The run has been held, so a debugger may be attached.
    pub(super) may_be_traced: bool,
    /// Set once it runs a person's command. There is then no time limit, unless a console order waits in this socket.
    pub(super) console: Option<UnixStream>,
}

impl Process {
    /// Starts an incarnation, which does nothing before its first turn. `prepare` returns the disk that fills its pending files.
    pub(crate) fn start(code: Code, prepare: impl FnOnce(&Shared) -> Option<SharedDisk>) -> io::Result<Self> {
        let memory = memfd_create("shared page", MemfdFlags::CLOEXEC)?;
        rustix::fs::ftruncate(&memory, size_of::<Life>() as u64)?;
        let page = Shared::new(&memory)?;
        page.layout.store(shared_page::LAYOUT, Relaxed);
        page.life().runs(code.path());
        let disk = prepare(&page);
        let (control_socket, theirs) =
            socketpair(AddressFamily::UNIX, SocketType::SEQPACKET, SocketFlags::CLOEXEC, None)?;
        let mut process = Self {
            page,
            disk,
            control_socket,
            inherited: [memory, theirs],
            inbox: Inbox::new()?,
            stacks: RefCell::default(),
            pending_end: None,
            location_queries: Cell::new(0),
            may_be_traced: false,
            console: None,
        };
        process.fork(code, Stdout::Captured)?;
        Ok(process)
    }

    /// Starts another process in the running host. Returns `false` if there is no room for it. Its exit arrives as a message,
    /// and only its standard error is captured. The host must not be ahead of the run.
    pub(super) fn add(&mut self, program: Executable) -> io::Result<bool> {
        self.add_code(Code::Program(program))
    }

    pub(super) fn add_code(&mut self, code: Code) -> io::Result<bool> {
        let has_room = self.pending_end.is_none() && self.page.life().add_process(code.path());
        if has_room {
            self.fork(code, Stdout::Dropped)?;
        }
        Ok(has_room)
    }

    fn fork(&mut self, code: Code, stdout: Stdout) -> io::Result<()> {
        if code.executable().is_some_and(|executable| executable.searches_path) {
            self.page.life().searches_path();
        }
        let ([memory, control_socket], [output, messages]) = (&self.inherited, self.inbox.descriptors());
        let fds = [memory.as_raw_fd(), control_socket.as_raw_fd(), output, messages];
        // SAFETY: the supervisor is a fork of the fork server and starts no thread, so no other thread holds a lock
        // that the child needs. The child does not return from `run_child`.
        let pid = match unsafe { libc::fork() } {
            -1 => return Err(io::Error::last_os_error()),
            0 => {
                // A panic must not unwind into the child's copy of the supervisor.
                let _ = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| run_child(code, fds, stdout)));
                std::process::abort()
            }
            pid => pid,
        };
        self.page.life().has_begun(pid as u32);
        // Wait until the child is ready. Before that, it has copies of the supervisor's open descriptors.
        self.pending_end = self.wait_for_turn(&mut Effort::default());
        Ok(())
    }

    /// Lets the processes run until all their threads wait. Nothing reaches them before `horizon_ns`.
    pub(crate) fn run(&mut self, now_ns: u64, horizon_ns: u64) -> Turn {
        if let Some(end) = &self.pending_end {
            return Turn::Ended(end.clone());
        }
        let (life, mut effort) = (self.page.life(), Effort::default());
        let mut is_running = life.begin_turn(now_ns, horizon_ns);
        while is_running {
            if let Some(end) = self.wait_for_turn(&mut effort) {
                let until_ns = self.page.now_ns.load(Relaxed);
                self.pending_end = Some(end.clone());
                // If it ended while it was ahead of the run, it rests until the run has caught up.
                return if until_ns > now_ns { Turn::Rests { until_ns } } else { Turn::Ended(end) };
            }
            // If a process has exited, the others go on once it is reaped, unless the whole host has ended.
            let Some(leaving) = life.take_leaving() else { break };
            reap(leaving, WaitOptions::empty());
            if let status @ 1.. = self.page.ended.load(SeqCst) {
                self.kill();
                let number = (status & CODE_OR_SIGNAL) as i32;
                return Turn::Ended(if status & ABORTED == 0 { End::Code(number) } else { End::Signal(number) });
            }
            is_running = life.pass_turn();
        }
        Turn::Rests { until_ns: self.page.wake_ns.load(Relaxed) }
    }

    /// Waits until the supervisor has the turn again, and serves requests for stacks and pending files meanwhile.
    /// Returns how the incarnation ended, if it ended without passing the turn back.
    fn wait_for_turn(&self, effort: &mut Effort) -> Option<End> {
        let fill =
            |path: &[u8]| self.disk.as_ref().is_some_and(|it| it.borrow_mut().fill(OsStr::from_bytes(path).as_ref()));
        loop {
            if let Some(end) = self.wait_for_wakeup(effort) {
                return Some(end);
            }
            let life = self.page.life();
            if life.serve_stack(|stop| self.stacks.borrow_mut().handle_stop(life.progress().0, stop)) {
                continue;
            }
            // With no request for a pending file either, the host has passed the turn back.
            let is_filled = life.serve_pending(fill)?;
            if !is_filled {
                // The disk's error ends the run before this end is reported.
                self.kill();
                return Some(End::Strayed);
            }
        }
    }

    /// Waits until the host sets `rests`. Kills it, and returns how it ended, if its running process dies, hangs or is blocked.
    fn wait_for_wakeup(&self, effort: &mut Effort) -> Option<End> {
        while self.page.rests.swap(0, SeqCst) == 0 {
            let pace = Pace::of(self.page.life().has_spun(), self.location_queries.get());
            let timeout = rustix::time::Timespec { tv_sec: 0, tv_nsec: pace.poll_every.as_nanos() as i64 };
            if futex::wait(&self.page.rests, futex::Flags::empty(), 0, Some(&timeout)) == Err(Errno::TIMEDOUT)
                && let Some(end) = self.check_runner(effort, pace)
            {
                self.kill();
                return Some(end);
            }
        }
        None
    }

    /// Checks whether the process that has the turn has died, hangs or is blocked. If so, returns how the incarnation ends.
    fn check_runner(&self, effort: &mut Effort, pace: Pace) -> Option<End> {
        let life = self.page.life();
        let (runner, calls) = life.progress();
        if let Some(end) = reap(runner, WaitOptions::NOHANG) {
            // It may have exited normally since its id was read.
            return life.is_gone(runner).then_some(end);
        }
        // A debugger may stop it for any time, and steps through it with the same means as the search for loops.
        if self.may_be_traced && is_traced(runner) {
            *effort = Effort::default();
            return None;
        }
        let now_ns = self.page.now_ns.load(Relaxed);
        effort.add(Sample { now_ns, runner: (runner, processor_time(runner)), calls }, pace);
        if let Some(console) = &self.console {
            if effort.should_inspect(pace) {
                signal(runner, ASKS_FOR_PLACE);
            }
            // Ctrl-C cannot reach a process that never waits.
            return (effort.worked > SUSPECT_AFTER && wire::is_readable(console, Duration::ZERO))
                .then_some(End::Hung(None));
        }
        let is_stuck = life.is_stuck(effort.worked > SUSPECT_AFTER);
        if is_stuck || effort.worked > WORK_MAX {
            return Some(End::Hung(code_location(runner, life.place()).filter(|_| effort.was_inspected())));
        }
        if effort.should_inspect(pace) {
            self.location_queries.set(self.location_queries.get().saturating_add(1));
            signal(runner, ASKS_FOR_PLACE);
        }
        (effort.waited > WAIT_MAX).then_some(End::Strayed)
    }

    /// Ends all its processes at once.
    pub(crate) fn kill(&self) {
        let life = self.page.life();
        life.processes().for_each(|process| signal(process, libc::SIGKILL));
        for process in life.processes() {
            reap(process, WaitOptions::empty());
            life.is_gone(process);
        }
    }

    /// The supervisor's end of the control socket, and that of the processes.
    pub(super) fn control_sockets(&self) -> [&OwnedFd; 2] {
        [&self.control_socket, &self.inherited[1]]
    }

    /// Reads what the processes have written and sent since the previous call.
    pub(crate) fn receive(&mut self) -> io::Result<Vec<InboxItem>> {
        self.inbox.read(self.page.life().message_bytes())
    }

    /// From now on, system calls are hashed. With `lists`, each one is also reported.
    pub(crate) fn audit(&self, lists: bool) {
        self.page.life().audit(lists);
    }

    /// The count and the hash of its calls.
    pub(crate) fn calls(&self) -> (u64, u64) {
        self.page.life().audited()
    }

    /// From now on, the processes report each path of the real machine that they access.
    pub(crate) fn note_inputs(&self) {
        self.page.life().note_inputs();
    }

    /// Whether the process has done anything that others could see since the previous call.
    pub(crate) fn was_active(&self) -> bool {
        self.page.active.swap(0, Relaxed) != 0
    }

    /// The notices that the process has sent on the control socket since its last turn, each with its socket, if it has one.
    pub(crate) fn notices(&self) -> Vec<(ControlMessage, Option<OwnedFd>)> {
        let mut all = Vec::new();
        loop {
            let mut notice = ControlMessage::default();
            let mut space = [std::mem::MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
            let mut ancillary = RecvAncillaryBuffer::new(&mut space);
            let mut parts = [io::IoSliceMut::new(notice.as_bytes_mut())];
            let flags = RecvFlags::DONTWAIT | RecvFlags::CMSG_CLOEXEC;
            match recvmsg(&self.control_socket, &mut parts, &mut ancillary, flags) {
                Ok(message) if message.bytes == size_of::<ControlMessage>() => {}
                _ => return all,
            }
            let fd = ancillary.drain().find_map(|message| match message {
                RecvAncillaryMessage::ScmRights(mut fds) => fds.next(),
                _ => None,
            });
            all.push((notice, fd));
        }
    }
}

fn is_traced(process: u32) -> bool {
    std::fs::read_to_string(format!("/proc/{process}/status")).is_ok_and(|status| !status.contains("TracerPid:\t0\n"))
}

fn processor_time(process: u32) -> Duration {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // Linux's `MAKE_PROCESS_CPUCLOCK`: the inverted pid, above three bits for the kind of clock. 2 is `CPUCLOCK_SCHED`.
    // SAFETY: `clock_gettime` writes one `timespec` to the local `time`; if the process is gone, it fails and writes nothing.
    unsafe { libc::clock_gettime(!(process as i32) << 3 | 2, &raw mut time) };
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// Sends a signal to a child. Only the supervisor reaps its children, so the pid of an unreaped one cannot have been reused.
pub(super) fn signal(process: u32, signal: i32) {
    if let Some((process, signal)) = Pid::from_raw(process as i32).zip(Signal::from_named_raw(signal)) {
        // It may have ended by itself just now.
        let _ = kill_process(process, signal);
    }
}

/// Waits for a child, and returns how it has ended. `None` if it has not.
pub(super) fn reap(process: u32, options: WaitOptions) -> Option<End> {
    let (_, status) = match waitpid(Some(Pid::from_raw(process as i32)?), options) {
        Err(Errno::CHILD) => return super::snapshot::reap_through_keeper(process, options),
        waited => waited.ok()??,
    };
    status.exit_status().map(End::Code).or_else(|| status.terminating_signal().map(End::Signal))
}

/// An address of a process as a file and an offset in it, such as `/usr/bin/shop+0x1f40`.
fn code_location(process: u32, address: usize) -> Option<String> {
    let mappings = std::fs::read_to_string(format!("/proc/{process}/maps")).ok()?;
    mappings.lines().find_map(|line| {
        // A line begins with `start-end permissions offset`.
        let mut numbers = line.split(['-', ' ']).filter_map(|word| usize::from_str_radix(word, 16).ok());
        let (start, end, offset) = (numbers.next()?, numbers.next()?, numbers.next()?);
        let file = line.find('/').map(|at| &line[at..]);
        let named = |file| format!("{file}+{:#x}", address - start + offset);
        (start..end).contains(&address).then(|| file.map_or_else(|| "code that it has compiled".to_owned(), named))
    })
}

/// The forked child. Moves the descriptors to where the preloaded library expects them, closes all others, and runs `code`.
fn run_child(code: Code, fds: [RawFd; 4], stdout: Stdout) -> ! {
    // SAFETY: the only pointer is a C string literal. The file descriptors that are replaced or closed belong to the
    // supervisor's values, which this child neither uses nor drops.
    unsafe {
        libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL);
        // Move them out of the way first, since one may have the number that another is to get.
        let [memory, control_socket, output, messages] = fds.map(|fd| libc::fcntl(fd, libc::F_DUPFD, MESSAGES_FD + 1));
        libc::dup2(memory, shared_page::SHARED_PAGE_FD);
        libc::dup2(control_socket, shared_page::CONTROL_SOCKET_FD);
        libc::dup2(output, SAID_FD);
        libc::dup2(messages, MESSAGES_FD);
        libc::dup2(output, 2);
        let dev_null = libc::open(c"/dev/null".as_ptr(), libc::O_RDWR);
        libc::dup2(dev_null, 0);
        libc::dup2(if stdout == Stdout::Captured { output } else { dev_null }, 1);
        if let Code::Command(_, stdio) = &code {
            for (to, from) in (0..).zip(stdio) {
                libc::dup2(from.as_raw_fd(), to);
            }
        }
        libc::close(JOURNAL_FD);
        libc::syscall(libc::SYS_close_range, 3, shared_page::SHARED_PAGE_FD - 1, 0);
        libc::syscall(libc::SYS_close_range, MESSAGES_FD + 1, u32::MAX, 0);
    }
    match code {
        Code::Function(variables, main) => {
            // SAFETY: this child of `fork` has one thread, so nothing reads the environment while it is cleared.
            unsafe { libc::clearenv() };
            crate::fork_server::heap::begin_anew();
            for (name, value) in &variables {
                // SAFETY: this child of `fork` still has one thread, so nothing else reads or writes the environment.
                unsafe { std::env::set_var(name, value) };
            }
            enter_simulation();
            // SAFETY: `SIG_IGN` is no handler. Rust's start-up, which did not run here, would ignore `SIGPIPE` too, so that
            // writing to a closed socket fails.
            unsafe { libc::signal(libc::SIGPIPE, libc::SIG_IGN) };
            // Use a new thread, so that no random state of the supervisor's thread is inherited.
            let main = std::thread::Builder::new().name("main".to_owned()).spawn(main);
            let code = main.ok().and_then(|main| main.join().ok()).unwrap_or(PANICKED);
            // SAFETY: this is the process's only call of `exit`, unless a thread of the program makes one too, as it
            // could after any `main`. The exit handlers are the program's own, since the supervisor registers none.
            unsafe { libc::exit(code) }
        }
        // The library loads the program that is named in the shared memory.
        Code::Program(Executable { arguments, variables, .. })
        | Code::Command(Executable { arguments, variables, .. }, _) => {
            let list = |texts: &[CString]| -> Vec<*const libc::c_char> {
                texts.iter().map(|text| text.as_ptr()).chain([ptr::null()]).collect()
            };
            // SAFETY: each list is an array of C strings that ends with null and lives until the end of the statement.
            // `_exit` takes a number.
            unsafe {
                libc::fexecve(LIBRARY_FD, list(&arguments).as_ptr(), list(&variables).as_ptr());
                libc::_exit(NOT_EXECUTED)
            }
        }
    }
}

/// Calls the loaded library: from here on this process is simulated.
fn enter_simulation() {
    // SAFETY: the name is a C string literal. The symbol is checked not to be null, and is the preload library's
    // `dacapo_begin`, an `extern "C" fn()`.
    unsafe {
        let begin = libc::dlsym(libc::RTLD_DEFAULT, c"dacapo_begin".as_ptr());
        assert!(!begin.is_null(), "the library for programs is loaded");
        std::mem::transmute::<*mut libc::c_void, extern "C" fn()>(begin)();
    }
}

/// Hands one end of a connection to whoever listens at the other end of `listener`.
pub(crate) fn hand_over(listener: &OwnedFd, caller: &Caller, connection: &OwnedFd) -> io::Result<()> {
    let fds = [connection.as_fd()];
    let mut space = [std::mem::MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut ancillary = SendAncillaryBuffer::new(&mut space);
    ancillary.push(SendAncillaryMessage::ScmRights(&fds));
    let parts = [io::IoSlice::new(caller.as_bytes())];
    sendmsg(listener, &parts, &mut ancillary, SendFlags::DONTWAIT | SendFlags::NOSIGNAL)?;
    Ok(())
}

/// A connected pair of sockets.
pub(crate) fn pair() -> io::Result<(OwnedFd, OwnedFd)> {
    Ok(socketpair(AddressFamily::UNIX, SocketType::STREAM, SocketFlags::CLOEXEC, None)?)
}
