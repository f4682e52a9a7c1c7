//! The fork server: a second process of this executable, with the preload library loaded and fixed addresses.
//!
//! It does nothing between runs, so that all runs begin from the same state. For each run it forks a supervisor.

pub(crate) mod heap;
mod placement;

use std::{
    fs::File,
    io::{self, Read, Write as _},
    mem::{MaybeUninit, transmute},
    os::{
        fd::{AsFd, AsRawFd, FromRawFd, OwnedFd, RawFd},
        unix::{net::UnixStream, process::CommandExt},
    },
    process::{Child, Command, Stdio},
};

use dacapo_preload::{process::LIBRARY_FD, shared_page::VARIABLE};
use rustix::{
    event::{PollFd, PollFlags, poll},
    fs::{MemfdFlags, memfd_create},
    io::Errno,
    net::{
        AddressFamily, RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage,
        SendFlags, Shutdown, SocketFlags, SocketType, recvmsg, sendmsg, shutdown, socketpair,
    },
    process::Pid,
};

use self::placement::Placement;
pub(crate) use crate::error::ForkServerError;

/// The descriptor of the socket over which the fork server receives the socket of each run.
const REQUESTS_FD: RawFd = LIBRARY_FD + 1;

/// The path of the preload library, for the system's dynamic loader. The number is `LIBRARY_FD`.
const PRELOAD: &str = "/proc/self/fd/1003";

/// What a supervisor does with its end of a run's socket.
pub(crate) type Supervise = fn(UnixStream);

/// A handle to a fork server process.
#[derive(Debug)]
pub(crate) struct ForkServer {
    process: Child,
    requests: OwnedFd,
}

/// Our end of a run's socket. The run keeps its processor while this exists, and reading this also monitors that placement.
#[derive(Debug)]
pub(crate) struct RunSocket {
    pub(crate) stream: UnixStream,
    placement: Option<Placement>,
}

impl RunSocket {
    /// Releases the processor of a frozen run, so that other runs can use it.
    pub(crate) fn release_cpu(&mut self) {
        self.placement = None;
    }
}

impl Read for RunSocket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        // While nothing arrives, check now and then whether the run should move to an idle processor.
        while let Some(placement) = &mut self.placement {
            match poll(&mut [PollFd::new(&self.stream, PollFlags::IN)], Some(&placement.rebalance())) {
                Ok(0) | Err(Errno::INTR) => {}
                _ => break,
            }
        }
        self.stream.read(buffer)
    }
}

impl ForkServer {
    /// Starts the process.
    pub(crate) fn start(supervise: Supervise) -> Result<Self, ForkServerError> {
        let library = dacapo_preload::LIBRARY.ok_or(ForkServerError::Unsupported)?;
        // Older kernels do not know the flag, and allow every such file to be executed.
        let create = |flags| memfd_create("libdacapo.so", MemfdFlags::CLOEXEC | flags);
        let file = create(MemfdFlags::EXEC).or_else(|_| create(MemfdFlags::empty()));
        let mut file = File::from(file.map_err(io::Error::from)?);
        file.write_all(library)?;
        let kind = SocketType::SEQPACKET;
        let pair = socketpair(AddressFamily::UNIX, kind, SocketFlags::CLOEXEC, None).map_err(io::Error::from)?;
        let (requests, theirs) = pair;
        // Both functions are passed as offsets, since the executable has another base address in the server.
        let entry = serve as *const () as usize - dacapo_preload::begin::beginning();
        let supervisor = supervise as usize - dacapo_preload::begin::beginning();
        let mut command = Command::new(std::env::current_exe()?);
        command.env_clear().env("LD_PRELOAD", PRELOAD).env("TMPDIR", std::env::temp_dir());
        command.env(VARIABLE, format!("call:{entry}")).env(SUPERVISE_VAR, supervisor.to_string());
        // To give memory back, this allocator reads the clock. In a simulated fork, that would depend on the inherited heap.
        command.env("MIMALLOC_PURGE_DELAY", "-1");
        // Ctrl-C is for the caller, which may still want to finish its run. The server ends when its socket does.
        command.stdin(Stdio::null()).process_group(0);
        let fds = [(file.as_raw_fd(), LIBRARY_FD), (theirs.as_raw_fd(), REQUESTS_FD)];
        // SAFETY: the closure runs between `fork` and `exec`, where it must not allocate or lock. It only makes the
        // system calls `dup2` and `personality` and reads `errno`; `file` and `theirs` stay open until `spawn` has
        // returned.
        unsafe {
            command.pre_exec(move || {
                dacapo_preload::limits::reset();
                for (from, to) in fds {
                    if libc::dup2(from, to) < 0 {
                        return Err(io::Error::last_os_error());
                    }
                }
                // This fixes the addresses of the test's own code and statics. The library fixes all others, also where
                // this is refused.
                libc::personality(libc::ADDR_NO_RANDOMIZE as libc::c_ulong);
                Ok(())
            });
        }
        Ok(Self { process: command.spawn()?, requests })
    }

