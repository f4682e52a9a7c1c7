//! How connections break: resets, time-outs, keepalive, and hosts that die.
//!
//! An end that its machine has forgotten sends nothing. Its peer finds out only by sending data or a keepalive probe.

use std::collections::BTreeMap;

use dacapo_preload::{abi::errno, sockets::Tuning};
use rustix::event::epoll;

use super::{Connection, End, Event, Host, MS_NS, Network, ORPHAN, SECOND_NS, Socket, World};

/// `TCP_USER_TIMEOUT`, if it is set.
pub(super) fn timeout_ns(tuning: Tuning) -> Option<u64> {
    (tuning.timeout_ms > 0).then(|| u64::from(tuning.timeout_ms) * MS_NS)
}

impl Connection {
    /// Whether something that this side sends now would be answered, if only with a reset.
    pub(super) fn is_answered(&self, side: usize, world: &World<'_>) -> bool {
        let is_muted = self.muted_by.is_some_and(|id| world.faults.active().any(|(fault, _)| fault.id == id));
        !is_muted && world.is_answered(self.hosts[side], self.hosts[1 - side])
    }
}

impl Network {
    /// Marks a connected socket that is about to be closed without lingering, so that its peer gets a reset.
    pub(super) fn mark_aborted(&mut self, socket: Socket) {
        if let Some((connection, side)) =
            self.connection_of(socket).and_then(|(id, side)| Some((self.connections.get_mut(&id)?, side)))
        {
            connection.flows[side].is_aborted = true;
        }
    }

    /// Delivers a reset to the one end that is left, and removes the connection.
    pub(super) fn deliver_reset(&mut self, id: u64, side: usize, world: &World<'_>) {
        let Some(Connection { mut ends, flows, .. }) = self.connections.remove(&id) else { return };
        let Some(end) = ends[side].take() else { return };
        // A program that has already received the peer's close still reads end-of-file, and its writes get a broken pipe.
        if flows[1 - side].closed {
            self.touched.insert(end.socket.0);
        } else {
            self.fail_socket(&end, errno::ECONNRESET, world);
        }
    }

    fn fail_socket(&mut self, end: &End, error: i32, world: &World<'_>) {
        world.set_fate(end.socket, error as u32);
        self.exchanges.on_failure(end.socket.0, world.now_ns);
        self.touched.insert(end.socket.0);
    }

    /// Times out one end. Only its own program is notified.
    pub(super) fn time_out(&mut self, id: u64, side: usize, world: &World<'_>) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        connection.flows[side].drop_in_flight();
        if let Some(end) = self.forget(id, side) {
            self.fail_socket(&end, errno::ETIMEDOUT, world);
        }
    }

    /// Makes a side's machine forget its end, without telling the peer. Returns that end.
    fn forget(&mut self, id: u64, side: usize) -> Option<End> {
        let connection = self.connections.get_mut(&id)?;
        connection.gone[side] = true;
        connection.flows[1 - side].drop_unread();
        let end = connection.ends[side].take().inspect(|end| _ = epoll::delete(&self.epoll, &end.fd));
        if connection.gone == [true; 2] {
            self.connections.remove(&id);
        }
        end
    }

    /// Schedules the next keepalive check of an end, if keepalive is on.
    pub(super) fn schedule_probe(&mut self, id: u64, side: usize, world: &World<'_>) {
        let Some(Connection { ends, received_ns, .. }) = self.connections.get_mut(&id) else { return };
        let Some(end) = &mut ends[side] else { return };
        end.probe.take().and_then(|due| self.agenda.remove(&due));
        let Some([idle_ns, interval_ns, _]) = end.tuning.keepalive.map(|all| all.map(|s| u64::from(s) * SECOND_NS))
        else {
            return;
        };
        let is_idle = *received_ns + idle_ns <= world.now_ns;
        let due_ns = if is_idle { world.now_ns + interval_ns } else { *received_ns + idle_ns };
        // This is the key under which `schedule` will put the event.
        end.probe = Some((due_ns, self.next + 1));
        self.schedule(due_ns, Event::Probe { connection: id, end: side });
    }

