//! The saved plan of each mistake shows it, and its twin passes that plan. The binary looks for them anew.

use std::time::Duration;

use dacapo_example_mistakes::{MISTAKES, Mistake, Topic};
use dacapo_example_stacks::SetupError;
use dacapo_programs::prelude::*;

/// Replays every third mistake of a topic, and with `DACAPO_THOROUGH` all.
fn replay(topic: Topic) {
    for mistake in MISTAKES.iter().filter(|mistake| mistake.topic == topic).step_by(dacapo_testkit::repeats(3, 1)) {
        let [made, twin] = match [true, false].map(|is_made| mistake.simulation(is_made)) {
            [Ok(made), Ok(twin)] => [made, twin].map(|simulation| simulation.try_check(plan(mistake.plan()))),
            [Err(missing @ SetupError::NotInstalled(_)), _] => {
                dacapo_testkit::skip(&missing.to_string());
                continue;
            }
            [Err(error), _] | [_, Err(error)] => panic!("{}: {error}", mistake.file),
        };
        assert!(made.as_ref().is_err_and(|error| error.broken().is_some()), "{}: {made:?}", mistake.file);
        twin.unwrap_or_else(|error| panic!("the twin of {}: {error}", mistake.file));
    }
}

/// A mistake by its name, and its simulation; none if that cannot be made here.
fn made(name: &str) -> Option<(&'static Mistake, Simulation)> {
    let mistake = MISTAKES.iter().find(|mistake| mistake.name() == name).expect("it is in the table");
    mistake
        .simulation(true)
        .inspect_err(|error| dacapo_testkit::skip(&error.to_string()))
        .ok()
        .map(|made| (mistake, made))
}

#[test]
fn a_plan_is_shrunk_to_the_variations_that_it_needs_and_the_report_names_them() {
    for (name, words) in [("one_read", "the read returned 1,448 of 20,"), ("lock_twice", " ran between this ")] {
        let Some((_, simulation)) = made(name) else { return };
        let simulation =
            simulation.faults(if name == "one_read" { Faults::only([Family::Delay]) } else { Faults::calm() });
        let error = simulation.shrink_within(Duration::from_secs(60)).try_check(seeds(100)).expect_err("it is found");
        let linux = error.broken().and_then(|failure| failure.plan.details.linux.clone()).expect("it has variations");
        assert!((1..=4).contains(&linux.only.len()) && error.to_string().contains(words), "{linux:?}\n{error}");
    }
}

#[test]
fn mistakes_with_the_disk_are_shown_by_their_plans() {
    replay(Topic::Disk);
}

#[test]
fn mistakes_with_the_network_are_shown_by_their_plans() {
    replay(Topic::Network);
}

#[test]
fn mistakes_with_signals_are_shown_by_their_plans() {
    replay(Topic::Signals);
}

#[test]
fn mistakes_with_time_are_shown_by_their_plans() {
    replay(Topic::Time);
}

#[test]
fn mistakes_with_threads_are_shown_by_their_plans() {
    replay(Topic::Threads);
}
