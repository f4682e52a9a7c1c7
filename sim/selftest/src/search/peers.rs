//! Small scripted peers of the bus: a publisher that does not wait for receipts, and instances that answer deliveries
//! in any order, late, twice or never.
//!
//! Frames arrive at once. This loses no case: an answer may come at any later time, and a delivery that is never
//! answered is the same as one that never arrived.

use dacapo_core::{
    EventId, EventType, Expectation, InstanceName, Key, NewEvent, Position, ServiceName, Source, Version,
    bus::ConnId,
    wire::{Complete, FromBus, Hello, Nack, Token},
};

use super::scope::Scope;

/// The publisher's connection.
pub(super) const PUBLISHER: ConnId = ConnId(1);
/// The connection of the client that rebuilds from the log.
pub(super) const READER: ConnId = ConnId(2);

/// The one service.
pub(super) fn service_name() -> ServiceName {
    ServiceName::of("readers")
}

/// The name of the n-th instance, from 0.
pub(super) fn instance_name(index: usize) -> InstanceName {
    InstanceName::of(format!("reader-{}", index + 1))
}

/// The key of the n-th event, from 0.
pub(super) fn key(scope: &Scope, index: usize) -> Key {
    Key::of(format!("k{}", index % scope.keys.max(1) + 1))
}

/// The n-th event of the publisher. The first of a key expects any version, and each later one that of its predecessor.
pub(super) fn event(scope: &Scope, index: usize) -> NewEvent {
    let before = index / scope.keys.max(1);
    NewEvent::new(EventId::of(format!("e{}", index + 1)), EventType::of("Noted"), key(scope, index), &index)
        .with_expectation(if before == 0 { Expectation::Any } else { Expectation::Version(Version(before as u64)) })
        .with_source(Source::of("publisher"))
}

/// A delivery that an instance knows of.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct HeldDelivery {
    pub(super) position: Position,
    pub(super) key: Key,
    pub(super) version: Version,
    pub(super) token: Token,
    /// Whether it was answered or taken back, so that an answer to it would be late.
    pub(super) stale: bool,
}

impl HeldDelivery {
    /// The completion. It produces one event, to which no service subscribes.
    pub(super) fn complete(&self) -> Complete {
        let event = NewEvent::new(
            EventId::of(format!("of-{}", self.position)),
            EventType::of("Read"),
            Key::of(format!("read-{}", self.key)),
            &self.position,
        );
        Complete::new(self.position, self.token, vec![event])
    }

    pub(super) fn nack(&self) -> Nack {
        Nack::new(self.position, self.token, "it does not work")
    }
}

/// A scripted instance.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Peer {
    index: usize,
    pub(super) conn: Option<ConnId>,
    /// The number of connections that it has had to this bus.
    connections: u64,
    incarnation: u64,
    pub(super) welcomed: bool,
    pub(super) ready: bool,
    pub(super) held: Vec<HeldDelivery>,
}

impl Peer {
    pub(super) fn new(index: usize) -> Self {
        Self { index, conn: None, connections: 0, incarnation: 1, welcomed: false, ready: false, held: Vec::new() }
    }

    /// Opens a connection. Its id depends only on this instance, so it does not reveal the order in which others connected.
    pub(super) fn connect(&mut self) -> ConnId {
        self.connections += 1;
        // Each instance has its own hundred of ids.
        let conn = ConnId((self.index as u64 + 1) * 100 + self.connections);
        self.conn = Some(conn);
        conn
    }

    pub(super) fn hello(&self, scope: &Scope) -> Hello {
        Hello::new(
            service_name(),
            instance_name(self.index),
            self.incarnation,
            vec![EventType::of("Noted")],
            scope.credit,
        )
    }

    /// Handles the end of the connection. Its deliveries become stale, although it may still answer them.
    pub(super) fn disconnected(&mut self) {
        self.conn = None;
        self.welcomed = false;
        self.ready = false;
        self.held.iter_mut().for_each(|held| held.stale = true);
    }

    /// Restarts it as a new incarnation, without its deliveries.
    pub(super) fn die(&mut self) {
        self.disconnected();
        self.incarnation += 1;
        self.held.clear();
    }

    /// Drops the connection, and restarts the count of connections for the new bus.
    pub(super) fn bus_restarted(&mut self) {
        self.disconnected();
        self.connections = 0;
    }

    /// Handles a frame of the bus.
    pub(super) fn receive(&mut self, frame: &FromBus) {
        match frame {
            FromBus::Welcome(_) => self.welcomed = true,
            FromBus::Deliver(deliver) => {
                let event = &deliver.event;
                self.held.iter_mut().filter(|held| held.position == event.position).for_each(|held| held.stale = true);
                self.held.push(HeldDelivery {
                    position: event.position,
                    key: event.key.clone(),
                    version: event.version,
                    token: deliver.token,
                    stale: false,
                });
            }
            FromBus::Fenced(fenced) => self.set_stale(fenced.position, fenced.token, true),
            // After a conflict or a rejection, the delivery is still open, and may be answered again.
            FromBus::Conflict(conflict) => self.set_stale(conflict.position, conflict.token, false),
            FromBus::Rejected(rejected) => self.set_stale(rejected.position, rejected.token, false),
            _ => {}
        }
    }

    pub(super) fn set_stale(&mut self, position: Position, token: Token, stale: bool) {
        let same = |held: &&mut HeldDelivery| held.position == position && held.token == token;
        self.held.iter_mut().filter(same).for_each(|held| held.stale = stale);
    }

    /// Forgets what it may not answer any more.
    pub(super) fn forget_stale(&mut self) {
        self.held.retain(|held| !held.stale);
    }
}
