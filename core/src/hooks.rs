//! What a driver (the code that connects a state machine to IO) takes from outside: a clock, entropy, and hooks where a
//! simulator can observe and inject faults. So production and the simulator run the same start-up code. Production uses
//! [`NoHooks`].

use std::{net::SocketAddr, sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};

use crate::{
    names::{NodeName, Position},
    time::{Now, Timestamp},
    trace::What,
};

/// Tells the time.
pub trait Clock: Send + Sync + 'static {
    /// Reads the monotonic clock and the wall clock at once.
    fn now(&self) -> Now;
}

/// A source of random numbers, such as for incarnations and jitter.
pub trait Entropy: Send + Sync + 'static {
    /// The next number.
    fn next_u64(&self) -> u64;
}

/// A place that a process reaches, such as "before sending the receipts of request 17".
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Point {
    /// Which place: `commit`, `send receipts`, `send deliver`, `send complete`, `handle`, …
    pub name: &'static str,
    /// What the point is about. Draws and triggers depend on this, and never on a running count.
    pub identity: Identity,
}

/// What a [`Point`] is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Identity {
    /// Nothing in particular.
    None,
    /// A position of the log, with the attempt.
    Delivery(Position, u32),
    /// A commit's sequence, or a look-up's or read's number.
    Sequence(u64),
    /// A request's number, or the hash of a name.
    Request(u64),
}

/// What happens at a [`Point`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// Continue normally.
    Go,
    /// Continue after this time. Everything that follows waits too.
    Delay(Duration),
    /// Skip this one action, without an error.
    Lose,
    /// Do this action twice, as a process that has lost count would. Only an instance that sends supports this.
    Twice,
    /// Fail here with this reason (only where the process could fail by itself, as in a handler).
    Fail(String),
    /// Crash: the driver returns at once, and does nothing further.
    Die,
}

/// The places where a simulator interferes and observes. By default, every method behaves as in production.
pub trait Hooks: Send + Sync + 'static {
    /// Called before each action of a process that affects the outside.
    fn before(&self, point: Point) -> Verdict {
        let _ = point;
        Verdict::Go
    }

    /// While this is in the future the process is stopped (as by SIGSTOP): it takes no input and sees no time-out.
    fn paused_until(&self) -> Option<Timestamp> {
        None
    }

    /// Whether [`record`](Self::record) wants records. If so, machines produce them too.
    fn recording(&self) -> bool {
        false
    }

    /// Takes a record of this node.
    fn record(&self, node: &NodeName, now: Now, what: What) {
        let _ = (node, now, what);
    }

    /// Called with the peer of a connection to a bus, before the connection's first record, if the server knows the peer.
    #[doc(hidden)]
    fn connects(&self, connection: u64, peer: SocketAddr) {
        let _ = (connection, peer);
    }
}

/// The hooks of production, which never interfere.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoHooks;

impl Hooks for NoHooks {}

/// Everything that a driver takes from outside besides its listener and store.
#[derive(Clone)]
pub struct World {
    /// The name of this process in records.
    pub node: NodeName,
    /// Its clock.
    pub clock: Arc<dyn Clock>,
    /// Its entropy.
    pub entropy: Arc<dyn Entropy>,
    /// Its hooks.
    pub hooks: Arc<dyn Hooks>,
}

impl World {
    /// Records `what` for this node, now.
    pub fn record(&self, what: What) {
        if self.hooks.recording() {
            self.hooks.record(&self.node, self.clock.now(), what);
        }
    }
}
