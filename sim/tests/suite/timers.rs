//! Timers for keys in a run: time that passes, and the end of a run in which timers never rest.

use std::{collections::BTreeMap, time::Duration};

use dacapo_service::{Due, WallTime};
use dacapo_sim::prelude::*;

const MONTH: Duration = Duration::from_hours(30 * 24);

/// Renews each subscription for ever. The function says when the renewal of a number is due.
#[derive(Clone)]
struct Renewals(fn(u32) -> Due);

impl Service for Renewals {
    type State = ();

    fn name(&self) -> ServiceName {
        ServiceName::of("renewals")
    }

    fn types(&self) -> Vec<EventType> {
        vec![EventType::of("Renewed")]
    }

    fn apply(&self, _: &Key, (): &mut (), _: &Event) {}

    fn handle(&self, event: &Event, context: &mut Context<'_, ()>) -> Result<(), Interrupt> {
        let next = event.data.to::<u32>()? + 1;
        context.schedule(EventType::of("Renewed"), event.key.clone(), &next, self.0(next))
    }

    fn routes(&self) -> Vec<Route> {
        vec![Route { method: Method::Post, path: "/{key}" }]
    }

    fn request(&self, request: &Request, context: &mut Context<'_, ()>) -> Result<Response, Interrupt> {
        context.emit(EventType::of("Renewed"), Key::of(request.parameter("key")), &0);
        Ok(Response::json(201, &()))
    }
}

fn since_the_start(time: Duration) -> Due {
    Due::at(WallTime(dacapo_harness::runs::engine::EPOCH_US + time.as_micros() as u64))
}

fn subscriptions(count: u32, due: fn(u32) -> Due) -> Simulation {
    Simulation::of([service(Renewals(due), 2)])
        .workload(move |_, _| (0..count).map(|n| Operation::post("renewals", format!("/sub-{n}")).by(n % 2)).collect())
        .lasting(Duration::from_secs(1))
        .shrink_within(Duration::ZERO)
}

/// Renewals are due in the middle of each month, so that no fault of a clock changes their number.
fn a_year(renewals: u32) -> Simulation {
    type Months = BTreeMap<Key, Vec<u32>>;
    let gather = |months: &mut Months, seen: Seen<'_>| {
        if let Seen::Event(event) = seen
            && event.event_type.as_str() == "Renewed"
        {
            months.entry(event.key.clone()).or_default().extend(event.data.to::<u32>());
        }
    };
    let expected: Vec<u32> = (0..=renewals).collect();
    let judge = move |months: &Months| match months.iter().find(|(_, months)| **months != expected) {
        Some((key, months)) => Err(format!("{key} has {months:?}")),
        None => Ok(()),
    };
    let in_order = promise("each_month_once", "each month has one renewal").at_the_end(Months::new(), gather, judge);
    subscriptions(3, |month| since_the_start(MONTH / 2 * (2 * month - 1)))
        .lasting(Duration::from_secs(6))
        .planned((1..=11).map(|month| at(Duration::from_millis(500 * month)).time_passes(MONTH)))
        .planned([Planned::time_passes_after_faults(MONTH)])
        .eventually(in_order)
}

#[test]
fn a_year_passes_under_faults_on_every_engine() {
    for (engine, count) in [(Engine::Event, dacapo_testkit::repeats(4, 12)), (Engine::Stack, 2), (Engine::Turmoil, 1)] {
        a_year(12).engine(engine).check(seeds(count));
    }
    a_year(12).faults(Faults::cluster()).check(seeds(2));
}

#[test]
fn a_run_waits_for_timers_that_fell_due_while_the_bus_was_down() {
    let outage = at(Duration::from_millis(400)).lasting(Duration::from_secs(6)).crash("bus");
    a_year(12).faults(Faults::calm()).planned([outage]).check(seed(1));
}

#[test]
fn shrinking_keeps_the_time_that_passes() {
    let simulation = a_year(13).faults(Faults::calm()).shrink_within(Duration::from_secs(300));
    let error = simulation.try_check(seed(1)).expect_err("a year has no 13 months");
    let failure = error.broken().expect("a promise is broken");
    let saved = dacapo_harness::Plan::from_json(&failure.plan.to_json()).expect("is a plan");
    assert_eq!((saved.operations.len(), saved.details.time_jumps.len()), (1, 12), "{error}");
    assert!(failure.told.join(" ").contains("360 days"), "{error}");
}

#[test]
fn later_timers_fire_before_a_run_ends() {
    let monthly = || subscriptions(2, |_| Due::after(MONTH)).faults(Faults::calm());
    let is_third = |event: &Event| event.data.as_str() == "3";
    let never = || {
        promise("never_three", "there is no third renewal")
            .events((), move |(), event| if is_third(event) { Err("there is".to_owned()) } else { Ok(()) })
    };
    assert!(monthly().always(never()).try_check(seed(1)).is_err_and(|error| error.broken().is_some()));

    let gather =
        move |has_three: &mut bool, seen: Seen<'_>| *has_three |= matches!(seen, Seen::Event(it) if is_third(it));
    let judge = |has_three: &bool| if *has_three { Ok(()) } else { Err("there is none".to_owned()) };
    monthly().eventually(promise("three", "there is a third renewal").at_the_end(false, gather, judge)).check(seeds(2));
}

#[test]
fn a_run_ends_although_timers_never_let_its_services_rest() {
    let restless = subscriptions(12, |_| Due::after(Duration::from_millis(1))).faults(Faults::calm());
    let bound = Duration::from_secs(20);
    assert!(restless.check(seed(1)).simulated > bound);
    let far_behind = subscriptions(1, |second| since_the_start(Duration::from_secs(second.into())));
    let far_behind = far_behind.faults(Faults::calm()).planned([at(Duration::ZERO).time_passes(MONTH)]);
    assert!(far_behind.engine(Engine::Stack).check(seed(1)).simulated > bound);
}
