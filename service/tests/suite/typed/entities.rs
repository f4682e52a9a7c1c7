//! Types, ids and personal fields keep to their own enum.

use std::net::Ipv4Addr;

use dacapo_core::{Event, EventId, NewEvent};
use dacapo_service::{
    fixture::Fact,
    invariants::{Declarations, Evaluator, InMemory, Invariant, Workflow, ensure},
    prelude::*,
    typed::prelude::*,
};
use serde_json::json;

#[derive(Debug, Serialize, Deserialize)]
enum OrderEvent {
    Placed,
    #[serde(alias = "Aborted")]
    Cancelled,
    Noted {
        by: u32,
        note: String,
    },
}

impl Events for OrderEvent {
    const PREFIX: &str = "order-";
}

#[derive(Serialize, Deserialize)]
enum LineEvent {
    Cancelled,
    Noted { by: u32, note: Ipv4Addr },
}

impl Events for LineEvent {
    const PREFIX: &str = "order-line-";
}

#[derive(Serialize, Deserialize)]
enum PaymentEvent {
    Cancelled,
    Noted { by: u32, note: String },
}

impl Events for PaymentEvent {
    const PREFIX: &str = "payment-";
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
struct Order(Vec<String>);

impl Entity for Order {
    type Event = OrderEvent;

    fn apply(&mut self, event: OrderEvent) {
        self.0.push(format!("{event:?}"));
    }
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
struct Payment(String);

impl Entity for Payment {
    type Event = PaymentEvent;

