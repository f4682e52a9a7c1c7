//! One rule for each route: what a request needs, and what it emits or shows if it has that.

use std::{collections::BTreeSet, ops::RangeInclusive};

use dacapo_service::invariants::prelude::*;
use serde_json::{Map, Value};
use tickets::events::{
    AccountEvent::*, CartEvent::*, CodeEvent::*, OrderEvent::*, OrganiserEvent::*, PaymentEvent::*, ShowEvent::*,
    StockEvent::*, TicketEvent::*, *,
};

use super::model::*;

type Entities = (Organiser, Show, Code, Stock, Cart, Order, Payment, Ticket, Account);
type States<'a> = RuleStates<'a, Folded<Entities>>;
type Asked<'a> = RuleRequest<'a>;

const PRICES: RangeInclusive<i64> = 0..=1_000_000;
const QUOTAS: RangeInclusive<i64> = 0..=10_000;
const COUNTS: RangeInclusive<i64> = 1..=6;
/// The order of the events that share a commit. The fold of the reactions judges the other pairs.
const COMMIT_ORDER: [&str; 6] =
    ["OfferClaimed", "ItemsAdded", "CartCheckedOut", "OrderPlaced", "TransferWithdrawn", "CheckedIn"];

pub fn what_requests_get() -> Invariant<Folded<Entities>> {
    Invariant::<Entities>::of("api")
        .route("POST /organisers/{organiser}", register_organiser)
        .route("PUT /organisers/{organiser}", change_organiser)
        .route("POST /shows/{show}", create_show)
        .route("POST /shows/{show}/tiers/{tier}", add_tier)
        .route("PUT /shows/{show}/tiers/{tier}/price", change_price)
        .route("PUT /shows/{show}/tiers/{tier}/quota", change_quota)
        .route("POST /shows/{show}/open", |states, request, id| change_status(states, request, id, SalesOpened))
        .route("POST /shows/{show}/pause", |states, request, id| change_status(states, request, id, SalesPaused))
        .route("POST /shows/{show}/end", |states, request, id| change_status(states, request, id, ShowEnded))
        .route("POST /shows/{show}/cancel", |states, request, id| change_status(states, request, id, ShowCancelled))
        .route("POST /codes/{code}", create_code)
        .route("POST /codes/{code}/disable", disable_code)
        .route("GET /shows/{show}", read_show)
        .route("GET /codes/{code}", read_code)
        .route("POST /carts/{cart}", open_cart)
        .route("POST /carts/{cart}/add", add_seats)
        .route("POST /carts/{cart}/remove", remove_seats)
        .route("POST /carts/{cart}/claim", claim_offer)
        .route("PUT /carts/{cart}/code", choose_code)
        .route("POST /carts/{cart}/checkout", check_out_cart)
        .route("GET /carts/{cart}", read_cart)
        .route("POST /orders/{order}/pay", pay_order)
        .route("POST /orders/{order}/cancel", cancel_order)
        .route("POST /orders/{order}/refunds", request_refund)
        .route("GET /orders/{order}", read_order)
        .route("POST /shows/{show}/waiting/{entry}", join_list)
        .route("POST /shows/{show}/waiting/{entry}/leave", leave_list)
        .route("GET /shows/{show}/waiting/{entry}", read_entry)
        .route("POST /payments/{order}/refunds/{refund}/retry", retry_refund)
        .route("GET /payments/{order}", read_payment)
        .route("POST /tickets/{ticket}/transfer", offer_transfer)
        .route("POST /tickets/{ticket}/accept", accept_transfer)
        .route("POST /tickets/{ticket}/withdraw", withdraw_transfer)
        .route("POST /shows/{show}/check-in", check_in)
        .route("POST /tickets/{ticket}/check-out", check_out)
        .route("GET /tickets/{ticket}", read_ticket)
        .route("POST /shows/{show}/payouts/{payout}", start_payout)
        .route("GET /shows/{show}/account", read_account)
}

