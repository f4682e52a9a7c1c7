//! `dacapo check`: once, as a monitor, and beside the simulator.

mod as_simulated;
mod blind;
mod causes;
mod closures;
mod monitor;

use std::{fs, path::Path, time::Duration};

use dacapo_check::{Source, check};
use dacapo_service::{Client, invariants::Workflow};
use serde_json::{Value, json};

use crate::support::{
    Running, Scratch,
    http::request,
    postgres::until,
    prints,
    process::{Bus, at_once, bus, bus_at, impatient_bus, service},
    run, stderr, stdout, write,
};

const ORDER: &str = "bus:workflow('order', { begins = 'Placed', ends = 'Shipped', within = 3600 })\n";
const OF_STORE: &str = "check invariants.lua --db bus.db";

/// Runs a command, and returns all that it prints.
#[track_caller]
pub(crate) fn says(here: &Path, command: &str, exit: i32, parts: &[&str]) -> String {
    let text = prints(exit, here, command);
    for part in parts {
        assert!(text.contains(part), "{part} is not in {text}");
    }
    text
}

/// What a check prints with `--json`.
fn report(here: &Path, command: &str) -> Value {
    let output = run(here, &command.split(' ').chain(["--json"]).collect::<Vec<_>>());
    serde_json::from_str(&stdout(&output)).unwrap_or_else(|error| panic!("{error}: {}", stderr(&output)))
}

fn ids(list: &Value) -> Vec<&str> {
    list.as_array().expect("is a list").iter().filter_map(|it| it["id"].as_str()).collect()
}

/// A page of the viewer, once it has this text.
pub(crate) fn viewed(here: &Path, path: &str, text: &str) -> String {
    let mut viewer = Running::start(here, &["view", "bus.db", "--listen", "127.0.0.1:0"]);
    let host = viewer.line()["viewer"].as_str().and_then(|url| url.split('/').nth(2)).expect("says where").to_owned();
    let page = || request(&host, &format!("GET {path}"), &[], "").body;
    until(text, || page().contains(text));
    page()
}

/// Imports an order that was placed years ago.
fn place_old(bus: &Bus, key: &str) {
    let attributes = json!({ "time": "2021-03-01T12:00:00Z" });
    let event =
        json!({ "id": key, "type": "Placed", "key": key, "source": "old", "data": {}, "attributes": attributes });
    assert_eq!(bus.ask("POST", "/v1/events", &event.to_string()).0, 200);
}

fn shop(here: &Path) -> Bus {
    write(here, "invariants.lua", ORDER);
    let bus = bus(here);
    place_old(&bus, "old");
    bus.publish("Placed", &["right", "twice", "young"], &json!({}));
    bus.publish("Shipped", &["right", "twice", "twice"], &json!({}));
    bus
}

#[test]
fn violated_and_stuck_ids_fail_until_they_are_accepted_and_new_ones_fail_again() {
    let scratch = Scratch::new("check-accept");
    let (here, bus) = (scratch.path(), shop(scratch.path()));
    let parts = ["VIOLATED order: twice", "Shipped on twice@3", "STUCK order: old", "1 violated, 1 stuck, 1 open"];
    says(here, &format!("check invariants.lua --bus {}", bus.url), 1, &parts);
    let text = says(here, OF_STORE, 1, &parts);
    let line = text.lines().find(|line| line.starts_with("-- accept-old:")).expect("is printed");
    write(here, "invariants.lua", &format!("{ORDER}{line}"));
    says(here, OF_STORE, 2, &["invariants.lua:2", "reason is empty"]);
    write(here, "invariants.lua", &format!("{ORDER}{}", line.replace("\"\"", "\"by hand\"")));
    says(here, OF_STORE, 0, &["2 accepted (by hand)"]);
    says(here, &format!("{OF_STORE} --now 2099-01-01"), 1, &["STUCK order: young", "0 violated and 1 stuck"]);
    bus.publish("Shipped", &["twice"], &json!({}));
    says(here, OF_STORE, 1, &["Shipped on twice@4"]);
}

