//! Tests of the mapping between events and records.

use dacapo_core::{Event, NewEvent, Position, Version, WallTime};
use serde_json::{Value, json};

use super::{
    incoming::{Incoming, Route},
    original, outgoing,
};
use crate::kafka::{FetchedRecord, Header, Record};

const ROUTE: Route<'_> = Route { bus: "west", topic: "orders", topic_id: Some("T1"), address: "C1/orders" };

fn incoming(record: Record) -> Incoming {
    Incoming::convert(&FetchedRecord { partition: 2, offset: 17, timestamp: Some(1_700_000_000_000), record }, &ROUTE)
}

fn logged(record: Record) -> Event {
    let Incoming::Event(json) = incoming(record) else { panic!("it is a plain record") };
    json.to::<NewEvent>().unwrap().accepted(Position(9), Version(4), WallTime(5))
}

fn cloud_event(record: Record) -> Value {
    let Incoming::CloudEvent(json) = incoming(record) else { panic!("it is a CloudEvent") };
    json.to().unwrap()
}

fn event(id: &str, event_type: &str, attributes: &Value) -> Event {
    let event = json!({
        "position": 9, "id": id, "type": event_type, "key": "k", "version": 4, "correlation": "c", "causation": "e-0",
        "time": 5, "source": "shop", "data": 12, "attributes": attributes,
    });
    serde_json::from_str(&event.to_string()).unwrap()
}

#[test]
fn the_names_of_a_plain_record_never_change() {
    let event = logged(Record::default());
    assert_eq!(event.id.as_str(), "orders/T1/2/000000000017/1700000000000");
    assert_eq!([event.event_type.as_str(), event.key.as_str(), event.source.as_str()], ["orders", "orders-2", "kafka"]);
    for (bytes, key) in [(&b"ann"[..], "ann"), (b"\0\0\0\x07", "base64:AAAABw=="), (b"$x", "base64:JHg=")] {
        assert_eq!(logged(Record { key: Some(bytes.into()), ..Record::default() }).key.as_str(), key);
    }
}

#[test]
fn any_value_goes_out_as_it_came_in_and_is_exact_in_a_copy() {
    let values: [&[u8]; 8] =
        [b"", b"null", b"{\"a\": 1.10}", b"text", b"\"text\"", b" 2", b"\0\0\0\0\x01\x06foo", b"\xff\xfe"];
    for value in values.map(|value| Some(value.to_vec())).into_iter().chain([None]) {
        let event = logged(Record { value: value.clone(), ..Record::default() });
        assert_eq!(event.attributes.get("kafkatombstone").is_some(), value.is_none());
        let mut record = outgoing::encode(&event, "west");
        assert_eq!(record.value, value);
        original::add(&mut record, &event, WallTime(1));
        assert_eq!(original::read(&record).unwrap().event, event);
    }
}

