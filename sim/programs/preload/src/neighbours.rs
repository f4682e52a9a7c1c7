//! Lets the supervisor detect that hosts of one machine bypass the network, over a Unix socket or a named pipe.

use crate::{
    life::{Life, news},
    threads::mix,
    turn_cell::TurnCell,
};

const SLOTS: usize = 256;

/// What a host has done with Unix sockets and pipes.
#[repr(C)]
pub(crate) struct Neighbours {
    /// Hashes of the socket paths that this host has bound. If one is overwritten, that only causes needless turns.
    bound: [TurnCell<u64>; SLOTS],
    has_contacted: TurnCell<bool>,
    pub(crate) has_named_pipe: TurnCell<bool>,
    /// Something was written, read or closed that another process may wait for.
    pub(crate) has_touched: TurnCell<bool>,
}

impl Neighbours {
    pub(crate) fn record_bind(&self, path: &[u8]) {
        let hash = hash(path);
        self.bound[hash as usize % SLOTS].set(hash);
    }

    pub(crate) fn record_contact(&self, path: &[u8]) {
        let hash = hash(path);
        if self.bound[hash as usize % SLOTS].get() != hash {
            self.has_contacted.set(true);
        }
    }
}

fn hash(path: &[u8]) -> u64 {
    path.iter().fold(1, |hash, byte| mix(hash ^ u64::from(*byte)))
}

impl Life {
    /// Whether the host has connected or sent to a Unix socket that it has not bound.
    pub fn has_called_neighbour(&self) -> bool {
        self.neighbours.has_contacted.get()
    }

    /// Whether the host has opened a named pipe, or waits to.
    pub fn has_named_pipe(&self) -> bool {
        self.neighbours.has_named_pipe.get()
    }

    /// Whether the host has used a pipe or a Unix socket since the last call.
    pub fn take_touch(&self) -> bool {
        self.neighbours.has_touched.replace(false)
    }

    /// Makes the processes that wait for descriptors poll them again in the next turn.
    pub fn poll_again(&self) {
        self.broadcast(news::FILES, None);
    }
}
