//! Decides whether a run continues until its workflows rest. [`waiting_timers`](crate::engine::waiting_timers) says how.

use dacapo_properties::Scenario;
use dacapo_service::invariants::Declaration;
use serde::{Deserialize, Serialize};

use super::Plan;
use crate::{Fault, Harm};

/// Why a run goes on until its workflows rest. The run is the same either way, but a strict one has more properties.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Rest {
    /// Its campaign is strict, and the shorter run may pass.
    Strict,
    /// It cannot be judged sooner.
    Needed,
}

impl Plan {
    /// Records in a new plan how its run ends, and its bus revision. On a bus, clocks recover after the faults.
    /// An id that can get stuck is judged only at rest.
    pub(super) fn mark_end(&mut self, scenario: &dyn Scenario) {
        self.details.bus_revision = if has_bus(scenario) { super::BUS_REVISION } else { 0 };
        let outlasts = |fault: &Fault| matches!(fault.what, Harm::ClockStep { .. } | Harm::ClockDrift { .. });
        self.details.clocks_recover = self.faults.iter().any(outlasts) && has_bus(scenario);
        if scenario.declarations().list().iter().any(Declaration::demands_rest) {
            (self.details.until_rest, self.details.rests_after_jumps) = (Some(Rest::Needed), true);
        }
    }

    /// This plan, whose run goes on from timer to timer after its faults.
    #[doc(hidden)]
    #[must_use]
    pub fn until_rest(self) -> Self {
        let rest = self.details.until_rest.unwrap_or(Rest::Needed);
        self.with_rest(Some(rest))
    }

    /// This plan with the end that a strict campaign gives it.
    pub(crate) fn with_strict_end(self, scenario: &dyn Scenario) -> Self {
        if has_bus(scenario) && !self.has_trial() { self.with_rest(Some(Rest::Strict)) } else { self }
    }

    /// Whether the plan has the end that a strict campaign gives it.
    #[doc(hidden)]
    pub fn has_strict_end(&self) -> bool {
        self.details.until_rest == Some(Rest::Strict)
    }

    /// This plan with another end.
    #[doc(hidden)]
    #[must_use]
    pub fn with_rest(mut self, until_rest: Option<Rest>) -> Self {
        self.details.until_rest = until_rest;
        self
    }
}

/// Whether the runs of a scenario have a bus, and so may have timers and calls.
pub(crate) fn has_bus(scenario: &dyn Scenario) -> bool {
    scenario.has_programs_on_bus() || !scenario.services().is_empty()
}
