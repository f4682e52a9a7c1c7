//! Decides which findings fail a campaign, for `sim`, `cargo test`, `replay` and `bugs merge`.
//!
//! * A [`Policy`] is what the user has asked for. A finding has [`Needs`], by default [those of its property](super::properties).
//! * The finding fails the campaign if the policy meets all its needs. Otherwise the unmet needs determine its level and advice.
//! * A saved plan must fail again without its campaign. So the policy sets flags (*marks*) in each plan, which runs are judged by.

use dacapo_core::finding::{Severity, Verdict};
use dacapo_properties::{Judge, Property, Scenario, of_programs::ticks};

use super::properties;
use crate::{
    Family, Plan, Profile,
    engine::update_parks_no_key::UpdateParksNoKey,
    plan::{Aim, PlanDetails, Trial},
};

/// What the user has asked of a campaign.
#[derive(Debug, Clone, Default)]
pub struct Policy {
    strict: bool,
    named_faults: Vec<Family>,
    demanded: Option<Demand>,
    /// Whether the first plan of a seed has the opt-in faults, and the longer run.
    pub draws_new_faults: bool,
}

/// What it takes for a finding to fail a campaign.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Needs {
    strict: bool,
    demand: Option<Demand>,
    /// A campaign that names this kind of fault need not be strict.
    fault: Option<Family>,
}

/// How a user asks for one property.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Demand {
    Check,
    Webhook,
    Verify,
    Impossible,
}

impl Policy {
    /// The policy of a campaign with the profile of this name.
    pub fn new(strict: bool, profile: &str) -> Self {
        Self {
            named_faults: Family::ALL.iter().copied().filter(|kind| kind.is_named_in(profile)).collect(),
            ..Self::strict_if(strict)
        }
    }

    /// A policy that names no fault and demands no property.
    pub fn strict_if(strict: bool) -> Self {
        Self { strict, draws_new_faults: strict, ..Self::default() }
    }

    pub fn fails(&self, needs: Needs) -> bool {
        self.unmet(needs).severity() == Severity::Violation
    }

    /// The needs that this policy leaves unmet.
    fn unmet(&self, needs: Needs) -> Needs {
        let is_named = needs.fault.is_some_and(|kind| self.named_faults.contains(&kind));
        let demand = needs.demand.filter(|_| needs.demand != self.demanded);
        Needs { strict: needs.strict && !self.strict && !is_named, demand, ..needs }
    }

    /// The profile that the first plan of each seed is drawn from.
    pub fn profile(&self, asked: &Profile, scenario: &dyn Scenario) -> Profile {
        let wider = if self.draws_new_faults { asked.with_new_faults(scenario) } else { None };
        wider.unwrap_or_else(|| asked.clone())
    }

    /// Sets the policy's marks in the first plan of a seed.
    pub fn mark_drawn(&self, plan: Plan, scenario: &dyn Scenario) -> Plan {
        if plan.has_trial() {
            return if self.strict { plan.with_strict_trial() } else { plan };
        }
        let has_programs = plan.is_of_programs();
        let plan = if self.strict { self.mark_saved(plan, scenario, has_programs) } else { plan };
        if self.draws_new_faults { plan.with_strict_end(scenario) } else { plan }
    }

    /// Replaces the marks of a plan, except for the mark of a strict end.
    pub fn mark_saved(&self, mut plan: Plan, scenario: &dyn Scenario, is_of_programs: bool) -> Plan {
        plan.details.strict_folders = self.strict && is_of_programs && plan.details.trial.is_none();
        if let Some(trial) = &mut plan.details.trial {
            trial.is_strict = self.strict;
        }
        self.mark_update(plan).with_strict_keys(self.strict, scenario)
    }

    /// Marks whether the rolling update in a plan of services is judged strictly.
    pub(crate) fn mark_update(&self, mut plan: Plan) -> Plan {
        if !plan.is_of_programs() && UpdateParksNoKey::of(&plan).is_some() {
            plan.details.strict_update = self.strict;
        }
        plan
    }
}

impl Needs {
    pub(crate) const NOTHING: Self = Self { strict: false, demand: None, fault: None };
    pub const STRICT: Self = Self { strict: true, ..Self::NOTHING };
    /// Something was not tested, such as a handler. Partial coverage is no wrong result.
    pub const GAP: Self = Self::STRICT;
    pub(crate) const NEVER: Self = Self::demand(Demand::Impossible);

    pub(crate) const fn demand(demand: Demand) -> Self {
        Self { demand: Some(demand), ..Self::NOTHING }
    }

    /// The needs of a violation that depends on an opt-in fault of this kind.
    pub const fn new_fault(kind: Family) -> Self {
        Self { fault: Some(kind), ..Self::STRICT }
    }

