//! New kinds of faults, which must not fail a campaign that passed before they existed.
//!
//! * [`NEW_KINDS`] lists them. No built-in profile has one. Where a user names or plans it, it is a fault like any other.
//! * For programs, all faults of external services are new. They draw the older kinds only together with the listed ones.
//! * A strict campaign [adds them](Profile::with_new_faults) to its profile.
//! * Any other campaign judges each seed without them. If the seed passes, it [runs again with them](super::seed),
//!   and a violation is a warning with its whole report.
//! * A run [until rest](Plan::with_strict_end) is treated like a new kind. For it and the faults of deadlines, a seed runs
//!   again only if it had timers or calls.
//!
//! Running only the plan with the new kinds would be cheaper. But they shift the timing, so a violation that needs none
//! of them would often be mistaken for one that does.

use std::collections::BTreeMap;

use dacapo_picture::words::count;
use dacapo_properties::Scenario;
use serde::{Deserialize, Serialize};

use super::{
    policy::Needs,
    properties::needs_of,
    result::{SeedFailure, SeedResult},
};
use crate::{
    fault::{Family, Fault},
    plan::{Plan, planned::is_planned, rest::has_bus},
    profile::{Profile, Strength},
    report::{FailureReport, Plain, Violated},
};

/// Each new kind, with an older one. The new kind is added to the profiles that have the older one.
const NEW_KINDS: &[(Family, Family)] = &[
    (Family::OutsideBusy, Family::OutsideSlow),
    (Family::OutsideThrottles, Family::OutsideFails),
    (Family::OutsideErrorStored, Family::OutsideFails),
    (Family::OutsideLate, Family::OutsideSlow),
    (Family::DeadlinePasses, Family::ClockStep),
    (Family::TimerFirst, Family::ClockStep),
    (Family::ServicePaused, Family::CrashAtPoint),
    (Family::OutsideBreaksOff, Family::OutsideAnswerLost),
];

/// More faults of deadlines are drawn, because many meet no deadline, or only services that other faults have stopped.
const DEADLINE_COUNTS: Strength = Strength { count_min: 2, count_max: 5 };

impl Family {
    pub(crate) fn is_new(self) -> bool {
        NEW_KINDS.iter().any(|(new, _)| *new == self)
    }
}

impl Profile {
    /// The profile of a strict campaign; none if there is no new kind to add for this scenario.
    #[doc(hidden)]
    pub fn with_new_faults(&self, scenario: &dyn Scenario) -> Option<Self> {
        let is_named = |kind: Family| kind.is_named_in(&self.name);
        let mut profile = self.clone();
        for &(new, older) in NEW_KINDS {
            // Faults of external services need calls, and all others need a bus.
            let can_happen = || if new.is_of_outsides() { !scenario.calls().is_empty() } else { has_bus(scenario) };
            if is_named(new) || is_named(older) || !can_happen() {
                continue;
            }
            if let Some(strength) = self.families.get(&older) {
                profile.families.entry(new).or_insert(if new.is_of_deadlines() { DEADLINE_COUNTS } else { *strength });
            }
        }
        (profile != *self).then_some(profile)
    }
}

impl Plan {
    /// The plan's faults of new kinds that the user has neither named nor planned. Only a strict campaign draws them.
    #[doc(hidden)]
    pub fn new_faults(&self) -> impl Iterator<Item = &Fault> {
        let is_named = |fault: &Fault| is_planned(fault) || fault.family.is_named_in(&self.profile);
        let is_of_programs = self.is_of_programs();
        let is_new = move |kind: Family| kind.is_new() || (is_of_programs && kind.is_of_outsides());
        self.faults.iter().filter(move |fault| is_new(fault.family) && !is_named(fault))
    }
}

impl SeedResult {
    /// Records the failure of the seed's second run, `second`, as a warning. `repeat` gives the command that reproduces it.
    pub(super) fn warn_of(&mut self, second: Self, plan: &Plan, repeat: &dyn Fn() -> String) {
        let property = second.failed().unwrap_or_default().to_owned();
        if let Some(words) = &second.local.timing.excused {
            self.tested.expired_session = Some((self.seed, words.clone()));
        }
        self.accepted_warning = self.accepted_warning.take().or(second.accepted);
        let report = match second.failure {
            None => return,
            Some(SeedFailure::Violated(violated)) => report(violated, plan, &repeat()),
            Some(
                SeedFailure::Differs(why)
                | SeedFailure::Harness(why)
                | SeedFailure::Unusable(why)
                | SeedFailure::Undecided(why),
            ) => format!("{why}\n{}", repeat()),
        };
        self.tested.new_faults.0.insert(property, Warning { runs: 1, seed: self.seed, report });
    }
}

fn report(mut violated: Violated, plan: &Plan, repeat: &str) -> String {
    violated.faults.retain(|line| plan.new_faults().any(|fault| fault.id == line.fault));
    let (out, commands) = (Plain::default(), vec![("repeat", repeat.to_owned())]);
    // The violation may need no new fault, but only the longer run.
    let faults_of = (!violated.faults.is_empty()).then_some(&violated);
    FailureReport { faults_of, commands, ..FailureReport::of(&violated, plan) }.print(&out);
    out.text()
}

/// The violations that only new kinds of faults have caused, by property.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Warnings(BTreeMap<String, Warning>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Warning {
    runs: u64,
    /// The lowest of the seeds. `report` is about that one.
    seed: u64,
    report: String,
}

impl Warnings {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn add(&mut self, other: &Self) {
        for (property, more) in &other.0 {
            let sum = self.0.entry(property.clone()).or_insert_with(|| Warning { runs: 0, ..more.clone() });
            sum.runs += more.runs;
            if more.seed < sum.seed {
                *sum = Warning { runs: sum.runs, ..more.clone() };
            }
        }
    }

    pub(crate) fn properties(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    pub(crate) fn texts(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|(property, Warning { runs, seed, report })| {
            let cause = if needs_of(property) == Needs::STRICT { property } else { "a new kind of fault" };
            format!(
                "{cause} would fail a strict campaign ({}, first in seed {seed}):\n{report}",
                count(*runs, "run", "runs")
            )
        })
    }
}
