//! New kinds of faults, which must not fail a campaign that passed before they existed.
//!
//! * [`NEW_KINDS`] lists them. No built-in profile has one. Where a user names or plans it, it is a fault like any other.
//! * For programs, all faults of external services are new. They draw the older kinds only together with the listed ones.
//! * A strict campaign [adds them](Profile::with_new_faults) to its profile.
//! * Any other campaign judges each seed without them. If the seed passes, it [runs again with them](SeedResult::try_new_faults),
//!   and a violation is a warning with its whole report.
//! * A run [until rest](Plan::with_strict_end) is treated like a new kind. For it and the faults of deadlines, a seed runs
//!   again only if it had timers or calls.
//!
//! Running only the plan with them would be cheaper. But they shift the timing, so a violation that needs none of them
//! would often pass for one that does.

use std::collections::BTreeMap;

use dacapo_picture::words::count;
use dacapo_properties::Scenario;
use serde::{Deserialize, Serialize};

use super::{
    examination::Examination,
    result::{SeedFailure, SeedResult},
};
use crate::{
    acceptance::Acceptance,
    fault::{Family, Fault},
    plan::{Plan, rest::has_bus},
    profile::{Profile, Strength},
    report::{FailureReport, Plain, Telling, Violated},
    run::{RunOptions, Runner},
    simulation::planned::is_planned,
    tested::Tester,
};

/// Each new kind, with the older one whose profiles it joins.
const NEW_KINDS: &[(Family, Family)] = &[
    (Family::OutsideBusy, Family::OutsideSlow),
    (Family::OutsideThrottles, Family::OutsideFails),
    (Family::OutsideErrorStored, Family::OutsideFails),
    (Family::OutsideLate, Family::OutsideSlow),
    (Family::DeadlinePasses, Family::ClockStep),
    (Family::TimerFirst, Family::ClockStep),
];

/// Many faults of deadlines meet none, or meet services that other faults have stopped.
const OF_DEADLINES: Strength = Strength { count_min: 2, count_max: 5 };

/// Runs of programs are costly, so only one of so many seeds runs again for time alone.
const PROGRAMS_AGAIN_EVERY: u64 = 10;

/// How each warning begins.
pub(crate) const HEADING: &str = "a new kind of fault would fail a strict campaign";

impl Family {
    pub(crate) fn is_new(self) -> bool {
        NEW_KINDS.iter().any(|(new, _)| *new == self)
    }
}

impl Profile {
    /// The profile of a strict campaign; none if there is no new kind to add for this scenario.
    #[doc(hidden)]
    pub fn with_new_faults(&self, scenario: &dyn Scenario) -> Option<Self> {
        // The name of a profile has the kinds that a user has chosen or left out.
        let is_named = |kind: Family| self.name.contains(kind.name());
        let mut profile = self.clone();
        for &(new, older) in NEW_KINDS {
            if is_named(new) || is_named(older) || (new.is_of_outsides() && scenario.calls().is_empty()) {
                continue;
            }
            if new.is_of_deadlines() && !has_bus(scenario) {
                continue;
            }
            if let Some(strength) = self.families.get(&older) {
                profile.families.entry(new).or_insert(if new.is_of_deadlines() { OF_DEADLINES } else { *strength });
            }
        }
        (profile != *self).then_some(profile)
    }
}

impl Plan {
    /// Its faults of new kinds that nobody has named or planned. Only a strict campaign draws them.
    #[doc(hidden)]
    pub fn new_faults(&self) -> impl Iterator<Item = &Fault> {
        let is_named = |fault: &Fault| is_planned(fault) || self.profile_name().contains(fault.family.name());
        let is_of_programs = self.is_of_programs();
        let is_new = move |kind: Family| kind.is_new() || (is_of_programs && kind.is_of_outsides());
        self.faults.iter().filter(move |fault| is_new(fault.family) && !is_named(fault))
    }
}

impl SeedResult {
    /// The profile of its seed's second run; none if that can show nothing new.
    #[doc(hidden)]
    pub fn second_profile(&self, profile: &Profile, scenario: &dyn Scenario) -> Option<Profile> {
        let wider = profile.with_new_faults(scenario).unwrap_or_else(|| profile.clone());
        let adds_others = wider.families.keys().any(|it| !it.is_of_deadlines() && !profile.families.contains_key(it));
        (adds_others || self.tries_time(scenario)).then_some(wider)
    }

    fn tries_time(&self, scenario: &dyn Scenario) -> bool {
        let is_sampled = !scenario.has_programs_on_bus() || self.seed.is_multiple_of(PROGRAMS_AGAIN_EVERY);
        is_sampled && (self.local.timing.has_timers || self.local.timing.has_calls)
    }

    /// If its seed has passed, runs that seed's plan with new faults, and notes a failure as a warning. `repeat` says how
    /// to fail there.
    #[doc(hidden)]
    pub fn try_new_faults(&mut self, runner: &dyn Runner, plan: &Plan, accepted: &[Acceptance], repeat: &str) {
        let tries_time = self.tries_time(runner.scenario());
        let is_longer = tries_time && self.local.timing.has_timers && plan.has_strict_end();
        let is_new = is_longer || plan.new_faults().any(|fault| tries_time || !fault.family.is_of_deadlines());
        if self.failure.is_some() || self.accepted.is_some() || !is_new {
            return;
        }
        let examination = Examination { telling: Telling::Story, accepted, ..Examination::PLAIN };
        let tester = Tester::of(runner.scenario());
        let options = tester.watching(RunOptions { engine: self.engine, ..RunOptions::default() });
        let tried = match examination.run_drawn(runner, plan, &options, &|_| true) {
            Ok(run) => run.result,
            Err(error) => Self::unusable(self.seed, self.engine, error.to_string()),
        };
        let property = tried.failed().unwrap_or_default().to_owned();
        if let Some(words) = &tried.local.timing.excused {
            self.tested.expired_session = Some((self.seed, words.clone()));
        }
        self.tested.add_called(&tester.take());
        self.accepted_warning = self.accepted_warning.take().or(tried.accepted);
        let report = match tried.failure {
            None => return,
            Some(SeedFailure::Violated(violated)) => report(violated, plan, repeat),
            Some(
                SeedFailure::Differs(why)
                | SeedFailure::Harness(why)
                | SeedFailure::Unusable(why)
                | SeedFailure::Undecided(why),
            ) => format!("{why}\n{repeat}"),
        };
        self.tested.new_faults.0.insert(property, Warning { runs: 1, seed: self.seed, report });
    }
}

fn report(mut violated: Violated, plan: &Plan, repeat: &str) -> String {
    violated.faults.retain(|line| plan.new_faults().any(|fault| fault.id == line.fault));
    let (out, commands) = (Plain::default(), vec![("repeat", repeat.to_owned())]);
    // It may need only the longer run.
    let faults_of = (!violated.faults.is_empty()).then_some(&violated);
    FailureReport { faults_of, commands, ..FailureReport::of(&violated, plan) }.print(&out);
    out.text()
}

/// What only new faults have brought about, by property.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Warnings(BTreeMap<String, Warning>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Warning {
    runs: u64,
    /// The lowest seed, which the report is of.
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
        self.0.values().map(|Warning { runs, seed, report }| {
            format!("{HEADING} ({}, first in seed {seed}):\n{report}", count(*runs, "run", "runs"))
        })
    }

    /// Names the properties, if there are any.
    pub(crate) fn sentence(&self) -> Option<String> {
        let properties: Vec<&str> = self.properties().collect();
        (!self.is_empty()).then(|| format!("{HEADING}: {}", properties.join(", ")))
    }
}