/// The conventions that all routes share. A rule names its bounds first, then what must exist, then the rest.
trait Conventions {
    /// Unlike `needs_or`, this does not accept the status of a later need.
    fn demands(&self, status: u16, is_met: bool, why: &str) -> RuleResult;
    fn number(&self, field: &str, bounds: RangeInclusive<i64>) -> Result<i64, Objection>;
    fn name(&self, field: &str) -> Result<String, Objection>;
    /// The request has this response, and has emitted only what its rule has named.
    fn responds(&self, status: u16, body: Value) -> RuleResult;

    fn new_name(&self, name: &str) -> RuleResult {
        let is_allowed = |it: char| it.is_ascii_alphanumeric() || it == '-' || it == '_';
        self.demands(400, (1..=40).contains(&name.len()) && name.chars().all(is_allowed), "a name is malformed")
    }

    fn finds<T>(&self, found: Option<T>, what: &str) -> Result<T, Objection> {
        self.demands(404, found.is_some(), &format!("there is no such {what}"))?;
        Ok(found.expect("an unmet demand ends the rule"))
    }

    fn forbids(&self, is_the_case: bool, why: &str) -> RuleResult {
        self.demands(409, !is_the_case, why)
    }

    fn is_ok(&self, status: u16) -> RuleResult {
        self.responds(status, json!("ok"))
    }
}

impl Conventions for Asked<'_> {
    fn demands(&self, status: u16, is_met: bool, why: &str) -> RuleResult {
        let is_other_refusal = !is_met && self.status >= 400 && self.status != status;
        ensure(!is_other_refusal, format!("gets {} instead of {status}, although {why}", self.status))?;
        self.needs_or(status, is_met, why)
    }

    fn number(&self, field: &str, bounds: RangeInclusive<i64>) -> Result<i64, Objection> {
        let number = self.field(field)?;
        self.demands(400, bounds.contains(&number), &format!("its {field} is out of bounds"))?;
        Ok(number)
    }

    fn name(&self, field: &str) -> Result<String, Objection> {
        let name: String = self.field(field)?;
        self.new_name(&name)?;
        Ok(name)
    }

    fn responds(&self, status: u16, body: Value) -> RuleResult {
        self.emits_nothing_else()?;
        self.shows(body.clone())?;
        let ranks =
            self.events.iter().filter_map(|event| COMMIT_ORDER.iter().position(|it| *it == event.event_type.as_str()));
        ensure(ranks.is_sorted(), "its events are in the wrong order")?;
        ensure(self.status == status, format!("gets {} instead of {status}", self.status))?;
        ensure(*self.response == body, format!("gets {} instead of {body}", self.response))
    }
}

// Organisers, shows and codes

fn register_organiser(states: &States, request: &Asked, id: OrganiserId) -> RuleResult {
    request.new_name(id.as_str())?;
    let (fee_percent, bank) = (request.number("fee_percent", 0..=30)?, request.name("bank")?);
    request.forbids(states.entity(&id).is_ok(), "the id is taken")?;
    request.emits(&id, OrganiserRegistered { fee_percent, bank })?;
    request.is_ok(201)
}

fn change_organiser(states: &States, request: &Asked, id: OrganiserId) -> RuleResult {
    let (fee_percent, bank) = (request.number("fee_percent", 0..=30)?, request.name("bank")?);
    request.finds(states.entity(&id).ok(), "organiser")?;
    request.emits(&id, OrganiserChanged { fee_percent, bank })?;
    request.is_ok(200)
}

/// Rule 1.
fn create_show(states: &States, request: &Asked, id: ShowId) -> RuleResult {
    request.new_name(id.as_str())?;
    let capacity = request.number("capacity", 1..=10_000)?;
    let organiser: OrganiserId = request.field("organiser")?;
    let Organiser { fee_percent, .. } = request.finds(states.entity(&organiser).ok(), "organiser")?;
    request.forbids(states.entity(&id).is_ok(), "the id is taken")?;
    request.emits(&id, ShowCreated { organiser, fee_percent, capacity })?;
    request.is_ok(201)
}

fn find_show(states: &States, request: &Asked, id: &ShowId) -> Result<Show, Objection> {
    request.finds(states.entity(id).ok(), "show")
}

