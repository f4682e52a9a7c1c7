//! Keeps programs waiting while deadlines pass, and continues their run until its workflows rest.
//!
//! * A delivery waits in the network, with all that follows it on its connection.
//! * A mock fails its calls. Any other external service is the program of its name, which resets and refuses connections.

use std::io;

use dacapo_core::{
    ServiceName,
    trace::{Frame, What},
    wire::FromBus,
};
use dacapo_harness::{Family, basics::cast::simulator::simulator, runs::engine::deadlines::Hold};

use super::Peer;
use crate::{
    supervisor::{Run, phases::Phase},
    system::HostSpec,
};

/// An idle bus notices a jump of its clock within 2 s, and so does a periodic job.
const LEAD_US: u64 = 2_500_000;

impl Run<'_> {
    /// Advances the faults that let deadlines pass, and holds or releases deliveries accordingly.
    pub(in crate::supervisor) fn pass_deadlines(&mut self) -> io::Result<()> {
        let (Some(hold), Some(bus), Some(_)) = (self.faults.hold().cloned(), &self.bus, self.origin_ns) else {
            return Ok(());
        };
        let now_us = self.plan_us();
        for what in self.faults.pass_deadlines(&bus.timers, now_us) {
            match what {
                What::FaultBegun { fault } => {
                    self.begin_fault(fault)?;
                    self.reset_outside(&hold);
                }
                What::FaultEnded { fault } => self.end_fault(fault)?,
                what => self.record(&simulator(), what)?,
            }
        }
        for peer in self.bus.iter_mut().flat_map(|bus| bus.peers.values_mut()) {
            let held_from = peer.held_from(&hold);
            let was_held = std::mem::replace(&mut peer.is_held, held_from.is_some());
            match (was_held, held_from) {
                (false, Some(from)) => self.network.hold_reply_from(peer.stream, from),
                (true, None) => _ = self.network.release(peer.stream, self.now_ns),
                _ => {}
            }
        }
        Ok(())
    }

    /// Whether any commit may begin a fault that resets the connections to an external service.
    pub(in crate::supervisor) fn may_reset_outside(&self) -> bool {
        let Some(bus) = self.bus.as_ref().filter(|_| self.faults.hold().is_some()) else { return false };
        let mut outsides = bus.known.log().services().filter_map(|(courier, _)| courier.as_str().split_once('.'));
        outsides.any(|(_, name)| self.specs.iter().any(|it| it.service.as_str() == name && it.refuses_as(&it.service)))
    }

    /// Resets all connections to the external service whose calls are held, if there is one.
    fn reset_outside(&mut self, hold: &Hold) {
        let Some(outside) = hold.outside() else { return };
        let (network, world) = self.network();
        let (held, others): (Vec<usize>, Vec<usize>) =
            (0..world.specs.len()).partition(|n| world.specs[*n].refuses_as(&outside));
        for host in held {
            for other in &others {
                network.reset(*other, host, &world);
            }
        }
    }

    /// Called when services are idle. Returns whether the run continues until its next timer.
    pub(in crate::supervisor) fn await_next_timer(&mut self) -> io::Result<bool> {
        let now_us = self.plan_us();
        let Some(bus) = &mut self.bus else { return Ok(false) };
        // Work that is overdue ends the run.
        if self.phase == Phase::Inspecting || bus.oldest_work().is_some() {
            return Ok(false);
        }
        let Some(records) = self.faults.await_next_timer(&mut bus.timers, LEAD_US, now_us) else { return Ok(false) };
        bus.timer_awaited_us = now_us;
        for what in records {
            self.record(&simulator(), what)?;
        }
        // The programs get their time for background work again after the last timer.
        self.phase = Phase::Healed;
        Ok(true)
    }
}

impl HostSpec {
    /// Whether this host refuses connections while calls to `outside` are held. Mocks count as spared, so they never do.
    pub(in crate::supervisor) fn refuses_as(&self, outside: &ServiceName) -> bool {
        self.service == *outside && !self.is_spared && !self.without.contains(&Family::Refuse)
    }
}

impl Peer {
    /// If a delivery in flight must be held: how many bytes of the connection may arrive before it.
    fn held_from(&self, hold: &Hold) -> Option<usize> {
        let service = self.service.as_ref()?;
        let must_wait = |frame: &Frame| {
            let Frame::FromBus(frame) = frame else { return false };
            matches!(&**frame, FromBus::Deliver(deliver) if hold.keeps_delivery(service, &deliver.event.key))
        };
        // Each written frame has the byte count at which it ends. The hold begins where the frame before the held one ends.
        let end = self.in_flight.iter().find(|(_, frame)| must_wait(frame))?.0.unwrap_or(usize::MAX);
        Some(self.in_flight.iter().filter_map(|(bytes, _)| *bytes).filter(|bytes| *bytes < end).max().unwrap_or(0))
    }
}
