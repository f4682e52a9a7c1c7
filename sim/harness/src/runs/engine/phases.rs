//! The phases of a run, and when each ends: faults, recovery, completion, final requests.

use dacapo_core::{ServiceName, trace::What};
use dacapo_properties::{Judge, Operation, Property, Scenario, Violation};

use crate::{
    plans::plan::{Plan, Settings, requests::first_inspection},
    runs::{
        engine::{faults::FaultTable, pending_operations::PendingOperations, update_parks_no_key::UpdateParksNoKey},
        liveness::{self, LogProgress},
    },
};

/// How long a healed and finished run goes on, so that messages in flight arrive.
pub(crate) const SETTLE_US: u64 = 500_000;

/// Builds the judge for a run of this plan, from the promises of the bus and the properties of the scenario.
pub fn judge(scenario: &dyn Scenario, plan: &Plan) -> Judge {
    let properties = || {
        let of_update = UpdateParksNoKey::of(plan).map(|it| Box::new(it) as Box<dyn Property>);
        plan.properties_of(scenario).into_iter().chain(of_update).collect()
    };
    let trusts_bus = plan.details.trusts_bus && plan.bug.is_none();
    let has_calls = !scenario.calls().is_empty();
    let with_operators = |judge: Judge| {
        let judge = judge.judging_handlers().judging_pauses(plan.pauses_service()).judging_keys(has_calls);
        let judge = judge.judging_untried_calls(has_calls && !trusts_bus);
        judge.judging_forgettings(plan.forgets_persons()).judging_expiry(plan.retention())
    };
    if plan.is_of_cluster() {
        return with_operators(Judge::of_cluster(&plan.settings.limits, properties()));
    }
    // After each restore of a backup, the properties begin afresh.
    let spares = (0..plan.restores()).map(|_| properties()).collect();
    let new = if trusts_bus { Judge::of_services } else { Judge::new };
    let judge = new(&plan.settings.limits, properties()).renewing(spares);
    let has_follower = plan.faults.iter().any(|fault| fault.what.follower_crashes().is_some());
    with_operators(judge.judging_follower(has_follower))
}

/// The phase that a run is in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// Faults are on.
    Faults,
    /// All faults have healed, and everything must end before this time.
    Healed {
        /// By the run's time, in microseconds.
        until_us: u64,
    },
    /// Everything has ended, and messages in flight arrive.
    Settling {
        /// By the run's time, in microseconds.
        until_us: u64,
    },
    /// The customers send their final reads, which must be done before this time.
    Inspecting {
        /// By the run's time, in microseconds.
        until_us: u64,
    },
}

impl Phase {
    /// This phase with another end.
    #[must_use]
    pub fn until(self, until_us: u64) -> Self {
        match self {
            Self::Faults => self,
            Self::Healed { .. } => Self::Healed { until_us },
            Self::Settling { .. } => Self::Settling { until_us },
            Self::Inspecting { .. } => Self::Inspecting { until_us },
        }
    }
}

/// Records the end of all faults: those that ended now, and those that never began. Returns the time bound within which
/// everything must be done, in microseconds.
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
    let bound_us = bound_us(settings, progress, pending);
    record(What::Healed { bound_us });
    bound_us
}

/// Ends all faults, for [`heal`]. The timers that are due by now become work of the run.
pub fn end_faults(faults: &mut FaultTable, progress: &mut LogProgress, now_us: u64) -> (Vec<u32>, Vec<u32>) {
    let ended = faults.heal(now_us);
    progress.timers.heal(faults.bus_time(now_us));
    ended
}