fn stock_of(states: &States, show: &ShowId) -> Stock {
    states.entity(&twin::<_, StockEvent>(show)).unwrap_or_default()
}

/// Rule 3.
fn add_tier(states: &States, request: &Asked, (id, tier): (ShowId, String)) -> RuleResult {
    request.new_name(&tier)?;
    let (price, quota) = (request.number("price", PRICES)?, request.number("quota", QUOTAS)?);
    let show = find_show(states, request, &id)?;
    request.forbids(show.tiers.contains_key(&tier), "the id is taken")?;
    request.forbids(show.is_over(), "the show is over")?;
    request.emits(&id, TierAdded { tier, price, quota })?;
    request.is_ok(201)
}

/// Rule 3.
fn change_price(states: &States, request: &Asked, (id, tier): (ShowId, String)) -> RuleResult {
    let price = request.number("price", PRICES)?;
    let show = find_show(states, request, &id)?;
    request.finds(show.tiers.get(&tier), "tier")?;
    request.forbids(show.is_over(), "the show is over")?;
    request.emits(&id, PriceChanged { tier, price })?;
    request.is_ok(200)
}

/// Rules 3 and 4.
fn change_quota(states: &States, request: &Asked, (id, tier): (ShowId, String)) -> RuleResult {
    let quota = request.number("quota", QUOTAS)?;
    let show = find_show(states, request, &id)?;
    request.finds(show.tiers.get(&tier), "tier")?;
    request.forbids(show.is_over(), "the show is over")?;
    request.forbids(quota < stock_of(states, &id).taken_of(&tier), "more seats are taken")?;
    request.emits(&id, QuotaChanged { tier, quota })?;
    request.is_ok(200)
}

/// Rule 2.
fn change_status(states: &States, request: &Asked, id: ShowId, change: ShowEvent) -> RuleResult {
    let show = find_show(states, request, &id)?;
    request.forbids(show.is_over(), "the show is over")?;
    request.forbids(matches!(change, SalesOpened) && show.is_on_sale(), "the show is on sale")?;
    request.forbids(matches!(change, SalesPaused) && !show.is_on_sale(), "the show is paused")?;
    request.emits(&id, change)?;
    request.is_ok(200)
}

/// Rules 3 and 12.
fn create_code(states: &States, request: &Asked, (id, Json(terms)): (CodeId, Json<CodeTerms>)) -> RuleResult {
    request.new_name(id.as_str())?;
    request.number("max_uses", 1..=10_000)?;
    let is_in_bounds = matches!(terms.off, Off::Percent(1..=100) | Off::Cents(1..=1_000_000));
    request.demands(400, is_in_bounds, "the discount is out of bounds")?;
    let show = find_show(states, request, &terms.show)?;
    if let Some(tier) = &terms.tier {
        request.finds(show.tiers.get(tier), "tier")?;
    }
    request.forbids(states.entity(&id).is_ok(), "the id is taken")?;
    request.forbids(show.is_over(), "the show is over")?;
    request.emits(&id, CodeCreated(terms))?;
    request.is_ok(201)
}

/// Rule 12.
fn disable_code(states: &States, request: &Asked, id: CodeId) -> RuleResult {
    let code: Code = request.finds(states.entity(&id).ok(), "code")?;
    request.forbids(code.is_disabled, "the code is disabled")?;
    request.emits(&id, CodeDisabled)?;
    request.is_ok(200)
}

fn read_show(states: &States, request: &Asked, id: ShowId) -> RuleResult {
    states.may_lag();
    let (show, stock) = (find_show(states, request, &id)?, stock_of(states, &id));
    let mut tiers = Map::new();
    for (name, Tier { price, quota }) in &show.tiers {
        tiers.insert(name.clone(), json!({ "price": price, "quota": quota, "free": show.free(&stock, name) }));
    }
    request.responds(200, json!({ "status": show.status, "capacity": show.capacity, "tiers": tiers }))
}

fn read_code(states: &States, request: &Asked, id: CodeId) -> RuleResult {
    states.may_lag();
    let code: Code = request.finds(states.entity(&id).ok(), "code")?;
    let max_uses = code.terms.map(|it| it.max_uses);
    request.responds(200, json!({ "enabled": !code.is_disabled, "uses": code.uses, "max_uses": max_uses }))
}