#[test]
fn a_stuck_id_is_reported_with_what_came_later_on_its_key() {
    let scratch = Scratch::new("check-later");
    let (here, bus) = (scratch.path(), shop(scratch.path()));
    bus.publish("LockerJammed", &["old", "twice"], &json!({}));
    for command in [OF_STORE, &format!("check invariants.lua --bus {}", bus.url)] {
        let text = says(here, command, 1, &["later on its key:", "LockerJammed on old@2"]);
        assert!(!text.contains("LockerJammed on twice"), "{text}");
    }
    for (id, problem) in [("old", "stuck after Placed"), ("twice", "follows the ending")] {
        let page = viewed(here, &format!("/workflow?key={id}"), problem);
        assert!(page.contains("LockerJammed"), "{page}");
    }
}

#[test]
fn a_stuck_id_is_reported_with_a_key_that_another_id_has_parked() {
    const POST: &str = "bus:register('post')
        bus:add_event_listener('Placed', function() bus:send('Loaded', 'van-1', false, nil, {}) end)
        bus:add_event_listener('Loaded', function() error('no fuel') end)";
    let scratch = Scratch::new("check-parked");
    let (here, bus) = (scratch.path(), impatient_bus(scratch.path()));
    write(here, "invariants.lua", ORDER);
    write(here, "post.lua", POST);
    let _post = service(here, &bus, "post.lua", &[]);
    bus.publish("Placed", &["young"], &json!({}));
    bus.parked("post");
    place_old(&bus, "old");
    bus.until("van-1", |events| events.len() == 2);
    for command in [OF_STORE, &format!("check invariants.lua --bus {}", bus.url)] {
        says(here, command, 1, &["STUCK order: old", "`dacapo retry post KEY`", "fuel", "van-1"]);
    }
    says(here, &format!("why --service post --key old --bus {}", bus.url), 0, &["may still wait for another key"]);
    says(here, &format!("retry post old --bus {}", bus.url), 2, &["`dacapo why` lists"]);

    says(here, &format!("skip post van-1 --bus {}", bus.url), 0, &[]);
    bus.until("$service/post", |events| events.iter().filter(|event| event["type"] == "$Parked").count() == 2);
    says(here, &format!("skip post van-1 --bus {}", bus.url), 0, &[]);
    assert!(!says(here, OF_STORE, 1, &["STUCK order: old", "Before you repair"]).contains("van-1"));
}

#[test]
fn an_empty_log_gets_one_warning_and_no_pass() {
    let scratch = Scratch::new("check-empty");
    let (here, _bus) = (scratch.path(), bus(scratch.path()));
    write(here, "invariants.lua", ORDER);
    assert_eq!(says(here, OF_STORE, 3, &["the log has no event"]).matches("warning").count(), 1);
}

#[test]
fn what_judges_nothing_or_fails_gets_no_pass_and_stops_no_other() {
    let scratch = Scratch::new("check-mistakes");
    let (here, _bus) = (scratch.path(), shop(scratch.path()));
    write(here, "invariants.lua", "require('rules')");
    for (on, exit, said) in [
        ("Plased = function() end", 3, "the nearest is Placed"),
        ("Placed = function(_, event) assert(not event.data.amuont) end", 3, "event.data.amuont"),
        ("Placed = function() while true do end end", 2, "endless loop"),
        (
            "Placed = function(state) state.all = { string.rep('x', 50000):byte(1, -1) } for n = 1, 20 do state['n' .. n] = state.all end end",
            2,
            "keep less",
        ),
    ] {
        write(
            here,
            "rules.lua",
            &format!(
                "bus:invariant('odd', {{ on = {{ {on} }} }}) bus:invariant('one', {{ on = {{ Placed = function() end }} }})"
            ),
        );
        says(here, OF_STORE, exit, &["`odd`", said, "one  4 ids judged"]);
    }
}

