//! Handles the bus when it runs among the programs: its records become records of the run.
//!
//! Programs do not record frames. So a frame that the bus receives is recorded as sent by its peer at that moment, and a frame
//! that the bus sends is recorded as received when the network has delivered its bytes.

mod administrator;
mod deadlines;
mod lockstep;

use std::{
    cell::OnceCell,
    collections::{BTreeMap, BTreeSet, VecDeque},
    io,
    net::SocketAddr,
    sync::Arc,
};

use dacapo_core::{
    Position, ServiceName, Timestamp,
    trace::{self, Frame, Record, What},
    wire::ToBus,
};
use dacapo_harness::runs::engine::waiting_timers::WaitingTimers;
use dacapo_preload::output::ASSERTIONS;
use dacapo_properties::{Known, of_programs::oldest_work};

pub(super) use self::administrator::Pausing;
use self::lockstep::Lockstep;
use super::{Run, US_NS, host, read_models::ReadModels};
use crate::{
    host_message::OfBus,
    program::ProgramSpec,
    run_request::{Ending, RunRequest},
    system::{BUG_VARIABLE, BUS_ADDRESS, DOUBT_VARIABLE, PROBED_VARIABLE, update_probed},
};

/// Once the faults are over, an event must be handled within this time, which is three delivery deadlines.
const HANDLED_WITHIN_US: u64 = 90_000_000;

/// Timers for keys are stopped once services have been busy this long. One delivery's deadline or a call's pause is shorter.
const TIMERS_STOP_AFTER_US: u64 = 45_000_000;

/// The variable that tells programs where to report their folds.
const FOLDS: (&str, &str) = ("DACAPO_FOLDS", ASSERTIONS);
/// The variable that tells programs where to report what their handlers do.
const STEPS: (&str, &str) = ("DACAPO_STEPS", ASSERTIONS);

/// What is known of the bus.
#[derive(Debug, Default)]
pub(super) struct Bus {
    /// The index of its host.
    pub(super) host: usize,
    /// The last commit, until it is known whether it is durable. If the bus dies meanwhile, its next incarnation checks that.
    pub(super) doubtful: Option<Record>,
    /// The peers, by the numbers that the bus has given to their connections.
    peers: BTreeMap<u64, Peer>,
    pub(super) known: Known,
    /// Since when the oldest work in that log waits. Finding it scans the log, so it is kept until the next commit.
    oldest_work: OnceCell<Option<Timestamp>>,
    pub(super) timers: WaitingTimers,
    /// The caches of states that programs have reported, each with its host.
    pub(super) caches: BTreeSet<(usize, u64)>,
    pub(super) read_models: ReadModels,
    /// The services whose latest `hello` asks the bus to retry parked keys.
    probed: BTreeSet<ServiceName>,
    lockstep: Lockstep,
    /// Since when the run has been waiting, without a break, for services to handle everything.
    busy_since_us: Option<u64>,
    /// When the run last began to wait for a timer that was not due.
    timer_awaited_us: u64,
}

/// The other end of a connection.
#[derive(Debug)]
struct Peer {
    host: usize,
    incarnation: u64,
    /// The service that its `hello` has named.
    service: Option<ServiceName>,
    /// Whether a delivery to it is held in the network.
    is_held: bool,
    /// The network's number of the connection.
    stream: u64,
    /// How many bytes the bus had sent when `mark_sent_frames` last ran.
    sent_bytes: usize,
    /// The bus's frames that have not arrived. Once a frame is written, it has the byte count at which it will have arrived.
    in_flight: VecDeque<(Option<usize>, Frame)>,
}

impl Bus {
    /// Returns `None` if the run has no bus. A preparation has none, since nobody would judge what it puts into the log.
    pub(super) fn of(request: &RunRequest) -> Option<Self> {
        let host = request.system.hosts.iter().position(|spec| spec.is_bus).filter(|_| !request.prepares())?;
        Some(Self { host, ..Self::default() })
    }

    /// Applies the record of a restore, and takes over the timers of its backup.
    pub(super) fn replace_log(&mut self, record: &Record, timers: WaitingTimers) {
        self.known.observe(record);
        self.oldest_work.take();
        self.peers.clear();
        (self.doubtful, self.timers) = (None, timers);
    }

    fn oldest_work(&self) -> Option<Timestamp> {
        *self.oldest_work.get_or_init(|| oldest_work(self.known.log()))
    }

