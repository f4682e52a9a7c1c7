//! Connects the supervisor of a branch to the *keeper*, the supervisor that has frozen the run. A branch's supervisor is a
//! sibling of the processes that it supervises, so it cannot reap them, and asks the keeper to.

use std::{
    io::{self, BufRead as _, BufReader, Write as _},
    os::unix::net::UnixStream,
    sync::OnceLock,
};

use rustix::process::{
    Pid, PidfdFlags, Signal, WaitOptions, getpid, getppid, pidfd_open, set_parent_process_death_signal,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::{descriptors::readiness, ensure, system, unsupported};
use crate::supervisor::process::{End, reap};

/// Set only in the supervisor of a branch.
static KEEPER: OnceLock<UnixStream> = OnceLock::new();

#[derive(Serialize, Deserialize)]
enum ToKeeper {
    Reap { pid: u32, options: u32 },
    Failed(String),
}

/// The keeper's handle of the supervisor of a branch.
pub(super) struct Branch {
    pid: u32,
    socket: UnixStream,
}

/// Forks the supervisor of a branch. Returns `None` in that child.
pub(super) fn fork() -> io::Result<Option<Branch>> {
    let ((socket, theirs), keeper) = (UnixStream::pair()?, getpid());
    if let pid @ 1.. = system::fork()? {
        return Ok(Some(Branch { pid, socket }));
    }
    let dies_with_keeper = set_parent_process_death_signal(Some(Signal::KILL)).is_ok() && getppid() == Some(keeper);
    if !dies_with_keeper || KEEPER.set(theirs).is_err() {
        system::exit(1);
    }
    Ok(None)
}

impl Branch {
    /// Answers the branch's requests until it has ended.
    pub(super) fn serve(self) -> io::Result<()> {
        let mut failure = None;
        while let Some(message) = receive(&self.socket) {
            match message {
                ToKeeper::Reap { pid, options } => {
                    send(&self.socket, &reap(pid, WaitOptions::from_bits_retain(options)))?;
                }
                ToKeeper::Failed(reason) => failure = Some(unsupported(reason)),
            }
        }
        let has_ended_well = reap(self.pid, WaitOptions::empty()) == Some(End::Code(0));
        failure.map_or_else(|| ensure(has_ended_well, "the supervisor of a branch has died"), Err)
    }
}

/// Reaps a child of the keeper. Returns `None` if the child has not ended, or if this process is not a branch.
pub(in crate::supervisor) fn reap_through_keeper(pid: u32, options: WaitOptions) -> Option<End> {
    let keeper = KEEPER.get()?;
    if options.contains(WaitOptions::NOHANG) && is_running(pid) {
        return None;
    }
    send(keeper, &ToKeeper::Reap { pid, options: options.bits() }).ok()?;
    receive(keeper)?
}

/// Avoids a request to the keeper at each check of a busy process. Returns `false` if the kernel cannot tell.
fn is_running(pid: u32) -> bool {
    let handle = Pid::from_raw(pid as i32).and_then(|pid| pidfd_open(pid, PidfdFlags::empty()).ok());
    handle.is_some_and(|handle| readiness(&handle.into()).is_ok_and(|events| events.is_empty()))
}

/// Ends a branch that cannot begin.
pub(super) fn fail_branch(error: &io::Error) -> ! {
    if let Some(keeper) = KEEPER.get() {
        // The exit code reports the failure too.
        let _ = send(keeper, &ToKeeper::Failed(error.to_string()));
    }
    system::exit(1)
}

fn send(mut socket: &UnixStream, message: &impl Serialize) -> io::Result<()> {
    socket.write_all((serde_json::to_string(message)? + "\n").as_bytes())
}

/// The two sides take turns, so the buffer never holds more than one message.
fn receive<T: DeserializeOwned>(socket: &UnixStream) -> Option<T> {
    serde_json::from_str(&BufReader::new(socket).lines().next()?.ok()?).ok()
}
