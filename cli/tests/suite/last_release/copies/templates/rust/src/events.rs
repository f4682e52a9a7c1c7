//! What can happen. A variant's name is the type in the log, and its content is the data.

use dacapo_service::typed::prelude::*;

#[derive(Serialize, Deserialize)]
pub enum ShelfEvent {
    Added(u32),
    Reserved { order: Id<OrderEvent>, count: u32 },
    Released { order: Id<OrderEvent>, count: u32 },
}

impl Events for ShelfEvent {
    const PREFIX: &str = "shelf-";
}

#[derive(Serialize, Deserialize)]
pub enum OrderEvent {
    Placed(Items),
    Accepted,
    Rejected,
    PickupDue,
    Collected,
    Expired,
}

impl Events for OrderEvent {
    const PREFIX: &str = "order-";
}

#[derive(Debug, Clone, Hash, Serialize, Deserialize)]
pub struct Items {
    pub shelf: Id<ShelfEvent>,
    pub count: u32,
}
