//! The faults of real providers, and which checks they fail.

use std::time::Duration;

use dacapo_harness::plans::fault::Harm;
use dacapo_service::outside::{Call, Outcome};
use dacapo_sim::prelude::*;

/// Charges an order, and refunds it unless that has succeeded.
#[derive(Clone)]
struct Shop;

fn call(path: &str) -> Call {
    Call::post("bank", path).timeout(Duration::from_millis(300)).deadline(Duration::from_secs(3))
}

impl Service for Shop {
    type State = ();

    fn name(&self) -> ServiceName {
        ServiceName::of("shop")
    }

    fn types(&self) -> Vec<EventType> {
        vec![EventType::of("Charged")]
    }

    fn outsides(&self) -> Vec<ServiceName> {
        vec![ServiceName::of("bank")]
    }

    fn key_lifetime(&self, _: &ServiceName) -> Option<std::time::Duration> {
        None
    }

    fn apply(&self, _: &Key, (): &mut (), _: &Event) {}

    fn handle(&self, event: &Event, context: &mut Context<'_, ()>) -> Result<(), Interrupt> {
        if event.data.to::<Outcome>()?.succeeded() {
            return Ok(());
        }
        context.call(event.key.clone(), call("/refund"), EventType::of("Refunded"))
    }

    fn routes(&self) -> Vec<Route> {
        vec![Route { method: Method::Post, path: "/order" }]
    }

    fn request(&self, _: &Request, context: &mut Context<'_, ()>) -> Result<Response, Interrupt> {
        context.call(Key::of("order"), call("/charge"), EventType::of("Charged"))?;
        Ok(Response::json(202, &()))
    }
}

/// Keeps the paths of the requests that reach it.
fn bank() -> Outside<Vec<String>> {
    outside("bank", Vec::new(), |paths, request| {
        paths.push(request.path.clone());
        Response::json(201, &())
    })
}

fn orders(count: usize) -> Simulation {
    Simulation::of([service(Shop, 1)])
        .outside(bank())
        .workload(|draw, shape| shape.operations(draw, |_, _| Operation::post("shop", "/order")))
        .operations(count)
        .lasting(Duration::from_secs(1))
        .shrink_within(Duration::ZERO)
}

/// One order, which meets a fault.
fn order_with(harm: Harm, seconds: u64, expected: &'static [&'static str]) -> Simulation {
    let is_expected = promise("as_expected", "the bank gets these requests")
        .outside_at_the_end(bank(), move |paths, _| if paths == expected { Ok(()) } else { Err(format!("{paths:?}")) });
    let fault = at(Duration::ZERO).lasting(Duration::from_secs(seconds)).harm(harm);
    let long_enough = at(Duration::from_secs(6)).harm(Harm::Delay { extra_us: 1 });
    orders(1).faults(Faults::calm()).planned([fault, long_enough]).eventually(is_expected)
}

#[test]
fn slow_work_takes_effect_and_a_later_repeat_gets_its_response_on_every_engine() {
    let cases = [
        (false, None, Engine::Event),
        (true, Some(422), Engine::Event),
        (true, None, Engine::Stack),
        (false, None, Engine::Turmoil),
    ];
    for (gateway_timeout, status, engine) in cases {
        let busy = Harm::OutsideBusy { share_permille: 1_000, extra_us: 1_000_000, gateway_timeout, status };
        let checked = order_with(busy, 2, &["/charge", "/charge"]).engine(engine).check(seed(1));
        assert_eq!(checked.checks["refusal_is_certain"], 1);
    }
}

#[test]
fn a_retry_after_beyond_the_deadline_ends_a_call() {
    let throttles = |retry_after_us| Harm::OutsideThrottles { share_permille: 1_000, retry_after_us };
    order_with(throttles(1_000_000), 2, &["/charge"]).check(seed(1));
    order_with(throttles(60_000_000), 2, &[]).check(seed(1));
}

#[test]
fn a_stored_error_outlasts_its_fault() {
    let stored = |applied| Harm::OutsideErrorStored { share_permille: 1_000, applied, status: None };
    order_with(stored(true), 2, &["/charge", "/refund"]).check(seed(1));
    order_with(stored(false), 2, &["/refund"]).check(seed(1));
}

#[test]
fn a_failed_dependency_is_no_certain_refusal() {
    let failed = Harm::OutsideErrorStored { share_permille: 1_000, applied: true, status: Some(424) };
    let checked = order_with(failed, 2, &["/charge", "/refund"]).check(seed(1));
    assert_eq!(checked.checks["refusal_is_certain"], 2);
}

#[test]
fn a_late_charge_arrives_after_its_refund() {
    order_with(Harm::OutsideLate { share_permille: 1_000 }, 6, &["/refund", "/charge"]).check(seed(1));
}

#[test]
fn a_charge_whose_response_breaks_off_is_asked_again_on_every_engine() {
    for engine in [Engine::Event, Engine::Stack, Engine::Turmoil] {
        order_with(Harm::OutsideBreaksOff { share_permille: 1_000 }, 2, &["/charge", "/charge"])
            .engine(engine)
            .check(seed(1));
    }
}

#[test]
fn a_pause_beyond_the_deadline_leaves_a_call_its_retries_on_every_engine() {
    for engine in [Engine::Event, Engine::Stack, Engine::Turmoil] {
        let paused = Harm::ServicePaused { service: Some(ServiceName::of("shop.bank")) };
        let throttles = Harm::OutsideThrottles { share_permille: 1_000, retry_after_us: 200_000 };
        let pause = at(Duration::ZERO).lasting(Duration::from_secs(5)).harm(paused);
        let checked = order_with(throttles, 6, &["/charge"]).planned([pause]).engine(engine).check(seed(1));
        assert!(checked.checks["pause_is_obeyed"] > 1, "{engine:?}");
    }
}

#[test]
fn a_violation_that_needs_a_stored_error_fails_unless_that_is_left_out() {
    let fails = |simulation: Simulation| {
        let is_charged = promise("no_refund", "each charge succeeds").outside(bank(), |paths| {
            if paths.iter().any(|path| path == "/refund") { Err("it is refunded".to_owned()) } else { Ok(()) }
        });
        let checked = simulation.always(is_charged).engine(Engine::Event).try_check(seeds(6));
        checked.is_err_and(|error| error.broken().is_some_and(|failure| failure.property == "no_refund"))
    };
    let kinds = [Family::OutsideFails, Family::OutsideErrorStored];
    let faults = || Faults::swarm().without(Family::ALL.iter().copied().filter(|kind| !kinds.contains(kind)));
    assert!(fails(orders(10).faults(faults())));
    for kind in kinds {
        assert!(!fails(orders(10).faults(faults().without([kind]))), "{kind}");
    }
    assert!(fails(orders(10).faults(Faults::only([Family::OutsideErrorStored]))));
}