// Carts

/// Rule 7.
fn open_cart(states: &States, request: &Asked, id: CartId) -> RuleResult {
    request.new_name(id.as_str())?;
    let (show, buyer) = (request.field("show")?, request.name("buyer")?);
    request.forbids(!find_show(states, request, &show)?.is_on_sale(), "the show is not on sale")?;
    request.forbids(states.entity(&id).is_ok(), "the id is taken")?;
    request.emits(&id, CartOpened { show, buyer })?;
    request.is_ok(201)
}

/// A cart, and the id of its show.
fn find_cart(states: &States, request: &Asked, id: &CartId) -> Result<(Cart, ShowId), Objection> {
    let cart: Cart = request.finds(states.entity(id).ok(), "cart")?;
    let show = Id::of(&cart.show);
    Ok((cart, show))
}

fn code_of(states: &States, cart: &Cart) -> Code {
    cart.code.as_ref().and_then(|id| states.entity(id).ok()).unwrap_or_default()
}

/// Rules 7 to 9.
fn add_seats(states: &States, request: &Asked, id: CartId) -> RuleResult {
    let (tier, count): (String, _) = (request.field("tier")?, request.number("count", COUNTS)?);
    let (cart, show_id) = find_cart(states, request, &id)?;
    let show = find_show(states, request, &show_id)?;
    let price = request.finds(show.tiers.get(&tier), "tier")?.price;
    request.forbids(!cart.is_open(), "the cart is not open")?;
    request.forbids(!show.is_on_sale(), "the show is not on sale")?;
    request.forbids(!cart.has_room_for(count), "the cart has no room")?;
    request
        .forbids(!show.can_sell(&stock_of(states, &show_id), &tier, count), "too few are free, or somebody waits")?;
    request.emits(&id, ItemsAdded { tier: tier.clone(), count, price })?;
    request.emits(&twin(&show_id), SeatsTaken { cart: id, tier, count })?;
    request.is_ok(200)
}

/// Rules 7 and 9.
fn remove_seats(states: &States, request: &Asked, id: CartId) -> RuleResult {
    let (tier, count): (String, _) = (request.field("tier")?, request.number("count", COUNTS)?);
    let (cart, show_id) = find_cart(states, request, &id)?;
    request.finds(find_show(states, request, &show_id)?.tiers.get(&tier), "tier")?;
    request.forbids(!cart.is_open(), "the cart is not open")?;
    request.forbids((cart.seats.iter().filter(|it| it.tier == tier).count() as i64) < count, "the cart has fewer")?;
    request.emits(&id, ItemsRemoved { tier: tier.clone(), count })?;
    request.emits(&twin(&show_id), SeatsReleased { cart: id, tier, count })?;
    request.is_ok(200)
}

/// Rules 7 and 30.
fn claim_offer(states: &States, request: &Asked, id: CartId) -> RuleResult {
    let entry: String = request.field("entry")?;
    let (cart, show_id) = find_cart(states, request, &id)?;
    let Entry { buyer, tier, count, status, .. } =
        request.finds(stock_of(states, &show_id).entry(&entry).cloned(), "entry")?;
    let show = find_show(states, request, &show_id)?;
    let price = request.finds(show.tiers.get(&tier), "tier")?.price;
    request.forbids(!cart.is_open(), "the cart is not open")?;
    request.forbids(!show.is_on_sale(), "the show is not on sale")?;
    request.forbids(status != EntryStatus::Offered, "the entry has no offer")?;
    request.forbids(buyer != cart.buyer, "the offer is for another buyer")?;
    request.forbids(!cart.has_room_for(count), "the cart has no room")?;
    request.emits(&twin(&show_id), OfferClaimed { entry, cart: id.clone() })?;
    request.emits(&id, ItemsAdded { tier: tier.clone(), count, price })?;
    request.emits(&twin(&show_id), SeatsTaken { cart: id, tier, count })?;
    request.is_ok(200)
}

