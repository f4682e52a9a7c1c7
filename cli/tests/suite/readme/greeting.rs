//! The test that docs/guides/test-services.md shows, word for word.

use std::collections::BTreeMap;

use dacapo_sim::prelude::*;

use super::Greeter;

#[test]
fn greetings_are_numbered_under_all_faults() {
    Simulation::of([service(Greeter, 3)])
        .workload(|draw, shape| {
            shape.operations(draw, |draw, _customer| Operation::post("greeter", format!("/guests/{}", draw.below(3))))
        })
        .always(greetings_are_numbered())
        .faults(Faults::swarm())
        .check(seeds(25));
}

/// Counts for itself, from the log alone: it must not share a mistake with the service.
fn greetings_are_numbered() -> Always {
    promise("greetings_are_numbered", "the greetings of a guest are numbered 1, 2, 3, …").events(
        BTreeMap::<Key, u64>::new(),
        |greeted, event| {
            if event.event_type.as_str() != "GuestGreeted" {
                return Ok(());
            }
            let greetings = greeted.entry(event.key.clone()).or_default();
            *greetings += 1;
            match event.data.to::<u64>() {
                Ok(number) if number == *greetings => Ok(()),
                _ => Err(format!("greeting {greetings} of {} has the number {}", event.key, event.data.as_str())),
            }
        },
    )
}
