//! The payments service: takes the money for what was sold, and gives it back for what was cancelled.
//!
//! It decides on a key of its own (`payment-…`) and on the seat's. It only reads the seat, and what it read is guarded:
//! should the booking be cancelled in the moment in which its money is taken, then that is decided again.

use dacapo_service::typed::prelude::*;

use super::seat::{Sale, Seat, SeatEvent};

/// The payments service.
pub fn payments() -> Typed<(Seat, Payment)> {
    Typed::new("payments").strict().on(on_seat)
}

/// What can happen to the payment of a booking.
#[derive(Debug, Serialize, Deserialize)]
pub enum PaymentEvent {
    /// Money came.
    PaymentTaken(Sale),
    /// The seat was lost before anybody paid.
    PaymentWaived(Sale),
    /// Money went back.
    PaymentReturned(Sale),
}

impl Events for PaymentEvent {
    const PREFIX: &str = "payment-";
}

/// The payment of a booking.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Payment {
    /// Nothing has happened.
    #[default]
    Open,
    /// The hall has the money.
    Taken,
    /// It was waived or returned.
    Closed,
}

impl Entity for Payment {
    type Event = PaymentEvent;

    fn apply(&mut self, event: PaymentEvent) {
        *self = match event {
            PaymentEvent::PaymentTaken(_) => Self::Taken,
            PaymentEvent::PaymentWaived(_) | PaymentEvent::PaymentReturned(_) => Self::Closed,
        };
    }
}

fn on_seat(step: &mut Step<(Seat, Payment)>, seat: Id<SeatEvent>, event: SeatEvent) -> Result<(), Stop> {
    let (SeatEvent::SeatSold(sale) | SeatEvent::BookingCancelled(sale)) = &event else { return Ok(()) };
    let still_theirs = *step.state(&seat)? == Seat::Sold(sale.clone());
    let settled = match (&event, step.state(&sale.booking)?) {
        (SeatEvent::SeatSold(_), Payment::Open) if still_theirs => PaymentEvent::PaymentTaken,
        (SeatEvent::SeatSold(_), Payment::Open) => PaymentEvent::PaymentWaived,
        (SeatEvent::BookingCancelled(_), Payment::Taken) => PaymentEvent::PaymentReturned,
        _ => return Ok(()),
    };
    step.emit(&sale.booking, settled(sale.clone()));
    Ok(())
}
