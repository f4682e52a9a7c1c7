//! The records of a run: written by every process, read by properties and by the viewer.
//!
//! A step is a record's number. The fingerprint is a chained hash over the records: two runs are equal exactly if their
//! fingerprints are, and the first record that differs can be found by bisection.

mod cluster;
#[doc(hidden)]
pub mod history;
mod meeting;
mod program;

use std::{hash::Hash, sync::Arc};

use serde::{Deserialize, Serialize};

pub use self::{
    cluster::{InCluster, WriteKind},
    meeting::{Meeting, Overlap},
    program::{Assertion, Evaluation, InProgram},
};
use crate::{
    access::Rights,
    call::Called,
    digest::StableHasher,
    event::Event,
    hashed::Hashed,
    json,
    names::{InstanceName, Key, NodeName, Position, ServiceName, Term, TokenName, Version},
    store::{Commit, Completion, Recovered},
    time::{Timestamp, WallTime},
    wire::{FromBus, ToBus, Token},
};

/// One thing that happened.
#[derive(Debug, Clone, PartialEq, Hash, Serialize, Deserialize)]
pub struct Record {
    /// Its number, from 1.
    pub step: u64,
    /// The run's time, not the node's own clock.
    pub at: Timestamp,
    /// The node that caused it.
    pub node: NodeName,
    /// What happened.
    pub what: What,
}

/// A frame in either direction. The sender records it and passes the same value on, so that the receiver's record
/// shares the frame and does not hash it again.
#[derive(Debug, Clone, PartialEq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Frame {
    /// To the bus.
    ToBus(Hashed<ToBus>),
    /// From the bus.
    FromBus(Hashed<FromBus>),
}

impl From<ToBus> for Frame {
    fn from(frame: ToBus) -> Self {
        Self::ToBus(Hashed::new(frame))
    }
}

impl From<FromBus> for Frame {
    fn from(frame: FromBus) -> Self {
        Self::FromBus(Hashed::new(frame))
    }
}

/// How an event came into a state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum How {
    /// By its delivery.
    Delivered,
    /// By the receipt of its own completion or publish.
    Produced,
    /// By reading the key up to its head.
    Hydrated,
    /// By a rebuild from the beginning.
    Rebuilt,
}

/// A check that the simulator makes of a handler, if its service has opted in.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Check {
    /// Whether the rebuild handler computes the same state from the event.
    RebuildHandler,
    /// Whether the handler gives the same result when it is called again with the same input.
    SecondCall,
    /// Whether the handler finishes without an error of its own.
    Errors,
}

