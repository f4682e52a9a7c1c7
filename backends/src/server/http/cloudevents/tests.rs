//! The scenarios of the public conformance features for the HTTP binding, as tests; then what is ours.

use axum::http::{HeaderMap, HeaderName, HeaderValue};
use dacapo_core::{
    event::{Data, Event, Expectation, NewEvent},
    names::{CorrelationId, EventId, EventType, Key, Position, Source, Version},
    time::WallTime,
};
use serde_json::{Value, json};

use super::{CloudEventError, Draft, Incoming, structured, to_binary};

fn headers(pairs: &[(&str, &str)]) -> HeaderMap {
    pairs
        .iter()
        .map(|(name, value)| {
            (
                HeaderName::try_from(*name).expect("is a name"),
                HeaderValue::from_bytes(value.as_bytes()).expect("is a value"),
            )
        })
        .collect()
}

fn read(pairs: &[(&str, &str)], body: &str) -> Result<Vec<NewEvent>, CloudEventError> {
    let headers = headers(pairs);
    Incoming::of(&headers)?
        .expect("speaks CloudEvents")
        .read(&headers, body.as_bytes())?
        .iter()
        .map(Draft::alone)
        .collect()
}

/// As the bus accepts it.
fn accepted(event: &NewEvent) -> Event {
    Event {
        position: Position(17),
        id: event.id.clone(),
        event_type: event.event_type.clone(),
        key: event.key.clone(),
        version: Version(4),
        correlation: event.correlation.clone().unwrap_or_else(|| CorrelationId::of(event.id.as_str().to_owned())),
        causation: event.causation.clone(),
        time: WallTime(1_772_323_200_250_000),
        source: event.source.clone().expect("was given"),
        data: event.data.clone(),
        attributes: event.attributes.clone(),
    }
}

fn as_json(event: &NewEvent) -> Value {
    serde_json::from_str(&structured(&accepted(event))).expect("is JSON")
}

fn is_the_example(event: &NewEvent, content_type: &str) {
    let out = as_json(event);
    for (name, value) in [
        ("id", "1234-1234-1234"),
        ("specversion", "1.0"),
        ("type", "com.example.someevent"),
        ("source", "/mycontext/subcontext"),
        ("time", "2018-04-05T03:56:24Z"),
        ("datacontenttype", content_type),
    ] {
        assert_eq!(out[name], value, "{name}");
    }
    assert_eq!(out["data"], json!({"message": "Hello World!"}));
}

#[test]
fn binary_content_mode() {
    for content_type in ["application/json", "application/json; charset=utf-8"] {
        let request = [
            ("ce-specversion", "1.0"),
            ("ce-type", "com.example.someevent"),
            ("ce-time", "2018-04-05T03:56:24Z"),
            ("ce-id", "1234-1234-1234"),
            ("ce-source", "/mycontext/subcontext"),
            ("content-type", content_type),
        ];
        let events = read(&request, "{\n    \"message\": \"Hello World!\"\n}").expect("is a CloudEvent");
        is_the_example(&events[0], content_type);
    }
}

const EXAMPLE: &str = r#"{"specversion": "1.0", "type": "com.example.someevent", "time": "2018-04-05T03:56:24Z",
    "id": "1234-1234-1234", "source": "/mycontext/subcontext", "datacontenttype": "application/json",
    "data": {"message": "Hello World!"}}"#;

#[test]
fn structured_content_mode() {
    for content_type in ["application/cloudevents+json", "application/cloudevents+json; charset=utf-8"] {
        let events = read(&[("content-type", content_type)], EXAMPLE).expect("is a CloudEvent");
        is_the_example(&events[0], "application/json");
    }
}

#[test]
fn batched_content_mode() {
    let batch = format!("[{EXAMPLE}, {EXAMPLE}]");
    let events = read(&[("content-type", "application/cloudevents-batch+json")], &batch).expect("are CloudEvents");
    assert_eq!(events.len(), 2);
    is_the_example(&events[1], "application/json");
    assert!(read(&[("content-type", "application/cloudevents-batch+json")], "[]").expect("is a batch").is_empty());
}

