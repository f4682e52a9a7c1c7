//! One seed of three stacks. `tools/nightly` runs all of them, with more seeds.

use dacapo_example_stacks::{SetupError, go, gunicorn, postgres};
use dacapo_programs::prelude::*;

fn check(simulation: Result<Simulation, SetupError>) {
    match simulation {
        Ok(simulation) => drop(simulation.twice().check(seeds(1))),
        Err(missing @ SetupError::NotInstalled(_)) => dacapo_testkit::skip(&missing.to_string()),
        Err(error) => panic!("{error}"),
    }
}

#[test]
fn postgres_and_its_standby_keep_what_was_confirmed() {
    check(postgres::simulation());
}

#[test]
fn flask_under_gunicorn_keeps_what_it_has_confirmed() {
    check(gunicorn::simulation());
}

#[test]
fn a_static_go_service_keeps_what_it_has_confirmed() {
    check(go::simulation());
}
