//! What must hold in the ticket shop. The numbers of rules and routes are those of `API.md`.

mod books;
mod model;
mod reactions;
mod routes;

use std::collections::BTreeSet;

use dacapo_service::client::EventId;
use dacapo_sim::{prelude::*, typed::prelude::*};
use serde_json::Value;
use tickets::events::{CartEvent::*, OrderEvent::*, *};

pub fn declare(simulation: Simulation) -> Simulation {
    simulation
        .declare(Workflow::new("cart", types![CartOpened], types![CartCheckedOut, CartClosed]))
        .declare(Workflow::new("order", types![OrderPlaced], types![OrderPaid, OrderClosed]))
        .declare(routes::what_requests_get())
        .declare(reactions::every_cause_has_its_reaction())
        .declare(books::movements_follow_the_provider())
        .declare(timers_have_their_delays())
        .declare(the_list_is_cleared_at_once())
        // A restore can lose the events of money that the provider has moved.
        .faults(Faults::swarm().without([Family::Restore]))
        .eventually(books::the_provider_agrees_with_the_log())
        // Rule 39. If nothing were ever wound up, expiry would hide that.
        .sometimes(closed_with_its_show("a_cart_is_wound_up", variant!(CartClosed).name()))
        .sometimes(closed_with_its_show("an_order_is_wound_up", variant!(OrderClosed).name()))
}

fn closed_with_its_show(name: &'static str, closed: &'static str) -> Sometimes {
    situation(name).events((), move |_, event| {
        event.event_type.as_str() == closed && event.data.to::<Value>().is_ok_and(|it| it["reason"] == "show_cancelled")
    })
}

/// Rules 10, 20 and 29. Faults move the clocks, so this judges the delay that a timer is set with.
fn timers_have_their_delays() -> Invariant<()> {
    Invariant::new("timers_have_their_delays", ()).on("$TimerSet", |_, timer| {
        let due: String = timer.field("type")?;
        let minutes = match due.as_str() {
            "CartDue" => 15,
            "OrderDue" => 30,
            "OfferDue" => 60,
            _ => return Ok(()),
        };
        let delay: u64 = timer.field("after_ms")?;
        ensure(delay == minutes * 60_000, format!("{due} is set for {delay} ms, and not for {minutes} minutes"))
    })
}

#[derive(Default, Serialize, Deserialize)]
struct Clearing {
    /// The id of the event that has ended or cancelled the show.
    cause: Option<EventId>,
    has_begun: bool,
    entries: BTreeSet<String>,
}

/// Rule 31: the reaction leaves no entry behind, not even an offer that would lapse anyway.
fn the_list_is_cleared_at_once() -> Invariant<Clearing> {
    let mut invariant = Invariant::new("the_list_is_cleared_at_once", Clearing::default())
        .by_id::<ShowEvent>()
        .by_id::<StockEvent>()
        .on("WaitingJoined", |list, event| {
            list.entries.insert(event.field("entry")?);
            Ok(())
        });
    for over in ["ShowEnded", "ShowCancelled"] {
        invariant = invariant.on(over, |list, event| {
            list.cause = Some(event.id.clone());
            Ok(())
        });
    }
    for ending in ["WaitingLeft", "OfferLapsed", "OfferClaimed"] {
        invariant = invariant.on(ending, |list, event| {
            let entry: String = event.field("entry")?;
            list.entries.remove(&entry);
            let is_reaction = list.cause.is_some() && event.causation == list.cause;
            list.has_begun |= is_reaction;
            ensure(is_reaction || !list.has_begun, format!("{entry} was left behind when the list was cleared"))
        });
    }
    invariant.at_rest(|list, _| {
        ensure(list.cause.is_none() || list.entries.is_empty(), format!("is over, and still lists {:?}", list.entries))
    })
}
