//! Lets a trial hold, mute or cut off one connection. Positions in a connection are byte offsets in what a side has sent.
//! Side 0 is the caller, and side 1 is the listener.

use super::{Event, InFlight, Network, Part, World};
use crate::supervisor::network::Socket;

impl Network {
    /// Holds back the caller's bytes from offset `from` on.
    pub(in crate::supervisor) fn hold(&mut self, id: u64, from: usize) {
        if let Some(connection) = self.connections.get_mut(&id) {
            connection.flows[0].held_from = Some(from);
        }
    }

    /// Holds back everything that the listener sends from now on.
    pub(in crate::supervisor) fn hold_reply(&mut self, id: u64) {
        if let Some([_, responses]) = self.connections.get_mut(&id).map(|it| &mut it.flows) {
            responses.held_from = Some(responses.taken_bytes);
        }
    }

    /// Holds back the listener's bytes from offset `from` on. Those that have already arrived are not affected.
    pub(in crate::supervisor) fn hold_reply_from(&mut self, id: u64, from: usize) {
        if let Some(connection) = self.connections.get_mut(&id) {
            connection.flows[1].held_from = Some(from);
        }
    }

    /// Ends a hold. Returns the caller's socket, if it was the caller's bytes that were held.
    pub(in crate::supervisor) fn release(&mut self, id: u64, now_ns: u64) -> Option<Socket> {
        if self.connections.get_mut(&id)?.flows[1].held_from.take().is_some() {
            self.schedule(now_ns, Event::Arrival { connection: id, side: 1 });
            return None;
        }
        self.connections.get_mut(&id)?.flows[0].held_from = None;
        self.schedule(now_ns, Event::Arrival { connection: id, side: 0 });
        Some(self.connections.get(&id)?.ends[0].as_ref()?.socket)
    }

    /// Drops everything that the listener sends from now on, even its close.
    pub(in crate::supervisor) fn silence(&mut self, id: u64) {
        if let Some(connection) = self.connections.get_mut(&id) {
            connection.flows[1].is_muted = true;
        }
    }

    /// Closes the connection for the listener at offset `from`, which is still in flight. The caller gets only [`Self::reply`].
    pub(in crate::supervisor) fn cut_off(&mut self, id: u64, from: usize, world: &World<'_>) {
        let Some([requests, responses]) = self.connections.get_mut(&id).map(|it| &mut it.flows) else { return };
        (requests.is_muted, responses.is_muted) = (true, true);
        while requests.taken_bytes > from
            && let Some(InFlight { part, .. }) = requests.in_flight.pop_back()
        {
            if let Part::Bytes(bytes) = part {
                requests.taken_bytes -= bytes.len();
                requests.in_flight_bytes -= bytes.len();
            }
        }
        self.transmit(id, 0, Part::End, world);
    }

    /// Sends bytes as if from the listener, or a close if there are none. Returns the caller's socket.
    pub(in crate::supervisor) fn reply(&mut self, id: u64, bytes: &[u8], world: &World<'_>) -> Option<Socket> {
        self.transmit(id, 1, if bytes.is_empty() { Part::End } else { Part::Bytes(bytes.to_vec()) }, world);
        Some(self.connections.get(&id)?.ends[0].as_ref()?.socket)
    }
}
