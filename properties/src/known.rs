//! The facts that follow from the records so far, collected once for all observers.

use std::collections::BTreeSet;

use dacapo_core::{
    NodeName, Position, ServiceName, Timestamp,
    digest::StableHasher,
    trace::{Frame, Record, What},
    wire::{Deliver, FromBus, ToBus},
};

use crate::{
    cluster::Leaders,
    connections::{Connections, Delivery},
    log::Log,
    logs::Logs,
    property::Moment,
    releases::DeclaredTypes,
};

/// The log and the connections, up to and including the record that is being judged.
#[derive(Debug, Clone, Default)]
pub struct Known {
    step: u64,
    pub(crate) logs: Logs,
    connections: Connections,
    pub(crate) declared: DeclaredTypes,
    /// The services of which an instance has asked the bus to retry parked keys.
    pub(crate) retrying_parked: BTreeSet<ServiceName>,
    pub(crate) leaders: Leaders,
}

impl Known {
    /// The log.
    pub fn log(&self) -> &Log {
        &self.logs.present
    }

    /// The log as a node other than a bus knows it. After a backup has replaced the store, that is the previous log, until a
    /// bus has welcomed the node again.
    pub(crate) fn log_of(&self, node: &NodeName) -> &Log {
        self.logs.known_by(node)
    }

    /// How often a backup has replaced the store.
    pub fn replacements(&self) -> usize {
        self.logs.replacements()
    }

    /// If a node still knows a previous log: the position up to which that log equals the present one.
    pub fn shared_with(&self, node: &NodeName) -> Option<Position> {
        self.logs.shared_with(node)
    }

    /// Whether the database of a cluster has lost writes. What services promise is not judged after that.
    pub fn has_lost_writes(&self) -> bool {
        self.leaders.has_lost_writes()
    }

    /// The connections.
    pub(crate) fn connections(&self) -> &Connections {
        &self.connections
    }

    /// Adds to a digest what later verdicts may depend on and the contents of the store do not show. Steps and absolute
    /// times are left out.
    pub fn memory(&self, now: Timestamp, to: &mut StableHasher) {
        self.log().hash_state(to);
        self.connections.hash_state(self.log(), now, to);
    }

    /// Applies a record. Applying it a second time changes nothing, so that observers may share one `Known`.
    pub fn observe(&mut self, record: &Record) {
        if record.step <= self.step {
            return;
        }
        self.step = record.step;
        self.connections.observe(record);
        self.logs.observe(record);
        self.leaders.observe(record);
        if let What::FrameReceived { frame: Frame::ToBus(frame), .. } = &record.what
            && let ToBus::Hello(hello) = &**frame
        {
            self.declared.record_hello(hello);
            self.retrying_parked.extend(hello.capabilities.retry_parked.then(|| hello.service.clone()));
        }
        if let What::FrameSent { connection, frame: Frame::FromBus(frame) } = &record.what
            && let FromBus::Deliver(deliver) = &**frame
            && !self.leaders.is_from_non_leader(record)
        {
            self.record_delivery(record, *connection, deliver);
        }
    }

    fn record_delivery(&mut self, record: &Record, connection: u64, deliver: &Deliver) {
        let Some(owner) = self.connections.introduced(&record.node, connection) else { return };
        let delivery = Delivery {
            token: deliver.token,
            instance: owner.instance.clone(),
            incarnation: owner.incarnation,
            connection,
            sent: Moment::from(record),
        };
        let service = self.logs.present.service_mut(&owner.service);
        if service.done(deliver.event.position).is_none() {
            service.delivered.insert(deliver.event.position, delivery);
        }
    }
}