    /// The durable events.
    pub(super) fn events(&self) -> impl Iterator<Item = &dacapo_core::Event> {
        self.known.log().entries().iter().map(|entry| &*entry.event)
    }

    pub(super) fn end_of_log(&self) -> Position {
        self.known.log().end()
    }
}

impl Run<'_> {
    /// Whether the first start of a host waits for the bus to listen.
    pub(super) fn awaits_bus(&self, n: usize) -> bool {
        self.bus.as_ref().is_some_and(|bus| bus.host != n && !self.starts[bus.host].is_settled())
    }

    /// Adds the environment variables that concern the bus to a program that is about to start.
    pub(super) fn add_bus_settings(&mut self, spec: &mut ProgramSpec) {
        let Some(bus) = &mut self.bus else { return };
        if spec.is_bus {
            bus.peers.clear();
            spec.variables.extend(self.request.plan.bug.map(|bug| (BUG_VARIABLE.into(), bug.name().into())));
            spec.variables.extend(bus.doubtful.as_ref().map(|it| (DOUBT_VARIABLE.into(), trace::encode(it))));
            if !bus.probed.is_empty() {
                spec.variables.push((PROBED_VARIABLE.into(), serde_json::json!(bus.probed).to_string()));
            }
            return;
        }
        for (ours, value) in [BUS_ADDRESS, FOLDS, STEPS] {
            if spec.variables.iter().all(|(name, _)| name != ours) {
                spec.variables.push((ours.into(), value.into()));
            }
        }
    }

    /// Processes a message from the bus.
    pub(super) fn on_bus_message(&mut self, message: OfBus) -> io::Result<()> {
        let Some(bus) = &mut self.bus else { return Ok(()) };
        match message {
            OfBus::Peer(connection, address) => self.add_peer(connection, address)?,
            OfBus::Committing(record) => bus.doubtful = Some(record),
            OfBus::Durable => {
                let record = bus.doubtful.take().ok_or_else(|| io::Error::other("the bus has no commit under way"))?;
                self.record_for_bus(record.what)?;
            }
            OfBus::Record(record) => self.record_for_bus(record.what)?,
        }
        Ok(())
    }

    fn add_peer(&mut self, connection: u64, address: SocketAddr) -> io::Result<()> {
        let (Some(bus), SocketAddr::V4(address)) = (&mut self.bus, address) else { return Ok(()) };
        let Some(host) = (0..self.hosts.len()).find(|n| host::own_address(self.specs, *n) == address.ip().to_bits())
        else {
            return Ok(());
        };
        let Some(stream) = self.network.connection_from(host, address.port(), bus.host) else { return Ok(()) };
        let peer = Peer {
            host,
            incarnation: self.hosts[host].incarnation,
            service: None,
            is_held: false,
            stream,
            sent_bytes: 0,
            in_flight: VecDeque::new(),
        };
        bus.peers.insert(connection, peer);
        // This record shows the judge that the host's next welcome belongs to the restored log.
        if bus.known.replacements() > 0 {
            self.record(&self.names[host].clone(), What::Connected { connection })?;
        }
        Ok(())
    }

    fn record_for_bus(&mut self, what: What) -> io::Result<()> {
        let (at, is_in_shared_start) = (Timestamp(self.plan_us()), self.is_in_shared_start());
        let Some(bus) = &mut self.bus else { return Ok(()) };
        let node = self.names[bus.host].clone();
        match &what {
            // Starts and stops are already recorded, as for all programs.
            What::Started { .. } | What::Stopped { .. } => return Ok(()),
            What::Recovered { recovered } => {
                bus.doubtful = None;
                self.restores.record_recovery(self.hosts[bus.host].incarnation, recovered.term);
            }
            What::CommitDurable { commit } => {
                self.faults.observe(commit);
                self.branching.commits.extend(is_in_shared_start.then(|| Arc::clone(commit)));
                bus.oldest_work.take();
                commit.events.iter().for_each(|event| bus.timers.observe(event));
                bus.known.observe(&Record { step: self.step + 1, at, node: node.clone(), what: what.clone() });
                commit.events.iter().try_for_each(|event| self.observe_call(event))?;
                self.judge_update(commit);
                self.notify_waiting_customers(commit)?;
            }
            What::FrameSent { connection, frame } => {
                self.mocks.observe_frame(frame);
                bus.peers.get_mut(connection).into_iter().for_each(|it| it.in_flight.push_back((None, frame.clone())));
            }
            What::FrameReceived { connection, frame } => {
                if let (Some(peer), Frame::ToBus(frame)) = (bus.peers.get_mut(connection), frame) {
                    self.updates.observe_frame(bus.known.log(), peer.host, *connection, frame);
                    if let ToBus::Hello(hello) = &**frame {
                        peer.service = Some(hello.service.clone());
                        update_probed(&mut bus.probed, hello);
                    }
                }
                if let Some(sender) = bus.peers.get(connection).map(|peer| self.names[peer.host].clone()) {
                    self.record(&sender, What::FrameSent { connection: *connection, frame: frame.clone() })?;
                }
            }
            _ => {}
        }
        self.record(&node, what)
    }

    /// Called after a host's turn. If the host is the bus, its pending frames are among the bytes that it has now sent.
    pub(super) fn mark_sent_frames(&mut self, n: usize) {
        for peer in self.bus.iter_mut().filter(|bus| bus.host == n).flat_map(|bus| bus.peers.values_mut()) {
            let Some((sent, _)) = self.network.answered_bytes(peer.stream) else { continue };
            if std::mem::replace(&mut peer.sent_bytes, sent) < sent {
                peer.in_flight.iter_mut().for_each(|(bytes, _)| _ = bytes.get_or_insert(sent));
            }
        }
    }

    pub(super) fn record_arrived_frames(&mut self) -> io::Result<()> {
        let Some(bus) = &mut self.bus else { return Ok(()) };
        let mut records = Vec::new();
        bus.peers.retain(|connection, peer| {
            let host = &self.hosts[peer.host];
            let is_customer = peer.host >= self.starts.len();
            let is_alive = host.incarnation == peer.incarnation && (host.process.is_some() || is_customer);
            let Some((_, arrived)) = self.network.answered_bytes(peer.stream) else { return false };
            let have_come =
                peer.in_flight.iter().take_while(|(bytes, _)| is_alive && bytes.is_some_and(|it| it <= arrived));
            let have_come = have_come.count();
            for (_, frame) in peer.in_flight.drain(..have_come) {
                records.push((host.name.clone(), What::FrameReceived { connection: *connection, frame }));
            }
            true
        });
        records.into_iter().try_for_each(|(node, what)| self.record(&node, what))
    }

    /// Called when the faults have ended. The timers that are due by then become work that the run waits for.
    pub(super) fn note_due_timers(&mut self) {
        let bus_time = self.faults.bus_time(self.plan_us());
        if let Some(bus) = &mut self.bus {
            bus.timers.heal(bus_time);
        }
    }

    /// Whether services have events to handle that are not overdue. The run ends only at a moment when they have none.
    pub(super) fn has_work_on_bus(&mut self) -> bool {
        let (now_us, healed_us) = (self.plan_us(), self.request.plan.settings.duration_us);
        let within_us = self.allowed_ns(HANDLED_WITHIN_US * US_NS) / US_NS;
        let Some(bus) = &mut self.bus else { return false };
        // The oldest work is an unhandled event, a commit in doubt (which may hold more), a timer that is owed, or a read model.
        let oldest = bus.oldest_work().or(bus.doubtful.as_ref().map(|_| Timestamp(now_us)));
        let oldest =
            oldest.or_else(|| bus.timers.owed().next().map(|_| Timestamp(healed_us.max(bus.timer_awaited_us))));
        let oldest = oldest.or_else(|| bus.read_models.awaited_since());
        let Some(oldest) = oldest.filter(|oldest| now_us < oldest.0.max(healed_us) + within_us) else {
            bus.busy_since_us = None;
            return false;
        };
        let busy_us = now_us - *bus.busy_since_us.get_or_insert(now_us);
        if busy_us > TIMERS_STOP_AFTER_US
            && let Some(stopped_at) = bus.timers.stop(self.faults.bus_time(now_us))
        {
            self.faults.stop_bus_time(stopped_at);
        }
        if busy_us > 2 * within_us {
            let seconds = 2 * within_us / (US_NS * US_NS);
            self.end(Ending::BeyondLimits(format!(
                "services have had events to handle for {seconds} s without a break, the oldest from {oldest}; a run ends \
                 only when they have none, so let their timers and their chains of events pause"
            )));
        }
        true
    }
}
