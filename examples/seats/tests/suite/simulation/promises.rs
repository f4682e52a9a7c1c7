//! What must hold, judged from the log alone. It shares only the events with the services.

use std::collections::BTreeMap;

use dacapo_example_seats::{
    PaymentEvent::{self, *},
    SeatEvent::{self, *},
};
use dacapo_sim::{prelude::*, typed::prelude::*};
use serde_json::Value;

pub(crate) fn a_seat_is_sold_once() -> Invariant<u32> {
    Invariant::new("a_seat_is_sold_once", 0).on_events(|buyers, event| {
        match event {
            SeatSold(_) => *buyers += 1,
            BookingCancelled(_) => *buyers -= 1,
            SeatHeld(_) | HoldEnded => {}
        }
        ensure(*buyers <= 1, "the seat is sold twice")
    })
}

fn booking(event: SeatEvent) -> Option<Id<PaymentEvent>> {
    if let SeatSold(sale) | BookingCancelled(sale) = event { Some(sale.booking) } else { None }
}

pub(crate) fn sale() -> Workflow {
    Workflow::new("sale", types![SeatSold], types![PaymentTaken, PaymentWaived])
        .by_event(booking)
        .by_id::<PaymentEvent>()
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Booking {
    has_seat: bool,
    has_paid: bool,
}

pub(crate) fn who_has_a_seat_pays() -> Invariant<Booking> {
    Invariant::new("who_has_a_seat_pays", Booking::default())
        .by_event(booking)
        .by_id::<PaymentEvent>()
        .on_events(|booking, event| {
            booking.has_seat = matches!(event, SeatSold(_));
            Ok(())
        })
        .on_events(|booking, event| {
            booking.has_paid = matches!(event, PaymentTaken(_));
            ensure(booking.has_seat || !booking.has_paid, "money is taken for a lost seat")
        })
        .except(types![SeatHeld, HoldEnded])
        .at_rest(|booking, _| ensure(booking.has_seat == booking.has_paid, "seat and money disagree"))
}

/// By seat: the booking that it is sold in.
type Sold = BTreeMap<Key, String>;

fn seat_event(stored: &Event) -> Option<SeatEvent> {
    SeatEvent::read(stored).expect("can be read").map(|(_, event)| event)
}

fn follow(sold: &mut Sold, event: &Event) {
    match seat_event(event) {
        Some(SeatSold(sale)) => drop(sold.insert(event.key.clone(), sale.booking.to_string())),
        Some(BookingCancelled(_)) => drop(sold.remove(&event.key)),
        _ => {}
    }
}

pub(crate) fn the_plan_agrees_with_the_log() -> Eventually {
    promise("the_plan_agrees_with_the_log", "in the end the plan of the hall shows the sold seats, and no others")
        .at_the_end(
            (Sold::new(), None),
            |(sold, plan), seen| match seen {
                Seen::Event(event) => follow(sold, event),
                Seen::Answer(answer) if answer.at_the_end => *plan = Some(answer.json::<BTreeMap<Key, Value>>()),
                Seen::Answer(_) => {}
            },
            |(sold, plan)| {
                let plan = plan.clone().ok_or("nobody was shown the plan")??;
                let drawn = plan.into_iter().filter(|(_, seat)| seat["seat"] == "sold");
                let drawn: Sold =
                    drawn.map(|(key, seat)| (key, seat["booking"].as_str().unwrap_or_default().to_owned())).collect();
                if drawn == *sold { Ok(()) } else { Err(format!("the plan shows {drawn:?}, sold are {sold:?}")) }
            },
        )
}

pub(crate) fn a_cancelled_seat_was_sold_again() -> Sometimes {
    situation("a cancelled seat was sold again").events(BTreeMap::<Key, bool>::new(), |cancelled, event| {
        let is_cancelled = cancelled.entry(event.key.clone()).or_default();
        match seat_event(event) {
            Some(SeatSold(_)) => return *is_cancelled,
            Some(BookingCancelled(_)) => *is_cancelled = true,
            _ => {}
        }
        false
    })
}

pub(crate) fn somebody_came_too_late() -> Sometimes {
    situation("somebody came too late").events_and_answers(
        (),
        |(), seen| matches!(seen, Seen::Answer(answer) if answer.status == 409 && answer.path.ends_with("/book")),
    )
}