    fn apply(&mut self, event: PaymentEvent) {
        if let PaymentEvent::Noted { note, .. } = event {
            self.0 = note;
        }
    }
}

/// Judges a log such as `Placed order-1, Cancelled order-1`. Returns each id that was judged, with what is wrong with it.
fn judge(declared: impl Into<Declarations>, log: &str) -> String {
    let (mut evaluator, mut memory, mut said) = (Evaluator::new(declared.into()), InMemory::default(), Vec::new());
    for (position, line) in (1..).zip(log.split(", ")) {
        let (event_type, key) = line.split_once(' ').expect("has a key");
        let event = NewEvent::new(EventId::of("e"), EventType::of(event_type), Key::of(key), Data::null());
        let event: Event = event.accepted(Position(position), Version(position), WallTime(position));
        let notices = evaluator.observe(&mut memory, &event);
        said.extend(notices.into_iter().filter_map(|notice| Some(notice.objection?.message)));
    }
    evaluator.settle(&mut memory);
    for ((_, id), entry) in memory.entries {
        said.push(entry.unsatisfied.map_or(id.clone(), |why| format!("{id} is {}", why.message)));
    }
    said.join("; ")
}

fn order() -> Workflow {
    Workflow::new("order", types![OrderEvent::Placed], types![OrderEvent::Cancelled])
}

#[test]
fn a_namesake_of_another_enum_ends_no_workflow() {
    let log = "Placed order-1, Cancelled payment-1";
    assert_eq!(judge(order().by_id::<OrderEvent>().by_id::<PaymentEvent>(), log), "1 is stuck after Placed");
    assert_eq!(judge(order(), log), "order-1 is stuck after Placed");
    let by_text = Workflow::new("order", ["Placed"], ["Cancelled"]);
    assert_eq!(judge(by_text.by_id::<OrderEvent>().by_id::<PaymentEvent>(), log), "1");
}

#[test]
fn namesakes_that_a_workflow_names_are_steps_of_their_own() {
    let both = || order().waits_after(types![PaymentEvent::Cancelled]).by_id::<OrderEvent>().by_id::<PaymentEvent>();
    assert_eq!(judge(both(), "Placed order-1, Cancelled payment-1, Cancelled order-1"), "1");
    let late = judge(both(), "Placed order-1, Cancelled order-1, Cancelled payment-1");
    assert_eq!(late, "Cancelled (payment-) follows the ending Cancelled (order-); 1");
}

#[test]
fn an_alias_counts_as_its_variant_in_declarations() {
    assert_eq!(judge(order(), "Placed order-1, Aborted order-1"), "order-1");
    let never = || Invariant::new("never", ()).on_events(|(), _: OrderEvent| ensure(false, "is called"));
    assert_eq!(judge(never(), "Aborted order-1"), "is called; order-1");
    assert_eq!(judge(never().except(types![OrderEvent::Cancelled]), "Aborted order-1"), "");
    let declared = Declarations::from(never());
    assert_eq!(
        declared.list()[0].types.iter().map(EventType::as_str).collect::<Vec<_>>(),
        ["Cancelled", "Noted", "Placed"]
    );
}

#[test]
fn a_single_name_of_a_variant_keeps_its_enum_unless_it_is_made_a_text() {
    let cancelled = variant!(OrderEvent::Cancelled).name();
    let text: &str = cancelled;
    let log = "Aborted order-1, Cancelled payment-2";
    assert_eq!(judge(Invariant::new("seen", ()).on(cancelled, |(), _| Ok(())), log), "order-1");
    assert_eq!(judge(Invariant::new("seen", ()).on(text, |(), _| Ok(())), log), "payment-2");
    assert_eq!((text, cancelled.to_string().as_str()), ("Cancelled", "Cancelled"));
}

#[test]
fn an_id_is_judged_only_if_a_closure_has_run() {
    let orders = || Invariant::new("any", ()).on_events(|(), _: OrderEvent| Ok(()));
    assert_eq!(judge(orders(), "Cancelled payment-1"), "");
    let both = orders().on_events(|(), _: PaymentEvent| Ok(())).except(types![PaymentEvent::Cancelled]);
    assert_eq!(judge(both, "Cancelled payment-1, Cancelled order-2"), "order-2");
    assert_eq!(judge(orders().by_id::<LineEvent>().by_id::<OrderEvent>(), "Cancelled order-line-1"), "");
}

#[test]
fn an_id_of_a_strict_service_never_reaches_a_key_with_a_longer_prefix() {
    let service = Typed::new("shop")
        .on(|_, _, _: LineEvent| Ok(()))
        .on(|_, _, _: OrderEvent| Err("an order is handled".into()))
        .get("/orders/{id}", |step: &mut Step<Order>, id: Id<OrderEvent>| Ok(Response::json(200, step.state(&id)?)))
        .post("/orders/{id}", |step: &mut Step<Order>, id: Id<OrderEvent>| {
            step.emit(&id, OrderEvent::Cancelled);
            Ok(Response::json(200, &()))
        });
    Fixture::of(service.clone()).when_request("POST", "/orders/line-7", &()).then_status(200);
    let mut shop = Fixture::of(service.strict());
    shop.when_request("POST", "/orders/line-7", &()).then_status(400).then([]);
    shop.when_request("GET", "/orders/line-7", &()).then_status(400);
    shop.when_request("POST", "/orders/line7", &()).then_status(200);
    shop.when(fact(7, LineEvent::Cancelled)).then([]);
    assert_eq!(Data::of(&shop.state(&Key::of("order-line-7"))).as_str(), "{}");
}

#[test]
fn a_rule_erases_only_the_field_of_its_own_enum() {
    let rules = variant!(OrderEvent::Noted).personal_about("by", ["note"]);
    let mut shop = Fixture::of(Typed::<(Order, Payment)>::new("shop").personal(rules));
    let noted = |key| Fact::new("Noted", key, &json!({ "by": 7, "note": "ring twice" }));
    shop.given([noted("order-1"), noted("payment-1")]).given_forgotten("by-7");
    assert_eq!(shop.entity(&Id::<OrderEvent>::of("1")).0, [r#"Noted { by: 7, note: "(forgotten)" }"#]);
    assert_eq!(shop.entity(&Id::<PaymentEvent>::of("1")).0, "ring twice");
}

#[test]
fn a_strict_service_refuses_a_dropped_type_that_another_entity_still_has() {
    #[derive(Serialize, Deserialize)]
    enum BillEvent {
        Voided,
    }

    impl Events for BillEvent {
        const PREFIX: &str = "payment-";
    }

    #[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
    struct Bill(bool);

    impl Entity for Bill {
        type Event = BillEvent;

        fn apply(&mut self, BillEvent::Voided: BillEvent) {
            self.0 = true;
        }
    }

    let show = |step: &mut Step<(Order, Bill)>, id: Id<BillEvent>| Ok(Response::json(200, step.state(&id)?));
    let shop = Typed::new("shop").get("/bills/{id}", show);
    for (shop, status) in
        [(shop.clone(), 200), (shop.clone().strict(), 503), (shop.strict().retired(["Cancelled"]), 200)]
    {
        Fixture::of(shop)
            .given([fact(1, PaymentEvent::Cancelled)])
            .when_request("GET", "/bills/1", &())
            .then_status(status);
    }
}

#[test]
fn variants_without_a_sample_are_named_as_serde_names_them() {
    use BankEvent::*;

    /// No usual text is one.
    #[derive(Serialize, Deserialize)]
    #[serde(try_from = "String")]
    struct Iban(String);

    impl TryFrom<String> for Iban {
        type Error = &'static str;

        fn try_from(text: String) -> Result<Self, Self::Error> {
            if text.starts_with("GB") { Ok(Self(text)) } else { Err("is no IBAN") }
        }
    }

    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    enum BankEvent {
        #[serde(rename = "a")]
        Opened {
            iban: Iban,
        },
        #[serde(rename = "b")]
        Moved(Iban, Iban),
        #[serde(rename = "c", alias = "a0")]
        Signed(uuid::Uuid),
        #[serde(rename = "d")]
        Dated((chrono::NaiveDate, chrono::DateTime<chrono::Utc>)),
        PaidOut(Iban),
        #[serde(rename = "bank.v1.Closed")]
        Closed(Iban),
    }

    impl Events for BankEvent {
        const PREFIX: &str = "bank-";
    }

    assert_eq!(
        types![Opened, Moved, Signed, Dated, PaidOut, Closed],
        ["a", "b", "c", "d", "paid_out", "bank.v1.Closed"]
    );
}
