//! Sends the engine the observations from which the details of a report are built, if it has requested them.
//! Also forwards the stack traces of the programs' calls.

use std::io;

use dacapo_preload::observed::Call;

use super::{Run, US_NS};
use crate::run_request::{Audit, Ending, Line, Observation};

impl Run<'_> {
    /// Before a host's turn, sets whether its stacks are captured. They are not at its first start, where migrations make many.
    pub(super) fn set_stack_capture(&self, n: usize) {
        let Some((spec, process)) = self.specs.get(n).zip(self.hosts[n].process.as_ref()) else { return };
        let is_asked = self.request.audit == Audit::Detail
            || self.probe.as_ref().is_some_and(|probe| probe.journal.wants_stacks_of(n));
        let is_mock = !spec.network.public_names.is_empty();
        let is_application = !spec.is_bus && !is_mock;
        process.page.life().read_stacks(is_asked && is_application && self.origin_ns.is_some());
    }

    /// Resolves the stack of an encoded call of host `n`. Gives it to the probe, and reports the stacks that are new.
    fn forward_stack(&mut self, n: usize, call: &[u8]) -> io::Result<()> {
        let Some((call, process)) = Call::decode(call).zip(self.hosts[n].process.as_mut()) else { return Ok(()) };
        let reader = process.stacks.get_mut();
        let stack = reader.stack(call.stack);
        let new = reader.take_new();
        let has_found_node = reader.take_node();
        if has_found_node {
            self.report_observation(Observation::RunsNode(n))?;
        }
        if let Some((stack, probe)) = stack.zip(self.probe()) {
            probe.journal.add_stack(n, stack);
        }
        new.into_iter().try_for_each(|(number, stack)| self.report_observation(Observation::Stack(n, number, stack)))
    }

    pub(super) fn report_observation(&mut self, observation: Observation) -> io::Result<()> {
        if let Observation::Call(n, call) = &observation {
            self.forward_stack(*n, call)?;
        }
        if self.request.audit == Audit::Detail { self.report(&Line::Seen(self.plan_us(), observation)) } else { Ok(()) }
    }

    /// Reports the calls in which the threads of programs are blocked, if the run is stuck.
    pub(super) fn report_waits(&mut self) -> io::Result<()> {
        if !matches!(self.ending, Some(Ending::Stuck(_))) {
            return Ok(());
        }
        // Each wait has the time of the plan at which it began, which is 0 if the plan had not begun.
        let origin_ns = self.origin_ns.unwrap_or(u64::MAX);
        for host in 0..self.specs.len() {
            let waits = self.hosts[host].process.iter().flat_map(|process| process.page.life().waits());
            let waits =
                waits.map(|(call, socket, ns)| (call.to_lowercase(), socket, ns.saturating_sub(origin_ns) / US_NS));
            self.report_observation(Observation::Waits(host, waits.collect()))?;
        }
        Ok(())
    }
}
