//! Issues tickets, passes them on, lets their holders in, and takes them back for refunds.

use dacapo_service::{Service, typed::prelude::*};
use serde_json::json;

use crate::{
    events::{OrderEvent::*, TicketEvent::*, *},
    model::{Order, Phase, Show, paid_for},
    reply::*,
};

type Door = (Show, Order, Ticket);

pub fn door() -> impl Service {
    Typed::<Door>::new("door")
        .strict()
        .post("/tickets/{ticket}/transfer", offer)
        .post("/tickets/{ticket}/accept", accept)
        .post("/tickets/{ticket}/withdraw", withdraw)
        .post("/shows/{show}/check-in", check_in)
        .post("/tickets/{ticket}/check-out", check_out)
        .get("/tickets/{ticket}", get_ticket)
        .on_variant(variant!(OrderPaid), issue)
        .on_variant(variant!(RefundRequested), decide_refund)
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
struct Ticket {
    show: Option<ShowId>,
    tier: String,
    holder: String,
    barcode: u32,
    offered_to: Option<String>,
    was_used: bool,
    is_inside: bool,
    is_void: bool,
}

impl Entity for Ticket {
    type Event = TicketEvent;

    fn apply(&mut self, event: TicketEvent) {
        match event {
            TicketIssued { show, tier, holder, .. } => {
                *self = Self { show: Some(show), tier, holder, barcode: 1, ..Self::default() };
            }
            TransferOffered { to } => self.offered_to = Some(to),
            TransferAccepted { holder, barcode } => {
                (self.holder, self.barcode, self.offered_to) = (holder, barcode, None);
            }
            TransferWithdrawn => self.offered_to = None,
            CheckedIn { .. } => (self.was_used, self.is_inside) = (true, true),
            CheckedOut => self.is_inside = false,
            TicketVoided => (self.is_void, self.offered_to) = (true, None),
        }
    }
}

impl Ticket {
    fn show(&self) -> Result<&ShowId, Stop> {
        found(self.show.as_ref(), "ticket")
    }
}

bodies! {
    Offer { to: String }
    Acceptance { by: String }
    Scan { ticket: TicketId, barcode: u32 }
}

fn ticket_of(order: &OrderId, seat: usize) -> Result<TicketId, Stop> {
    Ok(Id::new(format!("{order}.{seat}"))?)
}

fn issue(step: &mut Step<Door>, id: OrderId, _: OrderEvent) -> Done {
    let order = step.state(&id)?;
    for (number, seat) in order.numbers().zip(&order.seats) {
        let (show, tier, holder) = (order.show()?.clone(), seat.tier.clone(), order.buyer.clone());
        step.emit(&ticket_of(&id, number)?, TicketIssued { order: id.clone(), show, tier, holder });
    }
    Ok(())
}

/// The events of an order are handled in their order, so its tickets are issued by now.
fn decide_refund(step: &mut Step<Door>, id: OrderId, event: OrderEvent) -> Done {
    let RefundRequested { refund, seats } = event else { return Ok(()) };
    let order = step.state(&id)?;
    let tickets = seats.iter().map(|&seat| ticket_of(&id, seat)).collect::<Result<Vec<_>, _>>()?;
    let is_spent = step.states(&tickets)?.iter().any(|ticket| ticket.was_used || ticket.holder != order.buyer);
    if is_spent && step.state(order.show()?)?.phase != Phase::Cancelled {
        step.emit(&id, RefundDenied { refund, seats });
        return Ok(());
    }
    tickets.iter().for_each(|ticket| step.emit(ticket, TicketVoided));
    let amount = if crate::bug(4) {
        match step.state(order.show()?)?.phase {
            Phase::Cancelled => order.total,
            _ => paid_for(&order.pick(seats.clone())),
        }
    } else {
        paid_for(&order.pick(seats.clone()))
    };
    step.emit(&id, RefundApproved { refund, seats, amount });
    Ok(())
}

fn require_live(step: &mut Step<Door>, ticket: &Ticket) -> Done {
    require(!step.state(ticket.show()?)?.is_over(), "the show is over")?;
    require(!ticket.is_void, "the ticket is void")
}

fn offer(step: &mut Step<Door>, id: TicketId, Json(Offer { to }): Json<Offer>) -> Reply {
    well_named(&to)?;
    let ticket = step.state(&id)?;
    require_live(step, ticket)?;
    require(!ticket.was_used && ticket.offered_to.is_none() && ticket.holder != to, "the ticket cannot be offered")?;
    step.emit(&id, TransferOffered { to });
    ok(200)
}

fn accept(step: &mut Step<Door>, id: TicketId, Json(Acceptance { by }): Json<Acceptance>) -> Reply {
    well_named(&by)?;
    let ticket = step.state(&id)?;
    require_live(step, ticket)?;
    require(ticket.offered_to.as_ref() == Some(&by), "the ticket is not offered to this person")?;
    step.emit(&id, TransferAccepted { holder: by, barcode: if crate::bug(7) { 2 } else { ticket.barcode + 1 } });
    ok(200)
}

fn withdraw(step: &mut Step<Door>, id: TicketId) -> Reply {
    let ticket = step.state(&id)?;
    ticket.show().and(require(ticket.offered_to.is_some(), "no offer is open"))?;
    step.emit(&id, TransferWithdrawn);
    ok(200)
}

fn check_in(step: &mut Step<Door>, show: ShowId, Json(Scan { ticket: id, barcode }): Json<Scan>) -> Reply {
    step.state(&show)?.existing()?;
    let ticket = step.state(&id)?;
    if crate::bug(6) {
        require(!step.state(ticket.show()?)?.is_over(), "the show is over")?;
    } else {
        require_live(step, ticket)?;
    }
    require(*ticket.show()? == show, "the ticket is for another show")?;
    require(ticket.barcode == barcode, "the barcode is not the current one")?;
    require(!ticket.is_inside, "the ticket is inside")?;
    if ticket.offered_to.is_some() {
        step.emit(&id, TransferWithdrawn);
    }
    step.emit(&id, CheckedIn { barcode });
    ok(200)
}

fn check_out(step: &mut Step<Door>, id: TicketId) -> Reply {
    let ticket = step.state(&id)?;
    ticket.show().and(require(ticket.is_inside, "the ticket is not inside"))?;
    step.emit(&id, CheckedOut);
    ok(200)
}

fn get_ticket(step: &mut Step<Door>, id: TicketId) -> Reply {
    let ticket = step.state(&id)?;
    let body = json!({
        "show": ticket.show()?, "tier": ticket.tier, "holder": ticket.holder, "barcode": ticket.barcode,
        "offered_to": ticket.offered_to, "valid": !ticket.is_void, "inside": ticket.is_inside,
    });
    Ok(Response::json(200, &body))
}
