//! The seats service: holds, sells and takes back seats, and draws the plan of the hall.
//!
//! What happens to a seat is on the key `seat-…` and written here alone. There is no clock: that a hold has run out is
//! something that the box office says, with `expire`.

use std::collections::BTreeMap;

use dacapo_service::typed::prelude::*;
use serde_json::json;

use super::seat::{Customer, Sale, Seat, SeatEvent};

/// The seats service.
pub fn seats() -> Typed<Seat> {
    without_booking().post("/seats/{id}/book", book)
}

/// The service with the mistake that the README tells of.
pub fn seats_with_the_mistake() -> Typed<Seat> {
    without_booking().post("/seats/{id}/book", book_on_the_plan)
}

fn without_booking() -> Typed<Seat> {
    Typed::new("seats")
        .strict()
        .view::<Seat>()
        .get("/plan", show_plan)
        .get("/seats/{id}", show)
        .post("/seats/{id}/hold", hold)
        .post("/seats/{id}/release", release)
        .post("/seats/{id}/expire", expire)
        .post("/seats/{id}/cancel", cancel)
}

/// The plan has all seats in this one group.
const HALL: &str = "hall";

impl View for Seat {
    type Event = SeatEvent;

    fn row(event: SeatEvent) -> Option<(String, Self)> {
        Some((HALL.to_owned(), Self::after(event)))
    }
}

fn show_plan(step: &mut Step<Seat>) -> Result<Response, Stop> {
    let plan = step.view::<Seat>(HALL)?;
    Ok(Response::json(200, &plan.iter().map(|(id, seat)| (id.key(), seat)).collect::<BTreeMap<_, _>>()))
}

fn show(step: &mut Step<Seat>, id: Id<SeatEvent>) -> Result<Response, Stop> {
    Ok(Response::json(200, step.state(&id)?))
}

fn hold(step: &mut Step<Seat>, id: Id<SeatEvent>, Json(customer): Json<Customer>) -> Result<Response, Stop> {
    match step.state(&id)? {
        Seat::Free => Ok(change(step, &id, SeatEvent::SeatHeld(customer))),
        seat => Err(conflict(seat)),
    }
}

fn release(step: &mut Step<Seat>, id: Id<SeatEvent>, Json(customer): Json<Customer>) -> Result<Response, Stop> {
    match step.state(&id)? {
        Seat::Held(holder) if *holder == customer => Ok(change(step, &id, SeatEvent::HoldEnded)),
        seat => Err(conflict(seat)),
    }
}

fn expire(step: &mut Step<Seat>, id: Id<SeatEvent>) -> Result<Response, Stop> {
    match step.state(&id)? {
        Seat::Held(_) => Ok(change(step, &id, SeatEvent::HoldEnded)),
        seat => Err(conflict(seat)),
    }
}

fn cancel(step: &mut Step<Seat>, id: Id<SeatEvent>, Json(customer): Json<Customer>) -> Result<Response, Stop> {
    match step.state(&id)? {
        Seat::Sold(sale) if sale.by == customer.by => Ok(change(step, &id, SeatEvent::BookingCancelled(sale.clone()))),
        seat => Err(conflict(seat)),
    }
}

/// What is read by `state` must still hold when the decision enters the log, or the route runs again.
fn book(
    step: &mut Step<Seat>,
    id: Id<SeatEvent>,
    request: Request,
    customer: Json<Customer>,
) -> Result<Response, Stop> {
    let seat = step.state(&id)?;
    Ok(change(step, &id, sell(seat, customer.0, request)?))
}

/// "The plan of the hall knows every seat already, so why ask for this one?"
fn book_on_the_plan(
    step: &mut Step<Seat>,
    id: Id<SeatEvent>,
    request: Request,
    customer: Json<Customer>,
) -> Result<Response, Stop> {
    let seat = step.view::<Seat>(HALL)?.remove(&id).unwrap_or_default();
    Ok(change(step, &id, sell(&seat, customer.0, request)?))
}

fn sell(seat: &Seat, customer: Customer, request: Request) -> Result<SeatEvent, Stop> {
    if !seat.is_open_to(&customer) {
        return Err(conflict(seat));
    }
    let booking = request.idempotency_key.ok_or(refuse(400, "send an Idempotency-Key; a booking is named after it"))?;
    Ok(SeatEvent::SeatSold(Sale { by: customer.by, booking: Id::new(booking)? }))
}

/// Emits an event, and responds with the seat after it. Reports name the line of its caller.
#[track_caller]
fn change(step: &mut Step<Seat>, id: &Id<SeatEvent>, event: SeatEvent) -> Response {
    step.emit(id, event.clone());
    Response::json(200, &Seat::after(event))
}

fn conflict(seat: &Seat) -> Stop {
    Response::json(409, &json!({"error": "not as things stand", "now": seat})).into()
}