    /// Assigns a processor again to a run that has [released its own](RunSocket::release_cpu).
    pub(crate) fn resume(&self, socket: &mut RunSocket) {
        socket.placement = Placement::new(Pid::from_child(&self.process)).inspect(Placement::bind_descendants);
    }

    /// Makes the server fork a supervisor, and returns the socket to it.
    pub(crate) fn begin_run(&self) -> Result<RunSocket, ForkServerError> {
        let placement = Placement::new(Pid::from_child(&self.process));
        let (ours, theirs) = UnixStream::pair()?;
        let fds = [theirs.as_fd()];
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut ancillary = SendAncillaryBuffer::new(&mut space);
        ancillary.push(SendAncillaryMessage::ScmRights(&fds));
        let sent = sendmsg(&self.requests, &[io::IoSlice::new(b"run")], &mut ancillary, SendFlags::NOSIGNAL);
        sent.map_err(|_| ForkServerError::Ended)?;
        Ok(RunSocket { stream: ours, placement })
    }
}

impl Drop for ForkServer {
    fn drop(&mut self) {
        // The server ends after its last supervisor. Waiting for it ensures that the disks are gone, and that `time` counts the run.
        if shutdown(&self.requests, Shutdown::Both).is_err() {
            let _ = self.process.kill();
        }
        let _ = self.process.wait();
    }
}

/// The environment variable that holds the offset of the [`Supervise`] function.
const SUPERVISE_VAR: &str = "DACAPO_SUPERVISOR";

/// The exit code of a fork server that lacks that variable, as in `sysexits.h`.
const EX_TEMPFAIL: libc::c_int = 75;

/// The main loop of the fork server, which runs in place of the executable's `main`.
extern "C" fn serve() -> libc::c_int {
    let offset = std::env::var(SUPERVISE_VAR).ok().and_then(|offset| offset.parse::<usize>().ok());
    let Some(offset) = offset else { return EX_TEMPFAIL };
    // SAFETY: `ForkServer::start` set the variable to the offset of a `Supervise` in this same executable.
    let supervise: Supervise = unsafe { transmute(dacapo_preload::begin::beginning() + offset) };
    // SAFETY: `ForkServer::start` put the socket at this number before `exec`. `serve` runs once, and nothing else in
    // this process owns the number.
    let requests = unsafe { OwnedFd::from_raw_fd(REQUESTS_FD) };
    while let Some(socket) = receive_socket(&requests) {
        // SAFETY: the program's `main` never ran here and `serve` starts no thread, so no other thread holds a lock
        // that the child needs. This assumes that no constructor of the executable or its libraries has started one.
        match unsafe { libc::fork() } {
            0 => {
                drop(requests);
                // SAFETY: `SIG_IGN` is no handler. When the caller has seen enough and closes the socket, the supervisor
                // gets an error, and still removes the disks of its run.
                unsafe { libc::signal(libc::SIGPIPE, libc::SIG_IGN) };
                supervise(UnixStream::from(socket));
                // SAFETY: `_exit` takes a number and ends the child at once. It runs no exit handlers, which belong to
                // the fork server.
                unsafe { libc::_exit(0) }
            }
            child => {
                drop(socket);
                // SAFETY: `waitpid` accepts null for the status, and then writes nothing.
                unsafe { libc::waitpid(child, std::ptr::null_mut(), 0) };
            }
        }
    }
    0
}

/// Receives the socket of the next run. Returns `None` once the other end is closed.
fn receive_socket(requests: &OwnedFd) -> Option<OwnedFd> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut ancillary = RecvAncillaryBuffer::new(&mut space);
    let mut payload = [0; 8];
    let received = recvmsg(requests, &mut [io::IoSliceMut::new(&mut payload)], &mut ancillary, RecvFlags::CMSG_CLOEXEC);
    received.ok().filter(|message| message.bytes > 0)?;
    ancillary.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut fds) => fds.next(),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_supervisor_is_waited_for() {
        let server = ForkServer::start(|mut socket| {
            socket.write_all(&std::process::id().to_ne_bytes()).unwrap();
            // It works on when its run is over.
            socket.read_to_end(&mut Vec::new()).unwrap();
            poll(&mut [], Some(&rustix::time::Timespec { tv_sec: 0, tv_nsec: 50_000_000 })).unwrap();
        });
        let Ok(server) = server else { return dacapo_testkit::skip("programs cannot be simulated here") };
        let mut supervisor = [0; 4];
        server.begin_run().unwrap().read_exact(&mut supervisor).unwrap();
        drop(server);
        assert!(!std::fs::exists(format!("/proc/{}", u32::from_ne_bytes(supervisor))).unwrap());
    }
}
