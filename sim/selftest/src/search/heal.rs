//! Checks that everything completes from an idle state once there are no more faults: all instances reconnect and
//! answer (one of them perhaps never), and time passes until nothing is pending.
//!
//! A state is idle when the store has answered everything. Every other state reaches an idle one without further
//! faults, so it is enough to check idle states.

use std::collections::BTreeSet;

use dacapo_core::{Position, trace::What};
use dacapo_properties::{Promise, Verdict};

use super::{
    counter::COUNTED,
    peers::{self, service_name},
    step::Step,
    world::World,
};

/// After this many steps, a healing is assumed to be in an endless loop. None needs a tenth of them.
const STEPS_MAX: usize = 10_000;

const IDLE: Promise = Promise {
    name: "nothing_lies_idle",
    sentence: "while every instance is there and has nothing to do, an event waits for nothing but its own lane's back-off",
    source: "ARCHITECTURE.md, liveness",
};

const COUNT: Promise = Promise {
    name: "requests_count_once",
    sentence: "a request takes effect once, however often it is repeated, and no two are told the same number",
    source: "ARCHITECTURE.md, the rules of services",
};

/// Ends all faults, and runs until all work is done. The instance `hung` stays connected, but never answers again.
pub(super) fn heal(world: &mut World, hung: Option<usize>) -> Verdict {
    // `left` is the budget of what may still happen, and the default one is empty.
    world.left = super::scope::Budget::default();
    world.story.add_heading(|| match hung {
        None => "from here on there are no faults".to_owned(),
        Some(index) => format!("from here on there are no faults, except that {} hangs", peers::instance_name(index)),
    });
    world.checks.observe(world.now, What::Healed { bound_us: super::scope::HORIZON.as_micros() as u64 })?;
    for _ in 0..STEPS_MAX {
        if let Some(step) = world.next_required_step(hung) {
            world.act(&step)?;
            continue;
        }
        // `nodes` are real instances. The check holds only for scripted ones, none of which hangs.
        if hung.is_none() && world.nodes.is_empty() {
            nothing_lies_idle(world)?;
        }
        if world.next_timeout().is_none() {
            world.checks.finish()?;
            return requests_count_once(world);
        }
        world.act(&Step::TimePasses)?;
    }
    IDLE.broken_at_end("the bus goes round in circles: after 10,000 steps it still waits for something", &[])
}

/// Checks that the customers' responses agree with the log.
fn requests_count_once(world: &World) -> Verdict {
    let counted = world.checks.known.log().entries().iter().filter(|entry| entry.event.event_type.as_str() == COUNTED);
    let requests = world.customers.iter().filter(|customer| customer.attempts > 0).count();
    let counted = counted.count();
    if counted != requests {
        let message = format!("{requests} customers asked, each for one event, and {counted} events are in the log");
        return COUNT.broken_at_end(message, &[]);
    }
    let mut answers = BTreeSet::new();
    for (index, customer) in world.customers.iter().enumerate().filter(|(_, customer)| customer.attempts > 0) {
        let key = peers::key(&world.scope, index);
        if !answers.insert((key.clone(), customer.answer.clone())) {
            let message = format!("two customers were told {:?} of {key}", customer.answer);
            return COUNT.broken_at_end(message, &[]);
        }
    }
    Ok(())
}

/// Checks that no event is left undelivered while all instances are connected and idle, unless its lane has failed.
fn nothing_lies_idle(world: &World) -> Verdict {
    let log = world.checks.known.log();
    let Some(service) = log.service(&service_name()) else { return Ok(()) };
    let undelivered = log.entries().iter().find(|entry| {
        let event = &entry.event;
        let waits = service.behind(&event.key).is_some_and(|it| it.record.failures > 0 || it.record.parked.is_some());
        service.takes(event) && service.done(event.position).is_none() && !waits
    });
    let Some(entry) = undelivered else { return Ok(()) };
    let event = &entry.event;
    let message = format!(
        "version {} of {} (position {}) is delivered to nobody, although every instance is there and has nothing to do, \
         and its lane has not failed",
        event.version, event.key, event.position
    );
    debug_assert!(event.position > Position::ZERO, "positions count from 1");
    IDLE.broken_at_end(message, &[entry.durable])
}