#[test]
fn headers_keep_their_order_their_repeats_and_their_bytes() {
    let headers = [("a", Some(&b"1"[..])), ("ce_x", None), ("traceparent", Some(b"t")), ("a", Some(b"\xff"))];
    let headers = headers.map(|(name, value)| Header { name: name.to_owned(), value: value.map(Vec::from) }).to_vec();
    let attributes = logged(Record { headers, ..Record::default() }).attributes;
    assert_eq!(attributes.get("kafkaheaders"), Some(r#"[["a","1"],["ce_x",null],["a",{"base64":"/w=="}]]"#));
    assert_eq!(attributes.get("traceparent"), Some("t"));
}

#[test]
fn a_record_has_the_headers_of_the_binding() {
    let record = outgoing::encode(&event("é 1", "Paid", &json!({ "traceparent": "t" })), "east");
    for (name, text) in [
        ("ce_specversion", "1.0"),
        ("ce_id", "é 1"),
        ("ce_dacapoposition", "00000000000000000009"),
        ("ce_keyversion", "4"),
        ("ce_correlationid", "c"),
        ("ce_causationid", "e-0"),
        ("ce_traceparent", "t"),
        ("traceparent", "t"),
        ("content-type", "application/json"),
    ] {
        assert_eq!(record.header(name), Some(text), "{name}");
    }
    assert_eq!(record.header("ce_datacontenttype"), None);
    assert_eq!(cloud_event(record).get("kafkaheaders"), None);
}

#[test]
fn nothing_returns_to_a_bus_or_a_topic_that_it_has_passed() {
    let passed_on = outgoing::encode(&event("e", "Paid", &json!({ "dacapovia": "west" })), "east");
    assert!(matches!(incoming(passed_on), Incoming::Skipped(_)));
    let event = logged(Record::default());
    assert_eq!(["C1/orders", "C1/order", "C2/orders"].map(|it| outgoing::came_from(&event, it)), [true, false, false]);
}

#[test]
fn the_event_of_another_buss_timer_comes_in_and_its_requests_and_calls_do_not() {
    assert_eq!(cloud_event(outgoing::encode(&event("$timer/1", "Due", &json!({})), "east"))["id"], "east/$timer/1");
    for internal in ["$TimerSet", "CallRequested.orders.payments", "RequestAnswered"] {
        assert!(matches!(incoming(outgoing::encode(&event("e", internal, &json!({})), "east")), Incoming::Skipped(_)));
    }
}

#[test]
fn a_value_that_is_not_the_json_that_it_claims_keeps_its_bytes() {
    let record = outgoing::encode(&event("e", "Paid", &json!({})), "east");
    let read = cloud_event(Record { value: Some(b"\0{}".into()), ..record });
    assert_eq!((read["data_base64"].as_str(), read.get("datacontenttype")), (Some("AHt9"), None));
    assert_eq!(read["kafkaheaders"], r#"[["content-type","application/json"]]"#);
}

#[test]
fn no_record_gets_the_correlation_of_a_stranger_in_its_batch() {
    let mut record = outgoing::encode(&event("e", "Paid", &json!({})), "east");
    let stranger = incoming(record.clone());
    record.headers.retain(|header| header.name != "ce_correlationid");
    assert!(!incoming(record.clone()).may_follow(&stranger));
    record.headers.retain(|header| header.name != "ce_causationid");
    assert_eq!(cloud_event(record)["correlationid"], "e");
}

/// The record with these headers in the place of those that it has inherited.
fn derived(mut record: Record, headers: &[(&str, &str)]) -> Record {
    for (name, text) in headers {
        record.headers.retain(|header| header.name != *name);
        record.add_header(*name, *text);
    }
    record
}

#[test]
fn the_seal_of_a_record_never_changes() {
    let record = outgoing::encode(&event("e", "Paid", &json!({ "dacaposeal": "of an earlier bus" })), "west");
    assert_eq!(record.header("ce_dacaposeal"), Some("1-479c35b11dbbe77d-7fb6a2c78690171d"));
}

#[test]
fn a_derived_record_with_its_own_name_is_the_same_new_event_for_every_bus() {
    let parent = event("e", "Paid", &json!({ "dacapofact": "f", "dacapolineage": "l@e" }));
    for name in [("ce_id", "verdict-e"), ("ce_source", "/fraud")] {
        let [ours, theirs] = ["west", "east"].map(|bus| derived(outgoing::encode(&parent, bus), &[name]));
        assert_eq!(super::sender(&ours), None);
        let read = cloud_event(ours);
        assert!(!read.to_string().contains("dacapo"), "{read}");
        assert_eq!(read, cloud_event(theirs));
    }
}

#[test]
fn a_record_of_ours_with_another_value_or_type_is_plain_and_with_another_key_still_ours() {
    let sent = outgoing::encode(&event("e", "Paid", &json!({})), "west");
    let mapped = Record { value: Some(b"13".into()), ..sent.clone() };
    for record in [mapped, derived(sent.clone(), &[("ce_type", "Judged")])] {
        assert_eq!(super::sender(&record), None);
        assert!(!logged(record).attributes.get("kafkaheaders").unwrap().contains("seal"));
    }
    assert!(matches!(incoming(Record { key: None, ..sent }), Incoming::Skipped(_)));
}

#[test]
fn a_record_that_a_released_bridge_has_passed_on_is_known_by_its_id() {
    let sent = outgoing::encode(&event("$timer/1", "Due", &json!({})), "west");
    let passed_on = derived(sent, &[("ce_dacapovia", "west east"), ("ce_source", "/sensors/b")]);
    for (id, id_in_log, is_ours) in [
        ("west/$timer/1", "west/$timer/1", true),
        ("1", "1~1fa5f5b0ec5293a85c07f21ff2a946ba", true),
        ("1-verdict", "1~1fa5f5b0ec5293a85c07f21ff2a946ba", false),
    ] {
        let record = derived(passed_on.clone(), &[("ce_id", id), ("ce_dacapoid", id_in_log)]);
        assert_eq!(matches!(incoming(record), Incoming::Skipped(_)), is_ours, "{id}");
    }
}
