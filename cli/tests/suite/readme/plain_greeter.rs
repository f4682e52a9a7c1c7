//! The service that docs/reference/rust.md shows, word for word.

use dacapo_service::prelude::*;

/// Greets everyone who arrives, and numbers the greetings of each guest.
#[derive(Clone)]
pub(crate) struct Greeter;

impl Service for Greeter {
    /// What is known of one key, here of one guest: how often it was greeted.
    type State = u64;

    fn name(&self) -> ServiceName {
        ServiceName::of("greeter")
    }

    fn types(&self) -> Vec<EventType> {
        vec![EventType::of("GuestArrived"), EventType::of("GuestGreeted")]
    }

    fn apply(&self, _guest: &Key, greetings: &mut u64, event: &Event) {
        if event.event_type.as_str() == "GuestGreeted" {
            *greetings += 1;
        }
    }

    fn handle(&self, event: &Event, context: &mut Context<'_, u64>) -> Result<(), Interrupt> {
        if event.event_type.as_str() == "GuestArrived" {
            let greetings = *context.state(&event.key)?;
            context.emit(EventType::of("GuestGreeted"), event.key.clone(), &(greetings + 1));
        }
        Ok(())
    }

    fn routes(&self) -> Vec<Route> {
        vec![
            Route { method: Method::Post, path: "/guests/{name}" },
            Route { method: Method::Get, path: "/guests/{name}" },
        ]
    }

    fn request(&self, request: &Request, context: &mut Context<'_, u64>) -> Result<Response, Interrupt> {
        let Ok(guest) = Key::new(format!("guest-{}", request.parameter("name"))) else {
            return Ok(Response::error(400, "the name is too long, or has a control character"));
        };
        if request.method == Method::Post {
            context.emit(EventType::of("GuestArrived"), guest, "at the door");
            return Ok(Response::json(202, "welcome"));
        }
        Ok(Response::json(200, context.state(&guest)?))
    }
}
