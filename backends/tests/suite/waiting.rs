//! What waits, as the overview, a key's explanation and the metrics tell it.

use std::time::Duration;

use dacapo_backends::{SqliteReader, SqliteStore, overview::Overview, server::ServerConfig};
use dacapo_core::{WallTime, hooks::NoHooks, wire::FromBus};
use serde_json::{Value, json};

use crate::common::{Server, Socket, schema::misfits};

const CALL: &str = "CallRequested.shop.pay";

/// In the year 2200.
const FAR_US: u64 = 7_260_000_000_000_000;

fn config() -> ServerConfig {
    ServerConfig { drain_deadline: Duration::ZERO, ..ServerConfig::default() }
}

async fn instance(server: &Server, service: &str, event_type: &str) -> Socket {
    let mut socket = server.socket().await;
    let hello = json!({"kind": "hello", "service": service, "instance": "one", "incarnation": 1, "types": [event_type], "credit": 4, "pauses": event_type == CALL, "courier": event_type == CALL});
    socket.text(hello.to_string()).await;
    assert!(matches!(socket.next().await, Some(FromBus::Welcome(_))));
    socket
}

fn event(id: usize, event_type: &str, key: &str, data: &Value) -> Value {
    json!({"id": format!("{event_type}-{id}").replace('$', ""), "type": event_type, "key": key, "source": "shop", "data": data})
}

async fn publish(server: &Server, events: impl IntoIterator<Item = Value>) {
    let (status, answer) = server.post("/v1/events", &Value::from_iter(events).to_string()).await;
    assert_eq!(status, 200, "{answer}");
}

/// Publishes on an instance's session. With the receipt, the bus has seen all of its earlier frames.
async fn publish_on(socket: &mut Socket, event: Value) {
    socket.text(json!({"kind": "publish", "request": 1, "events": [event]}).to_string()).await;
    while !matches!(socket.next().await.expect("the bus is there"), FromBus::Receipts(_)) {}
}

/// The answer, which fits this schema of the OpenAPI document.
async fn described(server: &Server, path: &str, schema: &str) -> Value {
    let (document, answer) = (server.get("/openapi.json").await.1, server.get(path).await.1);
    assert_eq!(misfits(&document, &document["components"]["schemas"][schema], &answer, path), [""; 0]);
    answer
}

async fn assert_metrics(server: &Server, lines: &[&str]) {
    let page = server.get("/metrics").await.1;
    for line in lines {
        assert!(page.as_str().expect("is text").contains(line), "{line} is not in {page}");
    }
}

#[tokio::test]
async fn a_backlog_counts_the_taken_events_in_memory_in_spilled_lanes_and_beyond() {
    let mut config = config();
    (config.limits.lane_pending_max, config.limits.service_pending_max) = (4, 16);
    let server = Server::with(config).await;
    let _not_ready = instance(&server, "shop", "Paid").await;
    publish(&server, (0..20).map(|id| event(id, "Paid", "hot", &Value::Null))).await;
    publish(&server, (0..7).map(|id| event(id, "Other", "hot", &Value::Null))).await;
    publish(&server, (20..50).map(|id| event(id, "Paid", &format!("k{id}"), &Value::Null))).await;

    let shop = described(&server, "/v1/why", "Overview").await["services"][0].take();
    assert_eq!(
        json!([shop["backlog"], shop["capped"], shop["oldest"]["position"], shop["why"]["cause"]]),
        json!([50, false, 2, "rebuilding"])
    );
    assert_metrics(&server, &["dacapo_service_backlog_events{service=\"shop\"} 50\n"]).await;
}

