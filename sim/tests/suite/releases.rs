//! Rolling updates of a service in Rust, whose releases fold and handle other types.

use std::time::Duration;

use dacapo_properties::Operation;
use dacapo_service::prelude::*;
use dacapo_sim::{
    Engine,
    fault::Family,
    prelude::{Faults, Simulation, seeds, service},
};

/// Takes `Shared`, and one type of its own.
#[derive(Clone)]
struct Counts(&'static str);

impl Service for Counts {
    type State = u64;

    fn name(&self) -> ServiceName {
        ServiceName::of("counts")
    }

    fn types(&self) -> Vec<EventType> {
        vec![EventType::of("Shared"), EventType::of(self.0)]
    }

    fn apply(&self, _: &Key, count: &mut u64, _: &Event) {
        *count += 1;
    }

    fn routes(&self) -> Vec<Route> {
        vec![Route { method: Method::Post, path: "/{key}/{type}" }]
    }

    fn request(&self, request: &Request, context: &mut Context<'_, u64>) -> Result<Response, Interrupt> {
        let [key, event_type] = ["key", "type"].map(|name| request.parameters[name].as_str());
        context.emit(EventType::of(event_type), Key::of(key), &1);
        Ok(Response::json(200, "taken"))
    }
}

fn update() -> Simulation {
    Simulation::of([service(Counts("New"), 3)])
        .strict()
        .updated_from(Counts("Old"))
        .workload(|draw, shape| {
            let operation = |_| {
                let path = format!("/k{}/{}", draw.below(6), draw.pick(&["Shared", "Old", "New"]));
                let at = Duration::from_micros(draw.below(shape.lasting.as_micros() as u64));
                Operation::post("counts", path).by(draw.below(shape.customers.into()) as u32).at(at)
            };
            (0..shape.operations).map(operation).collect()
        })
        .sometimes(dacapo_sim::simulation::mark("types_changed"))
}

#[test]
fn a_rolling_update_keeps_every_promise_among_all_other_faults() {
    update().check(seeds(dacapo_testkit::repeats(10, 30)));
}

#[test]
fn the_full_stack_carries_a_rolling_update_out() {
    for engine in [Engine::Stack, Engine::Turmoil] {
        update()
            .faults(Faults::only([Family::RollingUpdate, Family::CrashBus]))
            .operations(30)
            .engine(engine)
            .check(seeds(4));
    }
}
