//! Inputs and outputs of the bus.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{
    names::{EventType, InstanceName, Key, Position, ServiceName, Term, TokenName, Version},
    personal::AffectedKeys,
    store::{Commit, Found, LookUp, Page, Read, StoreError, SystemEvent, Taken},
    trace::What,
    why::{LaneFacts, OpenCall, Outlook, ServiceFacts},
    wire::{self, FromBus, Start, ToBus},
};

/// The driver's number for a connection. One bus never sees a number twice. An HTTP request counts as a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ConnId(pub u64);

/// What an administrator, or a page, asks of the bus.
///
/// Later versions may add variants: in a `match`, name those that you handle, and take the rest with `_`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Admin {
    /// All services with their instances.
    Services,
    /// A service's lanes in memory or behind, by key.
    Lanes {
        /// The service.
        service: ServiceName,
        /// Only the parked ones.
        parked: bool,
        /// Only keys after this one.
        after: Option<Key>,
        /// At most this many lanes are returned.
        limit: usize,
    },
    /// What is known of one lane, for [`crate::why::explain`].
    Lane {
        /// The service.
        service: ServiceName,
        /// The lane's key.
        key: Key,
    },
    /// Deliver a parked lane again. Audited.
    Retry {
        /// The service.
        service: ServiceName,
        /// The lane's key.
        key: Key,
    },
    /// Skip a parked lane's first event for ever, and deliver the events behind it. Audited.
    /// A courier's lane need not be parked: its first call is given up.
    Skip {
        /// The service.
        service: ServiceName,
        /// The lane's key.
        key: Key,
    },
    /// Lets a service do without an event for as long as it cannot read it. No lane has to be parked at the event.
    SkipUnreadable {
        /// The service.
        service: ServiceName,
        /// The event's key.
        key: Key,
        /// The event.
        position: Position,
    },
    /// Change the types that a service takes. Audited. Those left out are given up. Its instances must reconnect.
    ChangeTypes {
        /// The service.
        service: ServiceName,
        /// All types that it takes from now on.
        types: Vec<EventType>,
        /// Where the added ones begin.
        start: Start,
    },
    /// Put an event of the bus's own into the log, to record an action outside the state machine.
    Audit(SystemEvent),
    /// A service's types, each with the instances that take it.
    Types {
        /// The service.
        service: ServiceName,
    },
    /// Change single types of a service. Audited. Its instances must reconnect.
    EditTypes {
        /// The service.
        service: ServiceName,
        /// What changes.
        edit: TypesEdit,
    },
    /// What waits for each service, as far as the bus knows it without reading.
    Waiting,
    /// The call that a lane is waiting for, for [`crate::why::explain_call`].
    Call {
        /// The courier.
        service: ServiceName,
        /// The lane's key.
        key: Key,
    },
    /// Like [`Admin::Skip`], but only if this call is the first of its lane. So it can be repeated.
    SkipCall {
        /// The courier.
        service: ServiceName,
        /// The lane's key.
        key: Key,
        /// The call.
        position: Position,
    },
    /// Deliver nothing to a service until it is resumed, also after a restart. Audited.
    Pause {
        /// The service.
        service: ServiceName,
    },
    /// End its pause. Audited.
    Resume {
        /// The service.
        service: ServiceName,
    },
    /// Whether a lane will continue by itself, for [`crate::why::explain_outlook`].
    Outlook {
        /// The service.
        service: ServiceName,
        /// The lane's key.
        key: Key,
    },
    /// Forget persons. Audited.
    #[doc(hidden)]
    Forget {
        /// Who.
        persons: Vec<Key>,
        /// The keys that hold their values, as the store has just reported them.
        affected: Option<AffectedKeys>,
    },
}

/// A change of single types of a service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "an object with add, give_up or from_beginning")]
pub struct TypesEdit {
    /// Taken from now on, also if they were given up.
    pub add: Vec<EventType>,
    /// Not taken any more. No connected instance may take them.
    pub give_up: Vec<EventType>,
    /// All their events in the log are delivered, except those that the service has completed or skipped.
    pub from_beginning: Vec<EventType>,
}

/// The types of a service.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TypesStatus {
    /// The service.
    pub service: ServiceName,
    /// What it takes, sorted.
    pub types: Vec<TypeStatus>,
    /// What it has given up, sorted. An instance that declares one of these is refused.
    pub given_up: Vec<EventType>,
}

/// One type that a service takes.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TypeStatus {
    /// The type.
    pub event_type: EventType,
    /// Its events after this position are delivered.
    pub since: Position,
    /// The connected instances that take it.
    pub instances: Vec<InstanceName>,
    /// Lanes that wait for such an instance.
    pub lanes_waiting: usize,
}

/// The answer to an [`Admin`].
///
/// Later versions may add variants: in a `match`, name those that you handle, and take the rest with `_`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum AdminAnswer {
    /// Of [`Admin::Services`].
    Services(Vec<ServiceStatus>),
    /// Of [`Admin::Lanes`].
    Lanes(Vec<LaneStatus>),
    /// Of [`Admin::Lane`].
    Lane(Box<LaneFacts>),
    /// The change is durable. This is the position of its audit event.
    Done(Position),
    /// The request failed.
    Error(wire::Error),
    /// Of [`Admin::Types`].
    Types(TypesStatus),
    /// Of [`Admin::Waiting`].
    Waiting(Vec<ServiceFacts>),
    /// Of [`Admin::Call`]; none unless the lane is delivered or has paused.
    Call(Option<OpenCall>),
    /// Of [`Admin::Skip`]: the call is given up for good, but its service gets no response.
    SkippedWithoutResponse {
        /// The position of the audit event.
        position: Position,
        /// Why there is no response.
        reason: String,
    },
    /// Of [`Admin::Outlook`].
    Outlook(Outlook),
}

