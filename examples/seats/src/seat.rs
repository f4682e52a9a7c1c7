//! What can happen to a seat, and what it is afterwards.

use dacapo_service::typed::prelude::*;

/// What can happen to a seat.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum SeatEvent {
    /// Somebody thinks about it.
    SeatHeld(Customer),
    /// They gave it back, or thought too long.
    HoldEnded,
    /// It is theirs.
    SeatSold(Sale),
    /// It is not theirs any more.
    BookingCancelled(Sale),
}

impl Events for SeatEvent {
    const PREFIX: &str = "seat-";
}

/// Who wants a seat.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Customer {
    /// Their name.
    pub by: String,
}

/// Who has bought a seat.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Sale {
    /// Their name.
    pub by: String,
    /// The booking that it was sold in.
    pub booking: Id<super::PaymentEvent>,
}

/// A seat. What happened to it last says all.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "seat", rename_all = "snake_case")]
pub enum Seat {
    /// Anybody may have it.
    #[default]
    Free,
    /// Kept for somebody who has not paid.
    Held(Customer),
    /// Gone.
    Sold(Sale),
}

impl Seat {
    /// What a seat is after this event.
    pub fn after(event: SeatEvent) -> Self {
        match event {
            SeatEvent::SeatHeld(customer) => Self::Held(customer),
            SeatEvent::SeatSold(sale) => Self::Sold(sale),
            SeatEvent::HoldEnded | SeatEvent::BookingCancelled(_) => Self::Free,
        }
    }

    /// Whether this customer may buy it.
    pub fn is_open_to(&self, customer: &Customer) -> bool {
        match self {
            Self::Free => true,
            Self::Held(holder) => holder == customer,
            Self::Sold(_) => false,
        }
    }
}

impl Entity for Seat {
    type Event = SeatEvent;

    fn apply(&mut self, event: SeatEvent) {
        *self = Self::after(event);
    }
}