/// Rules 7, 12 and 13.
fn choose_code(states: &States, request: &Asked, id: CartId) -> RuleResult {
    let code: Option<CodeId> = request.field("code")?;
    let (cart, show_id) = find_cart(states, request, &id)?;
    if let Some(code) = &code {
        let code: Code = request.finds(states.entity(code).ok(), "code")?;
        request.forbids(!code.is_usable_for(&show_id), "the code is not usable")?;
    }
    request.forbids(!cart.is_open(), "the cart is not open")?;
    request.emits(&id, CodeChosen { code })?;
    request.is_ok(200)
}

/// Rules 7, 11 and 13 to 16.
fn check_out_cart(states: &States, request: &Asked, id: CartId) -> RuleResult {
    let (cart, show) = find_cart(states, request, &id)?;
    request.forbids(!cart.is_open(), "the cart is not open")?;
    request.forbids(cart.seats.is_empty(), "the cart is empty")?;
    request.forbids(!find_show(states, request, &show)?.is_on_sale(), "the show is not on sale")?;
    let code = code_of(states, &cart);
    request.forbids(cart.code.is_some() && !code.is_usable_for(&show), "the code is not usable")?;
    let (order, seats) = (twin(&id), cart.priced_with(&code));
    let total = seats.iter().map(paid_for).sum();
    request.emits(&id, CartCheckedOut)?;
    request.emits(&order, OrderPlaced { show, buyer: cart.buyer, code: cart.code.clone(), seats, total })?;
    if let Some(code) = &cart.code {
        request.emits(code, CodeUsed { order: order.clone() })?;
    }
    if total == 0 {
        request.emits(&order, OrderPaid)?;
    }
    request.responds(201, json!({ "total": total }))
}

fn read_cart(states: &States, request: &Asked, id: CartId) -> RuleResult {
    states.may_lag();
    let (cart, _) = find_cart(states, request, &id)?;
    let seats = cart.priced_with(&code_of(states, &cart));
    let total: Cents = seats.iter().map(paid_for).sum();
    request.responds(200, json!({ "status": cart.status, "seats": seats, "code": cart.code, "total": total }))
}

// Orders and their money

fn find_order(states: &States, request: &Asked, id: &OrderId) -> Result<Order, Objection> {
    request.finds(states.entity(id).ok(), "order")
}

/// Rule 17.
fn pay_order(states: &States, request: &Asked, id: OrderId) -> RuleResult {
    let card = request.name("card")?;
    let order = find_order(states, request, &id)?;
    request.forbids(!order.is_pending(), "the order is not pending")?;
    request.forbids(order.is_being_paid, "a payment is under way")?;
    request.forbids(find_show(states, request, &Id::of(&order.show))?.is_over(), "the show is over")?;
    request.emits(&id, PaymentStarted { attempt: order.attempts + 1, card, amount: order.total })?;
    request.is_ok(202)
}

/// Rules 6, 15 and 20.
fn cancel_order(states: &States, request: &Asked, id: OrderId) -> RuleResult {
    let order = find_order(states, request, &id)?;
    request.forbids(!order.is_pending(), "the order is not pending")?;
    request.emits(&id, OrderClosed { reason: Reason::Withdrawn })?;
    for release in releases(&twin(&id), &order.seats) {
        request.emits(&Id::of(&order.show), release)?;
    }
    if let Some(code) = &order.code {
        request.emits(code, CodeReturned { order: id })?;
    }
    request.is_ok(200)
}

/// Rule 22.
fn request_refund(states: &States, request: &Asked, id: OrderId) -> RuleResult {
    let listed: Vec<usize> = request.field("seats")?;
    let seats = Vec::from_iter(BTreeSet::from_iter(listed.clone()));
    request.demands(400, (1..=6).contains(&seats.len()) && seats.len() == listed.len(), "the list is malformed")?;
    let order = find_order(states, request, &id)?;
    request.demands(404, order.seats_numbered(&seats).len() == seats.len(), "there is no such seat")?;
    request.forbids(order.status != OrderStatus::Paid, "the order is not paid")?;
    request.forbids(seats.iter().any(|it| !order.refundable().contains(it)), "a seat is in another refund")?;
    request.forbids(find_show(states, request, &Id::of(&order.show))?.is_over(), "the show is over")?;
    let refund = order.refunds + 1;
    request.emits(&id, RefundRequested { refund, seats })?;
    request.responds(202, json!({ "refund": refund }))
}

