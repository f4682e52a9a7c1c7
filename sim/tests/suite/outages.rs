//! Services whose parked keys heal, and providers that know no keys.

use std::{collections::BTreeMap, time::Duration};

use dacapo_service::outside::{Call, Effect, Outcome};
use dacapo_sim::prelude::*;

/// Sends a letter for each request, through a relay without idempotency keys.
#[derive(Clone)]
struct Mailer {
    asks_again: bool,
}

impl Service for Mailer {
    type State = ();

    fn name(&self) -> ServiceName {
        ServiceName::of("mailer")
    }

    fn types(&self) -> Vec<EventType> {
        vec![EventType::of("Asked"), EventType::of("Answered")]
    }

    fn outsides(&self) -> Vec<ServiceName> {
        vec![ServiceName::of("relay")]
    }

    fn key_lifetime(&self, _: &ServiceName) -> Option<Duration> {
        Some(Duration::ZERO)
    }

    fn retries_parked(&self) -> bool {
        true
    }

    fn apply(&self, _: &Key, (): &mut (), _: &Event) {}

    fn handle(&self, event: &Event, context: &mut Context<'_, ()>) -> Result<(), Interrupt> {
        let is_new = event.event_type.as_str() == "Asked";
        if is_new || (self.asks_again && event.data.to::<Outcome>()?.effect() == Effect::Unknown) {
            let letter = Call::post("relay", format!("/{}", event.key)).timeout(Duration::from_millis(300));
            context.call(event.key.clone(), letter, EventType::of("Answered"))?;
        }
        Ok(())
    }

    fn routes(&self) -> Vec<Route> {
        vec![Route { method: Method::Post, path: "/{key}" }]
    }

    fn request(&self, request: &Request, context: &mut Context<'_, ()>) -> Result<Response, Interrupt> {
        context.emit(EventType::of("Asked"), Key::of(request.parameter("key")), &());
        Ok(Response::json(202, &()))
    }
}

/// Counts the letters to each person.
fn relay() -> Outside<BTreeMap<String, u32>> {
    outside("relay", BTreeMap::new(), |letters, request| {
        *letters.entry(request.path.clone()).or_default() += 1;
        Response::json(201, &())
    })
}

fn letters(mailer: Mailer) -> Simulation {
    let at_most_once = promise("at_most_once", "nobody gets two letters").outside(relay(), |letters| {
        letters.iter().find(|(_, count)| **count > 1).map_or(Ok(()), |(to, _)| Err(format!("{to} gets two")))
    });
    Simulation::of([service(mailer, 2)])
        .outside(relay())
        .always(at_most_once)
        .strict()
        .workload(|draw, shape| {
            let mut people = 0..;
            shape.operations(draw, move |_, _| Operation::post("mailer", format!("/p{}", people.next().unwrap_or(0))))
        })
        .operations(10)
        .lasting(Duration::from_secs(4))
        .shrink_within(Duration::ZERO)
}

#[test]
fn a_provider_without_keys_acts_at_most_once_under_every_fault_unless_a_handler_asks_again() {
    letters(Mailer { asks_again: false }).check(seeds(12));
    let lossy = letters(Mailer { asks_again: true }).faults(Faults::only([Family::OutsideAnswerLost]));
    let checked = lossy.try_check(seeds(12));
    assert!(checked.is_err_and(|error| error.broken().is_some_and(|failure| failure.property == "at_most_once")));
}

#[test]
fn parked_keys_heal_without_an_administrator_on_every_engine() {
    let by_probes =
        promise("by_probes", "probes and nothing else retry all keys").outside_at_the_end(relay(), |_, log| {
            let retried: Vec<&Event> = log.iter().filter(|event| event.event_type.as_str() == "$Retried").collect();
            let is_right = retried.len() == 10 && retried.iter().all(|event| event.data.as_str().contains("$probe"));
            if is_right { Ok(()) } else { Err(format!("{retried:?}")) }
        });
    let outage = |event: &Event, attempt: u32| {
        (event.event_type.as_str() == "Asked" && attempt <= 8).then(|| "the database is down".to_owned())
    };
    let simulation = letters(Mailer { asks_again: false }).failing(outage).faults(Faults::calm()).eventually(by_probes);
    for engine in [Engine::Event, Engine::Stack, Engine::Turmoil] {
        simulation.clone().engine(engine).check(seed(1));
    }
}
