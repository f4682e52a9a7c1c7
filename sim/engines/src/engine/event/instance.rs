//! The simulated process of an instance: what the real driver does around the state machine, without tasks and sockets.

use std::collections::{BTreeMap, VecDeque};

use dacapo_core::{
    ServiceName,
    hashed::Hashed,
    hooks::{Identity, Verdict},
    trace::{Frame, What},
    wire::{FromBus, ToBus},
};
use dacapo_properties::ServiceSpec;
use dacapo_service::{
    Input, Machine, Output, Request, Response, Route,
    driver::{CONNECT_DEADLINE, identity_of_request, point_of, routing::find},
};

use super::{
    hosts::{BUS, INVARIANTS_EVERY, ProcessExit},
    network::{self, HttpRequest, Protocol, SocketEvent},
    queue::{ConnectionId, HostId},
    run_state::RunState,
};
use crate::engine::setup;

/// An event on the connection to the bus.
enum BusSocketEvent {
    Opened(ConnectionId),
    Frame(ConnectionId, Hashed<FromBus>, usize),
    Ended(ConnectionId),
}

/// An event of an HTTP client.
enum CallerEvent {
    Request { id: u64, connection: ConnectionId, request: Request },
    Gone { id: u64 },
}

/// An HTTP request that has no response yet.
struct OpenRequest {
    connection: ConnectionId,
    identity: Identity,
}

/// An incarnation of an instance's host.
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(super) struct InstanceProcess {
    host: HostId,
    service: ServiceName,
    machine: Box<dyn Machine>,
    routes: Vec<Route>,
    socket: Option<ConnectionId>,
    /// The connection attempt in flight, and when it times out.
    connecting: Option<(ConnectionId, u64)>,
    attempts: u64,
    /// The number of connections opened so far, which is also the current socket's number in the trace.
    connections: u64,
    bus_events: VecDeque<BusSocketEvent>,
    http_events: VecDeque<CallerEvent>,
    requests: u64,
    open: BTreeMap<u64, OpenRequest>,
    started: bool,
    asked_to_end: bool,
    has_forwarded_end: bool,
    /// Set once the machine has asked to exit.
    exit: bool,
    /// An output that a fault holds back, and until when.
    delayed: Option<(u64, Output)>,
    turns: u64,
    /// Whether the machine checks its own invariants after this turn.
    checks_invariants: bool,
}

/// The simulated process died at a point.
struct ProcessDeath;

impl InstanceProcess {
    /// The process starts.
    pub(super) fn start(run_state: &mut RunState, host: HostId, service: &ServiceSpec, rebuild: bool) -> Self {
        let faults = setup::handler_faults(&run_state.plan, &run_state.chance, &service.name, &run_state.healed);
        let incarnation = run_state.incarnations[host].number;
        let config = setup::instance_config(
            &run_state.plan,
            &run_state.chance,
            (&run_state.names[host], incarnation),
            rebuild,
            faults,
        );
        let machine = run_state.releases.make(service, config, run_state.now_us);
        let mut machine = crate::engine::holding::with_hold(run_state.faults.hold(), &service.name, machine);
        // Early deliveries are an option of the protocol, so some instances do without them.
        if run_state.chance.happens("early deliveries", &run_state.names[host], 750) {
            machine.allow_early_deliveries();
        }
        run_state.record(host, What::Started { incarnation: machine.incarnation() });
        Self {
            host,
            service: service.name.clone(),
            routes: machine.routes(),
            machine,
            socket: None,
            connecting: None,
            attempts: 0,
            connections: 0,
            bus_events: VecDeque::new(),
            http_events: VecDeque::new(),
            requests: 0,
            open: BTreeMap::new(),
            started: false,
            asked_to_end: false,
            has_forwarded_end: false,
            exit: false,
            delayed: None,
            turns: 0,
            checks_invariants: false,
        }
    }

    pub(super) fn ask_to_end(&mut self) {
        self.asked_to_end = true;
    }

    /// Queues what has arrived on a connection.
    pub(super) fn receive(&mut self, run_state: &mut RunState, connection: ConnectionId, event: SocketEvent) {
        match event {
            SocketEvent::Opened => self.bus_events.push_back(BusSocketEvent::Opened(connection)),
            SocketEvent::Refused(_) => self.bus_events.push_back(BusSocketEvent::Ended(connection)),
            SocketEvent::FromBus(frame, bytes) => {
                self.bus_events.push_back(BusSocketEvent::Frame(connection, frame, bytes));
            }
            SocketEvent::Request(request) => self.route_request(run_state, connection, *request),
            SocketEvent::Ended => {
                // If the connection is that of a queued or open request, its caller is gone. Any other connection is to the bus.
                let waiting = self.http_events.iter().find_map(|event| match event {
                    CallerEvent::Request { id, connection: of, .. } if *of == connection => Some(*id),
                    _ => None,
                });
                let open = || self.open.iter().find(|(_, open)| open.connection == connection).map(|(id, _)| *id);
                match waiting.or_else(open) {
                    Some(id) => self.http_events.push_back(CallerEvent::Gone { id }),
                    None => self.bus_events.push_back(BusSocketEvent::Ended(connection)),
                }
            }
            SocketEvent::Upgrade | SocketEvent::ToBus(_) | SocketEvent::Response(_) => {}
        }
    }

