//! `ends_as_in_baseline` in a test of a service in Rust. The rules are tested through the command line.

use std::time::Duration;

use dacapo_sim::prelude::*;

/// Takes orders.
#[derive(Clone)]
struct Desk;

/// Ships an order, unless it hears of it late.
#[derive(Clone)]
struct Depot;

impl Service for Desk {
    type State = ();

    fn name(&self) -> ServiceName {
        ServiceName::of("desk")
    }

    fn types(&self) -> Vec<EventType> {
        Vec::new()
    }

    fn apply(&self, _: &Key, (): &mut (), _: &Event) {}

    fn handle(&self, _: &Event, _: &mut Context<'_, ()>) -> Result<(), Interrupt> {
        Ok(())
    }

    fn routes(&self) -> Vec<Route> {
        vec![Route { method: Method::Post, path: "/orders" }]
    }

    fn request(&self, _: &Request, context: &mut Context<'_, ()>) -> Result<Response, Interrupt> {
        context.emit(EventType::of("Ordered"), Key::of("order-1"), &());
        Ok(Response::json(201, &()))
    }
}

impl Service for Depot {
    type State = ();

    fn name(&self) -> ServiceName {
        ServiceName::of("depot")
    }

    fn types(&self) -> Vec<EventType> {
        vec![EventType::of("Ordered")]
    }

    fn apply(&self, _: &Key, (): &mut (), _: &Event) {}

    fn handle(&self, event: &Event, context: &mut Context<'_, ()>) -> Result<(), Interrupt> {
        if context.now().wall.0 < event.time.0 + 1_000_000 {
            context.emit(EventType::of("Shipped"), event.key.clone(), &());
        }
        Ok(())
    }
}

fn with_depot_down() -> Simulation {
    let second = Duration::from_secs;
    Simulation::of([service(Desk, 1), service(Depot, 1)])
        .workload(move |_, _| vec![Operation::post("desk", "/orders").at(second(2))])
        .faults(Faults::calm())
        .planned([at(second(1)).lasting(second(3)).crash("depot-0")])
        .lasting(second(5))
        .shrink_within(Duration::ZERO)
}

#[test]
fn a_lost_step_fails_only_where_that_is_demanded_and_not_accepted() {
    with_depot_down().check(seed(1));
    let failure = with_depot_down().ends_as_in_baseline().try_check(seed(1)).expect_err("a step is lost").to_string();
    let message = "Ordered is not followed by Shipped; **";
    assert!(failure.contains(message), "{failure}");
    let known = Acceptance::new("ends_as_in_baseline", message, "stale orders are dropped");
    with_depot_down().ends_as_in_baseline().accept(known).check(seed(1));
}
