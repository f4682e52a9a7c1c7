//! One life of a host: a process of its own, which runs only while the supervisor waits for it.

use std::{
    ffi::CString,
    fs::File,
    io,
    os::{
        fd::{AsFd, AsRawFd, OwnedFd, RawFd},
        unix::fs::FileExt,
    },
    ptr,
    sync::atomic::{
        AtomicU32,
        Ordering::{Relaxed, SeqCst},
    },
    time::Duration,
};

use dacapo_preload::{
    process::{LIBRARY_FD, SAID_FD},
    shared_page::{self, Caller, SharedPage, Tell, Told},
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

/// How long the supervisor waits before it looks whether the process is still there.
const LOOK_EVERY: Duration = Duration::from_millis(2);

/// Work without a wait that is taken to be endless, in processor time.
pub(super) const WORK_MAX: Duration = Duration::from_secs(5);

/// A wait that is not simulated, in real time.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(30);

/// What a life runs.
pub(crate) enum Code {
    /// A function of this very program, with its variables.
    Function(Vec<(String, String)>, Box<dyn FnOnce() -> i32 + Send>),
    /// A finished program: its path, its arguments, its variables, and the library to load into it.
    Program { path: CString, arguments: Vec<CString>, variables: Vec<CString> },
}

/// How a process came back.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Turn {
    /// It waits, at most until this time.
    Rests { until_ns: u64 },
    /// It has ended.
    Ended(End),
}

/// How a process ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum End {
    /// With this code.
    Code(i32),
    /// By this signal.
    Signal(i32),
    /// It computed for ever, and was ended.
    Hung,
    /// It waited for something outside of the simulation, and was ended.
    Strayed,
}

/// Memory that both sides see.
pub(crate) struct Shared(ptr::NonNull<SharedPage>);

impl Shared {
    fn new(file: impl AsFd) -> io::Result<Self> {
        let flags = ProtFlags::READ | ProtFlags::WRITE;
        // SAFETY: the kernel chooses the address, so no mapping is replaced. The only caller, `Process::start`, has
        // made the file as large as a `SharedPage`.
        let place = unsafe { mmap(ptr::null_mut(), size_of::<SharedPage>(), flags, MapFlags::SHARED, file, 0)? };
        ptr::NonNull::new(place.cast()).map(Self).ok_or_else(|| io::Error::other("no memory"))
    }
}

impl std::ops::Deref for Shared {
    type Target = SharedPage;

    fn deref(&self) -> &SharedPage {
        // SAFETY: the mapping is aligned to a page and lasts until `self` is dropped. `SharedPage` consists of atomics,
        // so any bytes are valid and the other process may write them.
        unsafe { self.0.as_ref() }
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        // SAFETY: address and size are those that `new` has mapped, and every reference from `deref` borrows `self`, so
        // none is left.
        let unmapped = unsafe { munmap(self.0.as_ptr().cast(), size_of::<SharedPage>()) };
        debug_assert!(unmapped.is_ok());
    }
}

/// See the module.
pub(crate) struct Process {
    pid: Pid,
    pub(crate) page: Shared,
    control_socket: OwnedFd,
    said: File,
    /// How much of it was read.
    heard: u64,
    /// The begin of a line whose end is not written yet.
    half_line: Vec<u8>,
    /// It ended before its first turn.
    stillborn: Option<End>,
}