    /// Routes a request and queues it, as the HTTP server does before it passes a request to the machine.
    fn route_request(&mut self, run_state: &mut RunState, connection: ConnectionId, incoming: HttpRequest) {
        let HttpRequest::Service { method, path, body, idempotency_key, caller, at_least } = incoming else { return };
        let (path, query) = path.split_once('?').unwrap_or((&path, ""));
        match find(&self.routes, &method, path, query) {
            Ok((route, parameters)) => {
                self.requests += 1;
                let (idempotency_key, caller) = (Some(idempotency_key), Some(caller));
                let (method, route) = (route.method, route.path);
                let request = Request { method, route, parameters, idempotency_key, caller, at_least, body };
                self.http_events.push_back(CallerEvent::Request { id: self.requests, connection, request });
            }
            Err(unrouted) => run_state.respond(connection, unrouted.response),
        }
    }

    /// Runs as far as possible at the current time. Returns how the process has ended, if it has.
    pub(super) fn run(&mut self, run_state: &mut RunState) -> Option<ProcessExit> {
        loop {
            match self.drain(run_state) {
                Ok(None) => {}
                Ok(Some(until_us)) => {
                    run_state.wake_at(self.host, until_us);
                    return None;
                }
                Err(ProcessDeath) => return Some(ProcessExit::Died),
            }
            if self.exit {
                if let Some(socket) = self.socket.take() {
                    run_state.close(socket, self.host);
                }
                run_state.record(self.host, What::Stopped { reason: "it was asked to end".to_owned() });
                return Some(ProcessExit::Clean);
            }
            if let Some(until_us) = run_state.paused_until_us(self.host) {
                run_state.wake_at(self.host, until_us);
                return None;
            }
            let input = self.next_input(run_state).or_else(|| self.time_out_or_wait(run_state))?;
            let now = run_state.clock(self.host);
            self.machine.handle_input(now, input);
            self.turns += 1;
            self.checks_invariants = self.turns.is_multiple_of(INVARIANTS_EVERY);
            run_state.count_turn();
        }
    }

    /// Frames of the bus come first, then HTTP, then timers: a frame in the socket may show that a deadline was met.
    fn next_input(&mut self, run_state: &mut RunState) -> Option<Input> {
        if !std::mem::replace(&mut self.started, true) {
            return Some(Input::Started);
        }
        if self.asked_to_end && !std::mem::replace(&mut self.has_forwarded_end, true) {
            return Some(Input::Shutdown);
        }
        // A fault may keep the instance from reading its socket.
        while run_state.host_faults(self.host).reads
            && let Some(event) = self.bus_events.pop_front()
        {
            if let Some(input) = self.handle_bus_event(run_state, event) {
                return Some(input);
            }
        }
        if let Some((connection, until_us)) = self.connecting
            && until_us <= run_state.now_us
        {
            self.connecting = None;
            run_state.close(connection, self.host);
            return Some(Input::Disconnected);
        }
        Some(match self.http_events.pop_front()? {
            CallerEvent::Request { id, connection, request } => {
                self.open.insert(id, OpenRequest { connection, identity: identity_of_request(&request) });
                Input::Request { id, request }
            }
            CallerEvent::Gone { id } => {
                self.open.remove(&id);
                Input::RequestGone { id }
            }
        })
    }

    /// Returns `Input::Timeout` if one is due. Otherwise schedules a wake-up for the next.
    fn time_out_or_wait(&self, run_state: &mut RunState) -> Option<Input> {
        let now = run_state.clock(self.host).monotonic;
        match self.machine.poll_timeout() {
            Some(due) if due <= now => return Some(Input::Timeout),
            Some(due) => run_state.wake_at_local(self.host, due),
            None => {}
        }
        if let Some((_, until_us)) = self.connecting {
            run_state.wake_at(self.host, until_us);
        }
        None
    }

