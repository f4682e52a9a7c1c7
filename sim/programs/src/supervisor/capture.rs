//! Tells the engine what is sent over connections, if it has asked for that.

use std::io;

use super::{Run, rest::Sign};
use crate::run_request::Line;

impl Run<'_> {
    pub(super) fn report_packets(&mut self) -> io::Result<()> {
        // Earlier packets may wait for the end of the dump.
        if self.is_dumping() {
            return Ok(());
        }
        for packet in self.network.sent.as_mut().map(std::mem::take).unwrap_or_default() {
            let (from, to) = (packet.hosts[packet.way], packet.hosts[1 - packet.way]);
            self.note_sign(from, Sign::Message { to, bytes: packet.bytes.len() });
            if let Some(watch) = &mut self.second_start {
                watch.take_packet(&packet);
            }
            self.follow_keys(&packet)?;
            self.dump_for_packet(&packet)?;
            let cause = self.probe_packet(&packet)?;
            self.count_message(&packet, cause);
            if self.request.captures {
                self.report(&Line::Packet(self.plan_us(), packet))?;
            }
        }
        Ok(())
    }
}
