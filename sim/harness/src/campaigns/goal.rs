//! What a campaign is meant to test. Its [verdict](super::verdict) compares that with what the runs have tested.

use dacapo_properties::Scenario;
use serde::{Deserialize, Serialize};

use super::{mix::Mix, tally::Tally};
use crate::{
    plans::{fault::Family, plan::rest::has_bus, profile::Profile},
    runs::{engine::Engine, engines::FULL_STACK_EVERY, marks::Mark},
};

/// From this many seeds on, a campaign should reach its marks, and call each handler. A single seed is not expected to.
pub(crate) const SEEDS_FOR_COVERAGE: u64 = 2;

/// What a campaign is meant to test. The default asks for nothing, as the replay of one plan does.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Goal {
    /// Whether a gap makes the campaign inconclusive.
    pub is_strict: bool,
    /// The coverage marks that it should reach.
    #[serde(skip)]
    pub marks: Vec<Mark>,
    /// The situations that a test in Rust demands.
    pub(crate) situations: Vec<String>,
    /// The properties of a test in Rust. Each must be checked.
    pub(crate) properties: Vec<String>,
    /// Whether the user has asked for a part of a test's runs, to look at them. Coverage is not judged then.
    pub(crate) is_sample: bool,
    /// What every partition of a test has [missed](Self::unmet). Their journals lack the counts to find that out again.
    #[serde(skip)]
    pub(crate) unmet_in_partitions: Option<Vec<String>>,
    /// The name of its profile.
    pub(super) profile: String,
    /// The kinds of faults that its profile has.
    pub(super) kinds: Vec<Family>,
    /// Those that the user has asked for by name.
    pub(super) named_kinds: Vec<Family>,
    /// Those that none of its engines can simulate.
    impossible_kinds: Vec<Family>,
    pub(super) has_light_seeds: bool,
    pub(super) is_of_programs: bool,
}

impl Goal {
    /// The goal of a campaign that draws its plans from `profile`, and runs a seed on the engine that `engine_of` returns.
    pub fn of(
        scenario: &dyn Scenario,
        profile: &Profile,
        named_kinds: Vec<Family>,
        mix: Mix,
        engine_of: &dyn Fn(u64) -> Engine,
    ) -> Self {
        let is_of_programs = scenario.has_programs_on_bus() || !has_bus(scenario);
        let is_possible = |kind: Family| is_of_programs || (1..=FULL_STACK_EVERY).any(|it| engine_of(it).can_do(kind));
        Self {
            profile: profile.name.clone(),
            kinds: profile.families.keys().copied().collect(),
            impossible_kinds: named_kinds.iter().copied().filter(|kind| !is_possible(*kind)).collect(),
            named_kinds,
            has_light_seeds: mix.applies_to(scenario),
            is_of_programs,
            ..Self::default()
        }
    }

    /// Whether the campaign is judged by what it has left untested.
    pub const fn judges_coverage(&self) -> bool {
        !self.is_sample
    }

    /// Whether its profile has any kind of fault.
    pub const fn has_faults(&self) -> bool {
        !self.kinds.is_empty()
    }

    /// What had to happen and never did, in sentences. Each makes any campaign inconclusive.
    pub(crate) fn unmet(&self, tally: &Tally) -> Vec<String> {
        if let Some(unmet) = &self.unmet_in_partitions {
            return unmet.clone();
        }
        let situations = self.situations.iter().map(String::as_str).filter(|name| !tally.reached(name));
        let never_happened = self.overdue_marks(tally).into_iter().chain(situations);
        let unchecked = self.properties.iter().filter(|name| tally.checks.get(*name).is_none_or(|checks| *checks == 0));

        let mut unmet: Vec<String> = never_happened.map(|name| format!("`{name}` never happened")).collect();
        unmet.extend(unchecked.map(|name| format!("`{name}` was never checked")));
        unmet.extend(self.absent_kinds(tally).iter().map(|kind| format!("no fault of the kind `{kind}` ever began")));
        unmet
    }

    /// The marks that no seed has reached. One whose chances are tracked counts only if enough runs could have reached it.
    fn overdue_marks(&self, tally: &Tally) -> Vec<&str> {
        let is_tracked = |mark: &str| tally.chances.runs().any(|(name, _)| name == mark);
        let mut marks = tally.missing(&self.marks);
        marks.retain(|mark| tally.seeds >= SEEDS_FOR_COVERAGE && (!is_tracked(mark) || tally.chances.expect(mark)));
        marks
    }

    /// The named kinds of faults that never began.
    fn absent_kinds(&self, tally: &Tally) -> Vec<Family> {
        // For trials that is only a gap, since a request that reaches only one host has no connection to reset.
        let has_trials = !tally.tested.routes.is_empty();
        let mut kinds = if has_trials { Vec::new() } else { self.named_kinds.clone() };
        // `cluster` says what is simulated, and is no fault.
        kinds.retain(|kind| *kind != Family::Cluster);
        kinds.retain(|kind| self.impossible_kinds.contains(kind) || !tally.has_begun(*kind));
        kinds
    }
}
