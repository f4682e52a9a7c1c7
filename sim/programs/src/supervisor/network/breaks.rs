//! How connections break: resets, time-outs, keepalive, and hosts that die.
//!
//! An end that its machine has forgotten says nothing. Its peer learns of that only if it sends something, or a probe.

use std::collections::BTreeMap;

use dacapo_preload::{abi::errno, sockets::Tuning};
use rustix::event::epoll;

use super::{Connection, End, Event, Host, MS_NS, Network, ORPHAN, SECOND_NS, Socket, World};

/// `TCP_USER_TIMEOUT`, if it is set.
pub(super) fn timeout_ns(tuning: Tuning) -> Option<u64> {
    (tuning.timeout_ms > 0).then(|| u64::from(tuning.timeout_ms) * MS_NS)
}

impl Connection {
    /// Whether something that this end sends now would be answered, if only with a reset.
    pub(super) fn is_answered(&self, way: usize, world: &World<'_>) -> bool {
        let is_muted = self.muted_by.is_some_and(|id| world.faults.active().any(|(fault, _)| fault.id == id));
        !is_muted && world.is_answered(self.hosts[way], self.hosts[1 - way])
    }
}

impl Network {
    /// A connected socket is about to be closed without lingering: its peer is to hear a reset.
    pub(super) fn aborts(&mut self, socket: Socket) {
        if let Some((connection, way)) =
            self.connection_of(socket).and_then(|(id, way)| Some((self.connections.get_mut(&id)?, way)))
        {
            connection.flows[way].is_aborted = true;
        }
    }

    /// A connection is over for the one end that is still there.
    pub(super) fn hears_reset(&mut self, id: u64, way: usize, world: &World<'_>) {
        let Some(Connection { mut ends, flows, .. }) = self.connections.remove(&id) else { return };
        let Some(end) = ends[way].take() else { return };
        // Who has heard the other side's end before goes on to read that end, and writes to a broken pipe.
        if flows[1 - way].closed {
            self.touched.insert(end.socket.0);
        } else {
            self.breaks(&end, errno::ECONNRESET, world);
        }
    }

    fn breaks(&mut self, end: &End, error: i32, world: &World<'_>) {
        world.set_fate(end.socket, error as u32);
        self.exchanges.fails(end.socket.0, world.now_ns);
        self.touched.insert(end.socket.0);
    }

    /// One end gives up, and tells nobody but its program.
    pub(super) fn times_out(&mut self, id: u64, way: usize, world: &World<'_>) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        connection.flows[way].give_up();
        if let Some(end) = self.forget(id, way) {
            self.breaks(&end, errno::ETIMEDOUT, world);
        }
    }

    fn forget(&mut self, id: u64, way: usize) -> Option<End> {
        let connection = self.connections.get_mut(&id)?;
        connection.gone[way] = true;
        connection.flows[1 - way].drop_unread();
        let end = connection.ends[way].take().inspect(|end| _ = epoll::delete(&self.epoll, &end.fd));
        if connection.gone == [true; 2] {
            self.connections.remove(&id);
        }
        end
    }

    /// Says when keepalive next looks at an end, if it does.
    pub(super) fn plan_probe(&mut self, id: u64, way: usize, world: &World<'_>) {
        let Some(Connection { ends, received_ns, .. }) = self.connections.get_mut(&id) else { return };
        let Some(end) = &mut ends[way] else { return };
        end.probe.take().and_then(|due| self.agenda.remove(&due));
        let Some([idle_ns, interval_ns, _]) = end.tuning.keepalive.map(|all| all.map(|s| u64::from(s) * SECOND_NS))
        else {
            return;
        };
        let is_idle = *received_ns + idle_ns <= world.now_ns;
        let due_ns = if is_idle { world.now_ns + interval_ns } else { *received_ns + idle_ns };
        end.probe = Some((due_ns, self.next + 1));
        self.at(due_ns, Event::Probe { connection: id, end: way });
    }

