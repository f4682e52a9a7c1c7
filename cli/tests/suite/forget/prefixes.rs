//! Declarations that hold only on the keys of one prefix.

use dacapo_core::{Event, EventType, Key, ServiceName, personal::Rule};
use dacapo_service::{Service, ServiceRunner};
use serde_json::json;

use crate::support::{
    Scratch, code,
    process::{Bus, bus},
    run,
};

/// Declares the notes on the keys of a prefix.
#[derive(Clone)]
struct Declaring(&'static str);

impl Service for Declaring {
    type State = ();

    fn name(&self) -> ServiceName {
        ServiceName::of("notes")
    }

    fn types(&self) -> Vec<EventType> {
        vec![EventType::of("Noted")]
    }

    fn apply(&self, _: &Key, (): &mut (), _: &Event) {}

    fn personal(&self) -> Vec<Rule> {
        vec![Rule::new(EventType::of("Noted"), ["note"]).on_prefix(self.0)]
    }
}

fn bus_with_personal_notes_on(scratch: &Scratch, prefix: &'static str) -> Bus {
    let bus = bus(scratch);
    let (runner, (stop, stopped)) = (ServiceRunner::new(Declaring(prefix), &bus.url), tokio::sync::oneshot::channel());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("starts");
    std::thread::scope(|scope| {
        scope.spawn(|| runtime.block_on(runner.shutdown(async { stopped.await.unwrap_or(()) }).run()).expect("runs"));
        bus.until("$personal", |events| !events.is_empty());
        stop.send(()).expect("it runs until it is stopped");
    });
    bus
}

#[test]
fn an_import_declares_its_fields_although_the_log_has_the_same_rule_for_other_keys() {
    let (from, to) = (Scratch::new("prefix-from"), Scratch::new("prefix-to"));
    let (payments, orders) = (bus_with_personal_notes_on(&from, "payment-"), bus_with_personal_notes_on(&to, "order-"));
    payments.publish("Noted", &["payment-1"], &json!({ "note": "ring twice" }));
    let export = to.join("payments.jsonl");
    let export = export.to_str().expect("is a text");
    assert_eq!(code(&run(&from, &["export", "bus.db", "-o", export])), 0);
    for words in [["publish", export], ["forget", "payment-1"]] {
        let output = run(&to, &[&words[..], &["--bus", &orders.url]].concat());
        assert_eq!(code(&output), 0, "{output:?}");
    }
    assert_eq!(orders.events("payment-1")[0]["data"]["note"], "(forgotten)");
}
