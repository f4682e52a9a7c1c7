//! What the aim of a trial does to one connection. Places in it are counts of the bytes that its caller has sent.

use super::{Event, InFlight, Network, Part, World};
use crate::supervisor::network::Socket;

impl Network {
    /// Nothing from this place on arrives.
    pub(in crate::supervisor) fn hold(&mut self, id: u64, from: usize) {
        if let Some(connection) = self.connections.get_mut(&id) {
            connection.flows[0].held_from = Some(from);
        }
    }

    /// Nothing arrives that the listener sends from now on.
    pub(in crate::supervisor) fn hold_reply(&mut self, id: u64) {
        if let Some([_, answering]) = self.connections.get_mut(&id).map(|it| &mut it.flows) {
            answering.held_from = Some(answering.taken_bytes);
        }
    }

    /// Only so many bytes of the listener arrive, or those that have arrived already.
    pub(in crate::supervisor) fn hold_reply_from(&mut self, id: u64, from: usize) {
        if let Some(connection) = self.connections.get_mut(&id) {
            connection.flows[1].held_from = Some(from);
        }
    }

    /// Returns the caller's socket, if its own bytes were held.
    pub(in crate::supervisor) fn release(&mut self, id: u64, now_ns: u64) -> Option<Socket> {
        if self.connections.get_mut(&id)?.flows[1].held_from.take().is_some() {
            self.at(now_ns, Event::Arrival { connection: id, way: 1 });
            return None;
        }
        self.connections.get_mut(&id)?.flows[0].held_from = None;
        self.at(now_ns, Event::Arrival { connection: id, way: 0 });
        Some(self.connections.get(&id)?.ends[0].as_ref()?.socket)
    }

    /// The caller hears nothing more of the listener, not even that it closes.
    pub(in crate::supervisor) fn silence(&mut self, id: u64) {
        if let Some(connection) = self.connections.get_mut(&id) {
            connection.flows[1].is_muted = true;
        }
    }

    /// For the listener the connection ends at this place, which is still under way. The caller hears only [`Self::reply`].
    pub(in crate::supervisor) fn cut_off(&mut self, id: u64, from: usize, world: &World<'_>) {
        let Some([asking, answering]) = self.connections.get_mut(&id).map(|it| &mut it.flows) else { return };
        (asking.is_muted, answering.is_muted) = (true, true);
        while asking.taken_bytes > from
            && let Some(InFlight { part, .. }) = asking.travelling.pop_back()
        {
            if let Part::Bytes(bytes) = part {
                asking.taken_bytes -= bytes.len();
                asking.travelling_bytes -= bytes.len();
            }
        }
        self.set_out(id, 0, Part::End, world);
    }

    /// Sends bytes in the listener's name, or its end if there are none. Returns the caller's socket.
    pub(in crate::supervisor) fn reply(&mut self, id: u64, bytes: &[u8], world: &World<'_>) -> Option<Socket> {
        self.set_out(id, 1, if bytes.is_empty() { Part::End } else { Part::Bytes(bytes.to_vec()) }, world);
        Some(self.connections.get(&id)?.ends[0].as_ref()?.socket)
    }
}
