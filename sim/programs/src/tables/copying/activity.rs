//! Which process and thread of a recorded test does what. That tells the databases of its cases apart.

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
    /// It writes the next line of a hook.
    Reports(Actor),
    /// It begins to listen at this port.
    Listens(Actor, u16),
    /// They have used this database since its previous dump. A connection counts for the thread that has opened it.
    Used(DatabaseName, BTreeSet<Actor>),
    /// A request is about to use this database first, so the dump just told has the rows from before that request.
    Opens(DatabaseName),
}
