//! Rolling updates of a service in Rust, whose releases fold and handle other types.

use std::time::Duration;

use dacapo_harness::{Engine, plans::fault::Family};
use dacapo_properties::Operation;
use dacapo_service::prelude::*;
use dacapo_sim::prelude::{Faults, Simulation, seeds, service};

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

    fn retired(&self) -> Vec<EventType> {
        if self.0 == "New" { vec![EventType::of("Old")] } else { Vec::new() }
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

/// Its new release writes an amount as a text, and its former one handles only numbers.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Orders {
    New,
    FailsBySerde,
    FailsInOwnWords,
    ReadsBoth,
}

impl Service for Orders {
    type State = ();

    fn name(&self) -> ServiceName {
        ServiceName::of("orders")
    }

    fn types(&self) -> Vec<EventType> {
        vec![EventType::of("Placed")]
    }

    fn apply(&self, _: &Key, (): &mut (), _: &Event) {}

    fn handle(&self, event: &Event, _: &mut Context<'_, ()>) -> Result<(), Interrupt> {
        match (self, event.data.to::<u64>()) {
            (Self::FailsBySerde, Err(error)) => Err(error.into()),
            (Self::FailsInOwnWords, Err(_)) => Err(Interrupt::Failed("no amount".to_owned())),
            _ => Ok(()),
        }
    }

    fn routes(&self) -> Vec<Route> {
        vec![Route { method: Method::Post, path: "/{key}" }]
    }

    fn request(&self, request: &Request, context: &mut Context<'_, ()>) -> Result<Response, Interrupt> {
        let amount: serde_json::Value = if *self == Self::New { "5".into() } else { 5.into() };
        context.emit(EventType::of("Placed"), Key::of(request.parameters["key"].as_str()), &amount);
        Ok(Response::json(200, "taken"))
    }
}

#[test]
fn a_shape_that_stops_the_former_release_fails_a_check() {
    let from = |former: Orders| {
        Simulation::of([service(Orders::New, 2)])
            .updated_from(former)
            .workload(|draw, shape| {
                shape.operations(draw, |draw, _| Operation::post("orders", format!("/k{}", draw.below(99))))
            })
            .faults(Faults::only([Family::RollingUpdate]))
            .shrink_within(Duration::ZERO)
    };
    for former in [Orders::FailsBySerde, Orders::FailsInOwnWords] {
        let error = from(former).try_check(seeds(20)).expect_err("keys are parked");
        assert_eq!(error.broken().map(|failure| &*failure.property), Some("update_parks_no_key"), "{error}");
    }
    assert!(from(Orders::ReadsBoth).check(seeds(4)).checks["update_parks_no_key"] > 0);
}
