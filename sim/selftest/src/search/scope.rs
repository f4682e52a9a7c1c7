//! The bounds of a search.

use std::time::Duration;

use dacapo_core::{Limits, planted::Planted};

/// The bounds of a search. They limit how often each thing may happen. Within them, all orders are tried.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scope {
    /// Events that a publisher sends, one after the other, without waiting for receipts.
    pub events: usize,
    /// Requests to a real service, which counts them. Its instances are then the real state machines, and their frames may be
    /// delayed. With 0, the instances are scripted, and try everything that an instance might do.
    pub requests: usize,
    /// Keys that events and requests are about, in turn.
    pub keys: usize,
    /// Instances of the one service that handles them.
    pub instances: usize,
    /// Deliveries that may be open at each instance.
    pub credit: u32,
    /// What may go wrong, and how often.
    pub budget: Budget,
    /// States after which the search gives up.
    pub states_max: u64,
    /// A planted bug of the bus, to test the search itself.
    pub planted: Planted,
}

/// How often each thing may still happen.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Budget {
    /// The bus crashes, between any two of its outputs.
    pub crashes: u8,
    /// A handler fails.
    pub nacks: u8,
    /// Time passes until the next time-out.
    pub timeouts: u8,
    /// A connection breaks, or its instance dies and comes back as another incarnation.
    pub drops: u8,
    /// A publish is sent again.
    pub repeats: u8,
    /// A delivery is answered that was answered before, or taken back.
    pub late: u8,
    /// The store fails a commit, which may have happened nevertheless.
    pub failed_commits: u8,
    /// An administrator retries or skips a parked lane.
    pub retries: u8,
    /// A client rebuilds from the log, and then follows it.
    pub rebuilds: u8,
}

impl Default for Scope {
    fn default() -> Self {
        let budget = Budget { crashes: 1, nacks: 1, timeouts: 1, ..Budget::default() };
        Self {
            events: 3,
            requests: 0,
            keys: 2,
            instances: 2,
            credit: 1,
            budget,
            states_max: 50_000_000,
            planted: Planted::NONE,
        }
    }
}

/// Later than every timeout that a search lets pass. The heartbeats of connections and the check of the term come after it,
/// so that a search explores lanes and not pings.
pub(super) const HORIZON: Duration = Duration::from_mins(15);

/// The limits of the bus. Those that a search should reach are small.
pub(super) fn limits() -> Limits {
    Limits {
        heartbeat_deadline: HORIZON * 4,
        grace: Duration::from_secs(20),
        delivery_deadline: Duration::from_secs(30),
        backoff_first: Duration::from_secs(10),
        backoff_max: Duration::from_secs(10),
        failures_max: 2,
        disconnects_max: 3,
        ..Limits::default()
    }
}