/// Called when the time bound is over. Returns a later deadline if the run may go on: for the probes of parked lanes, or
/// because timers have kept making new work, in which case they are stopped.
pub fn stop_timers(
    settings: &Settings,
    faults: &mut FaultTable,
    progress: &mut LogProgress,
    pending: &PendingOperations,
    now_us: u64,
) -> Option<u64> {
    if progress.begin_to_await_probes() {
        // The first probe may be the longest gap away, and lanes that depend on each other need several.
        let (_, longest_gap) = settings.limits.probe_gaps();
        return Some(now_us + 3 * longest_gap.as_micros() as u64 + bound_us(settings, progress, pending));
    }
    let stopped_at = progress.timers.stop(faults.bus_time(now_us))?;
    faults.stop_bus_time(stopped_at);
    Some(now_us + bound_us(settings, progress, pending))
}

/// Called when all work has ended. Returns the next phase, its end, and the simulator's records. A run until rest goes
/// on to its next timer, and any other settles.
pub fn after_work(
    settings: &Settings,
    faults: &mut FaultTable,
    progress: &mut LogProgress,
    pending: &PendingOperations,
    now_us: u64,
) -> (Phase, u64, Vec<What>) {
    // Heartbeats make the bus and the instances read their clocks.
    let lead_us = settings.limits.heartbeat_deadline.as_micros() as u64;
    let Some(records) = faults.await_next_timer(&mut progress.timers, lead_us, now_us) else {
        let until_us = now_us + SETTLE_US;
        return (Phase::Settling { until_us }, until_us, Vec::new());
    };
    let until_us = now_us + lead_us + bound_us(settings, progress, pending);
    (Phase::Healed { until_us }, until_us, records)
}

/// Called when the run has settled. If requests still wait for the log, they give up, and a new deadline is returned.
pub fn end_waits(
    settings: &Settings,
    progress: &LogProgress,
    pending: &mut PendingOperations,
    now_us: u64,
) -> Option<u64> {
    if !pending.has_waits() || pending.open() == 0 {
        return None;
    }
    pending.give_up_waiting();
    Some(now_us + bound_us(settings, progress, pending))
}

fn bound_us(settings: &Settings, progress: &LogProgress, pending: &PendingOperations) -> u64 {
    // An open operation or a due timer may cause a few events, each handled by a few services.
    let causes = pending.open() + progress.timers.owed().count() as u64;
    liveness::bound_us(settings, progress.backlog() + causes * 8) + pending.delays_us()
}

/// Whether every operation and every event has ended, but for operations that wait for the log.
pub fn is_done(pending: &PendingOperations, progress: &LogProgress, services: &[ServiceName]) -> bool {
    pending.is_at_rest() && progress.is_done(services)
}

/// The final reads, which customers send when all is done.
pub fn inspections(scenario: &dyn Scenario, plan: &Plan) -> Vec<Operation> {
    let mut inspections = scenario.inspections(&plan.operations, first_inspection(plan)).expect("the plan was checked");
    for inspection in &mut inspections {
        inspection.customer %= plan.settings.customers;
        inspection.at_us = 0;
    }
    inspections
}

/// The violation for a run that has exceeded its time bound, if no property reports what is missing.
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

/// The violation for a process that panicked.
pub fn panicked(step: u64, message: String) -> Violation {
    Violation {
        property: "no_panic",
        sentence: "no process panics: a machine that breaks one of its own rules stops loudly",
        step,
        message,
        steps: Vec::new(),
    }
}

/// A pseudo-property for a run that has hit a limit of the simulator, and says nothing about the programs.
pub const BEYOND_LIMITS: &str = "beyond_limits";

/// Why the run of a saved plan decides nothing, if the check that it has violated no longer exists.
pub fn removed_check(check: &str) -> String {
    format!(
        "its check {check} is gone, so a pass shows no fix. If an invariant has replaced it, give that this name; otherwise \
         look for the bug with `dacapo sim`, and delete this file"
    )
}

/// The violation for a run that has hit a limit of the simulator. An [`Outcome`](crate::Outcome) has no other way to
/// report that. Campaigns and checks end as inconclusive.
pub fn beyond_limits(step: u64, message: String) -> Violation {
    let sentence = "the simulator cannot decide this run";
    Violation { property: BEYOND_LIMITS, sentence, step, message, steps: Vec::new() }
}
