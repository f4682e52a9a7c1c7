//! CloudEvents over the real server, held against the SDKs of others: the official Rust one, and the Python one where
//! it is installed (`DACAPO_PYTHON` names the interpreter to ask; if it has none, that test says that it was skipped).

use std::process::Command;

use axum::http::{HeaderMap, HeaderName, HeaderValue};
use cloudevents::{
    AttributesReader as _, Data, Event, EventBuilder as _, EventBuilderV10, binding::http::to_event,
    event::ExtensionValue,
};
use dacapo_backends::server::ServerConfig;
use futures_util::{SinkExt as _, StreamExt as _};
use serde_json::{Value, json};
use tokio::{net::TcpStream, time::timeout};
use tokio_tungstenite::{
    client_async,
    tungstenite::{Message, client::IntoClientRequest as _},
};

use crate::common::{PATIENCE, Server};

/// Status, headers and body of one request.
async fn exchange(server: &Server, method: &str, path: &str, headers: &str, body: &str) -> (u16, HeaderMap, String) {
    let length = body.len();
    let request = format!(
        "{method} {path} HTTP/1.1\r\nhost: test\r\n{headers}content-length: {length}\r\nconnection: close\r\n\r\n{body}"
    );
    let answer = server.raw(request.as_bytes()).await;
    let (head, body) = answer.split_once("\r\n\r\n").expect("has a head");
    let mut lines = head.lines();
    let status = lines.next().and_then(|line| line.split(' ').nth(1)?.parse().ok()).expect("has a status");
    let headers = lines
        .filter_map(|line| line.split_once(": "))
        .map(|(name, value)| {
            (HeaderName::try_from(name).expect("is a name"), HeaderValue::try_from(value).expect("is a value"))
        })
        .collect();
    (status, headers, body.to_owned())
}

fn of_the_sdk(id: &str) -> Event {
    EventBuilderV10::new()
        .id(id)
        .ty("com.example.Paid")
        .source("https://shop.example/till")
        .subject("acc-3")
        .time("2018-04-05T03:56:24Z")
        .extension("traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01")
        .extension("comexample", "Euro € \"5%\"")
        .data("application/json", json!({"pence": 500}))
        .build()
        .expect("is a CloudEvent")
}

/// What the bus keeps is there again, and what the bus sets is there.
fn is_the_same(event: &Event, id: &str, position: u64, version: u64) {
    let sent = of_the_sdk(id);
    assert_eq!((event.id(), event.ty()), (sent.id(), sent.ty()));
    assert_eq!((event.source(), event.subject()), (sent.source(), sent.subject()));
    assert_eq!((event.time(), event.datacontenttype()), (sent.time(), sent.datacontenttype()));
    let data = match event.data().expect("has data") {
        Data::Json(data) => data.clone(),
        Data::Binary(bytes) => serde_json::from_slice(bytes).expect("is JSON"),
        Data::String(text) => serde_json::from_str(text).expect("is JSON"),
    };
    assert_eq!(data, json!({"pence": 500}));
    for (name, value) in sent.iter_extensions() {
        assert_eq!(event.extension(name), Some(value), "{name}");
    }
    let text = |name: &str| match event.extension(name) {
        Some(ExtensionValue::String(text)) => text.clone(),
        other => panic!("{name} is {other:?}"),
    };
    assert_eq!(text("sequence"), format!("{position:020}"));
    assert_eq!((text("keyversion"), text("partitionkey")), (version.to_string(), "acc-3".to_owned()));
}

