//! What publishers, handlers and readers see of a forgetting.

use std::fs;

use serde_json::json;

use super::{holders, publish};
use crate::support::{Running, Scratch, ends, postgres::until, process};

#[test]
fn an_id_stays_a_duplicate_and_late_values_are_not_stored_until_that_is_lifted() {
    let scratch = Scratch::new("forget-late");
    let here = scratch.path();
    ends(0, here, "personal Paid name card.number --about user --db bus.db");
    let mut bus = process::bus(here);
    let paid =
        r#"{"user":7,"name":"Lovelace the first","n\u0061me":"Ada Lovelace","card":{"number":4111111111},"pence":5}"#;
    assert_eq!(publish(&bus, ["p1", "Paid", "order-1"], paid), "accepted");
    assert_eq!(publish(&bus, ["p1", "Paid", "order-1"], &paid.replace("Ada", "Eve")), "refused");
    let place = bus.ask("GET", "/v1/events", "").1["position_place"].clone();
    let (status, outcome) = bus.ask("POST", "/v1/forgotten", r#"{"persons":["user-7"]}"#);
    assert_eq!((status, &outcome["found"]["values"]), (200, &json!(2)), "{outcome}");
    assert_eq!(bus.ask("GET", &format!("/v1/events?cursor={}", place.as_str().expect("a place")), "").0, 200);
    for late in ["p2", "p3"] {
        assert_eq!(publish(&bus, ["p1", "Paid", "order-1"], paid), "duplicate");
        assert_eq!(publish(&bus, ["p1", "Paid", "order-1"], &paid.replace(":5", ":6")), "refused");
        assert_eq!(publish(&bus, [late, "Paid", "order-1"], paid), "accepted");
        assert_eq!([holders(here, "Lovelace"), holders(here, "4111111111")].concat(), [""; 0]);
        drop(bus);
        bus = process::bus(here);
    }
    ends(0, here, &format!("forget user-7 --lift --bus {}", bus.url));
    publish(&bus, ["p4", "Paid", "order-1"], paid);
    let events = bus.events("order-1");
    for event in &events[..3] {
        assert_eq!(event["data"], json!({"user": 7, "name": "(forgotten)", "card": {"number": 0}, "pence": 5}));
        assert_eq!(event["attributes"], json!({"forgotten": "name,card.number"}));
    }
    assert_eq!(events[3]["data"]["name"], "Ada Lovelace");

    let mut viewer = Running::start(here, &["view", "bus.db", "--listen", "127.0.0.1:0"]);
    let said = viewer.line().to_string();
    let address = said.split("http://").nth(1).and_then(|rest| rest.split(['/', '"']).next()).expect("says where");
    for (path, shown) in
        [("event/p1", "shows a placeholder"), ("event/p4", "kept beside the log"), ("key/%24personal", "user-7")]
    {
        let page = crate::support::http::request(address, &format!("GET /{path}"), &[], "").body;
        assert!(page.contains(shown), "{page}");
    }
}

#[test]
fn a_script_declares_its_fields_and_the_search_names_what_stays_in_clear() {
    let scratch = Scratch::new("forget-search");
    let here = scratch.path();
    let bus = process::impatient_bus(here);
    publish(&bus, ["old", "Named", "user-1"], r#"{"name":"Augusta Byron"}"#);
    fs::write(here.join("names.lua"), include_str!("names.lua")).expect("can be written");
    let names = process::service(here, &bus, "names.lua", &[]);
    assert_eq!(names.ask("POST", "/users/1", r#"{"name":"Ada Lovelace"}"#).0, 200);
    assert_eq!(names.ask("POST", "/users/2", r#"{"name":"Mary Somerville","fails":true}"#).0, 200);
    assert!(bus.parked("names").contains("cannot greet <name>"));
    publish(
        &bus,
        ["to-AdaLovelace", "Greeted", "mail-ada-lovelace"],
        r#"{"whom":"user-1","text":"Dear Ada Lovelace"}"#,
    );
    bus.until("$service/names", |events| events.iter().filter(|event| event["type"] == "$Parked").count() == 2);

    let said = ends(0, here, &format!("forget user-1 user-2 usr-3 --dry-run --bus {}", bus.url));
    for place in [
        "older than the declaration",
        "an error text",
        "the key",
        "the id",
        "the correlation",
        "not declared",
        "about usr-3",
    ] {
        assert!(said.contains(place), "{place}: {said}");
    }
    assert!(!said.contains("of user-2") && !said.contains("Lovelace"), "{said}");
    assert_eq!(names.ask("GET", "/users/2", "").1["name"], "Mary Somerville");

    ends(0, here, &format!("forget user-2 --bus {}", bus.url));
    assert_eq!(names.ask("GET", "/users/2", "").1["name"], "(forgotten)");
    assert_eq!(names.ask("POST", "/users/2", r#"{"name":"Mrs Somerville"}"#).0, 200);
    assert_eq!(names.ask("GET", "/users/2", "").1["name"], "(forgotten)", "its own event is folded as the log has it");
    until("no file holds the name", || holders(here, "Somerville").is_empty());
}

#[test]
fn what_cannot_be_declared_or_forgotten_is_refused_with_the_reason() {
    let scratch = Scratch::new("forget-refused");
    let (here, bus) = (scratch.path(), process::bus(scratch.path()));
    let many = |count| (0..count).map(|n| format!("x{n}")).collect::<Vec<_>>().join(" ");
    for (line, reason) in [
        ("forget user-7", "no field of this log is personal"),
        ("forget user-7 --lift", "was never forgotten"),
        (&format!("forget {}", many(1_001)), "1 to 1000"),
        (&format!("personal Paid {}", many(33)), "1 to 32"),
        ("personal Paid name,email", "is not a field"),
        ("personal Paid email --about email", "names the person"),
        ("personal $Parked reason", "for itself"),
    ] {
        let said = ends(2, here, &format!("{line} --bus {}", bus.url));
        assert!(said.contains(reason), "{said}");
    }
    assert!(ends(2, here, "personal Paid name --db bus.db").contains("open in another process"));
    assert_eq!(publish(&bus, ["f", "$Forgotten", "$personal"], r#"{"forgotten":["user-7"]}"#), "refused");
    assert_eq!(holders(here, "personal"), [""; 0], "a log without personal fields has no table and no list for them");
}

#[test]
fn the_person_is_named_by_a_field_or_else_by_the_key_and_never_by_a_value() {
    let scratch = Scratch::new("forget-about");
    let (here, bus) = (scratch.path(), process::bus(scratch.path()));
    ends(0, here, &format!("personal Paid user.name --about user.id --bus {}", bus.url));
    for (id, key, data) in [
        ("a", "order-1", r#"{"user":{"id":"7","name":"Lovelace"}}"#),
        ("b", "order-2", r#"{"user":{"id":"user-7","name":["Lovelace"]}}"#),
        ("c", "user-7", r#"{"user":"Lovelace"}"#),
        ("d", "user-7", r#""Lovelace""#),
        ("e", "user-7", r#"{"user":{"id":8,"name":"Hopper"}}"#),
    ] {
        assert_eq!(publish(&bus, [id, "Paid", key], data), "accepted");
    }
    assert!(ends(0, here, &format!("forget user-7 --bus {}", bus.url)).contains("4 values"));
    assert_eq!(["Lovelace", "Hopper"].map(|name| holders(here, name).len()), [0, 1]);
}
