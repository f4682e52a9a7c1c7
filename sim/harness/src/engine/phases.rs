//! The phases of a run, and when each ends: faults, recovery, completion, final requests.

use dacapo_core::{NodeName, ServiceName, trace::What};
use dacapo_properties::{Judge, Operation, Scenario, Violation};

use crate::{
    engine::pending_operations::PendingOperations,
    liveness::{self, LogProgress},
    plan::{Plan, Settings},
};

/// How long a healed and finished run goes on, so that what is under way arrives.
pub const SETTLE_US: u64 = 500_000;

/// Whose doing faults and healing are in the trace.
pub fn simulator() -> NodeName {
    NodeName::of("simulator")
}

/// Who judges a run of this plan: the promises of the bus, and the properties of the scenario.
pub fn judge(scenario: &dyn Scenario, plan: &Plan) -> Judge {
    if plan.is_of_cluster() {
        return Judge::of_cluster(&plan.settings.limits, scenario.properties());
    }
    let spares = (0..plan.restores()).map(|_| scenario.properties()).collect();
    Judge::new(&plan.settings.limits, scenario.properties()).renewing(spares)
}

/// Where a run is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// Faults are on.
    Faults,
    /// All is healed; everything must end before this time.
    Healed {
        /// By the run's time, in microseconds.
        until_us: u64,
    },
    /// Everything has ended; what is under way arrives.
    Settling {
        /// By the run's time, in microseconds.
        until_us: u64,
    },
    /// The customers look at everything; they must be done before this time.
    Inspecting {
        /// By the run's time, in microseconds.
        until_us: u64,
    },
}

/// Records the end of all faults: those that ended now, and those that never began. The bound within which everything
/// must be done, in microseconds.
pub fn heal(
    settings: &Settings,
    (ended, never): (Vec<u32>, Vec<u32>),
    progress: &LogProgress,
    pending: &PendingOperations,
    mut record: impl FnMut(What),
) -> u64 {
    for fault in ended {
        record(What::FaultEnded { fault });
    }
    for fault in never {
        record(What::FaultNeverFired { fault });
    }
    // An operation that is still open may cause a few events, each handled by a few services.
    let backlog = progress.backlog() + pending.open() * 8;
    let bound_us = liveness::bound_us(settings, backlog);
    record(What::Healed { bound_us });
    bound_us
}

/// Whether every operation and every event has ended.
pub fn is_done(pending: &PendingOperations, progress: &LogProgress, services: &[ServiceName]) -> bool {
    pending.open() == 0 && progress.is_done(services)
}

/// What customers ask when all is done.
pub fn inspections(scenario: &dyn Scenario, plan: &Plan) -> Vec<Operation> {
    let mut inspections = scenario.inspections(&plan.operations, first_inspection(plan));
    for inspection in &mut inspections {
        inspection.customer %= plan.settings.customers;
        inspection.at_us = 0;
    }
    inspections
}

/// The first id that no operation of the plan has.
pub(crate) fn first_inspection(plan: &Plan) -> u64 {
    plan.operations.iter().map(|operation| operation.id).max().unwrap_or_default().saturating_add(1)
}

/// The bound is over, and no property says what is missing: the engine does.
pub fn stuck(pending: &PendingOperations, progress: &LogProgress) -> Violation {
    let message = match pending.describe_open(3) {
        open if open.is_empty() => progress.describe_undone(3),
        open => open,
    };
    Violation {
        property: "everything_ends",
        sentence: "once faults stop, every operation gets a response and every event is completed, skipped, parked or \
                   behind a parked one, within the bound",
        step: 0,
        message,
        steps: Vec::new(),
    }
}

/// A process panicked.
pub fn panicked(step: u64, message: String) -> Violation {
    Violation {
        property: "no_panic",
        sentence: "no process panics: a machine that breaks one of its own rules stops loudly",
        step,
        message,
        steps: Vec::new(),
    }
}

/// Stands in the place of a property where a run has met a limit of the simulator, and says nothing about the programs.
pub const BEYOND_LIMITS: &str = "beyond_limits";

/// The run has met a limit of the simulator. An [`Outcome`](crate::Outcome) has no other way to say so than a violation;
/// campaigns and checks end as inconclusive.
pub fn beyond_limits(step: u64, message: String) -> Violation {
    let sentence = "the simulator cannot decide this run";
    Violation { property: BEYOND_LIMITS, sentence, step, message, steps: Vec::new() }
}
