//! The supervisor's own connections to programs. They bypass the simulated network, so they have no faults and no trace.

use std::{io, os::fd::OwnedFd};

use dacapo_preload::shared_page::{CONNECTED, Caller, SHORT};

use super::{Host, Network, World, is_loopback};
use crate::supervisor::process::{hand_over, pair};

/// Below the ports that callers get.
const OWN_PORT: u32 = 32_767;

impl Network {
    /// Gives a listener a connection that seems to come from an address, and returns the other end.
    pub(in crate::supervisor) fn connect_privately(
        &mut self,
        from: u32,
        (host, port): (Host, u32),
        world: &World<'_>,
    ) -> io::Result<OwnedFd> {
        let mut listeners = self.listeners.get(&(host, port)).into_iter().flatten();
        let socket = listeners.find(|it| it.families & SHORT != 0).ok_or(io::ErrorKind::ConnectionRefused)?.socket;
        let listener = self.sockets.get_mut(&socket).ok_or(io::ErrorKind::ConnectionRefused)?;
        self.next += 1;
        // Numbers of sockets that processes make are odd.
        let number = (self.next as u32) << 1;
        let own = if is_loopback(from) { from } else { world.address(host) };
        let (theirs, ours) = pair()?;
        hand_over(&listener.fd, &Caller { address: from, port: OWN_PORT, own, number, families: SHORT }, &theirs)?;
        listener.handed += 1;
        world.set_fate((host, number), CONNECTED);
        Ok(ours)
    }
}
