//! The seats under everything that a correct system survives: crashes, partitions, lost answers, late completions.

mod customers;
mod promises;
mod readme;

use std::time::Duration;

use dacapo_example_seats::{payments, seats, seats_with_the_mistake};
use dacapo_sim::prelude::*;

fn simulation(seats: impl Service) -> Simulation {
    Simulation::of([service(seats, 3), service(payments(), 2)])
        .named("seats")
        .actions(customers::fight())
        .operations(30)
        .lasting(Duration::from_secs(4))
        .declare(promises::a_seat_is_sold_once())
        .declare(promises::who_has_a_seat_pays())
        .declare(promises::sale())
        .inspect(|_| vec![Operation::get("seats", "/plan")])
        .eventually(promises::the_plan_agrees_with_the_log())
        .sometimes(promises::a_cancelled_seat_was_sold_again())
        .sometimes(promises::somebody_came_too_late())
        .strict()
}

#[test]
fn seats_survive_the_swarm() {
    let checked = simulation(seats()).check(seeds(50));
    assert!(checked.checks["the_plan_agrees_with_the_log"] >= 50, "{checked}");
}

#[test]
fn the_mistake_is_found_and_told_as_the_readme_shows() {
    let error = simulation(seats_with_the_mistake()).try_check(seeds(50)).expect_err("a seat is sold twice");
    let failure = error.broken().expect("a promise is broken");
    assert_eq!(failure.property, "a_seat_is_sold_once");
    assert!(failure.drawn.operations.len() >= 30, "many things were going on");
    assert_eq!((failure.plan.operations.len(), failure.plan.faults.len()), (2, 0), "two customers, one seat: {error}");
    readme::shows(&error.to_string());
}