fn read_order(states: &States, request: &Asked, id: OrderId) -> RuleResult {
    states.may_lag();
    let order = find_order(states, request, &id)?;
    let Order { status, total, refunded, .. } = order;
    request.responds(200, json!({ "status": status, "total": total, "refunded": refunded, "seats": order.kept() }))
}

/// Rule 26.
fn retry_refund(states: &States, request: &Asked, (id, refund): (Id<PaymentEvent>, String)) -> RuleResult {
    let refund = request.needs(refund.parse().ok(), "the refund is no number")?;
    let payment: Payment = request.finds(states.entity(&id).ok(), "payment")?;
    let latest = request.finds(payment.refunds.get(&refund), "refund")?;
    request.forbids(latest.progress != Progress::Failed, "its latest attempt has not failed")?;
    request.emits(&id, RefundStarted { refund, attempt: latest.attempt + 1, amount: latest.amount })?;
    request.is_ok(202)
}

fn read_payment(states: &States, request: &Asked, id: Id<PaymentEvent>) -> RuleResult {
    states.may_lag();
    let payment: Payment = request.finds(states.entity(&id).ok(), "payment")?;
    let refunded = payment.sum_of(Progress::Succeeded);
    let owed = payment.sum_of(Progress::UnderWay) + payment.sum_of(Progress::Failed);
    request.responds(200, json!({ "charged": payment.charged, "refunded": refunded, "owed": owed }))
}

// The waiting list

/// Rule 27.
fn join_list(states: &States, request: &Asked, (id, entry): (ShowId, String)) -> RuleResult {
    request.new_name(&entry)?;
    let (buyer, count) = (request.name("buyer")?, request.number("count", COUNTS)?);
    let tier: String = request.field("tier")?;
    let (show, stock) = (find_show(states, request, &id)?, stock_of(states, &id));
    request.finds(show.tiers.get(&tier), "tier")?;
    request.forbids(stock.entry(&entry).is_some(), "the id is taken")?;
    request.forbids(!show.is_on_sale(), "the show is not on sale")?;
    request.forbids(show.can_sell(&stock, &tier, count), "the seats can be bought")?;
    let is_listed =
        stock.entries.iter().any(|it| it.buyer == buyer && it.tier == tier && it.status != EntryStatus::Over);
    request.forbids(is_listed, "the buyer has an entry for the tier")?;
    request.emits(&twin(&id), WaitingJoined { entry, buyer, tier, count })?;
    request.is_ok(201)
}

/// Rule 29.
fn leave_list(states: &States, request: &Asked, (id, entry): (ShowId, String)) -> RuleResult {
    let status = request.finds(stock_of(states, &id).entry(&entry), "entry")?.status;
    request.forbids(status == EntryStatus::Over, "the entry is over")?;
    request.emits(&twin(&id), WaitingLeft { entry })?;
    request.is_ok(200)
}

fn read_entry(states: &States, request: &Asked, (id, entry): (ShowId, String)) -> RuleResult {
    states.may_lag();
    let stock = stock_of(states, &id);
    let entry = request.finds(stock.entry(&entry), "entry")?;
    let ahead = if entry.status == EntryStatus::Waiting { stock.ahead_of(entry) } else { 0 };
    request.responds(200, json!({ "status": entry.status, "ahead": ahead }))
}

// Tickets

fn find_ticket(states: &States, request: &Asked, id: &TicketId) -> Result<Ticket, Objection> {
    request.finds(states.entity(id).ok(), "ticket")
}

fn must_be_live(states: &States, request: &Asked, ticket: &Ticket) -> RuleResult {
    let show = find_show(states, request, &Id::of(&ticket.show))?;
    request.forbids(!ticket.is_live(&show), "the ticket is not live")
}

