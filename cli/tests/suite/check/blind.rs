//! What a check cannot judge is counted and told, and keeps it from judging nothing else.

use std::{fs, path::Path};

use dacapo_core::digest::digest_of;
use serde_json::{Value, json};

use super::{OF_STORE, ids, report, says, viewed};
use crate::support::{Scratch, process::bus, write};

const SHOP: &str = "
    bus:workflow('order', { begins = 'Placed', ends = 'Shipped', within = 0, by = function(event) return event.data.order end })
    bus:invariant('stock', { by = function(event) return event.data.shelf end, start = { left = 3, zones = {} }, on = {
      Placed = function(state, event)
        state.left, state.zones[event.data.to.zone] = state.left - event.data.count, true
        assert(state.left >= 0, 'is oversold by ' .. -state.left)
      end } })
    bus:invariant('shipped_once', { on = {
      Shipped = function(state) assert(not state.seen, 'is shipped twice') state.seen = true end } })";

const PERSONS: u64 = 5;

fn drawn_event(seed: u64, number: u64) -> Value {
    let draw = |what: &str, choices: u64| digest_of(seed, &(number, what)) % choices;
    let (user, order) = (draw("user", PERSONS), format!("order-{}", draw("order", 20)));
    let data = json!({
        "order": order, "shelf": draw("shelf", 8), "count": draw("count", 3), "user": user, "name": format!("Name-of-{user}"),
        "to": { "street": format!("Street-of-{user}"), "zone": format!("zone-{}", draw("zone", 2)) },
        "cards": { format!("Card-of-{user}"): 1 },
    });
    let event_type = if draw("type", 2) == 0 { "Placed" } else { "Shipped" };
    json!({ "id": format!("e{number}"), "type": event_type, "key": order, "source": "test", "data": data })
}

/// All of a report that does not show data, or depend on the log's end.
fn verdicts(report: &Value) -> Value {
    let problems = report["problems"].as_array().expect("is a list").iter();
    let messages: Vec<&Value> = problems.map(|problem| &problem["message"]).collect();
    json!([report["verdict"], report["rows"], report["violated"], report["stuck"], report["warnings"], messages])
}

fn cached(here: &Path) -> String {
    let files = fs::read_dir(here.join(".dacapo/check")).expect("is there");
    files
        .map(|file| String::from_utf8_lossy(&fs::read(file.expect("is listed").path()).expect("is read")).into_owned())
        .collect()
}

#[test]
fn forgetting_values_that_no_rule_reads_changes_no_verdict_and_leaves_none_in_the_cache() {
    for seed in 1..=dacapo_testkit::repeats(4, 40) {
        let scratch = Scratch::new("check-unread");
        let (here, bus) = (scratch.path(), bus(scratch.path()));
        write(here, "invariants.lua", SHOP);
        for event_type in ["Placed", "Shipped"] {
            says(here, &format!("personal {event_type} name to.street cards --about user --bus {}", bus.url), 0, &[]);
        }
        let events: Value = (0..40).map(|number| drawn_event(seed, number)).collect();
        assert_eq!(bus.ask("POST", "/v1/events", &events.to_string()).0, 200);
        let before = report(here, OF_STORE);
        assert!(!ids(&before["violated"]).is_empty() && ids(&before["not_judged"]).is_empty(), "{before}");

        says(here, &format!("backup --bus {} -o backup.db", bus.url), 0, &[]);
        assert_eq!(verdicts(&report(here, "check invariants.lua --db backup.db")), verdicts(&before), "seed {seed}");
        for user in [seed % PERSONS, (seed + 2) % PERSONS] {
            says(here, &format!("forget user-{user} --bus {}", bus.url), 0, &[]);
            assert_eq!(verdicts(&report(here, OF_STORE)), verdicts(&before), "seed {seed}");
            assert!(!cached(here).contains(&format!("-of-{user}")), "seed {seed}");
        }
    }
}