#[tokio::test]
async fn a_hundred_paused_calls_are_named_with_their_status_and_are_no_nacks() {
    let server = Server::with(config()).await;
    let mut courier = instance(&server, "shop.pay", CALL).await;
    courier.text(json!({"kind": "ready"}).to_string()).await;
    publish(&server, (0..100).map(|id| event(id, CALL, &format!("k{id}"), &Value::Null))).await;
    let mut paused = 0;
    while paused < 100 {
        let FromBus::Deliver(call) = courier.next().await.expect("the bus is there") else { continue };
        let pause = json!({"kind": "nack", "position": call.event.position, "token": call.token, "reason": "status 503", "pause_ms": 3_600_000});
        courier.text(pause.to_string()).await;
        paused += 1;
    }
    publish_on(&mut courier, event(0, "Other", "other", &Value::Null)).await;

    let pay = described(&server, "/v1/why", "Overview").await["services"][0].take();
    let calls = pay["calls"].as_array().expect("is a list");
    assert_eq!(json!([pay["backlog"], pay["calls_paused"], calls.len()]), json!([100, 100, 100]));
    assert!(calls.iter().all(|call| call["last_status"] == "status 503" && call["since"].is_u64()), "{pay}");
    let key = described(&server, "/v1/services/shop.pay/lanes/k7/why", "Why").await;
    assert!(key["why"].to_string().contains("pauses: the last attempt of its call ended with status 503"), "{key}");
    let paused = "dacapo_service_calls_paused{service=\"shop.pay\"} 100\n";
    assert_metrics(&server, &[paused, "dacapo_pauses_total 100\n", "dacapo_nacks_total 0\n"]).await;
}

#[tokio::test]
async fn calls_that_end_without_success_are_counted_by_status_and_doubt() {
    let server = Server::with(config()).await;
    let mut courier = instance(&server, "shop.pay", CALL).await;
    courier.text(json!({"kind": "ready"}).to_string()).await;
    let mut responses = vec![json!({"status": 401}); 12];
    responses.extend([json!({"status": 201}), json!({"status": 401, "in_doubt": true}), json!({"error": "expired"})]);
    publish(&server, (0..responses.len()).map(|id| event(id, CALL, &format!("k{id}"), &Value::Null))).await;
    while !responses.is_empty() {
        let FromBus::Deliver(call) = courier.next().await.expect("the bus is there") else { continue };
        let response =
            json!({"id": call.event.key, "type": "Answered", "key": call.event.key, "data": responses.pop()});
        let complete =
            json!({"kind": "complete", "position": call.event.position, "token": call.token, "events": [response]});
        courier.text(complete.to_string()).await;
    }
    publish_on(&mut courier, event(0, "Other", "other", &Value::Null)).await;

    let failed = described(&server, "/v1/why", "Overview").await["services"][0]["failed_calls"].take();
    assert_eq!([&failed, &failed[1]["keys"]].map(|list| list.as_array().map(Vec::len)), [Some(3), Some(10)]);
    let lines = [
        r#"dacapo_calls_failed_total{service="shop.pay",status="401",effect="refused"} 12"#,
        r#"dacapo_calls_failed_total{service="shop.pay",status="401",effect="unknown"} 1"#,
        r#"dacapo_call_failed_timestamp_seconds{service="shop.pay",status="none",effect="unknown"} "#,
    ];
    assert_metrics(&server, &lines).await;
}

