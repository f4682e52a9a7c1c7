//! Declarations that hold only on the keys of one prefix.

use dacapo_core::{Event, EventType, Key, ServiceName, personal::Rule};
use dacapo_service::{Service, ServiceRunner};
use serde_json::json;

use super::{holders, publish};
use crate::support::{
    Scratch, code, ends,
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

#[test]
fn forget_names_what_stays_on_other_keys_and_its_commands_erase_that() {
    let scratch = Scratch::new("prefix-told");
    let bus = bus_with_personal_notes_on(&scratch, "order-");
    let on_bus = |line: &str| ends(0, &scratch, &format!("{line} --bus {}", bus.url));
    publish(&bus, ["n-1", "Noted", "guest-1"], r#"{"note": "ring twice"}"#);
    publish(&bus, ["n-2", "Noted", "guest-2"], r#"{"note": "mind the dog"}"#);
    publish(
        &bus,
        ["n-3", "$TimerSet", "guest-1"],
        r#"{"name": "later", "type": "Noted", "data": {"note": "use the gate"}, "after_ms": 86400000}"#,
    );
    publish(&bus, ["n-4", "Mailed", "mail-1"], r#"{"text": "please ring twice"}"#);
    assert!(on_bus("personal").contains("Noted: note; the person is its key; only on keys that begin with order-"));
    assert!(on_bus("forget guest-3 --no-search").contains("not reached Noted on keys that do not begin with order-"));

    let forget = || ends(3, &scratch, &format!("forget guest-1 --bus {}", bus.url));
    let text = forget();
    assert!(
        text.contains("0 values to delete, and 3 places in clear")
            && text.contains("Mailed at")
            && text.contains("on the key guest-1"),
        "{text}"
    );
    assert!(!text.contains("unknown") && !text.contains("guest-2"), "{text}");
    let commands: Vec<&str> = text.split('`').filter_map(|part| part.strip_prefix("dacapo ")).collect();
    let [declare, fork] = commands[..] else { panic!("{text}") };
    on_bus(declare);
    assert!(!forget().contains("to erase") && !on_bus("personal").contains("only on keys"));
    drop(bus);

    std::fs::create_dir(scratch.join("new")).expect("is made");
    ends(0, &scratch, &fork.replace("STORE NEW", "bus.db new/bus.db"));
    let is_held = |note| !holders(&scratch.join("new"), note).is_empty();
    // The mail has a copy in a field that nobody has declared.
    assert_eq!(["\"ring twice", "use the gate", "mind the dog"].map(is_held), [false, false, true]);
}
