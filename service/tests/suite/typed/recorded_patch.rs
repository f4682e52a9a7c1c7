//! What a `PATCH` writes to the log. Stores hold these keys and digests, and a retry is recognised only by them.

use dacapo_core::{EventId, NewEvent, Source, store::Query};
use dacapo_service::{EventType, Key, typed::prelude::*};
use dacapo_testkit::Scratch;
use serde_json::{Value, json};

use super::{
    library::{Member, MemberEvent, library, named},
    on_a_bus::App,
};
use crate::common::Bus;

const PATHS: [&str; 3] = ["/members/1", "/ann/members/2?notify=yes", "/tenants/north/members/3?token=t"];

/// The events that release 0.8.0 has written for a `PATCH` of each of the [`PATHS`].
fn recorded() -> Vec<Value> {
    serde_json::from_str(include_str!("../released/patches.json")).expect("is a list")
}

async fn send_patches(app: &App) {
    for (number, path) in (1..).zip(PATHS) {
        assert_eq!(app.ask("PATCH", path, &format!("name-{number}")).await, format!(r#"200 "{number}""#));
    }
}

/// Returns the changes of names and the records of `PATCH` requests, without their times.
async fn written(bus: &Bus) -> Vec<Value> {
    let page = bus.client().await.with_requests().query(&Query::default()).await.expect("is read");
    let mut written = Vec::new();
    for event in &page.events {
        let mut data: Value = event.data.to().expect("is JSON");
        if let Some(Value::Object(request)) = data.get_mut("request") {
            request.remove("time");
        }
        if event.event_type.as_str() == "Named" || data["request"]["method"] == "PATCH" {
            written.push(json!({"id": event.id, "type": event.event_type, "key": event.key, "data": data}));
        }
    }
    written
}

#[tokio::test]
async fn a_patch_keeps_the_keys_and_digests_that_stores_hold() {
    let rename = |step: &mut Step<Member>, member: Id<MemberEvent>, Json(name): Json<String>| {
        step.emit(&member, named(&name));
        Ok(Response::json(200, &member))
    };
    let (bus, data) = (Bus::start(), Scratch::new("recorded-patch"));
    send_patches(&App::start(Typed::new("library").patch("/members/{id}", rename), &bus, &data, "one")).await;
    let identity = |event: &Value| json!([event["key"], event["data"]["hash"], event["data"]["request"]]);
    let [now, then] = [written(&bus).await, recorded()].map(|events| events.iter().map(identity).collect::<Vec<_>>());
    assert_eq!(now, then);
}

#[tokio::test]
async fn a_retry_of_a_recorded_patch_has_no_second_effect() {
    let (bus, data) = (Bus::start(), Scratch::new("retried-patch"));
    let client = bus.client().await;
    for event in recorded() {
        let text = |field: &str| event[field].as_str().expect("is a text");
        let (id, event_type, key) = (EventId::of(text("id")), EventType::of(text("type")), Key::of(text("key")));
        let event = NewEvent::new(id, event_type, key, &event["data"]).with_source(Source::of("library"));
        client.publish(event).await.expect("is published");
    }
    send_patches(&App::start(library(), &bus, &data, "one")).await;
    assert_eq!(written(&bus).await, recorded());
}
