//! The instances of each service, from the bus's records: which are connected, ready, and with how much credit.
//!
//! A service is *settled* when every instance that could own a lane of it is connected, ready, and not about to be
//! replaced. Anything uncertain counts as unsettled: an instance that disconnected may still own lanes until the log
//! says that it left.

use std::{collections::BTreeMap, hash::Hash as _};

use dacapo_core::{
    Event, InstanceName, NodeName, ServiceName,
    digest::StableHasher,
    store::service_key,
    trace::{Frame, Record, What},
    wire::{FromBus, ToBus},
};

/// One instance.
#[derive(Debug, Clone, Default, Hash)]
struct Member {
    connection: Option<u64>,
    ready: bool,
    credit: u32,
    /// It may own lanes, also after it has given up its credit.
    is_welcomed: bool,
    /// A newer connection whose `hello` names this instance, and which the bus has not answered yet.
    pending_hello: Option<u64>,
}

impl Member {
    fn is_settled(&self) -> bool {
        self.connection.is_some() && self.ready && self.pending_hello.is_none()
    }
}

/// All instances that one incarnation of the bus knows.
#[derive(Debug, Clone, Default)]
pub(crate) struct Members {
    /// The bus's node. It tells the bus's connection numbers apart from those of instances.
    bus: Option<NodeName>,
    connections: BTreeMap<u64, (ServiceName, InstanceName)>,
    services: BTreeMap<ServiceName, BTreeMap<InstanceName, Member>>,
}

impl Members {
    /// The state for a bus that has just started, and knows no instance.
    pub(crate) fn new(bus: &NodeName) -> Self {
        Self { bus: Some(bus.clone()), ..Self::default() }
    }

    /// Whether this node is the running bus.
    pub(crate) fn is_bus(&self, node: &NodeName) -> bool {
        self.bus.as_ref() == Some(node)
    }

    /// The service that the instance at the other end belongs to.
    pub(crate) fn service_of(&self, connection: u64) -> Option<&ServiceName> {
        self.connections.get(&connection).map(|(service, _)| service)
    }

    /// The least credit of all instances, if the service is settled.
    pub(crate) fn settled_credit(&self, service: &ServiceName) -> Option<u32> {
        let members = self.services.get(service)?;
        if members.values().all(Member::is_settled) { members.values().map(|member| member.credit).min() } else { None }
    }

    /// Whether an instance of the service is connected.
    pub(crate) fn has_connected(&self, service: &ServiceName) -> bool {
        self.services.get(service).is_some_and(|members| members.values().any(|member| member.connection.is_some()))
    }

    /// The names of a service's instances.
    pub(crate) fn names(&self, service: &ServiceName) -> impl Iterator<Item = &InstanceName> {
        self.services.get(service).into_iter().flat_map(BTreeMap::keys)
    }

    /// Adds all of its state to a digest.
    pub(crate) fn hash_state(&self, to: &mut StableHasher) {
        (&self.connections, &self.services).hash(to);
    }

    /// Applies a record. Returns the service whose instances it changed, if any.
    pub(crate) fn observe(&mut self, record: &Record) -> Option<ServiceName> {
        if !self.is_bus(&record.node) {
            return None;
        }
        match &record.what {
            What::FrameReceived { connection, frame: Frame::ToBus(frame) } => self.on_received(*connection, frame),
            What::FrameSent { connection, frame: Frame::FromBus(frame) } => {
                let FromBus::Welcome(welcome) = &**frame else { return None };
                let credit = welcome.credit;
                self.change(*connection, |member| {
                    *member = Member {
                        connection: Some(*connection),
                        ready: false,
                        credit,
                        is_welcomed: true,
                        pending_hello: None,
                    };
                })
            }
            What::Disconnected { connection } => self.on_disconnected(*connection),
            _ => None,
        }
    }

    /// Removes an instance if the event is its `$OwnerLeft`. Returns whether one was removed.
    pub(crate) fn remove_if_left(&mut self, service: &ServiceName, event: &Event) -> bool {
        if event.event_type.as_str() != "$OwnerLeft" || event.key != service_key(service) {
            return false;
        }
        let Ok(data) = event.data.to::<serde_json::Value>() else { return false };
        let Some(name) = data["instance"].as_str() else { return false };
        self.services.get_mut(service).is_some_and(|members| members.remove(&InstanceName::of(name)).is_some())
    }

    fn on_received(&mut self, connection: u64, frame: &ToBus) -> Option<ServiceName> {
        match frame {
            ToBus::Hello(hello) => {
                // A second hello on one connection is out of turn and changes nothing.
                if self.connections.contains_key(&connection) {
                    return None;
                }
                let who = (hello.service.clone(), hello.instance.clone());
                self.connections.insert(connection, who.clone());
                let member = self.services.entry(who.0.clone()).or_default().entry(who.1).or_default();
                member.pending_hello = Some(connection);
                Some(who.0)
            }
            ToBus::Ready(_) => self.change_if_current(connection, |member| member.ready = true),
            ToBus::Credit(credit) if credit.request.is_none() => {
                self.change_if_current(connection, |member| member.credit = credit.credit)
            }
            ToBus::Bye(_) => self.change_if_current(connection, |member| member.ready = false),
            _ => None,
        }
    }

    fn on_disconnected(&mut self, connection: u64) -> Option<ServiceName> {
        let (service, name) = self.connections.remove(&connection)?;
        let members = self.services.get_mut(&service)?;
        if let Some(member) = members.get_mut(&name) {
            if member.pending_hello == Some(connection) {
                member.pending_hello = None;
            }
            if member.connection == Some(connection) {
                member.connection = None;
                member.ready = false;
            }
        }
        // A `hello` that was never welcomed leaves no member behind.
        members.retain(|_, member| member.is_welcomed || member.pending_hello.is_some());
        Some(service)
    }

    fn change(&mut self, connection: u64, change: impl FnOnce(&mut Member)) -> Option<ServiceName> {
        let (service, name) = self.connections.get(&connection)?.clone();
        change(self.services.entry(service.clone()).or_default().entry(name).or_default());
        Some(service)
    }

    /// Changes the member on this connection, unless a newer connection has taken over.
    fn change_if_current(&mut self, connection: u64, change: impl FnOnce(&mut Member)) -> Option<ServiceName> {
        let (service, name) = self.connections.get(&connection)?.clone();
        let member = self.services.get_mut(&service)?.get_mut(&name)?;
        if member.connection == Some(connection) {
            change(member);
        }
        Some(service)
    }
}
