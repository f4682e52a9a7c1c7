//! The test that docs/guides/actions.md shows, word for word.

use dacapo_sim::typed::prelude::*;

use super::{GuestEvent, greeter};

#[test]
fn greetings_are_numbered_under_all_faults() {
    // It counts for itself, so that it shares no mistake with the service.
    let numbered = Invariant::new("greetings_are_numbered", 0).on_events(|greetings, event| {
        let GuestEvent::GuestGreeted { number } = event else { return Ok(()) };
        *greetings += 1;
        ensure(number == *greetings, format!("greeting {greetings} has the number {number}"))
    });
    Simulation::of([service(greeter(), 3)])
        .actions(Actions::of("greeter", [Action::post("/guests/{guest}")]).ids("guest", 3))
        .declare(numbered)
        .check(seeds(25));
}
