//! The orders and their payment provider, under faults.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use dacapo_example_orders::{
    OrderEvent::{self, *},
    Settings, orders,
};
use dacapo_harness::plans::fault::Harm;
use dacapo_sim::{prelude::*, typed::prelude::*};
use serde_json::{Value, json};

#[derive(Deserialize)]
struct Charge {
    order: Key,
    amount: u64,
}

#[derive(Debug, Clone, Default, Hash)]
struct Ledger {
    /// The order of each charge that stands, under its idempotency key.
    charges: BTreeMap<String, Key>,
    voided: BTreeSet<Key>,
}

fn provider() -> Outside<Ledger> {
    outside("payments", Ledger::default(), |Ledger { charges, voided }, request| {
        if let Some(order) = request.path.strip_prefix("/charges/") {
            charges.retain(|_, charged| charged.as_str() != order);
            voided.insert(Key::of(order));
            return Response::json(200, "voided");
        }
        match request.json() {
            Ok(Charge { order, amount: ..5_000 }) if !voided.contains(&order) => {
                charges.insert(request.idempotency_key.clone(), order);
                Response::json(201, "charged")
            }
            _ => Response::json(402, "declined"),
        }
    })
}

fn charged_once() -> Always {
    promise("charged_once", "no order is charged twice").outside(provider(), |Ledger { charges, .. }| {
        let is_twice = |order: &&Key| charges.values().filter(|other| other == order).count() > 1;
        charges.values().find(is_twice).map_or(Ok(()), |order| Err(format!("{order} is charged twice")))
    })
}

fn paid_is_charged() -> Eventually {
    let sentence = "the orders that are paid are those that are charged, and none of them is cancelled";
    promise("paid_is_charged", sentence).outside_at_the_end(provider(), |Ledger { charges, .. }, log| {
        let has = |order: &Key, what: &str| log.iter().any(|it| it.key == *order && it.event_type.as_str() == what);
        for order in log.iter().map(|event| &event.key) {
            if has(order, variant!(PaymentNeedsReview).name()) {
                return Err(format!("{order} is left to a person, although the provider takes every void"));
            }
            let charged = charges.values().any(|other| other == order);
            let [paid, cancelled] = types![OrderPaid, OrderCancelled].map(|ending| has(order, ending));
            if charged != paid || (charged && cancelled) {
                return Err(format!("{order} is charged: {charged}, paid: {paid}, cancelled: {cancelled}"));
            }
        }
        Ok(())
    })
}

fn the_table_agrees() -> Eventually {
    promise("the_table_agrees", "the table lists the paid orders as paid, and no others").at_the_end(
        (BTreeSet::new(), None),
        |(paid, listed), seen| match seen {
            Seen::Event(event) if matches!(OrderEvent::read(event), Ok(Some((_, OrderPaid(_))))) => {
                paid.insert(event.key.clone());
            }
            Seen::Answer(answer) if answer.at_the_end => *listed = answer.json::<BTreeMap<Key, Value>>().ok(),
            _ => {}
        },
        |(paid, listed)| match listed {
            Some(listed) if listed.keys().eq(paid) => Ok(()),
            _ => Err(format!("the table has {listed:?}, and the log {paid:?}")),
        },
    )
}

fn simulation(with_the_mistake: bool) -> Simulation {
    // Short enough for a run of a few seconds to outlast them.
    let (pay_within, charge_within) = (Duration::from_millis(300), Duration::from_millis(800));
    let actions = [
        Action::put("/orders/{order}").body_with(|draw| 1 + draw.below(6_000)).makes("order"),
        Action::post("/orders/{order}/pay").weight(2.0),
        Action::patch("/orders/{order}").body(&json!({"address": "Mill Lane"})).weight(0.5),
    ];
    Simulation::of([service(orders(Settings { pay_within, charge_within, with_the_mistake }), 2)])
        .named("orders")
        .outside(provider())
        .actions(Actions::of("orders", actions))
        .operations(30)
        .always(charged_once())
        .untested(types![PaymentNeedsReview])
        .strict()
}

#[test]
fn orders_are_paid_once_or_cancelled() {
    let is_late = |(): &mut (), event: &Event| event.data.as_str().contains("not paid in time");
    let checked = simulation(false)
        // A backup forgets payments that the provider remembers.
        .faults(Faults::swarm().without([Family::Restore]))
        .eventually(paid_is_charged())
        .declare(Workflow::new("order", types![OrderPlaced], types![OrderPaid, OrderCancelled]))
        .inspect(|_| vec![Operation::get("orders", "/orders?status=paid")])
        .eventually(the_table_agrees())
        .sometimes(situation("cancelled_by_the_timer").events((), is_late))
        .check(seeds(30));
    println!("{checked}");
    assert!(checked.checks["calls_are_answered"] > 100, "{checked}");
}

fn settles_all_orders_after(harm: Harm) {
    let outage = at(Duration::ZERO).lasting(Duration::from_secs(5)).harm(harm);
    let is_void = |(): &mut (), event: &Event| event.data.as_str().contains("the payment failed");
    simulation(false)
        .operations(10)
        .lasting(Duration::from_secs(1))
        .faults(Faults::calm())
        .planned([outage])
        .untested(["OrderPaid"])
        .eventually(paid_is_charged())
        .sometimes(situation("cancelled_after_a_void").events((), is_void))
        .shrink_within(Duration::ZERO)
        .check(seeds(2));
}

#[test]
fn a_void_outlasts_a_failed_dependency() {
    settles_all_orders_after(Harm::OutsideErrorStored { share_permille: 1_000, applied: false, status: Some(424) });
}

#[test]
fn a_void_outlasts_a_busy_provider() {
    let busy =
        Harm::OutsideBusy { share_permille: 1_000, extra_us: 3_000_000, gateway_timeout: true, status: Some(422) };
    settles_all_orders_after(busy);
}

#[test]
fn the_mistake_is_found_among_all_faults() {
    let error = simulation(true).shrink_within(Duration::ZERO).try_check(seeds(50)).expect_err("it charges twice");
    assert_eq!(error.broken().expect("a promise is broken").property, "charged_once", "{error}");
}

#[test]
fn a_second_charge_after_a_lost_answer_is_shrunk_and_told() {
    let faults = Faults::only([Family::OutsideAnswerLost, Family::CrashInstance, Family::Partition]);
    let simulation = simulation(true).faults(faults).shrink_within(Duration::from_secs(300));
    let error = simulation.try_check(seeds(50)).expect_err("it charges twice");
    println!("{error}");
    let failure = error.broken().expect("a promise is broken");
    assert_eq!((failure.plan.operations.len(), failure.plan.faults.len()), (2, 1), "{error}");
    let story = failure.told.join(" ");
    for words in ["that answer is lost", "the deadline has passed", "under another idempotency key"] {
        assert!(story.contains(words), "{words}: {story}");
    }
}
