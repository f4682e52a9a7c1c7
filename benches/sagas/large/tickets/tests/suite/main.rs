//! The campaign of the ticket shop. The variable `BUG` switches one of its bugs on.

mod actions;
mod invariants;
mod provider;

use std::{env, time::Duration};

use dacapo_sim::typed::prelude::*;
use tickets::{catalog, door, payments, payouts, sales};

#[test]
fn the_invariants_hold() {
    let services =
        [service(catalog(), 2), service(sales(), 2), service(payments(), 2), service(door(), 2), service(payouts(), 2)];
    let simulation = Simulation::of(services).named("tickets").outside(provider::provider());
    let simulation = invariants::declare(actions::add(simulation)).shrink_within(Duration::ZERO);
    // One seed reaches too little for a strict campaign.
    if env::var_os("DACAPO_SEEDS").is_some() { simulation.strict() } else { simulation }.check(seeds(1));
}
