//! Tokens that read some types, the list of readers, and retired types.

use std::{net::TcpStream, time::Duration};

use serde_json::{Value, json};
use tokio_tungstenite::tungstenite::{self, Message, client::IntoClientRequest as _};

use super::site::{Bus, NEW, OLD, Site, V1, fetch};
use crate::support::postgres::until;

fn guarded(site: &Site) -> Bus<'_> {
    site.says("token new admin --administer --publish *@* --service * --db bus.db -o admin", 0, "");
    site.says("token new partner --read-types orders.v1.* --db bus.db -o partner", 0, "");
    site.bus("bus.db --auth --old-clients --set read_page_events=2")
}

/// What the partner receives on a WebSocket, up to some words.
#[track_caller]
fn reply(site: &Site, bus: &Bus<'_>, path: &str, said: &Value, last: &str) -> String {
    let mut request = format!("ws://{}{path}", bus.address).into_client_request().expect("is a URL");
    let bearer = format!("Bearer {}", site.text("partner").trim());
    request.headers_mut().insert("authorization", bearer.parse().expect("is a header"));
    if said.is_null() {
        request.headers_mut().insert("sec-websocket-protocol", "cloudevents.json".parse().expect("is a header"));
    }
    let stream = TcpStream::connect(&bus.address).expect("listens");
    stream.set_read_timeout(Some(Duration::from_secs(40))).expect("can be set");
    let (mut socket, _) = tungstenite::client(request, stream).expect("opens");
    if !said.is_null() {
        socket.send(Message::text(said.to_string())).expect("is heard");
    }
    let mut text = String::new();
    for _ in 0..40 {
        text += &socket.read().unwrap_or_else(|error| panic!("{error} after {text}")).to_string();
        if text.contains(last) {
            return text;
        }
    }
    panic!("{last} is not in {text}");
}

#[test]
fn a_limited_token_sees_its_types_alone_on_every_way_of_reading() {
    let site = Site::new("read-types");
    let bus = guarded(&site);
    for n in 0..5 {
        bus.publish(&format!("s-{n}"), "Costed", "k", &json!("secret"));
    }
    bus.publish("p", "orders.v1.Placed", "k", &json!("public"));
    bus.publish("s-last", "Costed", "k", &json!("secret"));
    let partner = bus.header("partner");
    let mut answers = vec![
        fetch(&bus.address, "/v1/events?follow=true&cursor=0", &partner, "public"),
        fetch(&bus.address, "/v1/events", &format!("{partner}accept: application/cloudevents-batch+json\r\n"), "}]"),
        reply(&site, &bus, "/v1/cloudevents?cursor=0", &Value::Null, "public"),
        reply(&site, &bus, "/v1/bus", &json!({"kind": "rebuild", "request": 1, "after": 0, "credit": 99}), "rebuilt"),
        reply(
            &site,
            &bus,
            "/v1/bus",
            &json!({"kind": "read", "request": 1, "what": {"key": {"key": "k", "after": 0}}}),
            "events",
        ),
        site.says(&format!("events --json --bus http://{} --token-file partner", bus.address), 0, ""),
    ];
    for path in ["events", "events?limit=1", "events?limit=1&order=desc", "events?key=k", "events/8", "keys/k"] {
        answers.push(bus.get_as("partner", &format!("/v1/{path}")).1.to_string());
    }
    for answer in answers {
        assert!(answer.contains("public") && !answer.contains("secret") && !answer.contains("$Token"), "{answer}");
    }
    assert_eq!(bus.get_as("partner", "/v1/events?id=s-1").1["events"], json!([]));
    for path in [
        "/v1/events/3",
        "/v1/events?type=Costed",
        "/v1/keys",
        "/v1/services",
        "/v1/backup",
        "/v1/readers/*",
        "/metrics",
    ] {
        assert_eq!(bus.get_as("partner", path).0, 403, "{path}");
    }
    let keys = reply(&site, &bus, "/v1/bus", &json!({"kind": "read", "request": 1, "what": {"keys": {}}}), "events");
    assert!(!keys.contains("heads"), "{keys}");
    reply(&site, &bus, "/", &json!({"message_type": "query", "event_types": ["*"], "since": "*"}), "does not allow");

    bus.says("token list", 0, "read-types orders.v1.*");
    bus.says("token new all --service * --read-types a", 2, "name its services");
    bus.says("token new plain --service reports -o plain", 0, "");
    assert!(bus.get_as("plain", "/v1/events").1.to_string().contains("secret"));
}

