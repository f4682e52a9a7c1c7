//! The scenarios that can be simulated, and who carries out their plans. The simulator itself knows none; this binary
//! passes them in.

use dacapo_harness::{Engine, Outcome, Plan, PlanError, Profile, RunOptions, Runner};
use dacapo_properties::Scenario;
use dacapo_sim::lua::{LuaScenario, PREFIX};

use crate::{exit::Usage, past::recorded, programs, rolling_update};

/// Those of the bank.
pub(crate) fn all() -> Vec<Box<dyn Scenario>> {
    vec![Box::new(dacapo_bank::bank()), Box::new(dacapo_bank::lua::bank())]
}

/// The scenario of this name.
pub(crate) fn named(name: &str) -> anyhow::Result<Box<dyn Scenario>> {
    if programs::flags(name).is_some() {
        return programs::scenario(name);
    }
    if let Some((file, scenario)) = recorded::parts(name) {
        return recorded::scenario(file, scenario);
    }
    if name.starts_with(PREFIX) {
        let scenario = LuaScenario::named(name).map_err(|error| Usage::error(error.to_string()))?;
        return Ok(Box::new(scenario));
    }
    if let Some(folder) = name.strip_prefix(dacapo_bank::lua::PREFIX) {
        let scenario = dacapo_bank::lua::bank_in(folder.as_ref()).map_err(|error| Usage::error(error.to_string()))?;
        return Ok(Box::new(scenario));
    }
    if name == crate::moving_consumer::NAME {
        return Ok(Box::new(crate::moving_consumer::scenario()));
    }
    if name == rolling_update::NAME {
        return Ok(Box::new(rolling_update::scenario()));
    }
    let mut known = Vec::new();
    for scenario in all() {
        if scenario.name() == name {
            return Ok(scenario);
        }
        known.push(scenario.name());
    }
    Err(Usage::error(format!(
        "there is no scenario {name:?}; use one of: {}, bank-lua:DIR for the bank with your own scripts, or \
         lua:DIR:WORKLOAD for your own services",
        known.join(", ")
    )))
}

/// Carries out the plans of the scenario of this name.
pub(crate) fn runner(name: &str) -> anyhow::Result<Box<dyn Runner>> {
    if programs::flags(name).is_some() { programs::runner(name) } else { Ok(Box::new(Simulator(named(name)?))) }
}

/// Draws the plan of a seed.
pub(crate) fn draw(scenario: &dyn Scenario, seed: u64, profile: &Profile) -> anyhow::Result<Plan> {
    if programs::flags(scenario.name()).is_some() {
        return programs::draw(scenario, seed, profile);
    }
    Ok(Plan::draw(scenario, seed, profile))
}

/// The engine for a plan of this scenario, if this one was asked for. Programs are run in one way only.
pub(crate) fn engine(name: &str, asked: Engine) -> Engine {
    if programs::flags(name).is_some() { Engine::Event } else { asked }
}

/// What carries out its plans, for people.
pub(crate) fn engine_words(name: &str, engine: Engine) -> String {
    if programs::flags(name).is_some() { "real processes".to_owned() } else { format!("{engine} engine") }
}

/// The simulator's engines, for a scenario of services on the bus.
struct Simulator(Box<dyn Scenario>);

impl Runner for Simulator {
    fn scenario(&self) -> &dyn Scenario {
        &*self.0
    }

    fn run(&self, plan: &Plan, options: &RunOptions) -> Result<Outcome, PlanError> {
        dacapo_sim::run(&*self.0, plan, options)
    }
}
