//! Real instances of a service, connected to the bus, with the frames in transit in both directions.
//!
//! The digest of an instance is the digest of all its inputs and their times, since its state follows from those. So two
//! branches are equal only if the instance got the same inputs.

use std::{
    collections::VecDeque,
    hash::{Hash as _, Hasher as _},
};

use dacapo_core::{
    NodeName, Now, Timestamp,
    bus::ConnId,
    digest::{StableHasher, digest_of},
    trace::What,
    wire::{FromBus, ToBus},
};
use dacapo_service::{Input, Instance, InstanceConfig, Machine, Output, Response};

use super::{
    counter::Counter,
    peers,
    scope::{Scope, limits},
};

/// A real instance, with its connection to the bus.
pub(super) struct Node {
    index: usize,
    machine: Box<dyn Machine>,
    /// The digest of all its inputs in this incarnation.
    history: u64,
    pub(super) conn: Option<ConnId>,
    pub(super) connections: u64,
    incarnation: u64,
    /// Whether it has asked for a connection.
    pub(super) wants: bool,
    /// Whether it has closed its end. The bus learns that after it has received the remaining frames.
    pub(super) closing: bool,
    pub(super) to_bus: VecDeque<ToBus>,
    pub(super) from_bus: VecDeque<FromBus>,
}

/// The outputs of an instance, apart from frames.
#[derive(Default)]
pub(super) struct NodeOutputs {
    pub(super) records: Vec<What>,
    /// The responses, each with the number of its request.
    pub(super) answers: Vec<(u64, Response)>,
}

impl Clone for Node {
    fn clone(&self) -> Self {
        let Self {
            index,
            machine,
            history,
            conn,
            connections,
            incarnation,
            wants: wants_to_connect,
            closing,
            to_bus,
            from_bus,
        } = self;
        Self {
            index: *index,
            machine: machine.boxed_clone(),
            history: *history,
            conn: *conn,
            connections: *connections,
            incarnation: *incarnation,
            wants: *wants_to_connect,
            closing: *closing,
            to_bus: to_bus.clone(),
            from_bus: from_bus.clone(),
        }
    }
}

impl Node {
    /// An instance that has started, in its n-th incarnation.
    pub(super) fn start(scope: &Scope, index: usize, incarnation: u64, now: Now) -> (Self, NodeOutputs) {
        let config = InstanceConfig {
            credit: scope.credit,
            request_deadline: limits().delivery_deadline * 2,
            reconnect_first: std::time::Duration::from_secs(1),
            reconnect_max: std::time::Duration::from_secs(1),
            reconcile_every: None,
            record: true,
            planted: scope.planted,
            ..InstanceConfig::new(peers::instance_name(index), incarnation)
        };
        let mut node = Self {
            index,
            machine: Box::new(Instance::new(Counter, config)),
            history: 0,
            conn: None,
            connections: 0,
            incarnation,
            wants: false,
            closing: false,
            to_bus: VecDeque::new(),
            from_bus: VecDeque::new(),
        };
        let outputs = node.feed(now, Input::Started);
        (node, outputs)
    }

    /// The node name in its records.
    pub(super) fn name(&self) -> NodeName {
        NodeName::of(peers::instance_name(self.index).as_str().to_owned())
    }

    /// Which incarnation this is.
    pub(super) fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// Gives the instance an input, and collects its outputs.
    pub(super) fn feed(&mut self, now: Now, input: Input) -> NodeOutputs {
        let mut hasher = StableHasher::new(self.history);
        now.monotonic.hash(&mut hasher);
        match &input {
            Input::Frame(frame) => frame.hash(&mut hasher),
            Input::Request { id, request } => (id, request).hash(&mut hasher),
            other => digest_of(0, &format!("{other:?}")).hash(&mut hasher),
        }
        self.history = hasher.finish();
        self.machine.handle_input(now, input);
        let mut outputs = NodeOutputs::default();
        while let Some(output) = self.machine.poll_output() {
            match output {
                Output::Connect => self.wants = true,
                Output::Send(frame) => self.to_bus.push_back(frame),
                Output::Close => {
                    self.closing = self.conn.is_some();
                    self.from_bus.clear();
                }
                Output::Respond { id, response, .. } => outputs.answers.push((id, response)),
                Output::Record(what) => outputs.records.push(what),
                Output::Exit => {}
            }
        }
        outputs
    }

    /// Opens a connection. Its id depends only on this instance, so it does not reveal the order in which others connected.
    pub(super) fn connect(&mut self) -> ConnId {
        self.connections += 1;
        // Each instance has its own hundred of ids.
        let conn = ConnId((self.index as u64 + 1) * 100 + self.connections);
        self.conn = Some(conn);
        self.wants = false;
        conn
    }

    /// Drops the connection, with all frames in flight.
    pub(super) fn cut(&mut self) {
        self.conn = None;
        self.closing = false;
        self.to_bus.clear();
        self.from_bus.clear();
    }

    /// Drops the connection, and restarts the count of connections for the new bus.
    pub(super) fn bus_restarted(&mut self) {
        self.cut();
        self.connections = 0;
    }

    /// When it wants to be woken.
    pub(super) fn due(&self) -> Option<Timestamp> {
        self.machine.poll_timeout()
    }

    /// Adds it to a digest.
    pub(super) fn digest(&self, to: &mut StableHasher) {
        let Self {
            index,
            machine: _,
            history,
            conn,
            connections,
            incarnation,
            wants: wants_to_connect,
            closing,
            to_bus,
            from_bus,
        } = self;
        (index, history, conn, connections, incarnation, wants_to_connect, closing, to_bus, from_bus).hash(to);
    }
}
