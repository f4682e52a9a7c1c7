//! Decides how a run ends. On a bus, it goes on until its workflows rest; [`waiting_timers`](crate::runs::engine::waiting_timers) says how.

use dacapo_properties::Scenario;
use dacapo_service::invariants::Declaration;

use super::Plan;
use crate::{Fault, Harm};

impl Plan {
    /// Records in a new plan how its run ends, and its bus revision. On a bus, clocks recover after the faults.
    /// An id that can get stuck is judged only at rest.
    pub(super) fn mark_end(&mut self, scenario: &dyn Scenario) {
        let has_bus = has_bus(scenario);
        let outlasts = |fault: &Fault| matches!(fault.what, Harm::ClockStep { .. } | Harm::ClockDrift { .. });
        self.details.bus_revision = if has_bus { super::BUS_REVISION } else { 0 };
        self.details.clocks_recover = has_bus && self.faults.iter().any(outlasts);
        self.details.rests_after_jumps = scenario.declarations().list().iter().any(Declaration::demands_rest);
        self.details.until_rest = has_bus;
    }

    /// This plan, whose run goes on from timer to timer after its faults, or ends without waiting for timers.
    #[must_use]
    pub(crate) const fn with_rest(mut self, until_rest: bool) -> Self {
        self.details.until_rest = until_rest;
        self
    }
}

/// Whether the runs of a scenario have a bus, and so may have timers and calls.
pub(crate) fn has_bus(scenario: &dyn Scenario) -> bool {
    scenario.has_programs_on_bus() || !scenario.services().is_empty()
}
