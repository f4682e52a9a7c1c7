//! UDP between the processes of a run. Each datagram travels on its own: it may be lost or overtaken, and is never resent.

use std::{collections::BTreeMap, os::fd::OwnedFd, sync::atomic::Ordering::Relaxed};

use dacapo_harness::runs::engine::faults::LinkState;
use dacapo_preload::{
    abi::errno,
    names,
    shared_page::{ControlMessage, SHORT, Stamp},
};
use rustix::net::{RecvFlags, SendFlags, recv, send};

use super::{Host, MS_NS, News, Socket, World, is_loopback, name_server};
use crate::run_request::Observation;

/// A datagram in flight.
#[derive(Debug)]
pub(super) struct Datagram {
    pub(super) from: Socket,
    pub(super) to: Host,
    /// Its destination address and port.
    stamp: Stamp,
    /// The sender's address and port.
    sender: [u32; 2],
    bytes: Vec<u8>,
}

#[derive(Debug)]
struct UdpSocket {
    fd: OwnedFd,
    /// Once bound: its `[address, port]`, those of its peer (zeros if it is not connected), and its address families.
    binding: Option<([u32; 2], [u32; 2], u32)>,
    sent: u64,
    /// It has queried the name server, so it is no sign that its host is a server.
    is_resolver: bool,
}

impl UdpSocket {
    fn is_connected(&self) -> bool {
        self.binding.is_some_and(|(_, peer, _)| peer != [0; 2])
    }
}

/// All UDP sockets.
#[derive(Debug, Default)]
pub(super) struct Datagrams {
    sockets: BTreeMap<Socket, UdpSocket>,
    /// The number of DNS queries of each host so far.
    queries: BTreeMap<Host, u64>,
}

impl Datagrams {
    pub(super) fn add_socket(&mut self, socket: Socket, fd: OwnedFd) {
        self.sockets.insert(socket, UdpSocket { fd, binding: None, sent: 0, is_resolver: false });
    }

    /// Binds a socket, which receives from now on.
    pub(super) fn bind(&mut self, socket: Socket, notice: ControlMessage) {
        if let Some(receiver) = self.sockets.get_mut(&socket) {
            receiver.binding = Some(([notice.address, notice.port], notice.local, notice.families));
        }
    }

    /// Whether a host receives from anybody at this port, or at any.
    pub(super) fn is_open(&self, host: Host, port: Option<u32>) -> bool {
        let servers = self.sockets.range((host, 0)..(host + 1, 0)).filter(|(_, receiver)| !receiver.is_resolver);
        servers
            .filter_map(|(_, receiver)| receiver.binding)
            .any(|([_, own_port], peer, _)| peer == [0, 0] && port.is_none_or(|port| port == own_port))
    }

    pub(super) fn close(&mut self, socket: Socket) {
        self.sockets.remove(&socket);
    }

    pub(super) fn host_died(&mut self, host: Host) {
        self.sockets.retain(|(of, _), _| *of != host);
    }