/// What happened. `node` of the [`Record`] says to whom.
///
/// Later versions may add variants: in a `match`, name those that you handle, and take the rest with `_`.
#[derive(Debug, Clone, PartialEq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum What {
    /// A process started. Each start begins a new *incarnation* of it.
    Started {
        /// Which incarnation.
        incarnation: u64,
    },
    /// A process stopped, cleanly or not.
    Stopped {
        /// Why.
        reason: String,
    },
    /// A bus is shutting down: this incarnation delivers nothing more, but continues all other work.
    Draining {},
    /// A starting bus has found its store full. Until there is room, it only throttles publishes and answers queries.
    Full {},
    /// A customer sent a request.
    OperationSent {
        /// The operation's id, which is its idempotency key.
        operation: u64,
        /// From 1.
        attempt: u32,
        /// The service that was asked.
        service: ServiceName,
        /// `GET`, `POST`, …
        method: String,
        /// With its query.
        path: String,
        /// JSON, or empty.
        body: String,
    },
    /// The customer received the response.
    OperationAnswered {
        /// The operation's id.
        operation: u64,
        /// Which attempt.
        attempt: u32,
        /// The HTTP status.
        status: u16,
        /// The body.
        body: String,
    },
    /// The attempt ended without a response, so its outcome is unknown.
    OperationUnknown {
        /// The operation's id.
        operation: u64,
        /// Which attempt.
        attempt: u32,
        /// What was seen instead.
        error: String,
    },
    /// The operation was not tried, because one that it depends on is gone or was refused.
    OperationSkipped {
        /// The operation's id.
        operation: u64,
        /// The operation that it depends on, or the operation itself if it waited for an event that never came.
        because: u64,
    },
    /// A frame was handed to the network.
    FrameSent {
        /// The sender's number of the connection.
        connection: u64,
        /// The frame.
        frame: Frame,
    },
    /// A frame arrived.
    FrameReceived {
        /// The receiver's number of the connection.
        connection: u64,
        /// The frame.
        frame: Frame,
    },
    /// A connection was opened.
    Connected {
        /// The node's number for the connection.
        connection: u64,
    },
    /// The peer of a connection presented this token, or none, to a bus that demands one.
    Showed {
        /// The node's number of the connection.
        connection: u64,
        /// The token's name.
        token: Option<TokenName>,
        /// What it allows.
        rights: Rights,
    },
    /// A connection ended.
    Disconnected {
        /// The node's number for the connection.
        connection: u64,
    },
    /// The bus handed a commit to its store.
    CommitSubmitted {
        /// The commit's sequence number.
        sequence: u64,
        /// How many events it holds.
        events: usize,
        /// How many completions.
        completions: usize,
    },
    /// The store's wrapper saw a commit become durable. This record does not rely on what the bus claims.
    CommitDurable {
        /// Its contents.
        commit: Arc<Commit>,
    },
    /// Data that was in the store when the run began, written by a bus of an older build. Right after
    /// [`LogReplaced`](Self::LogReplaced), it is data that an operator has brought back.
    Found {
        /// All of it, as one commit.
        commit: Arc<Commit>,
    },
    /// The store's wrapper saw a commit fail.
    CommitFailed {
        /// The commit's sequence number.
        sequence: u64,
        /// Why.
        error: String,
    },
    /// A bus recovered its state from the store.
    Recovered {
        /// What it read back.
        recovered: Box<Recovered>,
    },
    /// An acknowledged backup was restored.
    Restored {
        /// What a bus would begin with.
        recovered: Box<Recovered>,
        /// Its log.
        events: Vec<Arc<Event>>,
        /// The completions of those events, by position and service.
        completions: Vec<Completion>,
    },
    /// The store was replaced by a backup. The log and all other stored data are as they were when the backup was taken.
    /// No bus was running meanwhile.
    LogReplaced {
        /// The last step that the backup knows of. What became durable later is gone.
        as_of: u64,
        /// The end of the log.
        position: Position,
    },
    /// A handler began.
    HandlerBegun {
        /// The handler's service.
        service: ServiceName,
        /// The event that it handles.
        position: Position,
        /// The delivery's token.
        token: Token,
    },
    /// A handler ended.
    HandlerEnded {
        /// The handler's service.
        service: ServiceName,
        /// The event that it handled.
        position: Position,
        /// The delivery's token.
        token: Token,
        /// `decided`, `failed: …`, or `waits` for states that it lacks.
        outcome: String,
    },
    /// An event was applied to a key's state.
    Applied {
        /// The service that owns the state.
        service: ServiceName,
        /// The instance that holds the state.
        instance: InstanceName,
        /// The incarnation of that instance.
        incarnation: u64,
        /// The version of the service's code.
        code: u32,
        /// The key.
        key: Key,
        /// The event.
        position: Position,
        /// Its version, which the state now has.
        version: Version,
        /// The version of the previous event that was applied to this state; 0 for a fresh state.
        after: Version,
        /// The state's digest.
        digest: u64,
        /// How the event reached the state.
        how: How,
    },
    /// A state was dropped (evicted, or its store destroyed): it starts afresh.
    Forgotten {
        /// The service that owns the state.
        service: ServiceName,
        /// The instance that holds the state.
        instance: InstanceName,
        /// The incarnation of that instance.
        incarnation: u64,
        /// The key; none for all.
        key: Option<Key>,
    },
    /// An event was applied to a view.
    Viewed {
        /// The service that owns the view.
        service: ServiceName,
        /// The instance that holds the view.
        instance: InstanceName,
        /// The incarnation of that instance.
        incarnation: u64,
        /// The event.
        position: Position,
        /// The digest of the gathered contributions under the key that changed.
        digest: u64,
    },
    /// A rebuild began.
    RebuildBegun {
        /// Which instance.
        instance: InstanceName,
        /// Which stream.
        request: u64,
        /// After which position.
        after: Position,
    },
    /// A rebuild caught up with the log.
    RebuildEnded {
        /// Which instance.
        instance: InstanceName,
        /// Which stream.
        request: u64,
        /// Up to which position.
        position: Position,
    },
    /// The sizes of a state machine's collections, with their limits. It lists those that have doubled since they were
    /// last reported, and all that exceed their limit.
    Sizes {
        /// Name, size, limit.
        sizes: Vec<(String, u64, u64)>,
    },
    /// A planned fault began.
    FaultBegun {
        /// Its id in the plan.
        fault: u32,
    },
    /// A planned fault ended.
    FaultEnded {
        /// Its id in the plan.
        fault: u32,
    },
    /// A planned fault's trigger never came.
    FaultNeverFired {
        /// Its id in the plan.
        fault: u32,
    },
    /// All faults have ended; from here on liveness counts.
    Healed {
        /// Within this time everything must be done.
        bound_us: u64,
    },
    /// A program wrote a line, or logged it.
    Said {
        /// The line.
        text: String,
    },
    /// A program sent a message to another.
    Message {
        /// To which host.
        to: NodeName,
        /// Its first line.
        text: String,
    },
    /// The run reached a named point in the code that a campaign should cover.
    Mark {
        /// Its name.
        name: String,
    },
    /// A handler or route was checked. This is recorded only for services that opt in.
    HandlerChecked {
        /// The event that it handled; 0 for a route.
        position: Position,
        /// Which check was made.
        check: Check,
        /// What is wrong, in a sentence; none if all is well.
        flaw: Option<String>,
    },
    /// A store was read in full when a bus opened it. This is recorded only if its disk may lose data.
    Stored {
        /// The term that it gave the bus.
        term: Term,
        /// The end of its log.
        position: Position,
        /// How many completions it holds.
        completions: u64,
    },
    /// A call has reached another system.
    Called {
        /// The request, and what became of it.
        called: Box<Called>,
    },
    /// Something that only happens to several buses on a replicated database.
    Cluster(InCluster),
    /// Something that only happens to unmodified programs.
    Program(InProgram),
    /// The file of a following backup was restored elsewhere, alone, after a step or a crash of its follower.
    Followed {
        /// The state that the follower reported last.
        state: FollowerState,
        /// What a bus would begin with.
        recovered: Box<Recovered>,
        /// Its log.
        events: Vec<Arc<Event>>,
        /// The completions of those events.
        completions: Vec<Completion>,
    },
    /// A route has responded to a request of which the log has no record. Only runs with rules have this.
    RouteRan {
        /// The request's idempotency key.
        idempotency_key: String,
        /// Such as `/orders/{id}`.
        route: String,
        /// The time that the route's clock showed.
        time: WallTime,
    },
    /// An instance has dropped all that it had folded from the values of forgotten persons.
    ForgettingObeyed {
        /// The service of the instance.
        service: ServiceName,
        /// Which instance.
        instance: InstanceName,
        /// The incarnation of that instance.
        incarnation: u64,
        /// The latest forgetting.
        position: Position,
    },
}

/// What a follower says of its backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum FollowerState {
    /// The backup holds all that the store holds.
    Current,
    /// The follower is catching up, or has crashed.
    Behind,
    /// The follower refuses to follow this store.
    Stopped,
}

/// The chained hash of a run's records.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Fingerprint(pub u64);

impl Fingerprint {
    /// The fingerprint after one more record (or after another run's fingerprint).
    #[must_use]
    pub fn then<T: Hash + ?Sized>(self, next: &T) -> Self {
        Self(StableHasher::digest(self.0, next))
    }
}

impl std::fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl Serialize for Fingerprint {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// A record as one line of a trace file.
pub fn encode(record: &Record) -> String {
    let line = serde_json::to_string(record).unwrap_or_else(|error| panic!("records are plain data: {error}"));
    json::one_line(line)
}

/// Reads one line of a trace file.
pub fn decode(line: &str) -> Result<Record, serde_json::Error> {
    serde_json::from_str(line)
}
