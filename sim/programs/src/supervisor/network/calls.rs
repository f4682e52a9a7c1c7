//! Listeners and ports, and how connections are established. A *call* is one `connect` of a program.

use std::{io, os::fd::OwnedFd};

use dacapo_harness::runs::engine::faults::LinkState;
use dacapo_preload::{
    abi::errno,
    shared_page::{CONNECTED, Caller, ControlMessage},
    sockets::Tuning,
};
use rustix::net::{RecvFlags, recv};

use super::{
    Connection, End, Event, Host, MockConnection, Network, News, SECOND_NS, Socket, World, is_loopback, tls::Tls,
};
use crate::{
    run_request::Observation,
    supervisor::process::{hand_over, pair},
};

/// A call is retried for this long before it times out, as in Linux.
const CONNECT_MAX_NS: u64 = 127 * SECOND_NS;

/// A host's address for itself.
const LOOPBACK: u32 = 0x7f00_0001;

/// The supervisor's side of a socket that has no connection.
#[derive(Debug)]
pub(super) struct UnconnectedSocket {
    pub(super) fd: OwnedFd,
    pub(super) tuning: Tuning,
    /// The number of connections that it was given as a listener.
    pub(super) handed: u64,
}

impl UnconnectedSocket {
    pub(super) fn new(fd: OwnedFd) -> Self {
        Self { fd, tuning: Tuning::default(), handed: 0 }
    }
}

/// A listening socket.
#[derive(Debug, Clone, Copy)]
pub(super) struct Listener {
    pub(super) socket: Socket,
    /// 0 stands for all addresses of its host.
    pub(super) address: u32,
    pub(super) families: u32,
}

/// A `connect` in flight.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) socket: Socket,
    /// The calling host. For the customers' shared process, this is the customer on whose behalf it calls.
    from: Host,
    to: Option<Host>,
    notice: ControlMessage,
    identity: u64,
    began_ns: u64,
    tries: u32,
}

impl End {
    const fn new(socket: Socket, fd: OwnedFd, tuning: Tuning) -> Self {
        Self { socket, fd, tuning, probe: None, probes: 0 }
    }
}

impl Network {
    pub(super) fn add_listener(&mut self, socket: Socket, notice: ControlMessage) {
        let listeners = self.listeners.entry((socket.0, notice.port)).or_default();
        listeners.retain(|listener| listener.socket != socket);
        listeners.push(Listener { socket, address: notice.address, families: notice.families });
    }

    /// Refuses a bind without `SO_REUSEADDR` to a port that connections use, or used less than a minute ago.
    pub(super) fn check_bind(&mut self, socket: Socket, port: u32, world: &World<'_>) {
        // The program may have closed those connections just now.
        self.collect(world);
        let has_port = |it: &Connection, side: usize| {
            let is_own = it.ends[side].as_ref().is_some_and(|end| end.socket.0 == socket.0);
            is_own && it.ports[side] == port && it.flows[side].keeps_port(world.now_ns)
        };
        if self.time_waits.get(&(socket.0, port)).is_some_and(|until_ns| *until_ns > world.now_ns)
            || self.connections.values().any(|it| has_port(it, 0) || has_port(it, 1))
        {
            world.set_fate(socket, errno::EADDRINUSE as u32);
        }
    }

    pub(super) fn start_call(&mut self, socket: Socket, mut notice: ControlMessage, world: &World<'_>) {
        let to = self.route(socket.0, &mut notice, world);
        if to.is_none() {
            self.news.push(News::Outside { from: socket.0, address: notice.address, port: notice.port });
        }
        // `notice.local` is the caller's `[address, port]`. The address shows on which customer's behalf a call is made.
        let from = world.sender(socket.0, self.addresses.get(&notice.local[0]));
        if from != socket.0 {
            self.lanes.on_connect((from, notice.local[1]), world.now_ns);
        }
        let count = self.call_counts.entry((from, to.unwrap_or(usize::MAX))).or_default();
        *count += 1;
        self.exchanges.on_connect(socket.0, world.now_ns);
        let call = Call { socket, from, to, notice, identity: *count, began_ns: world.now_ns, tries: 0 };
        self.schedule(world.now_ns + world.latency_ns(from, to.unwrap_or(from), call.identity, 0), Event::Call(call));
    }