/// A service as the bus sees it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize)]
pub struct ServiceStatus {
    /// Its name.
    pub name: ServiceName,
    /// What it takes.
    pub types: Vec<Taken>,
    /// Everything up to here is done or in a lane behind.
    pub frontier: Position,
    /// The log has been scanned for this service up to here.
    pub loaded: Position,
    /// Events in memory that are not done.
    pub pending: usize,
    /// Deliveries that are open.
    pub open: usize,
    /// Lanes on the list of lanes behind.
    pub lanes_behind: usize,
    /// Of these, parked.
    pub lanes_parked: usize,
    /// System events that could not be handled and were passed over.
    pub system_events_skipped: u64,
    /// Its instances.
    pub instances: Vec<InstanceStatus>,
}

/// An instance as the bus sees it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize)]
pub struct InstanceStatus {
    /// Its name.
    pub name: InstanceName,
    /// Its incarnation.
    pub incarnation: u64,
    /// False if it has lost its connection and is within its grace period.
    pub connected: bool,
    /// Takes deliveries.
    pub ready: bool,
    /// The number of lanes that it owns.
    pub lanes: usize,
    /// Deliveries that are open.
    pub open: usize,
    /// How many deliveries may be open at once.
    pub credit: u32,
}

/// A lane as the bus sees it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize)]
pub struct LaneStatus {
    /// The service.
    pub service: ServiceName,
    /// The key.
    pub key: Key,
    /// Its owner, if it has one.
    pub owner: Option<InstanceName>,
    /// Counts the changes of the owner.
    pub epoch: u64,
    /// The first version that is not done, if it is known.
    pub next_version: Version,
    /// Failures of that event.
    pub failures: u32,
    /// Disconnects with that event open.
    pub disconnects: u32,
    /// Why it is parked, if it is.
    pub parked: Option<String>,
    /// Events in memory.
    pub pending: usize,
    /// Of these, delivered and open.
    pub open: usize,
    /// Whether more of its events wait in the log.
    pub more_in_log: bool,
    /// One sentence that explains the lane's state.
    pub state: String,
}

/// What happened to the bus.
#[derive(Debug, Clone, PartialEq)]
pub enum Input {
    /// A connection was opened.
    Connected {
        /// Its number.
        conn: ConnId,
    },
    /// A frame came.
    Frame {
        /// On this connection.
        conn: ConnId,
        /// The frame.
        frame: ToBus,
    },
    /// The connection ended, or the driver closed it.
    Disconnected {
        /// Its number.
        conn: ConnId,
    },
    /// An administrator asks. Answered by [`Output::Answer`].
    Admin {
        /// On this connection.
        conn: ConnId,
        /// The request.
        admin: Admin,
        /// The administrator's token, if the bus demands tokens. The audit event names it.
        by: Option<TokenName>,
    },
    /// The commit is durable.
    Committed {
        /// The commit's sequence number.
        sequence: u64,
    },
    /// The commit failed, or its outcome is unknown.
    CommitFailed {
        /// The commit's sequence number.
        sequence: u64,
        /// Why.
        error: StoreError,
    },
    /// A look-up's answer.
    LookedUp {
        /// The look-up's id.
        id: u64,
        /// The answer.
        found: Result<Found, StoreError>,
    },
    /// A read's answer.
    ReadDone {
        /// The read's id.
        id: u64,
        /// The answer.
        page: Result<Page, StoreError>,
    },
    /// The answer to [`Output::CheckTerm`].
    TermIs {
        /// The newest term that the store has handed out.
        term: Result<Term, StoreError>,
    },
    /// The process is shutting down: nothing more is delivered, but all other work continues.
    Drain,
    /// The time of `poll_timeout` has come.
    Timeout,
}

/// What the bus wants done, in this order.
#[derive(Debug, Clone, PartialEq, Hash)]
pub enum Output {
    /// Send a frame. A connection that is gone is ignored.
    Send {
        /// On this connection.
        conn: ConnId,
        /// The frame.
        frame: FromBus,
    },
    /// Answers [`Input::Admin`].
    Answer {
        /// On this connection.
        conn: ConnId,
        /// The answer.
        answer: AdminAnswer,
    },
    /// Close the connection after what was sent on it.
    Close {
        /// Its number.
        conn: ConnId,
    },
    /// Make this durable, then pass [`Input::Committed`]. At most one commit is in flight at a time.
    Commit(Arc<Commit>),
    /// Ask the store, then pass [`Input::LookedUp`].
    LookUp {
        /// Its number.
        id: u64,
        /// What to look up.
        look_up: Arc<LookUp>,
    },
    /// Ask the store, then pass [`Input::ReadDone`].
    Read {
        /// Its number.
        id: u64,
        /// What to read.
        read: Arc<Read>,
    },
    /// Ask the store for the newest term, then pass [`Input::TermIs`].
    CheckTerm,
    /// A record for the trace; only if the configuration asks for them.
    Record(What),
    /// The bus can go no further: drop it, close all connections, recover from the store.
    Stop {
        /// Why.
        reason: String,
    },
}
