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