/// Rule 33.
fn offer_transfer(states: &States, request: &Asked, id: TicketId) -> RuleResult {
    let to = request.name("to")?;
    let ticket = find_ticket(states, request, &id)?;
    must_be_live(states, request, &ticket)?;
    request.forbids(ticket.was_used, "the ticket was checked in")?;
    request.forbids(ticket.holder == to, "that person holds it")?;
    request.forbids(ticket.offered_to.is_some(), "an offer is open")?;
    request.emits(&id, TransferOffered { to })?;
    request.is_ok(200)
}

/// Rule 33.
fn accept_transfer(states: &States, request: &Asked, id: TicketId) -> RuleResult {
    let by: String = request.field("by")?;
    let ticket = find_ticket(states, request, &id)?;
    must_be_live(states, request, &ticket)?;
    request.forbids(ticket.offered_to.as_ref() != Some(&by), "it is not offered to that person")?;
    request.emits(&id, TransferAccepted { holder: by, barcode: ticket.barcode + 1 })?;
    request.is_ok(200)
}

/// Rule 34.
fn withdraw_transfer(states: &States, request: &Asked, id: TicketId) -> RuleResult {
    request.forbids(find_ticket(states, request, &id)?.offered_to.is_none(), "no offer is open")?;
    request.emits(&id, TransferWithdrawn)?;
    request.is_ok(200)
}

/// Rule 35.
fn check_in(states: &States, request: &Asked, show_id: ShowId) -> RuleResult {
    let (id, barcode): (TicketId, u32) = (request.field("ticket")?, request.field("barcode")?);
    let (show, ticket) = (find_show(states, request, &show_id)?, find_ticket(states, request, &id)?);
    request.forbids(ticket.show != show_id.as_str(), "the ticket is for another show")?;
    request.forbids(!ticket.is_live(&show), "the ticket is not live")?;
    request.forbids(ticket.is_inside, "the ticket is inside")?;
    request.forbids(ticket.barcode != barcode, "the barcode is not the current one")?;
    if ticket.offered_to.is_some() {
        request.emits(&id, TransferWithdrawn)?;
    }
    request.emits(&id, CheckedIn { barcode })?;
    request.is_ok(200)
}

/// Rule 35.
fn check_out(states: &States, request: &Asked, id: TicketId) -> RuleResult {
    request.forbids(!find_ticket(states, request, &id)?.is_inside, "the ticket is not inside")?;
    request.emits(&id, CheckedOut)?;
    request.is_ok(200)
}

fn read_ticket(states: &States, request: &Asked, id: TicketId) -> RuleResult {
    states.may_lag();
    let Ticket { show, tier, holder, barcode, offered_to, is_void, is_inside, .. } = find_ticket(states, request, &id)?;
    let body = json!({
        "show": show, "tier": tier, "holder": holder, "barcode": barcode,
        "offered_to": offered_to, "valid": !is_void, "inside": is_inside,
    });
    request.responds(200, body)
}

// Accounts

fn account_of(states: &States, show: &ShowId) -> Account {
    states.entity(&twin::<_, AccountEvent>(show)).unwrap_or_default()
}

/// Rules 37 and 38.
fn start_payout(states: &States, request: &Asked, (id, payout): (ShowId, String)) -> RuleResult {
    request.new_name(&payout)?;
    let (show, account) = (find_show(states, request, &id)?, account_of(states, &id));
    let amount = account.available(&show);
    request.forbids(account.payouts.contains(&payout), "the id is taken")?;
    request.forbids(amount == 0, "nothing is available")?;
    let Organiser { bank, .. } = states.entity(&OrganiserId::of(&show.organiser))?;
    request.emits(&twin(&id), PayoutStarted { payout, amount, bank })?;
    request.responds(202, json!({ "amount": amount }))
}

fn read_account(states: &States, request: &Asked, id: ShowId) -> RuleResult {
    states.may_lag();
    let (show, account) = (find_show(states, request, &id)?, account_of(states, &id));
    let (Account { gross, fees, paid_out, .. }, available) = (&account, account.available(&show));
    request.responds(200, json!({ "gross": gross, "fees": fees, "paid_out": paid_out, "available": available }))
}