#[tokio::test]
async fn a_store_tells_of_unknown_calls_and_of_one_that_may_outlive_its_key() {
    let scratch = dacapo_testkit::Scratch::new("unknown-calls");
    let path = scratch.join("bus.db");
    let server = Server::on(SqliteStore::open(&path).expect("opens"), config(), std::sync::Arc::new(NoHooks)).await;
    let mut courier = instance(&server, "shop.pay", CALL).await;
    courier.text(json!({"kind": "ready"}).to_string()).await;
    publish(&server, (0..2).map(|id| event(id, CALL, "ann", &Value::Null))).await;
    let call = loop {
        if let FromBus::Deliver(call) = courier.next().await.expect("the bus is there") {
            break call;
        }
    };
    let response = json!({"id": "r", "type": "Answered", "key": "ann", "data": {"status": 424, "in_doubt": true}});
    let complete =
        json!({"kind": "complete", "position": call.event.position, "token": call.token, "events": [response]});
    courier.text(complete.to_string()).await;
    publish_on(&mut courier, event(0, "Other", "other", &Value::Null)).await;
    assert_eq!(described(&server, "/v1/why", "Overview").await["services"][0]["unknown_calls"][0]["why"], "status 424");

    let after = |hours: u64| {
        let mut store = SqliteReader::open_read_only(&path).expect("opens");
        let (standing, then) =
            (store.standing().expect("can be read"), WallTime(call.event.time.0 + hours * 3_600_000_000));
        let pay = Overview::of_store(&mut store, &standing, then).expect("can be read").services.remove(0);
        (pay.unknown_calls.len(), pay.call_may_outlive_key)
    };
    assert_eq!([19, 21, 15 * 24].map(after), [(1, false), (1, true), (0, true)]);
    let mut with_lifetime = event(2, CALL, "bob", &Value::Null);
    with_lifetime["attributes"] = json!({"dacapokeylifetime": "86400000"});
    publish(&server, [with_lifetime]).await;
    assert_eq!(after(21), (1, false));
}

#[tokio::test]
async fn only_a_certain_response_to_the_same_idempotency_key_settles_an_unknown_call() {
    let scratch = dacapo_testkit::Scratch::new("settled-calls");
    let store = SqliteStore::open(scratch.join("bus.db")).expect("opens");
    let server = Server::on(store, config(), std::sync::Arc::new(NoHooks)).await;
    let mut courier = instance(&server, "shop.pay", CALL).await;
    courier.text(json!({"kind": "ready"}).to_string()).await;
    let calls = [("a", 500, true, 1), ("b", 200, false, 1), ("a", 402, true, 2), ("a", 200, false, 0)];
    for (id, (key, status, in_doubt, listed)) in calls.into_iter().enumerate() {
        let data = json!({"call": {"request": {"path": "/charges", "idempotency_key": key}}});
        publish(&server, [event(id, CALL, "ann", &data)]).await;
        let call = loop {
            if let FromBus::Deliver(call) = courier.next().await.expect("the bus is there") {
                break call;
            }
        };
        let data = json!({"status": status, "in_doubt": in_doubt});
        let response = json!({"id": format!("r{id}"), "type": "Answered", "key": "ann", "data": data});
        let complete =
            json!({"kind": "complete", "position": call.event.position, "token": call.token, "events": [response]});
        courier.text(complete.to_string()).await;
        publish_on(&mut courier, event(id, "Other", "other", &Value::Null)).await;
        let overview = server.get("/v1/why").await.1;
        assert_eq!(overview["services"][0]["unknown_calls"].as_array().map_or(0, Vec::len), listed, "call {id}");
    }
}

