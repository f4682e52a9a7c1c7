//! A monitor of closures in Rust, and the viewer beside it.

use std::{thread, time::Duration};

use dacapo_check::{Follow, Source, follow};
use dacapo_service::invariants::{Declarations, Invariant, Workflow, ensure};
use serde_json::json;

use super::{says, shop, viewed};
use crate::support::{Scratch, free_port, http::try_request, postgres::until};

const ACCEPTANCE: &str =
    r#"-- accept-old: {"invariant": "order", "position": 1, "time": "2022-01-01T00:00:00Z", "reason": "sent by hand"}"#;

fn declarations() -> Declarations {
    let order = Workflow::new("order", ["Placed"], ["Shipped"]).within(Duration::from_secs(3600));
    let paid = Invariant::new("paid", ()).on("Paid", |(), event| ensure(event.field::<u64>("cents")? > 0, "is free"));
    Declarations::from(order).and(paid)
}

#[test]
fn one_call_serves_metrics_and_the_viewer_shows_its_verdicts() {
    let scratch = Scratch::new("check-closures");
    let (here, bus) = (scratch.path(), shop(scratch.path()));
    std::fs::remove_file(here.join("invariants.lua")).unwrap();
    let address = format!("127.0.0.1:{}", free_port());
    let monitor = || follow(declarations(), Source::store(here.join("bus.db"))).cache(here.join(Follow::CACHE));
    let first = monitor().listen(&address).accepting(ACCEPTANCE);
    thread::spawn(move || first.run());
    let shows = |sample: &str| {
        until(sample, || try_request(&address, "GET /metrics", &[], "").is_some_and(|it| it.body.contains(sample)));
    };
    shows("dacapo_check_violated{invariant=\"order\"} 1");
    shows("dacapo_check_stuck{invariant=\"order\"} 0");
    assert!(monitor().run().unwrap_err().to_string().contains("another one uses"));

    bus.publish("Paid", &["young"], &json!({ "cents": 0 }));
    shows("dacapo_check_violated{invariant=\"paid\"} 1");
    viewed(here, "/workflow?key=young", "is free");
    viewed(here, "/workflow?key=old", "sent by hand");
    says(here, &format!("check {} --db bus.db", Follow::CACHE), 1, &["VIOLATED paid: young: is free", "1 accepted"]);

    let other = Scratch::new("check-closures-other");
    let _bus = shop(other.path());
    let command = format!("check {} --db {}", Follow::CACHE, other.join("bus.db").display());
    says(here, &command, 2, &["has no verdicts on this log"]);
}
