//! An order service with a timer and a call to the outside.
//!
//! `PUT /orders/{id}` with an amount in pence places an order. `POST /orders/{id}/pay` has it charged by a payment
//! provider. Each order has a timer that cancels it if nobody pays. `docs/guides/calls.md` walks through it.

use std::time::Duration;

use dacapo_service::{
    Due,
    outside::{Call, Effect, Outcome},
    prelude::*,
};
use serde::{Deserialize, Serialize};
use serde_json::json;

/// The service.
#[derive(Debug, Clone)]
pub struct Orders {
    /// How long an order waits for its customer to pay.
    pub pay_within: Duration,
    /// How long one call to the provider is repeated.
    pub charge_within: Duration,
    /// The mistake that the tests find: it takes "no answer" for "not charged", and charges under a new key.
    pub with_the_mistake: bool,
}

impl Default for Orders {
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

impl Orders {
    fn charge(&self, order: Key, pence: u64, round: u32, context: &mut Context<'_, Order>) -> Result<(), Interrupt> {
        let call = Call::post("payments", "/charges").json(&json!({ "order": order, "amount": pence })).about(&round);
        let call = call.deadline(self.charge_within).timeout(self.charge_within / 4);
        // Every charge of one order is the same charge.
        let call = if self.with_the_mistake { call } else { call.idempotency_key(order.as_str()) };
        context.call(order, call, EventType::of("ChargeAnswered"))
    }

    fn charged(&self, answer: &Event, context: &mut Context<'_, Order>) -> Result<(), Interrupt> {
        let (order, outcome) = (answer.key.clone(), answer.data.to::<Outcome>()?);
        let Order::Charging(pence) = *context.state(&order)? else { return Ok(()) };
        let round: u32 = outcome.about.to().unwrap_or(1);
        match outcome.effect() {
            Effect::Done => context.emit(EventType::of("OrderPaid"), order, &pence),
            Effect::Refused => context.emit(EventType::of("OrderCancelled"), order, "declined"),
            // It may be charged or not.
            _ if round < ROUNDS_MAX => self.charge(order, pence, round + 1, context)?,
            _ => self.void(order, context)?,
        }
        Ok(())
    }

    /// Has the provider pay back what it has charged for the order, and decline it from then on.
    fn void(&self, order: Key, context: &mut Context<'_, Order>) -> Result<(), Interrupt> {
        let call = Call::new("payments", "DELETE", "/charges").segment(order.as_str());
        // A provider that is busy, or whose bank has failed, has not refused the void.
        let call = call.retry_on(409).retry_on(422).retry_on(424);
        context.call(order, call.deadline(self.charge_within), EventType::of("VoidAnswered"))
    }

    fn voided(&self, answer: &Event, context: &mut Context<'_, Order>) -> Result<(), Interrupt> {
        let (order, outcome) = (answer.key.clone(), answer.data.to::<Outcome>()?);
        match outcome.effect() {
            Effect::Done if *context.state(&order)? == Order::Cancelled => {}
            Effect::Done => context.emit(EventType::of("OrderCancelled"), order, "the payment failed"),
            // Twice does no harm, and the new call's new idempotency key gets past a stored error.
            _ if outcome.status.is_none() => self.void(order, context)?,
            _ => context.emit(EventType::of("PaymentNeedsReview"), order, &outcome.status),
        }
        Ok(())
    }
}

impl Service for Orders {
    type State = Order;

    fn name(&self) -> ServiceName {
        ServiceName::of("orders")
    }

    fn types(&self) -> Vec<EventType> {
        [
            "OrderPlaced",
            "PaymentOverdue",
            "PaymentBegun",
            "ChargeAnswered",
            "VoidAnswered",
            "OrderPaid",
            "OrderCancelled",
        ]
        .map(EventType::of)
        .into()
    }

    fn outsides(&self) -> Vec<ServiceName> {
        vec![ServiceName::of("payments")]
    }

    fn key_lifetime(&self, _: &ServiceName) -> Option<Duration> {
        Some(Duration::from_secs(24 * 3_600))
    }

    fn apply(&self, _: &Key, order: &mut Order, event: &Event) {
        *order = match (event.event_type.as_str(), event.data.to()) {
            ("OrderPlaced", Ok(pence)) => Order::Placed(pence),
            ("PaymentBegun", Ok(pence)) => Order::Charging(pence),
            ("OrderPaid", _) => Order::Paid,
            ("OrderCancelled", _) => Order::Cancelled,
            _ => *order,
        };
    }

    fn handle(&self, event: &Event, context: &mut Context<'_, Order>) -> Result<(), Interrupt> {
        let (order, overdue) = (event.key.clone(), EventType::of("PaymentOverdue"));
        match event.event_type.as_str() {
            "OrderPlaced" => context.schedule(overdue, order, &(), Due::after(self.pay_within))?,
            "PaymentBegun" => context.cancel(order, overdue.as_str())?,
            // The timer may have fired before it was cancelled, so the state decides.
            "PaymentOverdue" if matches!(context.state(&order)?, Order::Placed(_)) => {
                context.emit(EventType::of("OrderCancelled"), order.clone(), "not paid in time");
                // A restored log may have lost the payment of an order that the provider has charged.
                self.void(order, context)?;
            }
            "ChargeAnswered" => self.charged(event, context)?,
            "VoidAnswered" => self.voided(event, context)?,
            _ => {}
        }
        Ok(())
    }

    fn routes(&self) -> Vec<Route> {
        let routes = [(Method::Put, "/orders/{id}"), (Method::Post, "/orders/{id}/pay"), (Method::Get, "/orders/{id}")];
        routes.map(|(method, path)| Route { method, path }).into()
    }

    fn request(&self, request: &Request, context: &mut Context<'_, Order>) -> Result<Response, Interrupt> {
        let Ok(order) = Key::new(format!("order-{}", request.parameter("id"))) else {
            return Ok(Response::error(400, "this is no id of an order"));
        };
        Ok(match (request.method, *context.state(&order)?) {
            (Method::Put, Order::Unknown) => match serde_json::from_str(&request.body) {
                Ok(pence) => {
                    context.emit(EventType::of("OrderPlaced"), order, &pence);
                    Response::json(201, &Order::Placed(pence))
                }
                Err(_) => Response::error(400, "send the amount as a number of pence"),
            },
            (Method::Post, Order::Placed(pence)) => {
                context.emit(EventType::of("PaymentBegun"), order.clone(), &pence);
                self.charge(order, pence, 1, context)?;
                Response::json(202, &Order::Charging(pence))
            }
            (_, Order::Unknown) => Response::error(404, "there is no such order"),
            (Method::Get, state) => Response::json(200, &state),
            (_, state) => Response::json(409, &state),
        })
    }
}
