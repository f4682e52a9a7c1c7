//! The payment in Rust that docs/guides/calls.md shows, word for word. The test of the recipe `payment` runs it.

use std::{env, process, time::Duration};

use dacapo_service::{ServiceRunner, outside::Address, typed::prelude::*};
use serde_json::{Map, Value, json};

#[derive(Serialize, Deserialize)]
enum OrderEvent {
    Ordered(Map<String, Value>),
    ChargeAnswered(Outcome),
    Paid(Value),
    Declined,
    NeedsReview,
}

impl Events for OrderEvent {
    const PREFIX: &str = "order-";
}

fn billing() -> Typed<()> {
    Typed::new("billing").outside("stripe", Some(Duration::from_hours(24))).on(on_order)
}

fn charge(step: &mut Step<()>, order: &Id<OrderEvent>, form: &Value, round: u32) -> Result<(), Stop> {
    let call = Call::post("stripe", "/v1/payment_intents").nested_form(form).about(&(form, round));
    step.call(order, call.idempotency_key(order.key().as_str()), OrderEvent::ChargeAnswered)
}

fn charged(step: &mut Step<()>, order: &Id<OrderEvent>, outcome: &Outcome) -> Result<(), Stop> {
    let intent: Value = outcome.json().unwrap_or_default();
    match (outcome.effect(), outcome.about.to()) {
        (Effect::Done, _) if intent["status"] == "succeeded" => {
            step.emit(order, OrderEvent::Paid(intent["id"].clone()));
        }
        (Effect::Refused, _) if outcome.status == Some(402) => step.emit(order, OrderEvent::Declined),
        (Effect::Done | Effect::Unknown, Ok((form, round @ ..3_u32))) if !intent["status"].is_string() => {
            charge(step, order, &form, round + 1)?;
        }
        _ => step.emit(order, OrderEvent::NeedsReview),
    }
    Ok(())
}

fn on_order(step: &mut Step<()>, order: Id<OrderEvent>, event: OrderEvent) -> Result<(), Stop> {
    match event {
        OrderEvent::Ordered(fields) => {
            let mut form = Value::Object(fields);
            form["confirm"] = json!(true);
            form["off_session"] = json!(true);
            form["metadata"] = json!({ "order": order.key() });
            charge(step, &order, &form, 1)
        }
        OrderEvent::ChargeAnswered(outcome) => charged(step, &order, &outcome),
        _ => Ok(()),
    }
}

/// The variable that makes a process of the test this service.
pub(crate) const SERVES: &str = "DACAPO_TEST_SERVES_PAYMENTS";

/// Does not return if this process was started as the recipe.
pub(crate) fn serve_if_asked() {
    if env::var_os(SERVES).is_none() {
        return;
    }
    let [bus, stripe, key] = ["DACAPO_BUS", "STRIPE", "STRIPE_KEY"].map(|name| env::var(name).expect("is set"));
    let stripe = Address::new(&stripe).header("Authorization", format!("Bearer {key}"));
    let runner = ServiceRunner::new(billing(), &bus).outside("stripe", stripe);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("starts");
    runtime.block_on(runner.run()).expect("runs");
    process::exit(0);
}

#[test]
fn headers_are_named_only_for_an_outside_and_only_if_they_can_be_sent() {
    use dacapo_service::{Service, ServiceName};

    let named = billing().key_header("stripe", "Request-Id").response_headers("stripe", ["Location"]);
    let stripe = ServiceName::of("stripe");
    assert_eq!(Service::key_header(&named, &stripe).as_deref(), Some("request-id"));
    assert_eq!(Service::response_headers(&named, &stripe), ["Location"]);
    for (outside, header) in [("strype", "Request-Id"), ("stripe", "Host")] {
        assert!(
            std::panic::catch_unwind(|| drop(billing().key_header(outside, header))).is_err(),
            "{outside} {header}"
        );
    }
}

#[test]
fn a_mock_in_rust_gets_the_named_header_and_gives_one() {
    use dacapo_sim::prelude::{Faults, Operation, Simulation, outside, promise, seed, service};

    fn place(step: &mut Step<()>, order: Id<OrderEvent>) -> Result<Response, Stop> {
        charge(step, &order, &json!({}), 1)?;
        Ok(Response::json(202, &()))
    }

    let billing = billing().key_header("stripe", "Request-Id").response_headers("stripe", ["Echo"]);
    let mock = outside("stripe", (), |(), _| Response::json(402, &()));
    let mock = mock.header("Echo", |(), request| request.headers["request-id"].clone());
    let echoed = promise("echoed", "each outcome has the key").outside_at_the_end(mock.clone(), |(), log| {
        let answers = log.iter().filter(|event| event.event_type.as_str() == "ChargeAnswered");
        let headers: Vec<Value> =
            answers.filter_map(|event| event.data.to::<Value>().ok()).map(|it| it["headers"].clone()).collect();
        let is_echoed = !headers.is_empty() && headers.iter().all(|it| *it == json!({ "echo": "order-7" }));
        if is_echoed { Ok(()) } else { Err(format!("{headers:?}")) }
    });
    Simulation::of([service(billing.post("/orders/{id}", place), 1)])
        .workload(|draw, shape| shape.operations(draw, |_, _| Operation::post("billing", "/orders/7")))
        .operations(2)
        .outside(mock)
        .eventually(echoed)
        .faults(Faults::calm())
        .check(seed(1));
}