    /// Whether one host has tried to connect to another.
    pub(in crate::supervisor) fn has_called(&self, from: Host, to: Host) -> bool {
        self.call_counts.contains_key(&(from, to))
    }

    /// Handles a call that reaches the other host, or is lost on its way.
    pub(super) fn deliver_call(&mut self, call: Call, world: &World<'_>) {
        let Call { socket, from, identity, .. } = call;
        let fails = |error: i32| Event::Answer { socket, fate: error as u32, connection: None };
        let Some(to) = call.to else { return self.schedule(world.now_ns, fails(errno::ENETUNREACH)) };
        let to = self.listening_host(to, call.notice.port, world).unwrap_or(to);
        // `Some(true)` if the call is dropped in silence, and `Some(false)` if it is refused.
        let refuses = world.refuses(from, to);
        let is_lost = world.link(from, to) != LinkState::Open
            || refuses == Some(true)
            || world.silent[to]
            || world.loses(from, to, identity, 0, call.tries);
        if is_lost {
            return self.retry_call(call, world);
        }
        // On one host both ends are connected at once.
        let is_at_once = world.are_together(from, to) && world.has_quirks;
        let back_ns = world.now_ns + if is_at_once { 0 } else { world.latency_ns(to, from, identity, 1) };
        let (port, has_tls) = self.public_port(to, &call.notice, world).unwrap_or((call.notice.port, false));
        let routed = Call { notice: ControlMessage { port, ..call.notice }, ..call };
        let Some(listener) = self.listener(to, &routed).filter(|_| refuses.is_none()) else {
            self.news.push(News::Seen(Observation::Refused { socket, hosts: [from, to], port: call.notice.port }));
            return self.schedule(back_ns, fails(errno::ECONNREFUSED));
        };
        match self.connect(listener, &routed, has_tls, back_ns, world) {
            Ok(id) => self.schedule(back_ns, Event::Answer { socket, fate: CONNECTED, connection: Some(id) }),
            // Linux drops a call for which the listener has no room.
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.retry_call(call, world),
            Err(_) => self.schedule(back_ns, fails(errno::ECONNREFUSED)),
        }
    }

    fn retry_call(&mut self, mut call: Call, world: &World<'_>) {
        // Nobody repeats the call of a socket that is closed.
        let Some(UnconnectedSocket { tuning, .. }) = self.sockets.get(&call.socket) else { return };
        let ends_ns = call.began_ns + super::breaks::timeout_ns(*tuning).unwrap_or(CONNECT_MAX_NS).min(CONNECT_MAX_NS);
        let again_ns = world.now_ns + (SECOND_NS << call.tries.min(4));
        call.tries += 1;
        if again_ns < ends_ns {
            self.schedule(again_ns, Event::Call(call));
        } else {
            let answer = Event::Answer { socket: call.socket, fate: errno::ETIMEDOUT as u32, connection: None };
            self.schedule(ends_ns.max(world.now_ns), answer);
        }
    }

    /// The listener that accepts a call, if any. Listeners that share a port take turns.
    fn listener(&self, host: Host, call: &Call) -> Option<Socket> {
        let accepts = |listener: &&Listener| {
            let is_for = match listener.address {
                0 => true,
                address if is_loopback(address) => is_loopback(call.notice.address),
                address => address == call.notice.address,
            };
            is_for && listener.families & call.notice.families != 0
        };
        let all: Vec<&Listener> = self.listeners.get(&(host, call.notice.port))?.iter().filter(accepts).collect();
        Some(all.get(call.identity as usize % all.len().max(1))?.socket)
    }

