//! Where a forgotten value might be left: requests, cached pages, stores that were set back, and forks.

use std::{fs, os::unix::fs::PermissionsExt as _};

use serde_json::json;

use super::{holders, publish};
use crate::support::{Scratch, ends, http, process};

const PARCELS: &str = r#"
bus:register("parcels")
bus:personal("Created", { "address" }, "recipient")
bus:add_rebuild_handler("Created", function(_, key) redis:set(key, true) end)
bus:add_route("/{id}", POST, function(_, _, args) return redis:get(args.id) and HTTP_CONFLICT or HTTP_NOT_FOUND end)"#;

#[test]
fn a_request_that_has_read_a_key_goes_with_its_only_person() {
    let scratch = Scratch::new("forget-links");
    let here = scratch.path();
    fs::write(here.join("parcels.lua"), PARCELS).expect("can be written");
    let bus = process::bus(here);
    let service = process::service(here, &bus, "parcels.lua", &["--state", "memory"]);
    service.until("GET", "/readyz", |status, _| status == 200);
    for (id, key, recipient, address) in
        [("a", "own", 7, "Élysée Lane"), ("b", "both", 7, "Élysée Lane"), ("c", "both", 8, "Elm Row")]
    {
        publish(&bus, [id, "Created", key], &json!({ "recipient": recipient, "address": address }).to_string());
    }
    for (key, note) in [("own", "Foxglove"), ("both", "Larkspur")] {
        assert_eq!(service.ask_once(key, "POST", &format!("/{key}"), &json!({ "note": note }).to_string()).0, 409);
    }
    bus.publish("Printed", &["label-1", "label-2"], &json!({ "line": "ELYSEE LANE" }));
    let said = ends(3, here, &format!("forget recipient-7 --bus {}", bus.url));
    for words in ["on the keys both, own", "and 1 more, in the data", "a request that has only read both"] {
        assert!(said.contains(words), "{words}: {said}");
    }
    assert!(holders(here, "Foxglove").is_empty() && !holders(here, "Larkspur").is_empty());
}

