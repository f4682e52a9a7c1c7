//! The saga on Dacapo, in Rust.

use std::{env, error::Error, time::Duration};

use dacapo_service::{
    Due, ServiceRunner,
    outside::{Address, Call, Effect, Outcome},
    prelude::*,
};
use serde::{Deserialize, Serialize};
use serde_json::json;

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
struct Placed {
    item: String,
    wait: Option<u64>,
}

#[derive(Deserialize)]
struct Counted {
    n: i64,
}

/// An item has its stock, and an order the rest.
#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
struct State {
    stock: i64,
    placed: Placed,
    is_paid: bool,
    is_confirmed: bool,
    is_cancelled: bool,
}

type Step<'a> = Context<'a, State>;

#[derive(Clone)]
struct Orders;

impl Service for Orders {
    type State = State;

    fn name(&self) -> ServiceName {
        ServiceName::of("orders")
    }

    fn types(&self) -> Vec<EventType> {
        let types = ["Stocked", "Reserved", "Placed", "Paid", "Confirmed", "Cancelled", "ChargeAnswered", "Overdue"];
        types.map(EventType::of).into()
    }

    fn outsides(&self) -> Vec<ServiceName> {
        vec![ServiceName::of("provider")]
    }

    fn apply(&self, _: &Key, state: &mut State, event: &Event) {
        match event.event_type.as_str() {
            "Stocked" | "Reserved" => state.stock += event.data.to().map_or(0, |Counted { n }| n),
            "Placed" => state.placed = event.data.to().unwrap_or_default(),
            "Paid" => state.is_paid = true,
            "Confirmed" => state.is_confirmed = true,
            "Cancelled" => state.is_cancelled = true,
            _ => {}
        }
    }

    fn handle(&self, event: &Event, step: &mut Step<'_>) -> Result<(), Interrupt> {
        let key = &event.key;
        match event.event_type.as_str() {
            "Placed" => reserve(step, key, event.data.to()?),
            "ChargeAnswered" => charged(step, key, event.data.to::<Outcome>()?.effect()),
            "Overdue" if !step.state(key)?.is_confirmed => cancel(step, key, true),
            _ => Ok(()),
        }
    }

    fn routes(&self) -> Vec<Route> {
        ["/orders/{id}", "/orders/{id}/confirm"].map(|path| Route { method: Method::Post, path }).into()
    }

    fn request(&self, request: &Request, step: &mut Step<'_>) -> Result<Response, Interrupt> {
        let key = Key::new(request.parameter("id").to_owned())?;
        if request.route == "/orders/{id}" {
            step.emit(EventType::of("Placed"), key, &serde_json::from_str::<Placed>(&request.body)?);
        } else {
            confirm(step, &key)?;
        }
        Ok(Response::json(202, &()))
    }
}

fn reserve(step: &mut Step<'_>, key: &Key, placed: Placed) -> Result<(), Interrupt> {
    let item = Key::new(placed.item)?;
    if step.state(&item)?.stock < 1 {
        step.emit(EventType::of("Cancelled"), key.clone(), &());
        return Ok(());
    }
    step.emit(EventType::of("Reserved"), item, &json!({ "n": -1, "order": key }));
    post(step, key, "/charge", "ChargeAnswered")
}

fn charged(step: &mut Step<'_>, key: &Key, effect: Effect) -> Result<(), Interrupt> {
    if effect != Effect::Done {
        return cancel(step, key, effect == Effect::Unknown);
    }
    let order = step.state(key)?;
    step.emit(EventType::of("Paid"), key.clone(), &());
    // The confirmation may overtake the response.
    if order.is_confirmed {
        return post(step, key, "/ship", "ShipAnswered");
    }
    let wait = Duration::from_secs(order.placed.wait.unwrap_or(900));
    step.schedule(EventType::of("Overdue"), key.clone(), &(), Due::after(wait))
}

fn confirm(step: &mut Step<'_>, key: &Key) -> Result<(), Interrupt> {
    let order = step.state(key)?;
    step.emit(EventType::of("Confirmed"), key.clone(), &());
    if order.is_paid && !order.is_cancelled && !order.is_confirmed {
        step.cancel(key.clone(), "Overdue")?;
        post(step, key, "/ship", "ShipAnswered")?;
    }
    Ok(())
}

fn cancel(step: &mut Step<'_>, key: &Key, refunds: bool) -> Result<(), Interrupt> {
    let item = Key::new(step.state(key)?.placed.item.clone())?;
    step.emit(EventType::of("Cancelled"), key.clone(), &());
    step.emit(EventType::of("Stocked"), item, &json!({ "n": 1 }));
    if refunds { post(step, key, "/refund", "RefundAnswered") } else { Ok(()) }
}

fn post(step: &mut Step<'_>, key: &Key, path: &str, answer: &'static str) -> Result<(), Interrupt> {
    let call = Call::post("provider", path).json(&json!({ "order": key })).idempotency_key(format!("{path}{key}"));
    step.call(key.clone(), call, EventType::of(answer))
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let runner = ServiceRunner::new(Orders, &env::var("DACAPO_BUS")?)
        .outside("provider", Address::new(&env::var("PROVIDER")?))
        .listen(format!("127.0.0.1:{}", env::var("PORT")?));
    Ok(runner.run().await?)
}
