//! An order reserves items on a shelf. If nobody collects them in time, they are released.

use std::time::Duration;

use dacapo_service::typed::prelude::*;

use super::events::{Items, OrderEvent, OrderEvent::*, ShelfEvent, ShelfEvent::*};

pub const COLLECT_WITHIN: Duration = Duration::from_secs(3_600);

/// The entities that the service folds.
type Shop = (Shelf, Order);

pub fn shop() -> Typed<Shop> {
    Typed::new("shop")
        .strict()
        .on(on_order)
        .post("/shelves/{id}/add", add)
        .post("/orders/{id}", place)
        .post("/orders/{id}/collect", collect)
        .get("/orders/{id}", show)
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
pub struct Shelf {
    free: i64,
}

impl Entity for Shelf {
    type Event = ShelfEvent;

    fn apply(&mut self, event: ShelfEvent) {
        match event {
            Added(count) | Released { count, .. } => self.free += i64::from(count),
            Reserved { count, .. } => self.free -= i64::from(count),
        }
    }
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
pub struct Order {
    items: Option<Items>,
    is_ready: bool,
}

impl Entity for Order {
    type Event = OrderEvent;

    fn apply(&mut self, event: OrderEvent) {
        match event {
            Placed(items) => self.items = Some(items),
            Accepted => self.is_ready = true,
            Collected | Expired => self.is_ready = false,
            Rejected | PickupDue => {}
        }
    }
}

/// What a step emits is one commit. If an entity that it has read changes first, it runs again.
fn on_order(step: &mut Step<Shop>, id: Id<OrderEvent>, event: OrderEvent) -> Result<(), Stop> {
    let order = step.state(&id)?;
    let Items { shelf, count } = order.items.clone().ok_or("the order was never placed")?;
    match event {
        Placed(_) if step.state(&shelf)?.free < i64::from(count) => step.emit(&id, Rejected),
        Placed(_) => {
            step.emit(&shelf, Reserved { order: id.clone(), count });
            step.emit(&id, Accepted);
            step.schedule(&id, PickupDue, Due::after(COLLECT_WITHIN))?;
        }
        Collected => step.cancel(&id, PickupDue)?,
        // The timer may have fired before it was cancelled, so the entity decides.
        PickupDue if order.is_ready => {
            step.emit(&id, Expired);
            step.emit(&shelf, Released { order: id, count });
        }
        _ => {}
    }
    Ok(())
}

fn add(step: &mut Step<Shop>, shelf: Id<ShelfEvent>, Json(count): Json<u32>) -> Result<Response, Stop> {
    check_count(count)?;
    step.emit(&shelf, Added(count));
    Ok(Response::json(200, "added"))
}

fn place(step: &mut Step<Shop>, id: Id<OrderEvent>, Json(items): Json<Items>) -> Result<Response, Stop> {
    check_count(items.count)?;
    if step.state(&id)?.items.is_some() {
        return Err(refuse(409, "the order exists already"));
    }
    step.emit(&id, Placed(items));
    Ok(Response::json(202, "placed"))
}

/// An event stays in the log for ever, so input is bounded before it is emitted.
fn check_count(count: u32) -> Result<(), Stop> {
    if (1..=1_000_000).contains(&count) { Ok(()) } else { Err(refuse(400, "send a count from 1 to 1000000")) }
}

fn collect(step: &mut Step<Shop>, id: Id<OrderEvent>) -> Result<Response, Stop> {
    if !step.state(&id)?.is_ready {
        return Err(refuse(409, "nothing is ready for this order"));
    }
    step.emit(&id, Collected);
    Ok(Response::json(200, "collected"))
}

fn show(step: &mut Step<Shop>, id: Id<OrderEvent>) -> Result<Response, Stop> {
    match step.state(&id)? {
        Order { items: None, .. } => Err(refuse(404, "there is no such order")),
        order => Ok(Response::json(200, order)),
    }
}