#[tokio::test]
async fn timers_that_wait_are_overdue_or_have_failed_are_named() {
    let scratch = dacapo_testkit::Scratch::new("waiting");
    let path = scratch.join("bus.db");
    let server = Server::on(SqliteStore::open(&path).expect("opens"), config(), std::sync::Arc::new(NoHooks)).await;
    let mut shop = instance(&server, "shop", "Due").await;
    shop.text(json!({"kind": "ready"}).to_string()).await;
    publish_on(&mut shop, event(0, "$TickFailed", "$ticks/shop", &json!({"timer": "daily", "cause": "error"}))).await;
    let set =
        |id, key, name: &str, at: u64| event(id, "$TimerSet", key, &json!({"name": name, "type": "Due", "at": at}));
    // This key has as many types as it may, so the log refuses its timer's event.
    let types =
        (1..dacapo_core::limits::TYPES_PER_KEY_MAX).map(|id| event(id, &format!("T{id}"), "full", &Value::Null));
    publish(&server, types.chain([set(0, "full", "refused", 1)])).await;
    let cancel = event(0, "$TimerCancelled", "k", &json!({"name": "cancelled"}));
    let later = [set(1, "k", "moved", FAR_US + 1), set(2, "k", "moved", FAR_US), set(3, "k", "cancelled", FAR_US)];
    publish(&server, later.into_iter().chain([cancel, set(4, "k", "fired", 2)])).await;
    while !matches!(shop.next().await.expect("the bus is there"), FromBus::Deliver(_)) {}

    let key = described(&server, "/v1/services/shop/lanes/k/why", "Why").await;
    assert_eq!(key["timers"], json!([{"key": "k", "source": "shop", "name": "moved", "type": "Due", "due": FAR_US}]));
    assert_eq!(server.get("/v1/services/shop/lanes/full/why").await.1["timers"], Value::Null);
    let now = described(&server, "/v1/why", "Overview").await;
    let told = json!([now["overdue_timers"], now["failed_timers"][0]["name"], now["failed_ticks"][0]["timer"]]);
    assert_eq!(told, json!([[], "refused", "daily"]));
    assert_eq!(now["next_timers"], key["timers"]);
    let tick = "dacapo_tick_failed_timestamp_seconds{service=\"shop\",timer=\"daily\"}";
    assert_metrics(&server, &[tick, "dacapo_timers_failed 1\n", "dacapo_timers_overdue 0\n"]).await;

    let mut store = SqliteReader::open_read_only(&path).expect("opens");
    let standing = store.standing().expect("can be read");
    for (late_us, overdue) in [(1_000_000, 0), (6_000_000, 1)] {
        let then = Overview::of_store(&mut store, &standing, WallTime(FAR_US + late_us)).expect("can be read");
        assert_eq!((then.overdue_timers.len(), then.failed_timers.len(), then.failed_ticks.len()), (overdue, 0, 0));
        assert_eq!((then.next_timers.len(), then.next_timers_capped), (1 - overdue, false));
    }

    let many = (0..dacapo_core::limits::PAGE_EVENTS_MAX).map(|id| set(10 + id, "many", &format!("n{id}"), FAR_US));
    publish(&server, many).await;
    assert_eq!(described(&server, "/v1/why", "Overview").await["next_timers_capped"], true);
}

#[tokio::test]
async fn a_tick_that_keeps_failing_hides_no_other() {
    let server = Server::with(config()).await;
    let report = |id, key, timer: &str| event(id, "$TickFailed", key, &json!({"timer": timer, "cause": "error"}));
    let mut of_mail = report(0, "$ticks/mail", "digest");
    of_mail["source"] = json!("mail");
    publish_on(&mut instance(&server, "mail", "Due").await, of_mail).await;
    let mut shop = instance(&server, "shop", "Due").await;
    publish_on(&mut shop, report(1, "$ticks/shop", "daily")).await;
    for id in 0..3 * dacapo_core::limits::PAGE_EVENTS_MAX {
        publish_on(&mut shop, report(2 + id, "$ticks/shop", "often")).await;
    }

    let overview = server.get("/v1/why").await.1;
    assert_eq!(overview["failed_ticks_capped"], true);
    let ticks = &overview["failed_ticks"];
    let timers: Vec<_> = ticks.as_array().expect("is a list").iter().map(|tick| &tick["timer"]).collect();
    assert_eq!(timers, ["often", "daily", "digest"]);
}

