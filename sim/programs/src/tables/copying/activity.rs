//! Which process and thread of a recorded test does what. This shows which database belongs to which test case.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::DatabaseName;

/// A thread on the test's host.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Actor {
    pub(crate) process: u32,
    pub(crate) thread: u32,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Activity {
    /// The services are ready at this time of the wall clocks, in microseconds since 1970. The recording's times count from there.
    Begins(u64),
    /// This thread writes the next line of a hook.
    Reports(Actor),
    /// This thread begins to listen on this port.
    Listens(Actor, u16),
    /// These threads have used this database since its previous dump. A connection counts for the thread that has opened it.
    Used(DatabaseName, BTreeSet<Actor>),
    /// A request is about to use this database for the first time, so the dump just reported has the rows from before it.
    Opens(DatabaseName),
}
