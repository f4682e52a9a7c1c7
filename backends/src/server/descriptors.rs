//! Computes how many connections fit into this process's limit of open files.
//!
//! Each connection is an open file, and so is everything that the store opens for a commit, a checkpoint or a backup. A
//! commit that finds no descriptor fails, and with it the bus. So the store's are set aside before any connection gets
//! one: the limit of connections follows from what is left, and a socket that is among the last descriptors is closed
//! at once, whatever else has used them up.

use std::os::fd::{AsRawFd, RawFd};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Set aside for the store, and for what else is opened now and then, such as a certificate that is read again.
const RESERVED: u64 = 64;

/// The assumed number of files open at the start, if the system does not report it: the store's and the runtime's.
const ASSUMED_OPEN: u64 = 48;

/// What fits into the files that this process may have open.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Room {
    /// The limit of open files. `None` means unlimited.
    pub files: Option<u64>,
    /// How many connections fit, of those that were wanted.
    pub connections: usize,
    /// How many may be answered with 503 at once.
    pub(super) refusals: usize,
}

impl Room {
    /// Makes room for `connections`, and for those that are being refused. It raises the soft limit as far as that needs
    /// and the hard limit allows. Systems keep the soft limit low only for programs that cannot deal with more.
    pub fn make(connections: usize) -> Self {
        let open = std::fs::read_dir("/dev/fd").map_or(ASSUMED_OPEN, |open| open.count() as u64);
        let wanted = (connections as u64).saturating_add(super::accept::REFUSALS_MAX as u64 + RESERVED + open);
        let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
        if current.is_some_and(|current| current < wanted) {
            let raised = maximum.map_or(wanted, |maximum| maximum.min(wanted));
            // Some systems allow less than their hard limit says, so the limit is read again below.
            let _ = setrlimit(Resource::Nofile, Rlimit { current: Some(raised), maximum });
        }
        Self::within(getrlimit(Resource::Nofile).current, open, connections)
    }

    fn within(files: Option<u64>, open: u64, connections: usize) -> Self {
        let refusals_max = super::accept::REFUSALS_MAX;
        let Some(limit) = files else { return Self { files, connections, refusals: refusals_max } };
        let left = usize::try_from(limit.saturating_sub(open + RESERVED)).unwrap_or(usize::MAX);
        // Refusals get at most a quarter of what is left.
        let refusals = refusals_max.min(left / 4).max(1);
        // At least two, one to publish and one to handle: a bus with fewer is useless.
        let fitting = left.saturating_sub(refusals).max(2);
        Self { files, connections: connections.min(fitting), refusals }
    }
}

/// Whether a file that was just opened took one of the reserved descriptors. The system assigns the lowest free one.
pub(super) fn is_reserved(file: &impl AsRawFd) -> bool {
    let limit = getrlimit(Resource::Nofile).current;
    limit.is_some_and(|limit| is_within_the_reserve(file.as_raw_fd(), limit))
}

fn is_within_the_reserve(file: RawFd, limit: u64) -> bool {
    // If the limit is very low, the store gets half of it.
    u64::try_from(file).unwrap_or_default() + RESERVED.min(limit / 2) >= limit
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_store_needs_is_set_aside_before_connections_get_any() {
        let fit = |files, connections| {
            let room = Room::within(Some(files), 30, connections);
            (room.connections, room.refusals)
        };
        assert_eq!(fit(20_000, 16_384), (16_384, 64));
        assert_eq!(fit(1_024, 16_384), (866, 64));
        assert_eq!(fit(256, 16_384), (122, 40));
        assert_eq!(fit(256, 8), (8, 40));
        assert_eq!(fit(64, 16_384), (2, 1));
        assert_eq!(Room::within(None, 30, 16_384).connections, 16_384);
        assert_eq!((is_within_the_reserve(191, 256), is_within_the_reserve(192, 256)), (false, true));
    }
}