    /// Gives a listener its end of a new connection. The caller learns of the connection at `back_ns`.
    fn connect(
        &mut self,
        socket: Socket,
        call: &Call,
        has_tls: bool,
        back_ns: u64,
        world: &World<'_>,
    ) -> io::Result<u64> {
        let (to, ControlMessage { address, port, local: [_, own_port], families, .. }) = (socket.0, call.notice);
        let is_intercepted = call.from != to && self.mock_port(to, world) == Some(port);
        let listener = self.sockets.get_mut(&socket).ok_or(io::ErrorKind::NotFound)?;
        let accepted = world.life(to).filter(|_| world.has_quirks).and_then(|life| life.accepted(socket.1));
        let is_backlog_full =
            accepted.is_some_and(|accepted| listener.handed.saturating_sub(accepted) > listener.tuning.backlog.into());
        if is_backlog_full {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        let tls = has_tls.then(|| Tls::new(&world.specs[to].network.public_names).map(Box::new));
        let tls = tls.transpose().map_err(io::Error::other)?;
        let id = self.next + 1;
        // Numbers of sockets that processes make are odd.
        let number = (id as u32) << 1;
        let shown_address = |host| if is_loopback(address) { LOOPBACK } else { world.address(host) };
        let (theirs, ours) = pair()?;
        let caller =
            Caller { address: shown_address(call.from), port: own_port, own: shown_address(to), number, families };
        if is_intercepted {
            self.intercepted.push(MockConnection { fd: theirs, caller: call.from, mock: to, port });
        } else {
            hand_over(&listener.fd, &caller, &theirs)?;
            listener.handed += 1;
        }
        let tuning = listener.tuning;
        world.set_fate((to, number), CONNECTED);
        self.touched.insert(to);
        let mut connection = Connection {
            ends: [None, Some(End::new((to, number), ours, tuning))],
            hosts: [call.from, to],
            ports: [own_port, port],
            flows: Default::default(),
            gone: [false; 2],
            muted_by: None,
            received_ns: world.now_ns,
            identity: call.identity,
            tls,
        };
        // No data from the listener may arrive before the caller has learned that it is connected.
        connection.flows[1].last_ns = back_ns;
        self.met.insert(connection.hosts);
        let Connection { hosts, ports, .. } = connection;
        self.news.push(News::Seen(Observation::Connected { sockets: [call.socket, (to, number)], hosts, ports }));
        self.connections.insert(id, connection);
        self.watch(id, 1);
        self.tune(id, 1, tuning, world);
        Ok(id)
    }

    /// Tells the caller the result of its call.
    pub(super) fn finish_call(&mut self, socket: Socket, fate: u32, connection: Option<u64>, world: &World<'_>) {
        let Some(UnconnectedSocket { fd, tuning, .. }) = self.sockets.remove(&socket) else {
            return connection.into_iter().for_each(|id| self.abandon_call(id, world));
        };
        world.set_fate(socket, fate);
        self.touched.insert(socket.0);
        self.exchanges.on_connect_end(socket.0, world.now_ns);
        // The socket was filled with junk to make it unwritable. If we close it with the junk unread, `poll` reports an error.
        let Some(id) = connection else { return self.exchanges.on_failure(socket.0, world.now_ns) };
        let mut junk = [0; 8_192];
        while let Ok((1.., _)) = recv(&fd, &mut junk[..], RecvFlags::DONTWAIT) {}
        let Some(connection) = self.connections.get_mut(&id) else {
            return world.set_fate(socket, errno::ECONNRESET as u32);
        };
        connection.ends[0] = Some(End::new(socket, fd, tuning));
        self.watch(id, 0);
        self.tune(id, 0, tuning, world);
    }

    /// Handles a caller that has closed its socket, or has died, before it learned the result of its call.
    fn abandon_call(&mut self, id: u64, world: &World<'_>) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        if world.silent[connection.hosts[0]] {
            connection.gone[0] = true;
        } else {
            self.touched.insert(connection.hosts[1]);
            self.connections.remove(&id);
        }
    }
}