    /// If an end has heard nothing for long, it asks whether the other is still there.
    pub(super) fn probes(&mut self, id: u64, way: usize, world: &World<'_>) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let is_answered = connection.is_answered(way, world);
        let Connection { ends, flows, gone, received_ns, .. } = connection;
        let Some(end) = &mut ends[way] else { return };
        let Some([idle, _, probes_max]) = end.tuning.keepalive else { return };
        let silence_ns = world.now_ns - *received_ns;
        let is_over = timeout_ns(end.tuning).map_or(end.probes >= probes_max, |most_ns| silence_ns >= most_ns);
        // What is sent again has a time-out of its own.
        if silence_ns < u64::from(idle) * SECOND_NS || flows[way].is_busy() {
            end.probes = 0;
        } else if end.probes > 0 && is_over {
            return self.times_out(id, way, world);
        } else if !is_answered {
            end.probes += 1;
        } else if gone[1 - way] {
            return self.hears_reset(id, way, world);
        } else {
            (end.probes, *received_ns) = (0, world.now_ns);
        }
        self.plan_probe(id, way, world);
    }

    /// These connections end, and whoever is there hears of it.
    fn reset_all(&mut self, which: impl Fn(&Connection) -> bool, world: &World<'_>) {
        let all = std::mem::take(&mut self.connections);
        let (ended, others): (BTreeMap<_, _>, _) = all.into_iter().partition(|(_, connection)| which(connection));
        self.connections = others;
        for end in ended.into_values().flat_map(|connection| connection.ends).flatten() {
            self.breaks(&end, errno::ECONNRESET, world);
        }
    }

    /// All connections between two hosts end, and both hear of it.
    pub(in crate::supervisor) fn reset(&mut self, a: Host, b: Host, world: &World<'_>) {
        self.reset_all(|connection| [[a, b], [b, a]].contains(&connection.hosts.map(|host| world.owner(host))), world);
    }

    /// All connections between two hosts end at the second. The first hears nothing of it, nor what was on its way to it.
    pub(in crate::supervisor) fn leave_half_open(&mut self, unaware: Host, other: Host, fault: u32, world: &World<'_>) {
        let mut ended = Vec::new();
        for (id, connection) in &mut self.connections {
            let hosts = connection.hosts.map(|host| world.owner(host));
            let way = [[other, unaware], [unaware, other]].iter().position(|pair| *pair == hosts);
            // A caller without an end has not heard yet that it is connected.
            if let Some(way) = way.filter(|_| connection.ends.iter().all(Option::is_some)) {
                connection.muted_by = Some(fault);
                connection.flows[way].give_up();
                ended.push((*id, way));
            }
        }
        for (id, way) in ended {
            if let Some(end) = self.forget(id, way) {
                self.breaks(&end, errno::ECONNRESET, world);
            }
        }
        // The first may wait for room, which it has now.
        self.has_room = true;
    }

    /// A life is over. What it had open is closed by the system, unless the machine is gone with it.
    pub(in crate::supervisor) fn died(&mut self, host: Host, silent: bool) {
        self.listeners.retain(|(of, _), _| *of != host);
        self.datagrams.died(host);
        self.sockets.retain(|(of, _), _| *of != host);
        self.time_waits.retain(|(of, _), _| !silent || *of != host);
        let calling = self.agenda.values_mut().filter_map(|event| match event {
            Event::Call(super::Call { socket, .. }) | Event::Answer { socket, .. } => Some(socket),
            _ => None,
        });
        calling.filter(|socket| socket.0 == host).for_each(|socket| socket.1 = ORPHAN);
        let mut own = Vec::new();
        for (id, Connection { ends, flows, .. }) in &mut self.connections {
            for (way, end) in ends.iter_mut().enumerate() {
                if let Some(end) = end.as_mut().filter(|end| end.socket.0 == host) {
                    end.socket.1 = ORPHAN;
                    own.push((*id, way));
                    // The peer may wait for room, and is to hear a reset.
                    self.has_room = true;
                    flows[1 - way].drop_unread();
                }
            }
        }
        own.into_iter().filter(|_| silent).for_each(|(id, way)| drop(self.forget(id, way)));
    }

    /// A machine has its power again. In older plans, its peers hear at once that their connections are gone.
    pub(in crate::supervisor) fn is_back(&mut self, host: Host, world: &World<'_>) {
        if !world.behaviour.linux_network {
            self.reset_all(|it| it.hosts.iter().zip(it.gone).any(|(of, gone)| *of == host && gone), world);
        }
    }
}
