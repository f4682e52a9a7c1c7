//! Decides where a `connect` leads: to a neighbour in a shared network, to a published port, or to the port of a mock.

use dacapo_preload::shared_page::{ControlMessage, SHORT};

use super::{Host, Network, World, is_loopback};
use crate::{
    supervisor::host::own_address,
    topology::{GATEWAY, Mode},
};

/// The ports of the web and of mail, each with whether a connection there begins with TLS.
const PUBLIC_PORTS: [(u32, bool); 5] = [(25, false), (80, false), (443, true), (465, true), (587, false)];

impl Network {
    /// The host that is called, if one has the address. Rewrites `notice` to what that host sees.
    pub(super) fn route(&self, caller: Host, notice: &mut ControlMessage, world: &World<'_>) -> Option<Host> {
        let to = if is_loopback(notice.address) {
            // A caller in the machine's own network also finds the ports that others publish at `localhost`.
            let is_of_machine =
                world.has_mode(caller, &Mode::Host) && self.listening_host(caller, notice.port, world).is_none();
            let mut others = (0..world.specs.len()).filter(|n| is_of_machine && !world.are_together(caller, *n));
            let Some((to, port)) = others.find_map(|n| Some((n, world.specs[n].port_behind(notice.port as u16)?)))
            else {
                return Some(caller);
            };
            (notice.port, notice.families) = (port.into(), SHORT);
            to
        } else if notice.address == GATEWAY.to_bits() {
            let (to, port) = self.behind_gateway(notice.port, world)?;
            notice.port = port;
            to
        } else {
            *self.addresses.get(&notice.address)?
        };
        notice.address = own_address(world.specs, to);
        world.has_route(caller, to).then_some(to)
    }

    /// The host and the port to which a port of the machine leads: a published one, or else a host in the machine's network.
    fn behind_gateway(&self, port: u32, world: &World<'_>) -> Option<(Host, u32)> {
        let machine = (0..world.specs.len()).find(|n| world.has_mode(*n, &Mode::Host));
        let is_taken = machine.is_some_and(|machine| self.listening_host(machine, port, world).is_some());
        let mut others = (0..world.specs.len()).filter(|n| !world.has_mode(*n, &Mode::Host));
        let published = others.find_map(|n| Some((n, world.specs[n].port_behind(port as u16)?.into())));
        published.filter(|_| !is_taken).or(machine.map(|machine| (machine, port)))
    }

    /// The host that listens on `port`, among those that share the network of `host`.
    pub(super) fn listening_host(&self, host: Host, port: u32, world: &World<'_>) -> Option<Host> {
        world.neighbours(host).find(|other| self.listeners.contains_key(&(*other, port)))
    }

    /// The port on which a mock accepts connections.
    pub(super) fn mock_port(&self, host: Host, world: &World<'_>) -> Option<u32> {
        if !self.mocks.contains(&host) {
            return None;
        }
        world.specs[host].port.map(u32::from).or_else(|| self.first_port(host))
    }

    /// Redirects a call to a mock from a port on which the mock does not listen.
    /// Returns the mock's real port, and whether the caller speaks TLS.
    pub(super) fn public_port(&self, host: Host, notice: &ControlMessage, world: &World<'_>) -> Option<(u32, bool)> {
        // A call without TLS is redirected from any port.
        if let Some(own) = self.mock_port(host, world)
            && !is_loopback(notice.address)
            && !PUBLIC_PORTS.contains(&(notice.port, true))
            && !self.listeners.contains_key(&(host, notice.port))
        {
            return Some((own, false));
        }
        // Otherwise only a host with public names is redirected to, from a public port, and only if it speaks no TLS itself.
        let spec =
            world.specs.get(host).filter(|it| !it.network.public_names.is_empty() && !is_loopback(notice.address))?;
        let (_, has_tls) = PUBLIC_PORTS.into_iter().find(|(port, _)| *port == notice.port)?;
        let own = spec.port.map(u32::from).or_else(|| self.first_port(host))?;
        let is_plain = !PUBLIC_PORTS.contains(&(own, true));
        (is_plain && !self.listeners.contains_key(&(host, notice.port))).then_some((own, has_tls))
    }
}
