//! Passes each packet that was sent to the parts of the supervisor that observe traffic, and to the engine if it has asked.

use std::io;

use super::{Run, rest::Sign};
use crate::run_request::Line;

impl Run<'_> {
    pub(super) fn report_packets(&mut self) -> io::Result<()> {
        // Earlier packets may wait for the end of the dump.
        if self.is_dumping() {
            return Ok(());
        }
        for packet in self.network.sent.as_mut().map_or_default(std::mem::take) {
            let (from, to) = (packet.hosts[packet.way], packet.hosts[1 - packet.way]);
            self.record_sign(from, Sign::Message { to, bytes: packet.bytes.len() });
            if let Some(watch) = &mut self.second_start {
                watch.observe_packet(&packet);
            }
            self.track_keys(&packet)?;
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
