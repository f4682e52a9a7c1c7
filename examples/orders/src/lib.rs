//! An order service with a timer and a call to the outside.
//!
//! `PUT /orders/{id}` with an amount in pence places an order. `POST /orders/{id}/pay` has it charged by a payment
//! provider. Each order has a timer that cancels it if nobody pays.
//! `PATCH /orders/{id}` sets an address, and `GET /orders?status=paid` lists orders from a read model.

#![expect(clippy::needless_pass_by_value, reason = "handlers and routes get their ids by value")]

mod table;

use std::time::Duration;

use dacapo_service::typed::prelude::*;
use serde_json::json;

#[allow(clippy::enum_glob_use, reason = "the events are the words of this file")]
use self::OrderEvent::*;
use self::table::{OrderTable, order_table};

/// The service.
pub fn orders(settings: Settings) -> Typed<Order, Settings> {
    Typed::with_settings("orders", settings)
        .strict()
        .on(on_order)
        .put("/orders/{id}", place)
        .patch("/orders/{id}", set_address)
        .post("/orders/{id}/pay", pay)
        .get("/orders/{id}", show)
        .get("/orders", list)
        .outside("payments", Some(Duration::from_hours(24)))
        .personal(variant!(AddressGiven).personal(["address"]))
        .read_model(order_table())
}

/// What can happen to an order. Amounts are in pence.
#[derive(Debug, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say it")]
pub enum OrderEvent {
    OrderPlaced(u64),
    AddressGiven {
        address: String,
    },
    PaymentOverdue,
    PaymentBegun(u64),
    ChargeAnswered(Outcome),
    VoidAnswered(Outcome),
    OrderPaid(u64),
    OrderCancelled(String),
    /// The provider has refused the void with this status.
    PaymentNeedsReview(Option<u16>),
}

impl Events for OrderEvent {
    const PREFIX: &str = "order-";
}

/// The settings of the service.
#[derive(Debug, Clone)]
pub struct Settings {
    /// How long an order waits for its customer to pay.
    pub pay_within: Duration,
    /// How long one call to the provider is repeated.
    pub charge_within: Duration,
    /// The mistake that the tests find: it takes "no answer" for "not charged", and charges under a new key.
    pub with_the_mistake: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Self { pay_within: Duration::from_secs(30), charge_within: Duration::from_secs(60), with_the_mistake: false }
    }
}

/// The state of an order.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Order {
    /// Nobody has placed it.
    #[default]
    Unknown,
    /// It waits for so many pence.
    Placed(u64),
    /// The provider is asked for them. It may have taken them, so the order cannot be cancelled.
    Charging(u64),
    /// The provider has taken them.
    Paid,
    /// The provider has declined, the charge is void, or the time to pay is over.
    Cancelled,
}

/// After so many calls of unknown effect, a charge is made void.
const ROUNDS_MAX: u32 = 2;

impl Entity for Order {
    type Event = OrderEvent;

    fn apply(&mut self, event: OrderEvent) {
        match event {
            OrderPlaced(pence) => *self = Self::Placed(pence),
            PaymentBegun(pence) => *self = Self::Charging(pence),
            OrderPaid(_) => *self = Self::Paid,
            OrderCancelled(_) => *self = Self::Cancelled,
            AddressGiven { .. } | PaymentOverdue | ChargeAnswered(_) | VoidAnswered(_) | PaymentNeedsReview(_) => {}
        }
    }
}

fn on_order(step: &mut Step<Order, Settings>, order: Id<OrderEvent>, event: OrderEvent) -> Result<(), Stop> {
    match event {
        OrderPlaced(_) => step.schedule(&order, PaymentOverdue, Due::after(step.settings().pay_within)),
        PaymentBegun(_) => step.cancel(&order, PaymentOverdue),
        // The timer may have fired before it was cancelled, so the state decides.
        PaymentOverdue if matches!(step.state(&order)?, Order::Placed(_)) => {
            step.emit(&order, OrderCancelled("not paid in time".into()));
            // A restored log may have lost the payment of an order that the provider has charged.
            void(step, &order)
        }
        ChargeAnswered(outcome) => charged(step, &order, &outcome),
        VoidAnswered(outcome) => voided(step, &order, &outcome),
        _ => Ok(()),
    }
}

