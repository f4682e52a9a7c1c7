//! A simulated replicated database, which replaces PostgreSQL and the SQL for it. Leader election is not simulated: the real
//! [`Member`](dacapo_backends::cluster::Member) runs on top. *The row* is the single row that names a log's leader and its end.
//!
//! | module | content |
//! |---|---|
//! | `server` | one server: its writes, and the tables that follow from them |
//! | `primary` | the lock of the row, the wait for the replica, crashes and promotions |
//! | `mistakes` | the planted bugs that are mistakes of SQL |
//! | `client` | the trait [`Database`], as calls that can cross the simulated network |
//!
//! None of it has a clock. The full-stack engine says when a call arrives and when the replica confirms.

pub(crate) mod client;
mod mistakes;
pub(crate) mod primary;
pub(crate) mod server;

use std::{
    future::ready,
    sync::{Arc, Mutex, PoisonError},
};

use dacapo_backends::cluster::{Database, Replication};
use dacapo_core::planted::Planted;
use dacapo_harness::basics::cast;

use self::{
    client::{Answer, Call, Client},
    primary::{Primary, PrimaryEvent},
};

/// An empty database whose calls take no time and whose replica confirms at once: for conformance tests.
pub fn without_faults() -> Arc<dyn Database> {
    let primary = Mutex::new(Primary::new(Planted::NONE));
    Arc::new(Client::new(cast::bus(), move |call| {
        let mut primary = primary.lock().unwrap_or_else(PoisonError::into_inner);
        Box::pin(ready(match call {
            Call::Read(_, question) => question(&mut primary.server),
            Call::Replication => Ok(Box::new(Replication::default()) as Answer),
            Call::Write(write) => {
                // There is only one call at a time, so each has the number 0. The replica confirms all writes.
                primary.write(0, *write);
                primary.confirm(u64::MAX);
                match std::mem::take(&mut primary.events).pop_back() {
                    Some(PrimaryEvent::Answered { written, .. }) => written.map(|written| Box::new(written) as Answer),
                    _ => unreachable!("a write that waits for nothing is answered"),
                }
            }
        }))
    }))
}