#[tokio::test]
async fn what_the_rust_sdk_sends_in_each_mode_it_reads_again_in_each_mode() {
    let server = Server::start().await;
    let structured = serde_json::to_string(&of_the_sdk("structured")).expect("is JSON");
    let (status, _, body) =
        exchange(&server, "POST", "/v1/events", "content-type: application/cloudevents+json\r\n", &structured).await;
    assert_eq!(status, 200, "{body}");

    let batch = serde_json::to_string(&[of_the_sdk("batch-1"), of_the_sdk("batch-2")]).expect("is JSON");
    let (status, _, body) =
        exchange(&server, "POST", "/v1/events", "content-type: application/cloudevents-batch+json\r\n", &batch).await;
    assert_eq!(status, 200, "{body}");

    let binary = "ce-specversion: 1.0\r\nce-id: binary\r\nce-type: com.example.Paid\r\nce-source: https://shop.example/till\r\n\
                  ce-subject: acc-3\r\nce-time: 2018-04-05T03:56:24Z\r\ncontent-type: application/json\r\n\
                  ce-traceparent: 00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01\r\n\
                  ce-comexample: Euro%20%E2%82%AC%20%225%25%22\r\n";
    let (status, _, body) = exchange(&server, "POST", "/v1/events", binary, r#"{"pence":500}"#).await;
    assert_eq!(status, 200, "{body}");

    let ids = ["structured", "batch-1", "batch-2", "binary"];
    for (id, position) in ids.into_iter().zip(1..) {
        let path = format!("/v1/events/{position}");
        let (_, headers, body) = exchange(&server, "GET", &path, "accept: application/cloudevents+json\r\n", "").await;
        assert_eq!(headers["content-type"], "application/cloudevents+json");
        is_the_same(&serde_json::from_str(&body).expect("the SDK reads it"), id, position, position);
        let event = to_event(&headers, body.into_bytes()).expect("the SDK reads the response");
        is_the_same(&event, id, position, position);

        let (_, mut headers, body) = exchange(&server, "GET", &format!("{path}?mode=binary"), "", "").await;
        // The Rust SDK takes a header's value as it is; decoding it is what the specification demands of a reader.
        assert_eq!(headers["ce-comexample"], "Euro%20%E2%82%AC%20%225%25%22");
        headers.remove("ce-comexample");
        let event = to_event(&headers, body.into_bytes()).expect("the SDK reads it");
        assert_eq!((event.id(), event.subject(), event.time()), (id, Some("acc-3"), of_the_sdk(id).time()));
    }
    let (_, headers, body) =
        exchange(&server, "GET", "/v1/events", "accept: application/cloudevents-batch+json\r\n", "").await;
    assert_eq!(headers["content-type"], "application/cloudevents-batch+json");
    let events: Vec<Event> = serde_json::from_str(&body).expect("the SDK reads them");
    assert_eq!(events.iter().map(cloudevents::AttributesReader::id).collect::<Vec<_>>(), ids);
    server.shut_down().await;
}

#[tokio::test]
async fn what_cannot_enter_is_a_problem_that_says_why() {
    let server = Server::start().await;
    let post = async |content_type: &str, body: &str| {
        let header = format!("content-type: {content_type}\r\n");
        let (status, headers, body) = exchange(&server, "POST", "/v1/events", &header, body).await;
        assert_eq!(headers["content-type"], "application/problem+json");
        (status, serde_json::from_str::<Value>(&body).expect("is JSON")["detail"].as_str().expect("is text").to_owned())
    };
    let (status, detail) = post("application/cloudevents+json", r#"{"specversion":"1.0","id":"e"}"#).await;
    assert!(status == 400 && detail.contains("source is missing"), "{status} {detail}");
    let (status, detail) = post("application/cloudevents+avro", "").await;
    assert!(status == 415 && detail.contains("avro"), "{status} {detail}");
    let stale = r#"{"specversion":"1.0","id":"e","source":"s","type":"T","subject":"k","expectedversion":3}"#;
    let (status, detail) = post("application/cloudevents+json", stale).await;
    assert!(status == 409 && detail.contains("did not hold"), "{status} {detail}");
    server.shut_down().await;
}

const STRUCTURED: &str = "content-type: application/cloudevents+json\r\n";

/// Publishes one in structured mode: the status, and the receipt's word for it with its position.
async fn send(server: &Server, event: Value) -> (u16, String, u64) {
    let mut whole = json!({"specversion": "1.0", "source": "/a", "type": "T"});
    whole.as_object_mut().expect("is one").extend(event.as_object().expect("is one").clone());
    let (status, _, body) = exchange(server, "POST", "/v1/events", STRUCTURED, &whole.to_string()).await;
    let receipt = &serde_json::from_str::<Value>(&body).expect("is JSON")["receipts"][0];
    (
        status,
        receipt["status"].as_str().unwrap_or_default().to_owned(),
        receipt["position"].as_u64().unwrap_or_default(),
    )
}

async fn shown(server: &Server, position: u64) -> Value {
    let accept = "accept: application/cloudevents+json\r\n";
    let (_, _, body) = exchange(server, "GET", &format!("/v1/events/{position}"), accept, "").await;
    serde_json::from_str(&body).expect("is JSON")
}

#[tokio::test]
async fn two_sources_may_use_the_same_ids_and_each_event_enters_once() {
    let server = Server::start().await;
    let event = |source: &str, id: &str| json!({"id": id, "source": source, "data": source});
    for (source, position) in [("/a", 1), ("/b", 2), ("/c", 3)] {
        assert_eq!(send(&server, event(source, "1")).await, (200, "accepted".to_owned(), position));
    }
    for (source, position) in [("/c", 3), ("/a", 1), ("/b", 2)] {
        assert_eq!(send(&server, event(source, "1")).await, (200, "duplicate".to_owned(), position));
        let shown = shown(&server, position).await;
        assert_eq!((&shown["id"], &shown["source"]), (&json!("1"), &json!(source)));
    }
    let (_, log) = server.get("/v1/events").await;
    assert_eq!(log["events"][0]["id"], "1", "the first has its own");
    assert_eq!(log["events"][1]["id"], "1~515f677e4724f20e13cefb397eae107e");
    for (source, position) in [("/a", 1), ("/b", 2)] {
        let (_, found) = server.get(&format!("/v1/events?id=1&source={source}")).await;
        assert_eq!(found["events"][0]["position"], position, "by what names a CloudEvent");
    }

    // In one batch, and then in another order.
    let batch = async |sources: [&str; 2]| {
        let events = sources.map(|source| json!({"specversion": "1.0", "type": "T", "id": "2", "source": source}));
        let header = "content-type: application/cloudevents-batch+json\r\n";
        let (status, _, body) = exchange(&server, "POST", "/v1/events", header, &json!(events).to_string()).await;
        let receipts = serde_json::from_str::<Value>(&body).expect("is JSON")["receipts"].take();
        (status, receipts[0]["status"].clone(), receipts[0]["position"].clone(), receipts[1]["position"].clone())
    };
    assert_eq!(batch(["/a", "/b"]).await, (200, json!("accepted"), json!(4), json!(5)));
    assert_eq!(batch(["/b", "/a"]).await, (200, json!("duplicate"), json!(5), json!(4)));
    assert_eq!(send(&server, json!({"id": "2", "source": "/b"})).await, (200, "duplicate".to_owned(), 5));
    let (status, receipt, _) = send(&server, json!({"id": "1", "source": "/b", "data": "other"})).await;
    assert_eq!((status, &*receipt), (422, "refused"), "its own id, with other data");
    server.shut_down().await;
}

#[tokio::test]
async fn a_batch_that_repeats_events_of_the_log_adds_those_that_are_new() {
    let server = Server::start().await;
    let batch = async |events: Vec<Value>| {
        let header = "content-type: application/cloudevents-batch+json\r\n";
        let (status, _, body) = exchange(&server, "POST", "/v1/events", header, &json!(events).to_string()).await;
        let answer: Value = serde_json::from_str(&body).expect("is JSON");
        let receipts = answer["receipts"].as_array().expect("has receipts");
        let told: Vec<(String, Option<u64>)> = receipts
            .iter()
            .map(|receipt| (receipt["status"].as_str().expect("is text").to_owned(), receipt["position"].as_u64()))
            .collect();
        (status, told)
    };
    let event = |source: &str, id: &str| json!({"specversion": "1.0", "type": "T", "id": id, "source": source});
    let told = |status: &str, position: u64| (status.to_owned(), Some(position));
    let first = batch(vec![event("/a", "1"), event("/b", "1")]).await;
    assert_eq!(first, (200, vec![told("accepted", 1), told("accepted", 2)]));
    let more = vec![event("/a", "2"), event("/b", "1"), event("/a", "3"), event("/a", "1")];
    let receipts = vec![told("accepted", 3), told("duplicate", 2), told("accepted", 4), told("duplicate", 1)];
    assert_eq!(batch(more).await, (200, receipts));

    // It is still all or none.
    let mut other = event("/a", "1");
    other["data"] = json!("other");
    let refused = ("refused".to_owned(), None);
    assert_eq!(batch(vec![event("/a", "4"), other]).await, (422, vec![refused.clone(), refused]));
    let mut stale = event("/a", "5");
    stale["expectedversion"] = json!(99);
    let inconsistent = ("inconsistent".to_owned(), None);
    let answer = batch(vec![event("/a", "1"), event("/a", "4"), stale]).await;
    assert_eq!(answer, (409, vec![inconsistent; 3]));
    assert_eq!(batch(vec![event("/a", "4")]).await, (200, vec![told("accepted", 5)]));

    // A sender that was itself sent an event again may have both in one batch.
    let twice = vec![event("/a", "6"), event("/b", "6"), event("/a", "6"), event("/b", "6")];
    let receipts = [6, 7, 6, 7].map(|position| told("accepted", position));
    assert_eq!(batch(twice).await, (200, receipts.to_vec()));
    let too_many = vec![event("/a", "6"); 1_025];
    assert_eq!(batch(too_many).await, (422, vec![("refused".to_owned(), None); 1_025]));
    server.shut_down().await;
}

#[tokio::test]
async fn an_event_without_data_goes_out_without_a_type_of_data() {
    let server = Server::start().await;
    let attributes = "ce-specversion: 1.0\r\nce-id: e\r\nce-type: T\r\nce-source: /s\r\n";
    assert_eq!(exchange(&server, "POST", "/v1/events", attributes, "").await.0, 200);
    let (status, headers, body) = exchange(&server, "GET", "/v1/events/1?mode=binary", "", "").await;
    assert_eq!((status, headers.get("content-type"), body.as_str()), (200, None, ""));
    server.shut_down().await;
}

#[tokio::test]
async fn many_at_once_find_places_of_their_own() {
    let server = Server::start().await;
    let one = |source: usize| send(&server, json!({"id": "1", "source": format!("/{}", source % 8)}));
    let answers = futures_util::future::join_all((0..32).map(one)).await;
    let mut positions: Vec<u64> = answers.iter().map(|(_, _, position)| *position).collect();
    assert!(answers.iter().all(|(status, ..)| *status == 200), "{answers:?}");
    positions.sort_unstable();
    positions.dedup();
    assert_eq!(positions, [1, 2, 3, 4, 5, 6, 7, 8]);
    server.shut_down().await;
}

#[tokio::test]
async fn a_cause_is_one_of_the_same_source_first_and_may_be_elsewhere() {
    let server = Server::start().await;
    for source in ["/a", "/b"] {
        send(&server, json!({"id": "1", "source": source})).await;
    }
    let effect = |id: &str, source: &str, cause: &str| json!({"id": id, "source": source, "causationid": cause});
    send(&server, effect("effect-a", "/a", "1")).await;
    send(&server, effect("effect-b", "/b", "1")).await;
    send(&server, effect("effect-c", "/c", "1")).await;
    let (_, log) = server.get("/v1/events").await;
    let causes: Vec<&Value> = (2..5).map(|index| &log["events"][index]["causation"]).collect();
    assert_eq!(causes, [&json!("1"), &log["events"][1]["id"], &json!("1")]);

    let mut early = effect("early", "/a", "late");
    early["correlationid"] = json!("txn-abc");
    assert_eq!(send(&server, early.clone()).await, (200, "accepted".to_owned(), 6));
    assert_eq!(shown(&server, 6).await["causationid"], "late");
    let (_, log) = server.get("/v1/events?cursor=5").await;
    let event = &log["events"][0];
    assert_eq!((&event["correlation"], event.get("causation")), (&json!("txn-abc"), None));
    assert_eq!(event["attributes"]["outsidecause"], "late");
    send(&server, json!({"id": "late", "correlationid": "txn-abc"})).await;
    assert_eq!(send(&server, early).await, (200, "duplicate".to_owned(), 6), "though its cause is there by now");
    server.shut_down().await;
}

#[tokio::test]
async fn an_event_of_the_log_is_known_again_by_what_was_read_of_it() {
    let server = Server::start().await;
    let own = json!({"id": "sp", "type": "T", "key": "k", "source": "my shop", "data": 1});
    server.post("/v1/events", &own.to_string()).await;
    let read = shown(&server, 1).await;
    assert_eq!((&read["source"], &read["dacaposource"]), (&json!("my%20shop"), &json!("my shop")));
    assert_eq!(send(&server, read.clone()).await, (200, "duplicate".to_owned(), 1));
    for source in ["my shop", "my%20shop"] {
        let mut without_original = read.clone();
        (without_original["source"], without_original["dacaposource"]) = (json!(source), Value::Null);
        assert_eq!(send(&server, without_original).await, (200, "duplicate".to_owned(), 1));
    }
    server.shut_down().await;
}

#[tokio::test]
async fn whoever_prefers_it_hears_no_receipts() {
    let server = Server::start().await;
    let ask = async |prefer: &str, id: &str, more: &str| {
        let body = format!(r#"{{"specversion":"1.0","id":"{id}","source":"/s","type":"T"{more}}}"#);
        exchange(&server, "POST", "/v1/events", &format!("{STRUCTURED}{prefer}"), &body).await
    };
    for prefer in ["prefer: reply\r\n", "prefer: respond-async, return=\"minimal\"\r\n"] {
        let (status, headers, body) = ask(prefer, "e", "").await;
        assert_eq!((status, &*body, headers.get("content-type")), (204, "", None));
        assert_eq!(headers.contains_key("preference-applied"), prefer.contains("minimal"));
    }
    assert_eq!(ask("prefer: return=representation\r\n", "e", "").await.0, 200);
    let (status, _, body) = ask("prefer: reply\r\n", "f", r#","expectedversion":9"#).await;
    assert!(status == 409 && body.contains("inconsistent"), "{status} {body}");
    let header = "content-type: application/cloudevents-batch+json\r\n";
    let (status, _, body) = exchange(&server, "POST", "/v1/events", header, "[]").await;
    assert_eq!((status, &*body), (200, r#"{"receipts":[]}"#), "a batch may have no events");
    server.shut_down().await;
}

#[tokio::test]
async fn the_trace_of_a_request_is_passed_on_whole() {
    let server = Server::start().await;
    let trace = "traceparent: 00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01\r\ntracestate: congo=t61\r\n\
                 tracestate: rojo=00f\r\nbaggage: user=7\r\n";
    exchange(&server, "POST", "/v1/events", trace, r#"{"id":"own","type":"T","key":"k","source":"s"}"#).await;
    exchange(
        &server,
        "POST",
        "/v1/events",
        &format!("{STRUCTURED}{trace}"),
        r#"{"specversion":"1.0","id":"ce","type":"T","source":"s"}"#,
    )
    .await;
    let (_, log) = server.get("/v1/events").await;
    for index in 0..2 {
        let attributes = &log["events"][index]["attributes"];
        assert_eq!(
            (&attributes["tracestate"], &attributes["baggage"]),
            (&json!("congo=t61,rojo=00f"), &json!("user=7"))
        );
    }
    server.shut_down().await;
}

#[tokio::test]
async fn a_webhook_sender_is_told_whether_it_may_deliver() {
    let cors_origins = vec!["https://eventgrid.azure.net".to_owned()];
    let server = Server::with(ServerConfig { cors_origins, ..ServerConfig::default() }).await;
    let asks = "webhook-request-origin: eventgrid.azure.net\r\nwebhook-request-rate: 120\r\n";
    let (status, headers, _) = exchange(&server, "OPTIONS", "/v1/events", asks, "").await;
    assert_eq!(status, 200);
    assert_eq!([&headers["webhook-allowed-origin"], &headers["webhook-allowed-rate"]], ["eventgrid.azure.net", "*"]);
    let (status, headers, body) =
        exchange(&server, "OPTIONS", "/v1/events", "webhook-request-origin: other.example\r\n", "").await;
    assert!(status == 403 && body.contains("--cors"), "{status} {body}");
    assert!(!headers.contains_key("webhook-allowed-origin"));
    let (status, headers, _) = exchange(&server, "OPTIONS", "/v1/events", "", "").await;
    assert_eq!((status, &headers["allow"]), (204, &HeaderValue::from_static("GET, HEAD, POST, OPTIONS")));
    server.shut_down().await;
}

#[tokio::test]
async fn a_socket_of_cloudevents_publishes_in_order_and_follows_the_log() {
    let server = Server::start().await;
    let open = async |protocol: &'static str, query: &str| {
        let mut request =
            format!("ws://{}/v1/cloudevents{query}", server.address).into_client_request().expect("is an address");
        request.headers_mut().insert("sec-websocket-protocol", HeaderValue::from_static(protocol));
        let stream = TcpStream::connect(server.address).await.expect("connects");
        client_async(request, stream).await.map(|(socket, _)| socket)
    };
    assert!(open("dacapo.v1+json", "").await.is_err(), "another protocol is not spoken here");
    let mut follower = open("cloudevents.json", "?cursor=0&type=com.example.Paid").await.expect("opens");
    let mut publisher = open("cloudevents.json", "?follow=false").await.expect("opens");
    for id in ["first", "second", "first"] {
        let text = serde_json::to_string(&of_the_sdk(id)).expect("is JSON");
        publisher.send(Message::text(text)).await.expect("is sent");
    }
    for (id, position) in [("first", 1), ("second", 2)] {
        let message =
            timeout(PATIENCE, follower.next()).await.expect("comes in time").expect("is open").expect("is one");
        let event: Event = serde_json::from_str(message.to_text().expect("is text")).expect("the SDK reads it");
        is_the_same(&event, id, position, position);
    }
    let stale = r#"{"specversion":"1.0","id":"e","source":"s","type":"T","subject":"acc-3","expectedversion":9}"#;
    publisher.send(Message::text(stale)).await.expect("is sent");
    let end = timeout(PATIENCE, publisher.next()).await.expect("comes in time").expect("says why").expect("is a frame");
    let Message::Close(Some(close)) = end else { panic!("{end:?} is no end") };
    assert_eq!(u16::from(close.code), 1_008);
    assert!(close.reason.contains("acc-3, which is at 2"), "{}", close.reason);
    server.shut_down().await;
}

/// Sends one event in each mode, and reads all of them again.
const PYTHON: &str = r#"
import json, sys, urllib.request
from cloudevents.core.bindings.http import HTTPMessage, from_http_event, to_binary_event, to_structured_event
from cloudevents.core.v1.event import CloudEvent
bus = sys.argv[1]
def ask(path, headers={}, body=None):
    with urllib.request.urlopen(urllib.request.Request(bus + path, data=body, headers=headers)) as answer:
        return HTTPMessage(headers={name.lower(): value for name, value in answer.headers.items()}, body=answer.read())
for number, to in enumerate((to_binary_event, to_structured_event), 1):
    sent = CloudEvent({"id": f"py-{number}", "source": "/python", "type": "Noted", "subject": "acc 3", "specversion": "1.0",
                       "datacontenttype": "application/json", "note": "Euro € \"5%\""}, {"pence": number})
    message = to(sent)
    ask("/v1/events", message.headers, message.body)
    for path, headers in ((f"/v1/events/{number}?mode=binary", {}), (f"/v1/events/{number}", {"accept": "application/cloudevents+json"})):
        got = from_http_event(ask(path, headers))
        assert got.get_id() == sent.get_id() and got.get_source() == "/python" and got.get_type() == "Noted", path
        assert got.get_subject() == "acc 3" and got.get_data() == {"pence": number}, (path, got.get_data())
        assert got.get_extension("note") == "Euro € \"5%\"", (path, got.get_extension("note"))
        assert got.get_extension("sequence") == f"{number:020}" and got.get_extension("keyversion") == str(number), path
print("both modes there and back")
"#;

#[expect(clippy::disallowed_methods, reason = "a real process is waited for, and nothing is simulated")]
#[tokio::test]
async fn what_the_python_sdk_sends_it_reads_again() {
    let python = std::env::var("DACAPO_PYTHON").unwrap_or_else(|_| "python3".to_owned());
    let has_it = Command::new(&python).args(["-c", "import cloudevents.core.bindings.http"]).output();
    if !has_it.is_ok_and(|output| output.status.success()) {
        return dacapo_testkit::skip(&format!(
            "{python} has no cloudevents 2; pip install cloudevents, and name it in DACAPO_PYTHON"
        ));
    }
    let server = Server::start().await;
    let bus = format!("http://{}", server.address);
    let asked = tokio::task::spawn_blocking(move || Command::new(python).args(["-c", PYTHON, &bus]).output());
    let output = asked.await.expect("does not panic").expect("can be started");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert_eq!(String::from_utf8_lossy(&output.stdout).trim(), "both modes there and back");
    server.shut_down().await;
}

#[tokio::test]
async fn the_events_of_a_batch_are_as_unrelated_as_single_ones() {
    let server = Server::start().await;
    // An earlier release has stored these two with one correlation.
    let stored = ["a", "b"].map(|id| json!({"id": id, "type": "T", "key": "/s", "source": "/s"}));
    assert_eq!(server.post("/v1/events", &json!(stored).to_string()).await.0, 200);
    let mut batch =
        ["a", "b", "c", "d", "e"].map(|id| json!({"specversion": "1.0", "id": id, "source": "/s", "type": "T"}));
    batch[4]["causationid"] = json!("d");
    let header = "content-type: application/cloudevents-batch+json\r\n";
    assert_eq!(exchange(&server, "POST", "/v1/events", header, &json!(batch).to_string()).await.0, 200);
    let (_, log) = server.get("/v1/events").await;
    let correlations: Value = (0..5).map(|index| log["events"][index]["correlation"].clone()).collect();
    assert_eq!(correlations, json!(["a", "a", "c", "d", "d"]));
    server.shut_down().await;
}