fn charge(step: &mut Step<Order, Settings>, order: &Id<OrderEvent>, pence: u64, round: u32) -> Result<(), Stop> {
    let Settings { charge_within, with_the_mistake, .. } = *step.settings();
    let call = Call::post("payments", "/charges").json(&json!({ "order": order.key(), "amount": pence }));
    let call = call.about(&round).deadline(charge_within).timeout(charge_within / 4);
    // Every charge of one order is the same charge.
    let call = if with_the_mistake { call } else { call.idempotency_key(order.key().as_str()) };
    step.call(order, call, ChargeAnswered)
}

fn charged(step: &mut Step<Order, Settings>, order: &Id<OrderEvent>, outcome: &Outcome) -> Result<(), Stop> {
    let Order::Charging(pence) = *step.state(order)? else { return Ok(()) };
    let round: u32 = outcome.about.to().unwrap_or(1);
    match outcome.effect() {
        // This provider declines with 402. Others do so with a 2xx, so read their body.
        Effect::Done => step.emit(order, OrderPaid(pence)),
        Effect::Refused => step.emit(order, OrderCancelled("declined".into())),
        // It may be charged or not.
        _ if round < ROUNDS_MAX => charge(step, order, pence, round + 1)?,
        _ => void(step, order)?,
    }
    Ok(())
}

/// Has the provider pay back what it has charged for the order, and decline it from then on.
fn void(step: &mut Step<Order, Settings>, order: &Id<OrderEvent>) -> Result<(), Stop> {
    let call = Call::delete("payments", "/charges").segment(order.key().as_str());
    // A provider that is busy, or whose bank has failed, has not refused the void.
    let call = call.retry_on(409).retry_on(422).retry_on(424);
    step.call(order, call.deadline(step.settings().charge_within), VoidAnswered)
}

fn voided(step: &mut Step<Order, Settings>, order: &Id<OrderEvent>, outcome: &Outcome) -> Result<(), Stop> {
    match outcome.effect() {
        Effect::Done if *step.state(order)? == Order::Cancelled => {}
        Effect::Done => step.emit(order, OrderCancelled("the payment failed".into())),
        // Twice does no harm, and the new call's new idempotency key gets past a stored error.
        _ if outcome.status.is_none() => void(step, order)?,
        _ => step.emit(order, PaymentNeedsReview(outcome.status)),
    }
    Ok(())
}

fn known(step: &mut Step<Order, Settings>, order: &Id<OrderEvent>) -> Result<Order, Stop> {
    match *step.state(order)? {
        Order::Unknown => Err(refuse(404, "there is no such order")),
        state => Ok(state),
    }
}

fn place(step: &mut Step<Order, Settings>, order: Id<OrderEvent>, Json(pence): Json<u64>) -> Result<Response, Stop> {
    let state = step.state(&order)?;
    if *state != Order::Unknown {
        return Ok(Response::json(409, state));
    }
    step.emit(&order, OrderPlaced(pence));
    Ok(Response::json(201, &Order::Placed(pence)))
}

#[derive(Deserialize)]
struct Delivery {
    address: String,
}

fn set_address(
    step: &mut Step<Order, Settings>,
    order: Id<OrderEvent>,
    Json(Delivery { address }): Json<Delivery>,
) -> Result<Response, Stop> {
    let state = known(step, &order)?;
    step.emit(&order, AddressGiven { address });
    Ok(Response::json(200, &state))
}

fn pay(step: &mut Step<Order, Settings>, order: Id<OrderEvent>) -> Result<Response, Stop> {
    let state = known(step, &order)?;
    let Order::Placed(pence) = state else { return Ok(Response::json(409, &state)) };
    step.emit(&order, PaymentBegun(pence));
    charge(step, &order, pence, 1)?;
    Ok(Response::json(202, &Order::Charging(pence)))
}

fn show(step: &mut Step<Order, Settings>, order: Id<OrderEvent>) -> Result<Response, Stop> {
    Ok(Response::json(200, &known(step, &order)?))
}

#[derive(Deserialize)]
struct Filter {
    status: String,
}

fn list(step: &mut Step<Order, Settings>, Query(filter): Query<Filter>) -> Result<Response, Stop> {
    let orders = step.read_model(|table: &OrderTable| table.with_status(&filter.status))?;
    Ok(Response::json(200, &orders))
}
