//! The outbound bridge: a service that sends its deliveries to the topic, and completes each when the broker acknowledges it.
//!
//! Keys whose partition has no leader are paused at the bus, or they would use up the credit of all other keys. An instance
//! that may pause gets only one delivery of a key at a time. So the bridge asks for pauses only during such an outage, and
//! reconnects whenever the set of usable partitions changes.
//!
//! | module | what lives there |
//! |---|---|
//! | `lanes` | which event is sent next, and what the bus is told |
//! | `session` | one connection to the bus |
//! | `selection` | which event types and values are sent |
//! | `restore` | versions in the topic that the log has lost |

mod lanes;
mod restore;
mod selection;
mod session;

use std::{convert::Infallible, net::SocketAddr};

use dacapo_core::{Key, ServiceName, Timestamp, WallTime, personal::Book, wire::Hello};
use dacapo_service::{
    driver::{BusConnect, link::Link},
    runner::names::Claimed,
};

pub use self::selection::Selection;
use self::{lanes::Lanes, restore::RestoreCheck};
use crate::{
    Bridge, Error,
    kafka::{Partitions, Producer},
    status::{Direction, Part},
};

/// The state that outlasts a connection to the bus.
struct Outbound<'a> {
    bridge: &'a Bridge,
    selection: Selection,
    /// The declarations of personal fields.
    privacy: Book,
    /// The time of the log's first event. Only a copy needs it.
    log_start: WallTime,
    lanes: Lanes,
    producer: Producer<Key>,
    /// Why the producer has failed since its last acknowledgement.
    failure: Option<String>,
    restore: RestoreCheck,
    /// The partitions as they were when this connection began.
    partitions: Partitions,
    /// When this connection began.
    connected_at: Timestamp,
}

/// Runs until it is interrupted, or the bus refuses it. `http` is for health and metrics.
pub fn send_out(
    bridge: &Bridge,
    selection: Selection,
    service: Option<ServiceName>,
    http: Option<SocketAddr>,
) -> Result<Infallible, Error> {
    if selection.is_copy() {
        bridge.check_release()?;
    }
    let service = service.unwrap_or_else(|| bridge.service());
    let instance = Claimed::of(&service);
    let producer = Producer::new(&bridge.settings, &bridge.topic.name)?;
    bridge.monitor(if selection.is_copy() { Direction::Copy } else { Direction::Out }, http)?;
    tracing::info!("sending to the topic {} as the service {service}", bridge.topic.name);

    let mut hello = bridge.bus.hello(service, instance.name.clone(), selection.types());
    hello.capabilities.early = true;
    hello.capabilities.requests = selection.has_personal_values;
    let mut link = Link::new(bridge.bus.connectors.clone());
    let (privacy, log_start, lanes, restore, partitions) = Default::default();
    let mut outbound = Outbound {
        bridge,
        selection,
        privacy,
        log_start,
        lanes,
        producer,
        failure: None,
        restore,
        partitions,
        connected_at: bridge.now(),
    };
    loop {
        match outbound.run_connection(&mut link, &hello) {
            Ok(()) => {}
            Err(Error::Unavailable(reason)) => bridge.status.fail(Part::Bus, &reason),
            Err(error) => return Err(error),
        }
        bridge.pause()?;
    }
}

impl Outbound<'_> {
    /// Serves one connection, until the usable partitions change.
    fn run_connection(&mut self, link: &mut Link<BusConnect>, hello: &Hello) -> Result<(), Error> {
        let bridge = self.bridge;
        let partitions = bridge.topic.known_partitions();
        if !partitions.leaderless.is_subset(&self.partitions.leaderless) {
            // The records that wait in the producer for a leader would leave no room for others.
            self.producer = Producer::new(&bridge.settings, &bridge.topic.name)?;
            self.lanes.requeue_in_flight(bridge.now());
        }
        self.partitions = partitions;
        self.restore.run(bridge, &self.partitions, self.selection.is_copy())?;
        let mut hello = hello.clone();
        hello.capabilities.pauses = !self.partitions.leaderless.is_empty();
        let joined = bridge.wait_for(link.join(hello, bridge.now()))?;
        let (session, welcome) = joined.map_err(|failure| match failure.refusal {
            Some(refusal) => Error::Refused(refusal.to_string()),
            None => Error::Unavailable(format!("cannot connect to the bus: {}", failure.why)),
        })?;
        if self.selection.is_copy() {
            self.log_start = bridge.log_start()?.unwrap_or_default();
        }
        bridge.status.recover(Part::Bus);
        self.connected_at = bridge.now();
        self.lanes.begin_session();
        bridge.runtime.block_on(self.serve(session, &welcome))
    }
}
