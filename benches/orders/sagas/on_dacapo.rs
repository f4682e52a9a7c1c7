//! The saga on Dacapo, in Rust.

#![expect(clippy::needless_pass_by_value, clippy::unnecessary_wraps, reason = "routes have given signatures")]

use std::{env, error::Error, time::Duration};

use dacapo_service::{ServiceRunner, outside::Address, typed::prelude::*};
use serde_json::json;

#[derive(Serialize, Deserialize)]
enum ItemEvent {
    Stocked { n: i64 },
    Reserved { n: i64, order: Id<OrderEvent> },
}

impl Events for ItemEvent {
    const PREFIX: &str = "";
}

#[derive(Serialize, Deserialize)]
enum OrderEvent {
    Placed(Wish),
    ChargeAnswered(Outcome),
    Paid,
    Overdue,
    Confirmed,
    Cancelled,
}

impl Events for OrderEvent {
    const PREFIX: &str = "";
}

/// Nothing waits for these responses, so they are not delivered.
#[derive(Serialize, Deserialize)]
enum Unheeded {
    ShipAnswered(Outcome),
    RefundAnswered(Outcome),
}

impl Events for Unheeded {
    const PREFIX: &str = OrderEvent::PREFIX;
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
struct Wish {
    item: String,
    wait: Option<u64>,
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
struct Stock(i64);

impl Entity for Stock {
    type Event = ItemEvent;

    fn apply(&mut self, (ItemEvent::Stocked { n } | ItemEvent::Reserved { n, .. }): ItemEvent) {
        self.0 += n;
    }
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
struct Order {
    wish: Wish,
    is_paid: bool,
    is_confirmed: bool,
    is_cancelled: bool,
}

impl Entity for Order {
    type Event = OrderEvent;

    fn apply(&mut self, event: OrderEvent) {
        match event {
            OrderEvent::Placed(wish) => self.wish = wish,
            OrderEvent::Paid => self.is_paid = true,
            OrderEvent::Confirmed => self.is_confirmed = true,
            OrderEvent::Cancelled => self.is_cancelled = true,
            OrderEvent::ChargeAnswered(_) | OrderEvent::Overdue => {}
        }
    }
}

type Shop = (Stock, Order);

fn on_order(step: &mut Step<Shop>, id: Id<OrderEvent>, event: OrderEvent) -> Result<(), Stop> {
    match event {
        OrderEvent::Placed(wish) => reserve(step, &id, &Id::new(wish.item)?),
        OrderEvent::ChargeAnswered(outcome) => charged(step, &id, outcome.effect()),
        OrderEvent::Overdue if !step.state(&id)?.is_confirmed => cancel(step, &id, true),
        _ => Ok(()),
    }
}

fn reserve(step: &mut Step<Shop>, id: &Id<OrderEvent>, item: &Id<ItemEvent>) -> Result<(), Stop> {
    if step.state(item)?.0 < 1 {
        step.emit(id, OrderEvent::Cancelled);
        return Ok(());
    }
    step.emit(item, ItemEvent::Reserved { n: -1, order: id.clone() });
    post(step, id, "/charge", OrderEvent::ChargeAnswered)
}

fn charged(step: &mut Step<Shop>, id: &Id<OrderEvent>, effect: Effect) -> Result<(), Stop> {
    if effect != Effect::Done {
        return cancel(step, id, effect == Effect::Unknown);
    }
    let order = step.state(id)?;
    step.emit(id, OrderEvent::Paid);
    // The confirmation may overtake the response.
    if order.is_confirmed {
        return post(step, id, "/ship", Unheeded::ShipAnswered);
    }
    step.schedule(id, OrderEvent::Overdue, Due::after(Duration::from_secs(order.wish.wait.unwrap_or(900))))
}

fn place(step: &mut Step<Shop>, id: Id<OrderEvent>, Json(wish): Json<Wish>) -> Result<Response, Stop> {
    step.emit(&id, OrderEvent::Placed(wish));
    Ok(Response::json(202, &()))
}

fn confirm(step: &mut Step<Shop>, id: Id<OrderEvent>) -> Result<Response, Stop> {
    let order = step.state(&id)?;
    step.emit(&id, OrderEvent::Confirmed);
    if order.is_paid && !order.is_cancelled && !order.is_confirmed {
        step.cancel(&id, OrderEvent::Overdue)?;
        post(step, &id, "/ship", Unheeded::ShipAnswered)?;
    }
    Ok(Response::json(202, &()))
}

fn cancel(step: &mut Step<Shop>, id: &Id<OrderEvent>, refunds: bool) -> Result<(), Stop> {
    let item = Id::new(&step.state(id)?.wish.item)?;
    step.emit(id, OrderEvent::Cancelled);
    step.emit(&item, ItemEvent::Stocked { n: 1 });
    if refunds { post(step, id, "/refund", Unheeded::RefundAnswered) } else { Ok(()) }
}

fn post<V: Events>(step: &mut Step<Shop>, id: &Id<OrderEvent>, path: &str, to: fn(Outcome) -> V) -> Result<(), Stop> {
    let call = Call::post("provider", path).json(&json!({ "order": id })).idempotency_key(format!("{path}{id}"));
    step.call(&id.cast()?, call, to)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let orders = Typed::new("orders").on(on_order).outside("provider", None);
    let orders = orders.post("/orders/{id}", place).post("/orders/{id}/confirm", confirm);
    let runner = ServiceRunner::new(orders, &env::var("DACAPO_BUS")?)
        .outside("provider", Address::new(&env::var("PROVIDER")?))
        .listen(format!("127.0.0.1:{}", env::var("PORT")?));
    Ok(runner.run().await?)
}