#[test]
fn what_the_bus_has_fields_for_goes_there_and_the_rest_is_kept() {
    let event = json!({
        "specversion": "1.0", "id": "e-1", "source": "accounts", "type": "Paid", "subject": "acc-3",
        "expectedversion": 4, "correlationid": "order-9", "causationid": "e-0", "traceparent": "00-a-b-01",
        "keyversion": "9", "sequence": "00000000000000000099", "comexampleothervalue": 5, "data": [1, 2],
    });
    let events = read(&[("content-type", "application/cloudevents+json")], &event.to_string()).expect("is one");
    let event = &events[0];
    assert_eq!((event.key.clone(), event.expectation), (Key::of("acc-3"), Expectation::Version(Version(4))));
    assert_eq!(event.correlation, Some(CorrelationId::of("order-9")));
    assert_eq!(event.causation, Some(EventId::of("e-0")));
    assert_eq!(event.attributes.get("traceparent"), Some("00-a-b-01"));
    let out = as_json(event);
    assert_eq!(out["keyversion"], "4", "the bus's own");
    assert_eq!(out["sequence"], "00000000000000000017");
    assert_eq!(out["partitionkey"], "acc-3");
    assert_eq!(out["comexampleothervalue"], "5");
    assert_eq!(out["recordedtime"], "2026-03-01T00:00:00.250000Z");
    assert_eq!(out["time"], out["recordedtime"], "nobody said when it happened");
}

#[test]
fn the_key_is_the_partition_key_else_the_subject_else_the_source() {
    let key = |more: Value| {
        let mut event = json!({"specversion": "1.0", "id": "e", "source": "shop", "type": "T"});
        event.as_object_mut().expect("is one").extend(more.as_object().expect("is one").clone());
        let events = read(&[("content-type", "application/cloudevents+json")], &event.to_string()).expect("is one");
        (events[0].key.to_string(), as_json(&events[0])["subject"].clone())
    };
    assert_eq!(key(json!({})), ("shop".to_owned(), Value::Null), "none came");
    assert_eq!(key(json!({"subject": "s"})), ("s".to_owned(), json!("s")));
    assert_eq!(key(json!({"subject": "s", "partitionkey": "p"})), ("p".to_owned(), json!("s")));
}

#[test]
fn binary_mode_there_and_back_is_the_same_event() {
    let request = [
        ("ce-specversion", "1.0"),
        ("ce-type", "Paid"),
        ("ce-id", "Euro%20%E2%82%AC%20%22%25"),
        ("ce-source", "shop"),
        ("ce-subject", "acc-3"),
        ("content-type", "text/plain"),
    ];
    let event = read(&request, "thank you, \"friend\"").expect("is a CloudEvent").remove(0);
    assert_eq!(event.id, EventId::of("Euro € \"%"));
    let (out, body) = to_binary(&accepted(&event));
    assert_eq!(out["ce-id"], "Euro%20%E2%82%AC%20%22%25");
    assert_eq!(out["content-type"], "text/plain");
    assert_eq!(String::from_utf8(body.clone()).expect("is text"), "thank you, \"friend\"");
    let again = Incoming::Binary.read(&out, &body).expect("is a CloudEvent")[0].alone().expect("fits");
    assert_eq!((again.id, again.event_type, again.key), (event.id, EventType::of("Paid"), Key::of("acc-3")));
    assert_eq!((again.data, again.source), (event.data, Some(Source::of("shop"))));
}

#[test]
fn what_is_no_cloudevent_is_refused_and_named() {
    let refused = |event: Value| {
        read(&[("content-type", "application/cloudevents+json")], &event.to_string()).expect_err("is none").to_string()
    };
    let base = json!({"specversion": "1.0", "id": "e", "source": "s", "type": "T"});
    let with = |name: &str, value: Value| {
        let mut event = base.clone();
        event[name] = value;
        refused(event)
    };
    assert!(refused(json!({"id": "e"})).contains("specversion is missing"));
    assert!(with("specversion", json!("0.3")).contains("specversion 0.3"));
    assert!(with("id", json!("")).contains("id is missing or empty"));
    assert!(with("time", json!("yesterday")).contains("RFC 3339"));
    assert!(with("time", json!(1_614_556_800)).contains("microseconds"));
    assert!(with("time", json!("0001-01-01T00:00:00Z")).contains("not in the years"));
    assert!(with("data_base64", json!("A-Z")).contains("not base64"));
    assert!(with("MyExtension", json!("x")).contains("MyExtension"));
    assert!(with("expectedversion", json!("-1")).contains("expectedversion"));
    assert!(with("nested", json!({})).contains("nested is an object"));
    let binary = [("ce-specversion", "1.0"), ("ce-id", "e"), ("ce-source", "s"), ("ce-type", "T")];
    assert!(read(&binary, "{").expect_err("is no JSON").to_string().contains("declared as JSON"));
    let batch = json!([base, {"specversion": "1.0", "id": "e", "type": "T"}]).to_string();
    let error = read(&[("content-type", "application/cloudevents-batch+json")], &batch).expect_err("one is none");
    assert!(error.to_string().contains("event 2 of the batch: source is missing"), "{error}");
    let avro = read(&[("content-type", "application/cloudevents+avro")], "").expect_err("is not spoken");
    assert!(avro.to_string().contains("application/cloudevents+avro"));
}

