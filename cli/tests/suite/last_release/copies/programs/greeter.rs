//! The service that docs/guides/rust.md shows, word for word.

use dacapo_service::typed::prelude::*;

/// What can happen on a key `guest-…`. A variant's name is the type in the log, and its content is the data.
#[derive(Serialize, Deserialize)]
pub(crate) enum GuestEvent {
    GuestArrived,
    GuestGreeted { number: u64 },
}

impl Events for GuestEvent {
    const PREFIX: &str = "guest-";
}

/// What the service knows of one guest.
#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
pub(crate) struct Guest {
    greetings: u64,
}

impl Entity for Guest {
    type Event = GuestEvent;

    fn apply(&mut self, event: GuestEvent) {
        match event {
            GuestEvent::GuestArrived => {}
            GuestEvent::GuestGreeted { .. } => self.greetings += 1,
        }
    }
}

fn greet(step: &mut Step<Guest>, guest: Id<GuestEvent>, event: GuestEvent) -> Result<(), Stop> {
    if let GuestEvent::GuestArrived = event {
        let number = step.state(&guest)?.greetings + 1;
        step.emit(&guest, GuestEvent::GuestGreeted { number });
    }
    Ok(())
}

fn arrive(step: &mut Step<Guest>, guest: Id<GuestEvent>) -> Result<Response, Stop> {
    step.emit(&guest, GuestEvent::GuestArrived);
    Ok(Response::json(202, "welcome"))
}

fn count(step: &mut Step<Guest>, guest: Id<GuestEvent>) -> Result<Response, Stop> {
    Ok(Response::json(200, &step.state(&guest)?.greetings))
}

pub(crate) fn greeter() -> Typed<Guest> {
    Typed::new("greeter").on(greet).post("/guests/{name}", arrive).get("/guests/{name}", count)
}

#[test]
fn the_second_greeting_has_the_number_two() {
    Fixture::of(greeter())
        .given([fact("ada", GuestEvent::GuestGreeted { number: 1 })])
        .when(fact("ada", GuestEvent::GuestArrived))
        .then([fact("ada", GuestEvent::GuestGreeted { number: 2 })])
        .when_request("GET", "/guests/ada", &())
        .then_body(&2);
}