impl Process {
    /// Starts a life. It does nothing before its first turn.
    pub(crate) fn start(code: Code, prepare: impl FnOnce(&SharedPage)) -> io::Result<Self> {
        let memory = memfd_create("shared page", MemfdFlags::CLOEXEC)?;
        rustix::fs::ftruncate(&memory, size_of::<SharedPage>() as u64)?;
        let page = Shared::new(&memory)?;
        page.layout.store(shared_page::LAYOUT, Relaxed);
        prepare(&page);
        let (control_socket, theirs) =
            socketpair(AddressFamily::UNIX, SocketType::SEQPACKET, SocketFlags::CLOEXEC, None)?;
        let said = File::from(memfd_create("said", MemfdFlags::CLOEXEC)?);
        rustix::fs::fcntl_setfl(&said, rustix::fs::OFlags::APPEND)?;
        // SAFETY: the supervisor is a fork of the fork server and starts no thread, so no other thread holds a lock
        // that the child needs. The child does not return from `live`.
        let pid = match unsafe { libc::fork() } {
            -1 => return Err(io::Error::last_os_error()),
            0 => {
                // A panic must not unwind into the child's copy of the supervisor.
                let fds = [memory.as_raw_fd(), theirs.as_raw_fd(), said.as_raw_fd()];
                let _ = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| live(code, fds)));
                std::process::abort()
            }
            pid => pid,
        };
        let pid = Pid::from_raw(pid).ok_or_else(|| io::Error::other("no process"))?;
        let mut process = Self { pid, page, control_socket, said, heard: 0, half_line: Vec::new(), stillborn: None };
        // Until it is ready it has copies of what the supervisor has open.
        process.stillborn = process.wait();
        Ok(process)
    }

    /// Lets the process run until all its threads wait.
    pub(crate) fn run(&self, now_ns: u64) -> Turn {
        if let Some(end) = &self.stillborn {
            return Turn::Ended(end.clone());
        }
        self.page.now_ns.store(now_ns, Relaxed);
        self.page.go.store(1, SeqCst);
        wake(&self.page.go);
        if let Some(end) = self.wait() {
            return Turn::Ended(end);
        }
        if self.page.ended.load(SeqCst) != 0 {
            let end = self.reap(WaitOptions::empty());
            return Turn::Ended(end.unwrap_or(End::Signal(0)));
        }
        Turn::Rests { until_ns: self.page.wake_ns.load(Relaxed) }
    }

    /// Waits until all its threads wait; how it ended, if it did so instead.
    fn wait(&self) -> Option<End> {
        let short = rustix::time::Timespec { tv_sec: 0, tv_nsec: LOOK_EVERY.as_nanos() as i64 };
        let (mut waited, mut worked_before) = (Duration::ZERO, None);
        while self.page.rests.swap(0, SeqCst) == 0 {
            match futex::wait(&self.page.rests, futex::Flags::empty(), 0, Some(&short)) {
                Err(Errno::TIMEDOUT) => {}
                _ => continue,
            }
            if let Some(end) = self.reap(WaitOptions::NOHANG) {
                return Some(end);
            }
            waited += LOOK_EVERY;
            let worked = self.worked();
            let worked = worked.saturating_sub(*worked_before.get_or_insert(worked));
            if worked > WORK_MAX || waited > WAIT_MAX {
                self.kill();
                return Some(if worked > WORK_MAX { End::Hung } else { End::Strayed });
            }
        }
        None
    }

    /// The time that the process has used of a processor.
    fn worked(&self) -> Duration {
        let clock = !self.pid.as_raw_nonzero().get() << 3 | 2;
        let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
        // SAFETY: `clock_gettime` writes one `timespec` to the local `time`; if the process is gone, it fails and
        // writes nothing.
        unsafe { libc::clock_gettime(clock, &raw mut time) };
        Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
    }

    fn reap(&self, options: WaitOptions) -> Option<End> {
        let (_, status) = waitpid(Some(self.pid), options).ok()??;
        let code = status.exit_status().map(End::Code);
        code.or_else(|| status.terminating_signal().map(End::Signal))
    }

    /// Ends it at once.
    pub(crate) fn kill(&self) {
        // It may have ended by itself just now.
        let _ = kill_process(self.pid, Signal::KILL);
        self.reap(WaitOptions::empty());
    }

    /// Whether the process has done anything that others could see since this was last asked.
    pub(crate) fn was_active(&self) -> bool {
        self.page.active.swap(0, Relaxed) != 0
    }

    /// What the process has told since its last turn, each with the other end of a socket where there is one.
    pub(crate) fn told(&self) -> Vec<(Tell, Told, Option<OwnedFd>)> {
        let mut all = Vec::new();
        loop {
            let mut told = Told::default();
            let mut space = [std::mem::MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
            let mut beside = RecvAncillaryBuffer::new(&mut space);
            let mut parts = [io::IoSliceMut::new(told.as_bytes_mut())];
            let flags = RecvFlags::DONTWAIT | RecvFlags::CMSG_CLOEXEC;
            match recvmsg(&self.control_socket, &mut parts, &mut beside, flags) {
                Ok(message) if message.bytes == size_of::<Told>() => {}
                _ => return all,
            }
            let fd = beside.drain().find_map(|message| match message {
                RecvAncillaryMessage::ScmRights(mut fds) => fds.next(),
                _ => None,
            });
            if let Some(what) = Tell::of(told.what) {
                all.push((what, told, fd));
            }
        }
    }

    /// The lines that the process has written since this was last asked.
    pub(crate) fn said(&mut self) -> Vec<String> {
        let mut lines = Vec::new();
        let mut buffer = [0; 16_384];
        while let Ok(count @ 1..) = self.said.read_at(&mut buffer, self.heard) {
            self.heard += count as u64;
            self.half_line.extend_from_slice(&buffer[..count]);
        }
        while let Some(end) = self.half_line.iter().position(|byte| *byte == b'\n') {
            let line: Vec<u8> = self.half_line.drain(..=end).collect();
            lines.push(String::from_utf8_lossy(&line[..end]).trim_end_matches('\r').to_owned());
        }
        lines
    }

    /// What was written without an end of line.
    pub(crate) fn last_words(&mut self) -> Option<String> {
        let rest = std::mem::take(&mut self.half_line);
        (!rest.is_empty()).then(|| String::from_utf8_lossy(&rest).into_owned())
    }
}