#[test]
fn an_event_without_data_keeps_one_id_from_being_judged() {
    let scratch = Scratch::new("check-one-id");
    let (here, bus) = (scratch.path(), bus(scratch.path()));
    let paid = "function(state, event) state.paid = true assert(event.data.cents > 0, 'is free') end";
    let at_rest = "function(state) assert(state.paid) end";
    let on = format!("Placed = function() end, Paid = {paid}");
    write(
        here,
        "invariants.lua",
        &format!("bus:invariant('paid', {{ on = {{ {on} }}, at_rest = {at_rest}, within = 0 }})"),
    );
    bus.publish("Placed", &["empty", "right"], &json!({}));
    bus.publish("Paid", &["empty"], &Value::Null);
    bus.publish("Paid", &["right"], &json!({ "cents": 5 }));
    let expected = [
        "NOT JUDGED paid: empty, from position",
        "paid  1 id judged, ",
        "1 not judged for a mistake",
        "; 1 id is not judged (",
    ];
    says(here, OF_STORE, 2, &expected);
    viewed(here, "/", "paid: 1 not judged");
    viewed(here, "/workflows?show=not-judged", "attempt to index");
    viewed(here, "/workflow?key=empty", "attempt to index");

    bus.publish("Paid", &["free", "empty"], &json!({ "cents": 0 }));
    bus.publish("Placed", &["unpaid"], &json!({}));
    let report = report(here, OF_STORE);
    assert_eq!(["violated", "stuck", "not_judged"].map(|list| ids(&report[list])), [["free"], ["unpaid"], ["empty"]]);
}

#[test]
fn an_id_that_may_miss_an_event_on_which_by_fails_does_not_outrank_that_mistake() {
    let scratch = Scratch::new("check-lost-event");
    let (here, bus) = (scratch.path(), bus(scratch.path()));
    let (workflow, _) = SHOP.split_once("bus:invariant").expect("follows the workflow");
    write(here, "invariants.lua", workflow);
    bus.publish("Placed", &["cart"], &json!({ "order": "a" }));
    bus.publish("Shipped", &["parcel"], &Value::Null);
    let doubt = "it may just lack an event whose id a mistake hides";
    says(here, OF_STORE, 2, &["STUCK order: a: ", doubt, "which may be why 1 id is violated or stuck"]);
    viewed(here, "/workflow?key=a", doubt);
    viewed(here, "/workflows", doubt);
    assert!(report(here, OF_STORE)["stuck"][0]["reason"].as_str().is_some_and(|reason| reason.starts_with(doubt)));

    bus.publish("Placed", &["cart"], &Value::Null);
    bus.publish("Shipped", &["parcel"], &json!({ "order": "b" }));
    says(here, OF_STORE, 2, &["VIOLATED order: b: ", "which may be why 2 ids are violated or stuck"]);

    // Both a violation before the lost event and one of another rule are certain.
    for rule in [
        "bus:invariant('early', { by = function(event) return event.data.order end, on = { Placed = function() error('no') end } })",
        "bus:invariant('once', { on = { Shipped = function(state) assert(not state.seen, 'happens twice') state.seen = true end } })",
    ] {
        write(here, "invariants.lua", &format!("{workflow}{rule}"));
        says(here, OF_STORE, 1, &["FAILED: 2 violated and 1 stuck"]);
    }
}

#[test]
fn a_doubtful_violation_does_not_outlast_its_mistake_by_a_forgetting() {
    let scratch = Scratch::new("check-doubt-kept");
    let (here, bus) = (scratch.path(), bus(scratch.path()));
    let on = "Placed = function(state) state.placed = true end,
        Shipped = function(state, event) assert(event.data.name and state.placed, 'is not placed') end";
    let rule =
        |by: &str| format!("bus:invariant('order', {{ by = function(event) return {by} end, on = {{ {on} }} }})");
    says(here, &format!("personal Shipped name --bus {}", bus.url), 0, &[]);
    bus.publish("Placed", &["a"], &Value::Null);
    bus.publish("Shipped", &["a"], &json!({ "order": "a", "name": "Ann" }));
    bus.publish("Placed", &["b"], &json!({ "order": "b" }));
    write(here, "invariants.lua", &rule("'order-' .. event.data.order"));
    says(here, OF_STORE, 2, &["VIOLATED order: order-a: is not placed"]);

    says(here, &format!("forget a --bus {}", bus.url), 0, &[]);
    write(here, "invariants.lua", &rule("'order-' .. event.key"));
    says(here, OF_STORE, 0, &["1 id is not judged"]);
}

