//! The scenarios of the binary: the bank, and five that reach what the bank cannot.

pub mod moving_consumer;
pub mod renewals;
pub mod rolling_update;
pub mod subscriptions;
pub mod totals;

use dacapo_properties::Scenario;
use dacapo_terminal::exit::Usage;

/// The scenarios that are listed: those of the bank.
pub fn listed() -> Vec<Box<dyn Scenario>> {
    vec![Box::new(dacapo_bank::bank()), Box::new(dacapo_bank::lua::bank())]
}

/// The scenario of this name.
pub(super) fn named(name: &str) -> anyhow::Result<Box<dyn Scenario>> {
    let unlisted = match name {
        moving_consumer::NAME => Some(moving_consumer::scenario()),
        renewals::NAME => Some(renewals::scenario()),
        rolling_update::NAME => Some(rolling_update::scenario()),
        subscriptions::NAME => Some(subscriptions::scenario()),
        totals::NAME => Some(totals::scenario()),
        _ => None,
    };
    if let Some(scenario) = unlisted {
        return Ok(Box::new(scenario));
    }
    let mut known = Vec::new();
    for scenario in listed() {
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
