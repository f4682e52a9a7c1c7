//! The shop and its payment provider, as they are, under simulated faults.

#![expect(clippy::print_stdout, reason = "the reports are what is worth reading")]

mod promises;

use std::{collections::BTreeSet, time::Duration};

use dacapo_programs::prelude::*;
use promises::{charged_once, confirmed_is_there, stock_adds_up};
use serde_json::json;

/// Of each item.
const PIECES: u64 = 10;

/// The shop: instances share a file. The programs see no other settings than these.
fn shops(instances: usize, settings: &[(&str, &str)]) -> Program {
    let shops = program("shop", instances, dacapo_example_shop::main)
        .sharing_files()
        .variable("SHOP_LISTEN", "0.0.0.0:8080")
        .variable("SHOP_PAYMENTS", "http://payments:8081")
        .variable("SHOP_RETRY_MS", "1000");
    settings.iter().fold(shops, |shops, (name, value)| shops.variable(name, *value))
}

/// The payment provider.
fn payments() -> Program {
    program("payments", 1, dacapo_example_shop::payments::main).variable("PAYMENTS_LISTEN", "0.0.0.0:8081")
}

fn simulation(settings: &[(&str, &str)]) -> Simulation {
    Simulation::of_programs([shops(2, settings), payments()])
        .named("shop")
        // Customers order one or two pieces of some item, now and then under an id that is taken.
        .workload(|draw, shape| {
            shape.operations(draw, |draw, _| {
                let (id, item) = (draw.below(1_000), 1 + draw.below(3));
                let order = json!({ "item": item, "quantity": 1 + draw.below(2) });
                Operation::put("shop", format!("/orders/{id}")).body(&order)
            })
        })
        // In the end they look at every order, at what it cost, and at the stock.
        .inspect(|asked| {
            let orders: BTreeSet<&str> = asked.iter().map(|order| order.path.as_str()).collect();
            let charges = orders.iter().map(|order| order.replace("/orders/", "/charges/"));
            let charges = charges.map(|path| Operation::get("payments", path));
            let orders = orders.iter().map(|path| Operation::get("shop", *path));
            orders.chain(charges).chain([Operation::get("shop", "/stock")]).collect()
        })
        // A busy machine needs longer to make a plan small.
        .shrink_within(Duration::from_secs(90))
        // Before that the shop has time to finish what was left undone.
        .settling(Duration::from_secs(20))
        .eventually(confirmed_is_there())
        .eventually(charged_once())
        .eventually(stock_adds_up())
        .strict()
}

#[test]
fn confirmed_orders_survive() {
    Simulation::of_programs([shops(1, &[]), payments()])
        .workload(|draw, shape| {
            shape.operations(draw, |draw, _| {
                Operation::put("shop", format!("/orders/{}", draw.below(40))).body(&json!({ "item": 1, "quantity": 1 }))
            })
        })
        .inspect(|orders| orders.iter().map(|order| Operation::get("shop", order.path.clone())).collect())
        .eventually(confirmed_is_there())
        .check(seeds(20));
}

#[test]
fn the_shop_keeps_its_promises_under_every_fault() {
    let count = dacapo_testkit::repeats(12, 30);
    let checked = simulation(&[]).check(seeds(count));
    println!("{checked}");
    assert!(checked.succeeded > 10 * count as u64, "{checked}");
}

/// The first seed with which a mistake shows, and the smallest plan for it.
fn found(simulation: &Simulation, promise: &str, items: usize) -> String {
    let error = simulation.try_check(seeds(100)).expect_err("the mistake shows");
    println!("{error}");
    let failure = error.broken().expect("a promise is broken");
    assert_eq!(failure.property, promise, "{error}");
    assert!(failure.plan.operations.len() + failure.plan.faults.len() <= items, "{error}");
    failure.told.join(" ")
}

/// The mistake shows. Its plan takes long to shrink, so only `tools/nightly` does that.
fn shows(simulation: Simulation, promise: &str, items: usize) {
    if dacapo_testkit::repeats(false, true) {
        found(&simulation, promise, items);
    } else {
        let error = simulation.shrink_within(Duration::ZERO).try_check(seeds(100)).expect_err("the mistake shows");
        assert_eq!(error.broken().expect("a promise is broken").property, promise, "{error}");
    }
}

#[test]
fn an_order_confirmed_before_it_is_durable_is_lost_by_a_power_cut() {
    let simulation = simulation(&[("SHOP_SYNCHRONOUS", "normal")]);
    let story = found(&simulation.faults(Faults::only([Family::PowerCut])), "confirmed_is_there", 2);
    for words in ["writes: order ", "power cut of shop-", "→ 201", "→ 404", "/shop.db-wal"] {
        assert!(story.contains(words), "{words}: {story}");
    }
}

#[test]
fn an_order_whose_charge_had_no_answer_is_charged_twice() {
    shows(simulation(&[("SHOP_CHARGE_KEYS", "off")]), "charged_once", 2);
}

#[test]
fn two_instances_sell_the_same_piece() {
    let simulation = simulation(&[("SHOP_STOCK", "read-then-write")]);
    shows(simulation.customers(8).operations(80).lasting(Duration::from_secs(2)), "stock_adds_up", 3);
}

/// After how many seeds each mistake is found, in several campaigns: `DACAPO_CAMPAIGNS=20` for figures worth quoting.
#[test]
fn each_mistake_is_found_soon() {
    let campaigns = std::env::var("DACAPO_CAMPAIGNS").map_or(1, |count| count.parse().expect("a number of campaigns"));
    let quick = |settings: &[(&str, &str)]| simulation(settings).shrink_within(Duration::ZERO);
    let mistakes = [
        ("confirmed before durable", quick(&[("SHOP_SYNCHRONOUS", "normal")])),
        ("charged twice", quick(&[("SHOP_CHARGE_KEYS", "off")])),
        ("sold twice", quick(&[("SHOP_STOCK", "read-then-write")]).customers(8).operations(80)),
    ];
    for (mistake, simulation) in mistakes.into_iter().take(dacapo_testkit::repeats(1, usize::MAX)) {
        let mut tried: Vec<u64> = (0..campaigns).map(|n| seeds_until_found(&simulation, n * 1_000)).collect();
        tried.sort_unstable();
        let median = tried[tried.len() / 2];
        println!("{mistake}: median {median} seeds of {tried:?}");
        assert!(median <= 100, "{mistake}: {tried:?}");
    }
}

fn seeds_until_found(simulation: &Simulation, after: u64) -> u64 {
    let is_found = |seed: u64| match simulation.try_check(dacapo_programs::seed(seed)) {
        Ok(_) => false,
        Err(error) => error.broken().is_some() || panic!("{error}"),
    };
    (1..=300).find(|n| is_found(after + n)).expect("the mistake is found")
}