fn wake(word: &AtomicU32) {
    // Nobody waits if the process is gone.
    let _ = futex::wake(word, futex::Flags::empty(), 1);
}

/// The child: what it needs is where the library looks for it, and nothing else is open.
fn live(code: Code, [memory, control_socket, said]: [RawFd; 3]) -> ! {
    // SAFETY: the only pointer is a C string literal. The file descriptors that are replaced or closed belong to the
    // supervisor's values, which this child neither uses nor drops.
    unsafe {
        libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL);
        libc::dup2(memory, shared_page::SHARED_PAGE_FD);
        libc::dup2(control_socket, shared_page::CONTROL_SOCKET_FD);
        libc::dup2(said, SAID_FD);
        libc::dup2(said, 1);
        libc::dup2(said, 2);
        let nothing = libc::open(c"/dev/null".as_ptr(), libc::O_RDWR);
        libc::dup2(nothing, 0);
        libc::syscall(libc::SYS_close_range, 3, shared_page::SHARED_PAGE_FD - 1, 0);
        libc::syscall(libc::SYS_close_range, LIBRARY_FD + 1, u32::MAX, 0);
    }
    match code {
        Code::Function(variables, main) => {
            // SAFETY: this child of `fork` has one thread, so nothing reads the environment while it is cleared;
            // `SIG_IGN` is no handler. Rust's start-up, which did not run here, would ignore `SIGPIPE` too, so that
            // writing to a closed socket fails.
            unsafe {
                libc::clearenv();
                libc::signal(libc::SIGPIPE, libc::SIG_IGN);
            }
            for (name, value) in variables {
                // SAFETY: this child of `fork` still has one thread, so nothing else reads or writes the environment.
                unsafe { std::env::set_var(name, value) };
            }
            begin();
            // A thread of its own, so that nothing that the supervisor's has drawn is left in it.
            let main = std::thread::Builder::new().name("main".to_owned()).spawn(main);
            let code = main.ok().and_then(|main| main.join().ok()).unwrap_or(101);
            // SAFETY: this is the process's only call of `exit`, unless a thread of the program makes one too, as it
            // could after any `main`. The exit handlers are the program's own, since the supervisor registers none.
            unsafe { libc::exit(code) }
        }
        Code::Program { path, arguments, variables } => {
            let list = |texts: &[CString]| -> Vec<*const libc::c_char> {
                texts.iter().map(|text| text.as_ptr()).chain([ptr::null()]).collect()
            };
            // SAFETY: `path` is a C string, and each list is an array of C strings that ends with null and lives until
            // the end of the statement. `_exit` takes a number, and `SIG_DFL` is no handler.
            unsafe {
                libc::signal(libc::SIGPIPE, libc::SIG_DFL);
                libc::execve(path.as_ptr(), list(&arguments).as_ptr(), list(&variables).as_ptr());
                libc::_exit(127)
            }
        }
    }
}

/// Calls the loaded library: from here on this process is simulated.
fn begin() {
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
    let mut beside = SendAncillaryBuffer::new(&mut space);
    beside.push(SendAncillaryMessage::ScmRights(&fds));
    let parts = [io::IoSlice::new(caller.as_bytes())];
    sendmsg(listener, &parts, &mut beside, SendFlags::DONTWAIT | SendFlags::NOSIGNAL)?;
    Ok(())
}

/// A connected pair of sockets.
pub(crate) fn pair() -> io::Result<(OwnedFd, OwnedFd)> {
    Ok(socketpair(AddressFamily::UNIX, SocketType::STREAM, SocketFlags::CLOEXEC, None)?)
}
