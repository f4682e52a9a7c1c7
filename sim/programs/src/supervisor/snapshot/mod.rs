//! Freezes all processes of a run between two steps, and resumes the run from there many times, one *branch* after the other.
//!
//! * Private memory is forked, the supervisor's too. Threads, timers and signals are data of the library, and come along.
//! * Files and shared memory are saved, and rolled back before each branch.
//! * Each open file description is recreated, so that a close or an exit has its usual effects.
//! * Anything unsupported is an error that names it. A run cannot continue after an error.
//!
//! The supervisor that has frozen its run is the *keeper*. It stays the parent of the frozen processes and of their copies, so
//! all die with it.
//!
//! | module | content |
//! |---|---|
//! | `remote` | system calls in a process that waits |
//! | `descriptors` | who has which open file description |
//! | `files`, `pipes`, `sockets`, `epoll` | the kinds of open file descriptions; locks |
//! | `memory` | mappings that a fork does not copy |
//! | `tree`, `store` | the folder of the disks; the saved content of files |
//! | `keeper` | the supervisor of a branch, and how it waits for the keeper's children |
//! | `system` | the calls that need `unsafe` |

mod descriptors;
mod epoll;
mod files;
mod keeper;
mod memory;
mod pipes;
mod remote;
mod sockets;
mod store;
#[allow(unsafe_code, reason = "it forks, and handles descriptors by their numbers; each block says why it is right")]
mod system;
mod tree;

use std::{
    io,
    os::fd::{AsRawFd as _, RawFd},
    path::Path,
};

use dacapo_preload::orders::Order;
use rustix::process::WaitOptions;

use self::{descriptors::Descriptors, memory::Memory, remote::Remote, store::Store, tree::Tree};
pub(super) use self::{keeper::reap_through_keeper, memory::private_bytes, system::exit};
use super::process::{self, Process};

/// A frozen run. Dropping it in the keeper ends the frozen processes.
pub(super) struct Snapshot<'a> {
    incarnations: Vec<&'a Process>,
    processes: Vec<Remote<'a>>,
    store: Store,
    tree: Tree,
    descriptors: Descriptors,
    memory: Memory,
}

/// In which process [`Snapshot::branch`] has returned.
pub(super) enum Side {
    /// The branch is over.
    Keeper,
    /// The run continues in this process, which must end with [`exit`].
    Branch,
}

impl<'a> Snapshot<'a> {
    /// Freezes these incarnations, each with its host's name, and the disks in `folder`. All branches share the fd `shared`.
    pub(super) fn take(
        incarnations: &[(&'a str, &'a Process)],
        folder: &Path,
        shared: RawFd,
        bytes_max: u64,
    ) -> io::Result<Self> {
        let processes: Vec<_> = incarnations.iter().flat_map(|(host, life)| Remote::all(host, life)).collect();
        let incarnations: Vec<&Process> = incarnations.iter().map(|(_, life)| *life).collect();
        let mut own = descriptors::of_supervisor()?;
        own.retain(|fd| *fd != shared);
        for life in &incarnations {
            ensure(life.notices().is_empty(), "a socket that the network does not know yet")?;
            own.retain(|fd| life.control_sockets().iter().all(|socket| socket.as_raw_fd() != *fd));
        }
        let mut store = Store::new(bytes_max)?;
        let mut tree = Tree::save(folder, &mut store)?;
        let descriptors = Descriptors::capture(&own, &processes, &tree, &mut store)?;
        let memory = Memory::capture(&processes, &mut tree, &mut store)?;
        for process in &processes {
            process.order(Order::Freeze)?;
        }
        // Save these last: the hosts' shared memory is among them, and each order has changed it.
        store.save_unnamed()?;
        Ok(Self { incarnations, processes, store, tree, descriptors, memory })
    }

    /// The bytes of memory that the snapshot holds: that of its processes, its files, and their saved copies.
    pub(super) fn bytes(&self) -> u64 {
        self.store.held_bytes()
    }

    /// Returns twice, as `fork` does: in a new supervisor whose run is as it was frozen, and here when that has ended.
    pub(super) fn branch(&mut self) -> io::Result<Side> {
        self.store.roll_back_unnamed()?;
        self.tree.roll_back(&self.store)?;
        let Some(branch) = keeper::fork()? else {
            if let Err(error) = self.thaw() {
                keeper::fail_branch(&error);
            }
            self.processes.clear();
            return Ok(Side::Branch);
        };
        branch.serve()?;
        for life in &self.incarnations {
            life.kill();
            drop(life.notices());
            ensure(!life.page.life().has_seen_rebuilder(), "a program asks who is at the other end of a Unix socket")?;
        }
        Ok(Side::Keeper)
    }

    /// Plants a bug for tests: files keep what a branch has written to them.
    #[cfg(test)]
    pub(super) fn forget_contents(&mut self) {
        self.tree.forget_contents();
    }

    fn thaw(&self) -> io::Result<()> {
        for process in &self.processes {
            process.order(Order::Fork)?;
        }
        // Memory comes first. Mapping a file closes a descriptor of it, which would release the locks on it.
        self.memory.restore(&self.processes)?;
        self.descriptors.restore(&self.processes, &self.tree)?;
        for life in &self.incarnations {
            life.page.life().is_rebuilt_by(std::process::id());
        }
        self.tree.await_next_tick()
    }
}

impl Drop for Snapshot<'_> {
    fn drop(&mut self) {
        for frozen in &self.processes {
            process::signal(frozen.pid, libc::SIGKILL);
            process::reap(frozen.pid, WaitOptions::empty());
            frozen.incarnation.page.life().is_gone(frozen.pid);
        }
    }
}

/// The error for something that a snapshot cannot capture.
fn unsupported(what: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, what.into())
}

fn ensure(is_supported: bool, otherwise: &str) -> io::Result<()> {
    if is_supported { Ok(()) } else { Err(unsupported(otherwise)) }
}

/// Returns the number that follows a label in a text of `/proc`.
fn number_after(text: &str, label: &str, radix: u32) -> io::Result<u64> {
    let word = text.split_once(label).and_then(|(_, rest)| rest.split_ascii_whitespace().next());
    let number = word.and_then(|word| u64::from_str_radix(word, radix).ok());
    number.ok_or_else(|| unsupported(format!("a kernel without `{label}` in /proc")))
}