    /// The level of a finding whose campaign meets none of these needs.
    pub const fn severity(self) -> Severity {
        match self.demand {
            Some(_) => Severity::Warning,
            None if self.strict => Severity::IfStrict,
            None => Severity::Violation,
        }
    }

    /// When such a finding fails, as tables say it.
    pub const fn word(self) -> &'static str {
        match self.demand {
            None if self.strict => "strict",
            None => "always",
            Some(Demand::Check) => "--check",
            Some(Demand::Webhook) => "--test-webhook",
            Some(Demand::Verify) => "--verify",
            Some(Demand::Impossible) => "never",
        }
    }

    /// How to make a warning fail at the command line.
    pub const fn advice(self) -> Option<&'static str> {
        match self.demand {
            None if self.strict => Some("to fail for it, add --strict"),
            Some(Demand::Check) => Some("to fail there and get a report, demand the property with --check NAME"),
            _ => None,
        }
    }

    /// How to make a warning fail a test in Rust.
    pub(crate) const fn advice_in_rust(self) -> Option<&'static str> {
        match self.demand {
            None if self.strict => Some("To fail for it, add `.strict()`."),
            Some(Demand::Check) => {
                Some("To fail there and get a report, demand the property with `.always(Warning::…)`.")
            }
            _ => None,
        }
    }
}

impl Family {
    /// Whether the user has explicitly included or excluded this family. Saved plans record that only in their profile's name.
    #[doc(hidden)]
    pub fn is_named_in(self, profile: &str) -> bool {
        profile.contains(self.name())
    }
}

impl Plan {
    /// Whether only a strict campaign draws it, so that its seed repeats it only with `--strict`.
    #[doc(hidden)]
    pub fn is_strict(&self) -> bool {
        let details = &self.details;
        has_strict_programs(details) || details.strict_keys || self.has_strict_end() || self.new_faults().count() > 0
    }
}

/// Whether a plan of programs is judged strictly. A trial may have strict folders in any campaign.
pub fn has_strict_programs(details: &PlanDetails) -> bool {
    details.trial.as_ref().map_or(details.strict_folders, |trial| trial.is_strict)
}

/// What a verdict means for the campaign of its trial.
pub fn severity_of(verdict: Verdict, trial: &Trial) -> Severity {
    // Naming a route as a webhook demands that it bears being sent twice, or in another order.
    let is_named = matches!(trial.aim, Some(Aim::Twice { is_named: true } | Aim::Swapped { is_named: true }));
    let policy = Policy { demanded: is_named.then_some(Demand::Webhook), ..Policy::strict_if(trial.is_strict) };
    let needs = match verdict {
        Verdict::AsIfInTurn | Verdict::CreatedTwice if trial.tries_refusal => Needs::STRICT,
        _ => properties::needs_of(verdict.name()),
    };
    policy.unmet(needs).severity()
}

/// Adds the properties that the marks of a plan demand of programs on a bus.
pub fn demanded_of_programs(details: &PlanDetails, properties: Vec<Box<dyn Property>>) -> Vec<Box<dyn Property>> {
    ticks::added_to(properties, has_strict_programs(details))
}

/// Adds the properties that the marks of a plan demand of services in Lua and Rust.
pub(crate) fn demanded_of_services(plan: &Plan, mut properties: Vec<Box<dyn Property>>) -> Vec<Box<dyn Property>> {
    if let Some(of_update) = UpdateParksNoKey::of(plan)
        && Policy::strict_if(plan.details.strict_update).fails(properties::needs_of(of_update.name()))
    {
        properties.push(Box::new(of_update));
    }
    properties
}

/// Adds `one_key_per_intent`, as far as the marks of a plan demand it.
pub fn judging_keys(judge: Judge, details: &PlanDetails) -> Judge {
    if details.strict_keys {
        return judge.judging_all_keys();
    }
    if details.brings_back.is_some() { judge.judging_keys() } else { judge }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_fault_fails_if_it_is_named_or_the_campaign_is_strict() {
        let naming = |kind| Policy { named_faults: vec![kind], ..Policy::default() };
        let policies = [naming(Family::Reset), naming(Family::TimerFirst), Policy::strict_if(true)];
        assert_eq!(policies.map(|policy| policy.fails(Needs::new_fault(Family::TimerFirst))), [false, true, true]);
    }

    #[test]
    fn strict_is_advised_exactly_where_it_makes_a_property_fail() {
        for row in properties::all() {
            let helps = !Policy::default().fails(row.needs) && Policy::strict_if(true).fails(row.needs);
            for advice in [row.needs.advice(), row.needs.advice_in_rust()] {
                assert_eq!(advice.is_some_and(|it| it.contains("strict")), helps, "{}", row.name);
            }
        }
    }
}