#[test]
fn a_function_that_never_ends_stops_its_invariant_after_a_few_ids() {
    let scratch = Scratch::new("check-endless");
    let (here, bus) = (scratch.path(), bus(scratch.path()));
    write(here, "invariants.lua", "bus:invariant('slow', { on = { Placed = function() while true do end end } })");
    bus.publish("Placed", &(0..200).map(|number| format!("order-{number}")).collect::<Vec<_>>(), &json!({}));
    says(here, OF_STORE, 2, &["judges no further event", "5 not judged"]);
}

#[test]
fn a_field_that_stops_coming_is_a_warning_until_a_form_brings_it_back() {
    const RULE: &str = "bus:invariant('priced', { on = { Priced = function(_, event)
        assert(event.data.items[1].price ~= 7 and event.data.coupon ~= 'free', 'is wrong') end } })\n";
    let scratch = Scratch::new("check-renamed");
    let (here, bus) = (scratch.path(), bus(scratch.path()));
    write(here, "invariants.lua", RULE);
    let publish = |count: usize, data: Value| bus.publish("Priced", &vec!["lamp"; count], &data);
    // The coupon is rare, so it may stay away for long.
    publish(19, json!({ "items": [{ "price": 5 }] }));
    for _ in 0..3 {
        publish(1, json!({ "items": [{ "price": 5 }], "coupon": "half" }));
        publish(19, json!({ "items": [{ "price": 5 }] }));
        assert!(!says(here, OF_STORE, 0, &["last came: Priced"]).contains("warning"));
    }

    publish(10, json!({ "items": [{ "cents": 7 }] }));
    let warning = ["`priced` reads event.data.items[].price, which no Priced has had since", "if it is `cents` now"];
    assert_eq!(says(here, OF_STORE, 0, &warning).matches("warning").count(), 1);
    viewed(here, "/", "which no Priced has had since");
    write(here, "invariants.lua", &format!("{RULE}bus:untested('event.data.items[].price')"));
    assert!(!says(here, OF_STORE, 0, &[]).contains("warning"));

    let form = "local item = data.items[1] item.price = item.cents or item.price return data";
    write(here, "invariants.lua", &format!("{RULE}bus:add_form('Priced', function(data) {form} end)"));
    assert!(!says(here, OF_STORE, 1, &["lamp: is wrong"]).contains("warning"));
}

#[test]
fn a_check_that_skips_an_invariant_or_reads_a_field_that_no_event_has_is_inconclusive() {
    let scratch = Scratch::new("check-blind-spots");
    let (here, bus) = (scratch.path(), bus(scratch.path()));
    bus.publish("Paid", &["order-1"], &json!({ "cents": 5 }));
    let paid = "bus:invariant('paid', { on = { Paid = function(_, event) assert(event.data.cents ~= 0) end } })\n";
    let of_reads = "bus:invariant('shown', { rules = { ['GET /orders/{id}'] = function() end } })";
    write(here, "invariants.lua", &format!("{paid}{of_reads}"));
    says(here, OF_STORE, 0, &[]);
    for (invariants, name) in [
        (paid.replace("cents", "cent"), "event.data.cent"),
        (format!("{paid}bus:at_the_end('balanced', function() end)"), "balanced"),
    ] {
        let excuse = format!("bus:untested({name:?})");
        write(here, "invariants.lua", &invariants);
        says(here, OF_STORE, 3, &["INCONCLUSIVE", &excuse]);
        write(here, "invariants.lua", &format!("{invariants}\n{excuse}"));
        says(here, OF_STORE, 0, &[]);
    }
}