#[test]
fn a_variable_that_the_cache_cannot_keep_gets_no_pass() {
    let scratch = Scratch::new("check-variable");
    let (here, _bus) = (scratch.path(), shop(scratch.path()));
    let on = "Placed = function() placed = placed + 1 assert(placed <= 4) end";
    write(here, "invariants.lua", &format!("local placed = 0\nbus:invariant('few', {{ on = {{ {on} }} }})"));
    says(here, OF_STORE, 3, &["changes the variable `placed`", "outside its state"]);
    assert!(!viewed(here, "/", "Violations may be missed").contains("No id is violated"));
}

#[test]
fn floats_come_back_from_the_cache_as_they_were() {
    let scratch = Scratch::new("check-floats");
    let (here, bus) = (scratch.path(), shop(scratch.path()));
    let on = "Placed = function(state) state.due = {} for n = 1, 200 do state.due[n] = n * 1.19 end end,
        Shipped = function(state) for n = 1, 200 do assert(state.due[n] == n * 1.19) end end";
    write(here, "invariants.lua", &format!("bus:invariant('taxed', {{ on = {{ {on} }} }})"));
    says(here, OF_STORE, 0, &[]);
    bus.publish("Shipped", &["young"], &json!({}));
    says(here, OF_STORE, 0, &[]);
}

#[test]
fn an_old_event_at_the_end_does_not_turn_the_time_back() {
    let scratch = Scratch::new("check-last");
    let (here, bus) = (scratch.path(), shop(scratch.path()));
    place_old(&bus, "imported-last");
    says(here, &format!("{OF_STORE} --now last"), 1, &["1 violated and 2 stuck"]);
}