#[tokio::test]
async fn the_event_of_a_timer_is_untaken_unless_a_service_has_handled_it_or_will() {
    let server = Server::with(config()).await;
    let set = |id, key, of: &str, at: u64| event(id, "$TimerSet", key, &json!({"name": "x", "type": of, "at": at}));
    let untaken = async || {
        let timers = described(&server, "/v1/why", "Overview").await["untaken_timers"].take();
        let mut keys: Vec<String> = timers
            .as_array()
            .expect("is a list")
            .iter()
            .map(|it| it["key"].as_str().expect("is a key").to_owned())
            .collect();
        keys.sort();
        keys
    };
    let mut shop = instance(&server, "shop", "Due").await;
    shop.text(json!({"kind": "ready"}).to_string()).await;
    publish(&server, [set(0, "misspelt", "Deu", 1), set(1, "left", "Due", 2), set(2, "handled", "Due", 3)]).await;
    loop {
        match shop.next().await.expect("the bus is there") {
            FromBus::Deliver(due) if due.event.key.as_str() == "handled" => {
                let complete =
                    json!({"kind": "complete", "position": due.event.position, "token": due.token, "events": []});
                shop.text(complete.to_string()).await;
            }
            FromBus::Completed(_) => break,
            _ => {}
        }
    }
    publish(&server, [event(0, "Due", "of no timer", &Value::Null)]).await;
    publish(&server, (0..dacapo_core::limits::PAGE_EVENTS_MAX).map(|id| set(3 + id, "busy", "Later", FAR_US))).await;
    assert_eq!(untaken().await, ["misspelt"]);
    assert_eq!(server.get("/v1/why").await.1["untaken_types"], json!(["Later"]));

    shop.text(json!({"kind": "bye"}).to_string()).await;
    while shop.next().await.is_some() {}
    for (edit, keys) in
        [("give_up", &["left", "misspelt"][..]), ("add", &["left", "misspelt"]), ("from_beginning", &["misspelt"])]
    {
        assert_eq!(server.post("/v1/services/shop/types", &json!({ edit: ["Due"] }).to_string()).await.0, 200);
        assert_eq!(untaken().await, keys, "{edit}");
    }
    assert_metrics(&server, &["dacapo_timers_untaken{type=\"Deu\"} 1\n"]).await;
}

#[tokio::test]
async fn a_timer_that_is_moved_often_hides_no_other_of_its_key() {
    let server = Server::with(config()).await;
    let _shop = instance(&server, "shop", "Due").await;
    let set = |id, name: &str, at: u64| event(id, "$TimerSet", "k", &json!({"name": name, "type": "Due", "at": at}));
    publish(&server, [set(0, "renewal", FAR_US)]).await;
    publish(&server, (1..=1_010).map(|id| set(id, "idle", FAR_US + 1))).await;

    let key = described(&server, "/v1/services/shop/lanes/k/why", "Why").await;
    let names: Vec<_> = key["timers"].as_array().expect("is a list").iter().map(|timer| &timer["name"]).collect();
    assert_eq!(names, ["renewal", "idle"]);
    assert_eq!(key["timers_capped"], Value::Null);
}

#[tokio::test]
async fn a_search_that_leaves_events_unread_says_so() {
    let server = Server::with(config()).await;
    publish(&server, [event(0, "$TimerSet", "k", &json!({"name": "x", "type": "Due", "at": FAR_US}))]).await;
    for (ids, is_capped) in [(0..10, false), (10..1_010, true)] {
        publish(&server, ids.map(|id| event(id, "Due", "k", &Value::Null))).await;
        assert_eq!(described(&server, "/v1/why", "Overview").await["past_timers_capped"], is_capped);
        assert_eq!(server.get("/v1/readers/Due").await.1["capped"], is_capped);
    }
}

#[tokio::test]
async fn an_event_that_waits_far_behind_the_head_of_its_key_is_found() {
    let mut config = config();
    (config.limits.lane_pending_max, config.limits.service_pending_max) = (4, 16);
    let server = Server::with(config).await;
    let _not_ready = instance(&server, "shop", "Paid").await;
    // These fill the service's memory, so that only the store knows of the hot key.
    publish(&server, (0..30).map(|id| event(id, "Paid", &format!("k{id}"), &Value::Null))).await;
    publish(&server, [event(30, "Paid", "hot", &Value::Null)]).await;
    for first in (0..dacapo_core::why::VERSIONS_LOOKED_AT_MAX as usize).step_by(1_000) {
        publish(&server, (first..first + 1_000).map(|id| event(id, "Other", "hot", &Value::Null))).await;
    }
    assert_eq!(server.get("/v1/services/shop/lanes/hot/why").await.1["waiting"], 1);
    publish(&server, [event(31, "Paid", "hot", &Value::Null)]).await;
    assert_eq!(server.get("/v1/services/shop/lanes/hot/why").await.1["waiting"], 2);
}