/// Everything that the event brought is there; what the bus adds is nothing that it could have brought.
#[track_caller]
fn is_shown_as(brought: &Value, shown: &Value) {
    for (name, value) in brought.as_object().expect("is one") {
        assert_eq!(&shown[name], value, "{name} in {shown}");
    }
    for name in ["subject", "data", "data_base64"].into_iter().filter(|name| brought.get(name).is_none()) {
        assert_eq!(shown.get(name), None, "{name} in {shown}");
    }
}

#[test]
fn what_came_goes_out_as_it_came_also_after_another_bus_and_another_mode() {
    let long = "é".repeat(700);
    let many: Value = (0..40).map(|number| (format!("ext{number}"), json!("1"))).collect();
    let brought = [
        json!({"sequence": "0007", "recordedtime": "2020-01-01T00:00:01Z", "time": "1950-01-01T00:00:00Z"}),
        json!({"sequence": "00000000000000000017", "subject": "tea"}),
        json!({"source": "/my%20teller", "subject": "acc 3", "partitionkey": "p"}),
        json!({"iodebeziumtxtotalorder": "1", "subject": long, "correlationid": long, "partitionkey": long}),
        json!({"id": long, "source": "/long".repeat(300)}),
        json!({"comexample": "a\u{85}b\n\"%41", "cloudevent": "{}", "outsidecause": "x"}),
        many,
        json!({"datacontenttype": "text/plain", "data": "thank you"}),
        json!({"datacontenttype": "text/plain", "data": ""}),
        json!({"datacontenttype": "text/plain; charset=utf-8", "data_base64": "aGVsbG8="}),
        json!({"datacontenttype": "application/octet-stream", "data_base64": "AAH/"}),
        json!({"datacontenttype": "image/png", "data_base64": ""}),
        json!({"data_base64": "/w=="}),
        json!({"data": {"pence": 12_345_678_901_u64}}),
        json!({"data": null}),
        json!({"datacontenttype": "application/json"}),
    ];
    for mut event in brought {
        for (name, value) in [("specversion", "1.0"), ("id", "1"), ("source", "/s"), ("type", "T")] {
            event.as_object_mut().expect("is one").entry(name).or_insert(json!(value));
        }
        let structured_type = [("content-type", "application/cloudevents+json")];
        let first = accepted(&read(&structured_type, &event.to_string()).expect("is taken")[0]);
        is_shown_as(&event, &serde_json::from_str(&structured(&first)).expect("is JSON"));
        let elsewhere = Event { position: Position(99), version: Version(1), time: WallTime(5), ..first.clone() };
        let passed_on = read(&structured_type, &structured(&elsewhere)).expect("is taken").remove(0);
        is_shown_as(&event, &as_json(&passed_on));
        let (headers, body) = to_binary(&first);
        let binary = Incoming::Binary.read(&headers, &body).expect("is taken")[0].alone().expect("fits");
        // Binary mode has no word for text that came as bytes, nor for null.
        if event["datacontenttype"] != "text/plain; charset=utf-8" {
            is_shown_as(&event, &as_json(&binary));
        }
        assert_eq!((&binary.key, binary.source.as_ref()), (&first.key, Some(&first.source)));
        // A body without bytes is kept as `null`, whatever its type.
        let is_empty = event["data"] == "" && binary.data == Data::null();
        assert!(is_empty || binary.data == first.data, "{event}: {:?}", binary.data);
    }
}

#[test]
fn the_bus_says_what_it_knows_under_names_of_its_own() {
    let event = json!({"specversion": "1.0", "id": "e", "source": "/s", "type": "T", "sequence": "0007"});
    let out =
        as_json(&read(&[("content-type", "application/cloudevents+json")], &event.to_string()).expect("is one")[0]);
    assert_eq!((&out["dacapoposition"], &out["dacapoid"]), (&json!("00000000000000000017"), &json!("e")));
    assert_eq!((&out["sequence"], &out["dacapokept"]), (&json!("0007"), &json!("sequence")));
    assert_eq!(out["recordedtime"], out["dacapotime"], "the event brought none");
}