    /// Collects the datagrams that a host has sent, each with its latency in nanoseconds. Answers DNS queries itself.
    pub(super) fn collect(
        &mut self,
        host: Host,
        hosts: &BTreeMap<u32, Host>,
        news: &mut Vec<News>,
        world: &World<'_>,
    ) -> Vec<(u64, Datagram)> {
        let mut all = Vec::new();
        let mut buffer = vec![0; 0];
        for (socket, receiver) in self.sockets.range_mut((host, 0)..(host + 1, 0)) {
            let Some(([own_address, own_port], ..)) = receiver.binding else { continue };
            buffer.resize(1 << 16, 0);
            while let Ok((count, _)) = recv(&receiver.fd, &mut buffer[..], RecvFlags::DONTWAIT) {
                // A stamp with the destination precedes the bytes of each datagram.
                let mut stamp = Stamp::default();
                let size = size_of::<Stamp>();
                if count < size {
                    break;
                }
                stamp.as_bytes_mut().copy_from_slice(&buffer[..size]);
                if [stamp.address, stamp.port] == names::SERVER
                    && let Some(life) = world.life(host)
                {
                    receiver.is_resolver = true;
                    let nth = *self.queries.entry(host).and_modify(|count| *count += 1).or_default();
                    let rotation = world.chance.number("first address", &(host as u64, nth)) as usize;
                    let Some(reply) = name_server::answer(&buffer[size..count], &life.page, rotation) else { continue };
                    news.extend(reply.unknown.map(|name| News::UnknownHost { from: host, name }));
                    [stamp.address, stamp.port] = [own_address, own_port];
                    all.push((
                        2 * world.latency_ns(host, host, 0, 0) + life.page.lookup_ns.load(Relaxed),
                        Datagram { from: *socket, to: host, stamp, sender: names::SERVER, bytes: reply.bytes },
                    ));
                    continue;
                }
                let from = world.sender(host, hosts.get(&own_address));
                // From 224.0.0.0 on, which includes the broadcast address.
                let is_multicast = stamp.address >> 28 >= 14;
                let to: Vec<Host> = match hosts.get(&stamp.address) {
                    _ if is_loopback(stamp.address) => vec![host],
                    _ if is_multicast => (0..world.hosts.len()).filter(|to| world.owner(*to) == *to).collect(),
                    to => to.copied().into_iter().collect(),
                };
                for to in to.into_iter().filter(|to| world.has_route(from, *to)) {
                    receiver.sent += 1;
                    let identity = u64::from(own_port) << 32 | u64::from(stamp.port);
                    if world.link(from, to) == LinkState::Cut || world.loses(from, to, identity, receiver.sent, 0) {
                        continue;
                    }
                    let latency_ns = world.latency_ns(from, to, identity, receiver.sent);
                    let address = if is_loopback(stamp.address) { stamp.address } else { world.address(from) };
                    let sender = [address, own_port];
                    all.push((
                        latency_ns,
                        Datagram { from: *socket, to, stamp, sender, bytes: buffer[size..count].to_vec() },
                    ));
                }
            }
        }
        all
    }

    /// Delivers a datagram. Returns the host that has something to read now, if any.
    /// If the link is held, returns `Err` with the delay before the next try, and the datagram.
    pub(super) fn deliver(
        &self,
        datagram: Datagram,
        news: &mut Vec<News>,
        world: &World<'_>,
    ) -> Result<Option<Host>, (u64, Datagram)> {
        let Datagram { from, to, stamp, sender, bytes } = &datagram;
        let (to, is_own) = (*to, world.are_together(from.0, *to));
        match world.link(from.0, to) {
            LinkState::Held => return Err((5 * MS_NS, datagram)),
            LinkState::Open if !world.silent[to] => {}
            _ => return Ok(None),
        }
        let accepts = |(_, receiver): &(&Socket, &UdpSocket)| {
            receiver.binding.is_some_and(|([address, port], peer, families)| {
                let is_for =
                    address == 0 || address == stamp.address || (is_loopback(address) && is_loopback(stamp.address));
                let is_from = peer == [0; 2] || peer == *sender || (is_own && peer[1] == sender[1]);
                port == stamp.port && families & stamp.families != 0 && is_for && is_from
            })
        };
        let receivers = world.neighbours(to).flat_map(|to| self.sockets.range((to, 0)..(to + 1, 0)));
        // Prefer a socket that is connected to this sender.
        let receiver = receivers.filter(accepts).max_by_key(|(socket, it)| (it.is_connected(), socket.0 == to));
        if let Some((&(to, _), receiver)) = receiver {
            let stamp = Stamp { address: sender[0], port: sender[1], families: stamp.families, error: 0 };
            let whole = [stamp.as_bytes(), bytes].concat();
            if world.specs.get(to).is_some_and(|spec| spec.is_client) {
                news.push(News::Seen(Observation::Datagram { from: from.0, to }));
            }
            // If there is no room, it is lost.
            return Ok(send(&receiver.fd, &whole, SendFlags::DONTWAIT | SendFlags::NOSIGNAL).ok().map(|_| to));
        }
        // A connected sender gets `ECONNREFUSED`.
        let sender = self.sockets.get(from).filter(|sender| sender.is_connected());
        let refused = Stamp { families: SHORT, error: errno::ECONNREFUSED as u32, ..Stamp::default() };
        let sent = sender
            .and_then(|sender| send(&sender.fd, refused.as_bytes(), SendFlags::DONTWAIT | SendFlags::NOSIGNAL).ok());
        Ok(sent.map(|_| from.0))
    }
}