#[test]
fn an_export_says_that_its_workflow_has_stopped() {
    let scratch = Scratch::new("check-export");
    let (here, _bus) = (scratch.path(), shop(scratch.path()));
    write(here, "invariants.lua", &ORDER.replace("3600", "3600, by = function(event) return event.data.order.id end"));
    says(here, "export bus.db -o variants.json", 0, &["`order` has a mistake"]);
    assert!(fs::read_to_string(here.join("variants.json")).unwrap().contains(r#""variants": []"#));
}

#[test]
fn a_token_that_sees_a_part_gets_no_pass() {
    let scratch = Scratch::new("check-token");
    let here = scratch.path();
    drop(shop(here));
    says(here, "token new ops --administer --db bus.db -o ops", 0, &[]);
    says(here, "token new all --publish *@* --db bus.db -o all", 0, &[]);
    write(here, "placed.json", r#"{"type": "Placed", "key": "newest", "data": {}}"#);
    says(here, "token new part --read-types Placed --db bus.db -o token", 0, &[]);
    let bus = bus_at(here, "127.0.0.1:0", &["--auth"]);
    let command = format!("check invariants.lua --bus {} --token-file token", bus.url);
    says(here, &command, 2, &["only a part of the log"]);
    says(here, &format!("{command} --follow"), 77, &["only a part of the log"]);

    // Another token fills the cache, and the newest event is one that both see.
    says(here, &format!("publish --bus {} --token-file all placed.json", bus.url), 0, &[]);
    says(here, &command.replace("-file token", "-file ops"), 1, &["1 violated"]);
    says(here, &command, 2, &["limited to types"]);
}

#[test]
fn json_names_every_violated_and_stuck_id() {
    let scratch = Scratch::new("check-all-ids");
    let (here, bus) = (scratch.path(), shop(scratch.path()));
    let keys: Vec<String> = (0..30).map(|number| format!("order-{number}")).collect();
    bus.publish("Placed", &keys, &json!({}));
    let report = report(here, &format!("{OF_STORE} --now 2099-01-01"));
    assert_eq!(ids(&report["violated"]), ["twice"]);
    assert_eq!((ids(&report["stuck"]).len(), ids(&report["stuck"])[0]), (32, "old"));
}

#[test]
fn checks_start_together_and_where_no_cache_can_be_written() {
    let scratch = Scratch::new("check-together");
    let (here, _bus) = (scratch.path(), shop(scratch.path()));
    for _ in 0..3 {
        at_once(8, |_| assert!(!says(here, OF_STORE, 1, &["1 violated and 1 stuck"]).contains("temporary")));
        fs::remove_dir_all(here.join(".dacapo/check")).unwrap();
    }
    // Rights would not stop root.
    write(here, ".dacapo/check", "");
    says(here, OF_STORE, 1, &["1 violated and 1 stuck", "a temporary cache"]);
    viewed(here, "/", "1 violated");
}

#[test]
fn an_acceptance_is_read_with_any_line_ends_and_a_misspelt_one_is_named() {
    let scratch = Scratch::new("check-misspelt");
    let (here, _bus) = (scratch.path(), shop(scratch.path()));
    let output = says(here, OF_STORE, 1, &[]);
    let line = output.lines().find(|line| line.starts_with("-- accept-old:")).expect("is printed");
    let text = format!("-- The rules.\n{ORDER}{}\n", line.replace("\"\"", "\"by hand\""));
    for end in ["\r", "\r\n"] {
        write(here, "invariants.lua", &text.replace('\n', end));
        says(here, OF_STORE, 0, &["2 accepted"]);
    }
    for wrong in ["--accept-old:", "-- accept_old:", "-- Accept-old", "-- acept-old:", "local _ -- accept-old:"] {
        write(here, "invariants.lua", &text.replace("-- accept-old:", wrong));
        says(here, OF_STORE, 1, &["invariants.lua:3 accepts nothing"]);
    }
}

#[test]
fn the_rule_of_the_guide_distinguishes_a_busy_copy_from_a_late_or_wrong_one() {
    let scratch = Scratch::new("check-copies");
    let (here, bus) = (scratch.path(), bus(scratch.path()));
    let mut blocks = include_str!("../../../../docs/guides/invariants.md").split("```");
    write(
        here,
        "invariants.lua",
        &blocks.find(|it| it.contains("index_has_the_price")).expect("is there")["lua".len()..],
    );
    let mut events = Vec::new();
    let mut add = |event_type: &str, product: &str, second: u64, price: u64| {
        let time = format!("2021-03-01T12:{:02}:{:02}Z", second / 60, second % 60);
        let (id, data) = (format!("{event_type}-{product}-{second}"), json!({ "product": product, "price": price }));
        events.push(json!({ "id": id, "type": event_type, "key": product, "source": "old", "data": data, "attributes": { "time": time } }));
    };
    add("Priced", "late", 0, 5);
    add("Priced", "wrong", 0, 5);
    add("Indexed", "wrong", 1, 7);
    // This index is always one price behind.
    add("Priced", "busy", 1, 0);
    for price in 1..20 {
        add("Priced", "busy", price * 10, price);
        add("Indexed", "busy", price * 10 + 1, price - 1);
    }
    assert_eq!(bus.ask("POST", "/v1/events", &json!(events).to_string()).0, 200);
    let report = report(here, &format!("{OF_STORE} --now last"));
    assert_eq!((ids(&report["violated"]), ids(&report["stuck"])), (vec!["wrong"], vec!["late"]));
}

#[test]
fn a_damaged_cache_is_replaced() {
    let scratch = Scratch::new("check-damaged");
    let (here, _bus) = (scratch.path(), shop(scratch.path()));
    says(here, OF_STORE, 1, &[]);
    for file in fs::read_dir(here.join(".dacapo/check")).unwrap() {
        fs::write(file.unwrap().path(), "no database ".repeat(100)).unwrap();
    }
    says(here, OF_STORE, 1, &["1 violated and 1 stuck"]);
}

#[test]
fn rust_checks_a_store_or_a_bus_by_one_call_also_inside_a_runtime() {
    let scratch = Scratch::new("check-rust");
    let bus = shop(scratch.path());
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    for source in [Source::store(scratch.join("bus.db")), Source::bus(Client::builder(&bus.url).build().unwrap())] {
        let orders = Workflow::new("order", ["Placed"], ["Shipped"]).within(Duration::from_secs(999));
        let report = runtime.block_on(async { check(orders, source) }).unwrap();
        let found: Vec<_> = report.problems.iter().map(|it| (it.id.as_str(), it.is_stuck, it.events.len())).collect();
        assert_eq!(found, [("twice", false, 3), ("old", true, 1)]);
    }
}
