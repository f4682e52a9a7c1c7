//! What a container runtime gives to a host that runs an image: limits, a gateway, and the settings of its first process.
//! Hosts that run installed programs have none of this.
//!
//! As in Linux, process 1 gets only the signals that it handles or blocks. There are two exceptions:
//!
//! * A crash signal ends it. Otherwise the C library would go on to cause a fault, which hides that it was an `abort`.
//! * The supervisor's request to stop ends it. Docker would kill it ten seconds later, with as little warning. Most runs are
//!   over by then, and would have tried no restart.

use crate::{
    attended,
    descriptors::kind::terminal::Terminal,
    life::{self, Life, life, own},
    turn_cell::TurnCell,
};

/// The settings that a container's processes can read. A limit of 0 means unlimited. No limit is enforced.
#[derive(Debug, Clone, Copy, Default)]
#[non_exhaustive]
pub struct Container {
    /// Where its default route leads; 0 if it has no network.
    pub gateway: u32,
    /// The limit of its memory.
    pub memory_bytes: u64,
    /// Its share of the processors, in thousandths of one.
    pub millicpus: u64,
    /// The limit of its processes.
    pub pids: u64,
}

/// How a container's own command is started. Preparation steps and a user's commands have the default.
#[derive(Debug, Clone, Copy, Default)]
#[non_exhaustive]
pub struct FirstProcess {
    /// The process is process 1, with no init before it, so signals have no default action.
    pub is_init: bool,
    /// Its input and its output are a terminal.
    pub has_terminal: bool,
    /// Its input never ends.
    pub has_open_input: bool,
}

/// This module's part of the state that a host's processes share.
#[repr(C)]
pub(crate) struct Runtime {
    is_on: TurnCell<bool>,
    container: TurnCell<Container>,
    pub(crate) first: TurnCell<FirstProcess>,
    /// The signal with which the supervisor has asked the host to stop.
    pub(crate) stop_signal: TurnCell<i32>,
    /// The number of `/etc/hosts`; 0 if the user has mounted that file.
    pub(crate) hosts_file: TurnCell<u32>,
    pub(crate) terminal: Terminal,
}

impl Life {
    /// Makes the host a container, before its first turn.
    pub fn set_container(&self, container: Container) {
        self.runtime.is_on.set(true);
        self.runtime.container.set(container);
    }

    /// Sets how the host's first process is started, before its first turn.
    pub fn set_first_process(&self, first: FirstProcess) {
        self.runtime.first.set(first);
    }
}

pub(crate) fn is_on() -> bool {
    life::current().is_some_and(|life| life.runtime.is_on.get())
}

pub(crate) fn container() -> Container {
    life().runtime.container.get()
}

/// Returns whether this process is spared the default action of a signal.
pub(crate) fn is_immune_to(signal: i32) -> bool {
    let runtime = &life().runtime;
    let is_init = own().number.get() == 1 && runtime.first.get().is_init;
    is_init && !attended::is_crash(signal) && signal != runtime.stop_signal.get()
}
