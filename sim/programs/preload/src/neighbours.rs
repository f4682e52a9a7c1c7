//! What tells the supervisor that hosts of one machine talk past the network: over a Unix socket or a named pipe.

use crate::{
    life::{Life, news},
    threads::mix,
    turn_cell::TurnCell,
};

const SLOTS: usize = 256;

/// See the module.
#[repr(C)]
pub(crate) struct Neighbours {
    /// Hashes of the paths that this life has bound. One that is overwritten only causes needless turns.
    bound: [TurnCell<u64>; SLOTS],
    has_called: TurnCell<bool>,
    pub(crate) has_named_pipe: TurnCell<bool>,
    /// Something was written, read or closed that another process may wait for.
    pub(crate) has_touched: TurnCell<bool>,
}

impl Neighbours {
    pub(crate) fn binds(&self, path: &[u8]) {
        let hash = hash(path);
        self.bound[hash as usize % SLOTS].set(hash);
    }

    pub(crate) fn reaches(&self, path: &[u8]) {
        let hash = hash(path);
        if self.bound[hash as usize % SLOTS].get() != hash {
            self.has_called.set(true);
        }
    }
}

fn hash(path: &[u8]) -> u64 {
    path.iter().fold(1, |hash, byte| mix(hash ^ u64::from(*byte)))
}

#[doc(hidden)]
impl Life {
    /// Whether it has reached a Unix socket that it has not bound.
    pub fn has_called_neighbour(&self) -> bool {
        self.neighbours.has_called.get()
    }

    /// Whether it has opened a named pipe, or waits to.
    pub fn has_named_pipe(&self) -> bool {
        self.neighbours.has_named_pipe.get()
    }

    /// Whether it has used a pipe or a Unix socket since this was last asked.
    pub fn take_touch(&self) -> bool {
        self.neighbours.has_touched.replace(false)
    }

    /// Its processes that wait for descriptors look at them again in the next turn.
    pub fn poll_again(&self) {
        self.spread(news::FILES, None);
    }
}