#[test]
fn a_name_of_two_persons_is_refused_and_a_cached_page_is_sent_anew() {
    let scratch = Scratch::new("forget-namesakes");
    let here = scratch.path();
    let bus = process::bus(here);
    for (event_type, kind) in [("Ordered", "customer"), ("Hired", "driver")] {
        ends(0, here, &format!("personal {event_type} email --about {kind} --bus {}", bus.url));
        publish(
            &bus,
            [kind, event_type, "depot"],
            &json!({ kind: 7, "email": format!("{kind}@example.com") }).to_string(),
        );
    }
    assert!(ends(2, here, &format!("forget 7 --bus {}", bus.url)).contains("customer-7, driver-7"));
    assert_eq!(bus.ask("POST", "/v1/forgotten", r#"{"persons":["7"]}"#).0, 400);
    ends(3, here, &format!("forget costumer-7 --bus {}", bus.url));

    let get = |path: &str, headers: &[&str]| {
        http::request(bus.url.trim_start_matches("http://"), &format!("GET {path}"), headers, "")
    };
    let cached = ["/v1/events?key=depot", "/v1/keys/depot"].map(|path| {
        let head = get(path, &[]).head;
        (path, head.lines().find(|line| line.starts_with("etag:")).expect("is tagged").replace("etag", "if-none-match"))
    });
    let statuses = || cached.each_ref().map(|(path, header)| get(path, &[header]).status);
    assert_eq!(statuses(), [304, 304]);
    ends(0, here, &format!("forget customer-7 --bus {}", bus.url));
    assert_eq!(statuses(), [200, 200]);
}

#[test]
fn a_refused_request_goes_with_the_full_name_of_its_caller() {
    let scratch = Scratch::new("forget-caller");
    let here = scratch.path();
    fs::write(here.join("parcels.lua"), PARCELS).expect("can be written");
    let bus = process::bus(here);
    let service = process::service(here, &bus, "parcels.lua", &["--state", "memory"]);
    service.until("GET", "/readyz", |status, _| status == 200);
    publish(&bus, ["a", "Created", "own"], r#"{"recipient":7,"address":"Ash Lane"}"#);
    publish(&bus, ["b", "Created", "other"], r#"{"recipient":9,"address":"Elm Row"}"#);
    ends(0, here, &format!("personal Named name --bus {}", bus.url));
    let send = |caller: &str, field: &str, value: &str| {
        let headers = [format!("Caller: {caller}"), format!("Idempotency-Key: {}", &value[..2])];
        let body = json!({ field: value }).to_string();
        let headers = [&headers[0], &headers[1], "Content-Type: application/json"];
        assert_eq!(http::request(&service.http, "POST /other", &headers, &body).status, 409);
    };
    let are_kept = || ["Foxglove", "Primrose", "Larkspur", "Bluebell"].map(|value| !holders(here, value).is_empty());
    send("7", "address", "Foxglove");
    send("7", "name", "Primrose");
    send("8", "address", "Larkspur");
    assert_eq!(are_kept(), [true, true, true, false]);
    ends(0, here, &format!("forget 7 --bus {}", bus.url));
    send("7", "address", "Bluebell");
    assert_eq!(are_kept(), [false, false, true, false]);

    let command = |words: &str| ends(0, here, &format!("{words} --bus {}", bus.url));
    let uuid = "3f2b8c1e-9d4a-4e7b-a1c5-6b0d2e8f7a93";
    command("personal Hired address --about driver");
    for id in ["8", uuid] {
        publish(&bus, [id, "Created", "more"], &json!({ "recipient": id, "address": "Oak Way" }).to_string());
    }
    assert!(command("forget recipient-8").contains("a request whose caller may be driver-8"));
    assert!(!holders(here, "Larkspur").is_empty());
    send(uuid, "address", "Harebell");
    command(&format!("forget 8 recipient-{uuid}"));
    assert!(holders(here, "Larkspur").is_empty() && holders(here, "Harebell").is_empty());
}

#[test]
fn a_store_that_is_set_back_by_hand_forgets_again() {
    let scratch = Scratch::new("forget-set-back");
    let here = scratch.path();
    ends(0, here, "personal Named name --db bus.db");
    publish(&process::bus(here), ["a", "Named", "user-1"], r#"{"name":"Lovelace"}"#);
    assert_eq!(fs::metadata(here.join("bus.db")).expect("is there").permissions().mode() & 0o777, 0o600);
    ends(0, here, "personal Named nickname --db bus.db");
    let earlier = fs::read(here.join("bus.db")).expect("is there");
    ends(0, here, "forget user-1 --db bus.db");
    fs::write(here.join("bus.db"), earlier).expect("can be written");
    assert_eq!(process::bus(here).events("user-1")[0]["data"]["name"], "(forgotten)");
    assert!(holders(here, "Lovelace").is_empty());
}

#[test]
fn only_a_fork_that_may_replace_the_original_has_its_values() {
    let scratch = Scratch::new("forget-staging");
    let here = scratch.path();
    ends(0, here, "personal Named name --db bus.db");
    publish(&process::bus(here), ["a", "Named", "user-1"], r#"{"name":"Lovelace"}"#);
    assert!(ends(0, here, "fork bus.db staging.db").contains("placeholders"));
    ends(0, here, "fork bus.db next.db --keep-tokens");
    let holders = holders(here, "Lovelace");
    assert!(
        holders.contains(&"next.db".to_owned()) && !holders.iter().any(|it| it.starts_with("staging")),
        "{holders:?}"
    );
    assert!(ends(2, here, "join bus.db staging.db -o both.db").contains("--keep-tokens"));
    assert!(ends(2, here, "restore staging.db --db bus.db").contains("--without-personal"));
    ends(0, here, "restore staging.db --db bus.db --without-personal");
}

#[test]
fn a_restore_that_loses_nothing_gives_the_same_log() {
    let scratch = Scratch::new("forget-same-log");
    let here = scratch.path();
    ends(0, here, "personal Named name --db bus.db");
    ends(0, here, "token new former --read --db bus.db --output former.token");
    let bus = process::bus(here);
    let named =
        |user: &str| publish(&bus, [user, "Named", user], &json!({ "name": format!("Name of {user}") }).to_string());
    named("user-1");
    ends(0, here, &format!("backup --bus {} -o monday.db", bus.url));
    named("user-2");
    for command in ["forget user-1", "token revoke former"] {
        ends(0, here, &format!("{command} --bus {}", bus.url));
    }
    named("user-3");
    drop(bus);
    let head = ends(0, here, "verify --db bus.db");
    ends(0, here, "restore monday.db --db bus.db");
    ends(0, here, "restore --lost bus.db.before-restore --db bus.db");
    assert_eq!(ends(0, here, "verify --db bus.db").rsplit(' ').next(), head.rsplit(' ').next());
    assert_eq!(holders(here, "Name of user-1"), ["monday.db.personal"]);
}

#[test]
fn a_finished_call_goes_with_the_person_whose_event_has_caused_it_and_an_open_one_is_named() {
    let scratch = Scratch::new("forget-calls");
    let here = scratch.path();
    let bus = process::bus(here);
    ends(0, here, &format!("personal Named name --bus {}", bus.url));
    publish(&bus, ["named", "Named", "user-1"], r#"{"name":"Lovelace"}"#);
    let add = |id: &str, event_type: &str, (cause, source): (&str, &str), data: serde_json::Value| {
        let event =
            json!({"id": id, "type": event_type, "key": "mail-7", "causation": cause, "source": source, "data": data});
        assert_eq!(bus.ask("POST", "/v1/events", &event.to_string()).0, 200);
    };
    add("call", "CallRequested.shop.post", ("named", "shop"), json!({"call": {"request": {"path": "/Foxglove"}}}));
    let forget = format!("forget user-1 --bus {}", bus.url);
    assert!(ends(3, here, &forget).contains("a call that has no response yet"));
    add("done", "Posted", ("call", "shop.post"), json!({"status": 200, "body": "Kept", "headers": {"at": "Larkspur"}}));
    ends(0, here, &forget);
    assert_eq!(["Foxglove", "Larkspur", "Kept"].map(|text| holders(here, text).is_empty()), [true, true, false]);
}