#[test]
fn bytes_that_are_said_to_be_json_are_json() {
    let event = json!({"specversion": "1.0", "id": "e", "source": "/s", "type": "T", "datacontenttype": "application/json",
                       "data_base64": "eyJhIjoxfQ=="});
    let event = &read(&[("content-type", "application/cloudevents+json")], &event.to_string()).expect("is one")[0];
    assert_eq!(event.data.as_str(), r#"{"a":1}"#);
    assert_eq!(as_json(event)["data"], json!({"a": 1}));
}

#[test]
fn what_is_empty_and_may_not_be_is_absent() {
    let event = json!({"specversion": "1.0", "id": "e", "source": "/s", "type": "T", "subject": "", "time": "",
                       "dataschema": "", "datacontenttype": "", "note": "", "data": "text"});
    let event = &read(&[("content-type", "application/cloudevents+json")], &event.to_string()).expect("is one")[0];
    let out = as_json(event);
    assert_eq!((&out["time"], &out["datacontenttype"]), (&out["dacapotime"], &json!("application/json")));
    assert_eq!((out.get("subject"), out.get("dataschema"), &out["note"]), (None, None, &json!("")));
    assert_eq!(to_binary(&accepted(event)).1, br#""text""#);
    let nothing = json!({"specversion": "1.0", "id": "e", "source": "/s", "type": "T", "datacontenttype": "text/json",
                         "data_base64": ""});
    let event = &read(&[("content-type", "application/cloudevents+json")], &nothing.to_string()).expect("is one")[0];
    assert_eq!((as_json(event).get("data"), event.data.as_str()), (None, "null"));
}

#[test]
fn a_time_that_readers_would_refuse_is_shown_as_one_that_they_take() {
    let event = json!({"specversion": "1.0", "id": "e", "source": "/s", "type": "T"});
    let event = &read(&[("content-type", "application/cloudevents+json")], &event.to_string()).expect("is one")[0];
    let shown = |time: &str| {
        let attributes = event.attributes.clone().with("time", time).expect("is an attribute");
        as_json(&NewEvent { attributes, ..event.clone() })["time"].clone()
    };
    assert_eq!(shown("1950-01-01T00:00:00.123456789+05:30"), "1950-01-01T00:00:00.123456789+05:30");
    assert_eq!(shown("1772323200250001"), "2026-03-01T00:00:00.250001Z");
    for none in ["yesterday", "", "18446744073709551615", "99999999999999999999"] {
        assert_eq!(shown(none), "2026-03-01T00:00:00.250000Z", "when it was accepted, for {none:?}");
    }
}

#[test]
fn a_quoted_header_says_what_stands_between_its_quotes() {
    let subject = |value: &str| {
        let binary =
            [("ce-specversion", "1.0"), ("ce-id", "e"), ("ce-source", "s"), ("ce-type", "T"), ("ce-subject", value)];
        read(&binary, "1").expect("is one")[0].key.to_string()
    };
    assert_eq!(subject(r#""a \"b\" c""#), r#"a "b" c"#);
    assert_eq!(subject(r#""a%20\\b""#), r"a \b");
    assert_eq!(subject(r#""open\""#), r#""open\""#, "the mark at its end is escaped");
    assert_eq!(subject("Zoë"), "Zoë", "as programs write it that encode nothing");
}

#[test]
fn any_event_of_the_log_is_a_valid_cloudevent() {
    let shown = |source: &str, attributes: Value, data: Value| {
        let event = NewEvent::new(EventId::of("e"), EventType::of("T"), Key::of("k"), &data);
        let attributes = serde_json::from_value(attributes).expect("are attributes");
        as_json(&event.with_source(Source::of(source)).with_attributes(attributes))
    };
    for (source, uri) in [("my teller", "my%20teller"), ("100%", "100%25"), ("my_shop:1", "my_shop%3A1")] {
        let event = shown(source, json!({}), Value::Null);
        assert_eq!((&event["source"], &event["dacaposource"]), (&json!(uri), &json!(source)));
        let passed_on = read(&[("content-type", "application/cloudevents+json")], &event.to_string()).expect("is one");
        assert_eq!(passed_on[0].source, Some(Source::of(source)));
    }
    assert_eq!(shown("/caf%E9", json!({}), Value::Null)["source"], "/caf%E9");
    let odd = json!({"subject": "", "dataschema": "order.json", "time": "2021-03-01 12:00:00z", "datacontenttype": "text/plain"});
    let event = shown("urn:shop:1", odd, json!([1]));
    assert_eq!((event.get("subject"), event.get("dataschema"), event.get("dacaposource")), (None, None, None));
    assert_eq!((&event["time"], &event["data"]), (&json!("2021-03-01T12:00:00Z"), &json!("[1]")));
    let forgotten = shown("s", json!({"cloudevent": r#"{"data":"base64"}"#}), json!("(forgotten)"));
    assert_eq!(forgotten["data_base64"], "KGZvcmdvdHRlbik=");
}
