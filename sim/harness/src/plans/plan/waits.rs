//! Plans whose requests [wait for the log](crate::runs::engine::waits).

use dacapo_properties::{Operation, Scenario};

use super::{Plan, rest::has_bus};

/// The longest delay after a wait. It is limited because a delay is simulated second by second, with all heartbeats.
const DELAY_MAX_US: u64 = 600_000_000;

impl Plan {
    /// Without a bus, there is no timer to wait for.
    pub(super) fn fitted_to_waits(mut self, scenario: &dyn Scenario) -> Self {
        if !self.operations.iter().any(Operation::waits_for_log) || has_bus(scenario) {
            return self;
        }
        self.operations = self.operations.into_iter().map(|operation| operation.after_timers(None)).collect();
        self
    }

    /// For shrinking: the plan in which one operation does not wait for timers. It still waits for the event that the workload names.
    pub(crate) fn with_less_waiting(&self, which: usize) -> Option<Self> {
        let operation = &self.operations[which];
        operation.details.after_timers.as_ref()?;
        let mut plan = self.clone();
        plan.operations[which] = operation.clone().after_timers(None);
        Some(plan)
    }
}

/// Says why an operation cannot wait as it is written.
pub(super) fn check(operation: &Operation, has_bus: bool, is_at_the_end: bool) -> Result<(), String> {
    let details = &operation.details;
    let delays_us =
        [details.after_event.as_ref().map(|it| it.delay_us), details.after_timers.as_ref().map(|it| it.delay_us)];
    let Some(delay_us) = delays_us.into_iter().flatten().max() else { return Ok(()) };
    if !has_bus {
        return Err("it waits for an event, but there is no bus; add --with-bus, or take `after_event` out".to_owned());
    }
    if is_at_the_end {
        return Err("it is sent after all events, and cannot wait for one; take `after_event` out".to_owned());
    }
    if delay_us > DELAY_MAX_US {
        return Err(format!(
            "its delay is above {} s; wait for the event of a timer instead",
            DELAY_MAX_US / 1_000_000
        ));
    }
    Ok(())
}