    /// Runs a keepalive check: an end that has received nothing for long probes whether its peer is still there.
    pub(super) fn check_keepalive(&mut self, id: u64, side: usize, world: &World<'_>) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let is_answered = connection.is_answered(side, world);
        let Connection { ends, flows, gone, received_ns, .. } = connection;
        let Some(end) = &mut ends[side] else { return };
        let Some([idle, _, probes_max]) = end.tuning.keepalive else { return };
        let silence_ns = world.now_ns - *received_ns;
        let is_over = timeout_ns(end.tuning).map_or(end.probes >= probes_max, |most_ns| silence_ns >= most_ns);
        // Retransmitted data has a time-out of its own.
        if silence_ns < u64::from(idle) * SECOND_NS || flows[side].is_busy() {
            end.probes = 0;
        } else if end.probes > 0 && is_over {
            return self.time_out(id, side, world);
        } else if !is_answered {
            end.probes += 1;
        } else if gone[1 - side] {
            return self.deliver_reset(id, side, world);
        } else {
            (end.probes, *received_ns) = (0, world.now_ns);
        }
        self.schedule_probe(id, side, world);
    }

    /// Resets all connections between two hosts, and notifies every end that still exists.
    pub(in crate::supervisor) fn reset(&mut self, a: Host, b: Host, world: &World<'_>) {
        let is_between = |it: &Connection| [[a, b], [b, a]].contains(&it.hosts.map(|host| world.owner(host)));
        let all = std::mem::take(&mut self.connections);
        let (ended, others): (BTreeMap<_, _>, _) = all.into_iter().partition(|(_, connection)| is_between(connection));
        self.connections = others;
        for end in ended.into_values().flat_map(|connection| connection.ends).flatten() {
            self.fail_socket(&end, errno::ECONNRESET, world);
        }
    }

    /// Ends all connections between two hosts at `other` only. `unaware` is not notified, and loses the data in flight to it.
    pub(in crate::supervisor) fn leave_half_open(&mut self, unaware: Host, other: Host, fault: u32, world: &World<'_>) {
        let mut ended = Vec::new();
        for (id, connection) in &mut self.connections {
            let hosts = connection.hosts.map(|host| world.owner(host));
            // The side of `other`, if the connection is between these two hosts.
            let side = [[other, unaware], [unaware, other]].iter().position(|pair| *pair == hosts);
            // A caller without an end does not know yet that it is connected.
            if let Some(side) = side.filter(|_| connection.ends.iter().all(Option::is_some)) {
                connection.muted_by = Some(fault);
                connection.flows[side].drop_in_flight();
                ended.push((*id, side));
            }
        }
        for (id, side) in ended {
            if let Some(end) = self.forget(id, side) {
                self.fail_socket(&end, errno::ECONNRESET, world);
            }
        }
        // `unaware` may be waiting for room, which it has now.
        self.has_room = true;
    }

    /// Handles the end of an incarnation. The system closes its sockets, unless the machine has lost power (`silent`).
    pub(in crate::supervisor) fn host_died(&mut self, host: Host, silent: bool) {
        self.listeners.retain(|(of, _), _| *of != host);
        self.datagrams.host_died(host);
        self.sockets.retain(|(of, _), _| *of != host);
        self.time_waits.retain(|(of, _), _| !silent || *of != host);
        let calling = self.agenda.values_mut().filter_map(|event| match event {
            Event::Call(super::Call { socket, .. }) | Event::Answer { socket, .. } => Some(socket),
            _ => None,
        });
        calling.filter(|socket| socket.0 == host).for_each(|socket| socket.1 = ORPHAN);
        let mut own = Vec::new();
        for (id, Connection { ends, flows, .. }) in &mut self.connections {
            for (side, end) in ends.iter_mut().enumerate() {
                if let Some(end) = end.as_mut().filter(|end| end.socket.0 == host) {
                    end.socket.1 = ORPHAN;
                    own.push((*id, side));
                    // The peer may be waiting for room, and must get a reset.
                    self.has_room = true;
                    flows[1 - side].drop_unread();
                }
            }
        }
        if silent {
            for (id, side) in own {
                self.forget(id, side);
            }
        }
    }
}