#[test]
fn an_instance_is_refused_a_type_that_only_another_release_takes_and_its_token_hides() {
    let site = Site::new("read-taken");
    site.says("token new admin --administer --db bus.db -o admin", 0, "");
    site.says("token new former --service till --db bus.db -o partner", 0, "");
    site.says("token new today --service till --read-types PaidOut --db bus.db -o today", 0, "");
    let bus = site.bus("bus.db --auth");
    let hello = |name: &str| json!({"kind": "hello", "service": "till", "instance": name, "incarnation": 1, "types": [name], "credit": 1});
    reply(&site, &bus, "/v1/bus", &hello("Withdrawn"), "welcome");
    std::fs::rename(site.file("today"), site.file("partner")).expect("is there");
    let read = json!({"kind": "read", "request": 1, "what": {"key": {"key": "k", "after": 0, "types": ["Withdrawn"]}}});
    reply(&site, &bus, "/v1/bus", &json!([hello("PaidOut"), read]), "does not allow reading Withdrawn");
}

#[test]
fn readers_are_listed_and_retired_types_get_no_new_ones() {
    let site = Site::new("retire");
    let mut bus = guarded(&site);
    bus.says("token new mailer --service mailer --publish Mailed@* --read-types orders.v1.* -o mailer", 0, "");
    let (_v1, mut mailer) =
        (bus.service("v1", V1, "--token-file admin"), bus.service("old", OLD, "--token-file mailer"));
    bus.check_out(1, &[1]);
    bus.has_mailed(&[1]);
    let greedy = bus.service("new", NEW, "--token-file mailer");
    until("the refusal", || site.text("new.log").contains("does not allow reading orders.v2.Placed"));
    drop(greedy);
    bus.says("readers orders.v1.*", 0, "token partner may read them");
    bus.get_as("partner", "/v1/events");
    bus.has(1, "$ReadingsNoted");
    mailer.kill();
    bus.check_out(1, &[2, 3]);
    bus.has(3, "orders.v1.Placed");

    bus.says("retire orders.v1.* --on 2999-01-01", 2, "taken by mailer");
    bus.says(
        "retire orders.v1.* --on 2999-01-01 --force --migration https://example.com/v2",
        0,
        "emitted by orders-v1",
    );
    bus.kill_and_restart();
    let listed = bus.says("readers orders.v1.*", 0, "service mailer takes orders.v1.Placed  lag 2, last completed");
    assert!(listed.contains("token partner reads orders.v1.Placed   lag 2, last read"), "{listed}");
    let cloud = reply(&site, &bus, "/v1/cloudevents?cursor=0", &Value::Null, r#""deprecated":"true""#);
    assert!(cloud.contains(r#""deprecationsunset":"2999-01-01T00:00:00.000Z""#) && cloud.contains("example.com/v2"));
    let (_, page) = bus.get_as("partner", "/v1/events?limit=1");
    assert_eq!(page["events"][0]["attributes"]["deprecated"], "true");
    let place = page["next_place"].as_str().expect("there are more");
    assert_eq!(bus.get_as("partner", &format!("/v1/events?cursor={place}")).0, 200);
    let page = site.viewed("bus.db", "/overview");
    assert!(page.contains("2999-01-01") && page.contains("token partner"), "{page}");

    let late = bus.service("late", &OLD.replace("mailer", "late"), "--token-file admin");
    until("the refusal", || site.text("late.log").contains("late cannot begin to take orders.v1.Placed"));
    drop(late);
    bus.says("types orders-v1 --add orders.v1.Placed", 2, "is retired");
    bus.says("token new other --read-types orders.v1.Placed", 2, "no new reader");

    bus.says("retire orders.v1.* --on 2020-01-01 --force", 0, "");
    for path in ["/v1/events", "/v1/events?type=orders.v1.Placed&follow=true", "/v1/keys/orders.v1%2Fshop-1"] {
        assert_eq!(bus.get_as("partner", path).0, 410, "{path}");
    }
    reply(&site, &bus, "/v1/bus", &json!({"kind": "rebuild", "request": 1, "after": 0, "credit": 1}), "is retired");
    let _goes_on = bus.service("old", OLD, "--token-file mailer");
    bus.check_out(1, &[4]);
    bus.has_mailed(&[1, 2, 3, 4]);
    bus.says("retire orders.v1.* --cancel", 0, "");
    assert_eq!(bus.get_as("partner", "/v1/events").0, 200);
}
