//! The bank's own workflow and invariants: what they accuse, and the viewers that judge by them.

use std::path::Path;

use serde_json::{Value, json};

use crate::support::{Running, Scratch, code, http::request, postgres::until, process::bus, run, stdout};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../bank/invariants.lua");
const ANY: &str = "127.0.0.1:0";

/// The ids that `check` accuses, long after the last event: how many are violated and stuck for each declaration.
fn accused(here: &Path, store: &str) -> Value {
    let output = run(here, &["check", FILE, "--db", store, "--now", "2200-01-01T00:00:00Z", "--json"]);
    let report: Value = serde_json::from_str(stdout(&output).trim()).expect("is one line of JSON");
    let rows =
        report["rows"].as_array().expect("has rows").iter().filter(|row| row["violated"] != 0 || row["stuck"] != 0);
    let accused: serde_json::Map<_, _> = rows
        .map(|row| (row["name"].as_str().expect("has one").to_owned(), json!([row["violated"], row["stuck"]])))
        .collect();
    assert_eq!(code(&output), i32::from(!accused.is_empty()), "{output:?}");
    accused.into()
}

fn page(viewer: &Value, path: &str) -> String {
    let host = viewer.as_str().and_then(|url| url.split('/').nth(2)).expect("says where");
    request(host, &format!("GET {path}"), &[], "").body
}

#[test]
fn an_overdraft_and_a_transfer_without_a_decision_are_accused() {
    let scratch = Scratch::new("bank-invariants");
    let bus = bus(&scratch);
    let order = json!({ "from": "ann", "to": "bob", "pence": 5, "request": "r" });
    bus.publish("ConfirmedCredit", &["acc-ann"], &json!({ "pence": 5 }));
    bus.publish("PendingTransaction", &["trans-1", "trans-2"], &order);
    bus.publish("AcceptedTransaction", &["trans-1"], &order);
    bus.publish("ConfirmedDebit", &["acc-ann"], &json!({ "pence": 5 }));
    bus.publish("RejectedTransaction", &["trans-2"], &json!({}));
    assert_eq!(accused(&scratch, "bus.db"), json!({}));

    bus.publish("PendingTransaction", &["trans-3"], &order);
    assert_eq!(accused(&scratch, "bus.db"), json!({ "transfer": [0, 1] }));
    bus.publish("ConfirmedDebit", &["acc-ann"], &json!({ "pence": 1 }));
    assert_eq!(accused(&scratch, "bus.db"), json!({ "transfer": [0, 1], "no_overdraft": [1, 0] }));
}

#[test]
fn the_viewers_of_a_demo_accuse_its_forged_orders_and_nothing_else() {
    let scratch = Scratch::new("bank-invariants-demo");
    let ports = ["--listen", ANY, "--page", ANY, "--viewer", ANY, "--service-port", "0"];
    let mut demo = Running::start(&scratch, &[&["demo", "--fraud", "--customers", "0"], &ports[..]].concat());
    let viewer = demo.line()["viewer"].clone();
    until("the last accomplice withdraws", || {
        stdout(&run(&scratch, &["events", "--db", "demo.db", "key:acc-pike-everyday"])).contains("withdrawal")
    });
    let is_judged = |viewer: &Value| {
        let list = page(viewer, "/workflows?show=violated");
        list.contains("trans-27e8d4f591") && list.contains("was ordered without a request")
    };
    until("the demo's viewer accuses", || is_judged(&viewer));
    assert_eq!(demo.end(), Some(0));
    assert_eq!(accused(&scratch, "demo.db"), json!({ "transfer_is_requested": [3, 0] }));

    let mut later = Running::start(&scratch, &["view", "--listen", ANY]);
    let viewer = later.line()["viewer"].clone();
    until("a later viewer accuses", || is_judged(&viewer));
}