    fn handle_bus_event(&mut self, run_state: &mut RunState, event: BusSocketEvent) -> Option<Input> {
        let is_attempt = |connecting: Option<(ConnectionId, u64)>, connection: ConnectionId| {
            connecting.is_some_and(|(attempt, _)| attempt == connection)
        };
        match event {
            BusSocketEvent::Opened(connection) if is_attempt(self.connecting, connection) => {
                self.connecting = None;
                self.connections += 1;
                self.socket = Some(connection);
                run_state.record(self.host, What::Connected { connection: self.connections });
                Some(Input::Connected)
            }
            BusSocketEvent::Frame(connection, frame, bytes) if self.socket == Some(connection) => {
                run_state.network.read(connection, self.host, bytes);
                let recorded = Frame::FromBus(frame.clone());
                run_state.record(self.host, What::FrameReceived { connection: self.connections, frame: recorded });
                Some(Input::Frame(frame.into_inner()))
            }
            BusSocketEvent::Ended(connection) if self.socket == Some(connection) => {
                self.drop_socket(run_state);
                Some(Input::Disconnected)
            }
            BusSocketEvent::Ended(connection) if is_attempt(self.connecting, connection) => {
                self.connecting = None;
                Some(Input::Disconnected)
            }
            // This is left over from an earlier connection.
            BusSocketEvent::Opened(_) | BusSocketEvent::Frame(..) | BusSocketEvent::Ended(_) => None,
        }
    }

    fn drop_socket(&mut self, run_state: &mut RunState) {
        if let Some(socket) = self.socket.take() {
            run_state.close(socket, self.host);
            run_state.record(self.host, What::Disconnected { connection: self.connections });
        }
    }

    /// Handles the machine's outputs. If a fault delays the next one, returns until when.
    fn drain(&mut self, run_state: &mut RunState) -> Result<Option<u64>, ProcessDeath> {
        match self.delayed.take() {
            Some((until_us, output)) if until_us > run_state.now_us => {
                self.delayed = Some((until_us, output));
                return Ok(Some(until_us));
            }
            Some((_, output)) => self.handle_output(run_state, output),
            None => {}
        }
        while let Some(output) = self.machine.poll_output() {
            let identity = |id| self.open.get(&id).map_or(Identity::None, |open| open.identity);
            if let Some(point) = point_of(&output, identity) {
                match run_state.verdict_at(self.host, Some(&self.service), point) {
                    Verdict::Go | Verdict::Fail(_) => {}
                    Verdict::Twice => {
                        if let Output::Send(frame) = &output {
                            self.send(run_state, frame.clone());
                        }
                    }
                    Verdict::Delay(wait) => {
                        let until_us = run_state.now_us + wait.as_micros() as u64;
                        self.delayed = Some((until_us, output));
                        return Ok(Some(until_us));
                    }
                    Verdict::Lose => {
                        self.lose(&output);
                        continue;
                    }
                    Verdict::Die => return Err(ProcessDeath),
                }
            }
            self.handle_output(run_state, output);
        }
        if std::mem::take(&mut self.checks_invariants) {
            self.machine.check_invariants();
        }
        Ok(None)
    }

    /// Drops an output. The client of a lost response keeps waiting. A lost connection attempt is reported like a refused one.
    fn lose(&mut self, output: &Output) {
        match output {
            Output::Respond { id, .. } => drop(self.open.remove(id)),
            Output::Connect => {
                // No connection is made, so an id that none has stands for the attempt, which ends at once.
                self.connecting = Some((ConnectionId::MAX, u64::MAX));
                self.bus_events.push_back(BusSocketEvent::Ended(ConnectionId::MAX));
            }
            _ => {}
        }
    }

    fn handle_output(&mut self, run_state: &mut RunState, output: Output) {
        match output {
            Output::Connect => {
                self.attempts += 1;
                let incarnation = run_state.incarnations[self.host].number;
                let identity = network::identity(&(run_state.names[self.host].as_str(), incarnation, self.attempts));
                let connection = run_state.connect(self.host, BUS, Protocol::Frames, identity);
                self.connecting = Some((connection, run_state.now_us + CONNECT_DEADLINE.as_micros() as u64));
            }
            Output::Send(frame) => self.send(run_state, frame),
            Output::Close => {
                if let Some((connection, _)) = self.connecting.take() {
                    run_state.close(connection, self.host);
                }
                self.drop_socket(run_state);
            }
            Output::Respond { id, response, .. } => self.respond(run_state, id, response),
            Output::Record(what) => run_state.record(self.host, what),
            Output::Exit => self.exit = true,
        }
    }

    fn respond(&mut self, run_state: &mut RunState, id: u64, response: Response) {
        if let Some(open) = self.open.remove(&id) {
            run_state.respond(open.connection, response);
        }
    }

    fn send(&mut self, run_state: &mut RunState, frame: ToBus) {
        let Some(socket) = self.socket else { return };
        let frame = Hashed::new(frame);
        let recorded = Frame::ToBus(frame.clone());
        run_state.record(self.host, What::FrameSent { connection: self.connections, frame: recorded });
        run_state.send_to_bus(socket, frame);
    }
}
