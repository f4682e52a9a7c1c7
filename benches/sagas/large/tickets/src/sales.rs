//! Carts, orders and the waiting list: all that takes seats.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use dacapo_service::{Service, typed::prelude::*};
use serde_json::json;

use crate::{
    events::{CartEvent::*, CodeEvent::*, OrderEvent::*, PaymentEvent::*, ShowEvent::*, StockEvent::*, *},
    model::{Code, Order, Phase, Show, Standing, Stock, Turn, paid_for},
    reply::*,
};

type Sales = (Show, Code, Stock, Cart, Order);

const CART_SIZE: i64 = 6;
const CART_LASTS: Duration = Duration::from_secs(15 * 60);
const ORDER_LASTS: Duration = Duration::from_secs(30 * 60);
const OFFER_LASTS: Duration = Duration::from_secs(60 * 60);

pub fn sales() -> impl Service {
    Typed::<Sales>::new("sales")
        .strict()
        .post("/carts/{cart}", open_cart)
        .post("/carts/{cart}/add", add)
        .post("/carts/{cart}/remove", remove)
        .post("/carts/{cart}/claim", claim)
        .put("/carts/{cart}/code", choose_code)
        .post("/carts/{cart}/checkout", checkout)
        .get("/carts/{cart}", get_cart)
        .post("/orders/{order}/pay", pay)
        .post("/orders/{order}/cancel", cancel)
        .post("/orders/{order}/refunds", request_refund)
        .get("/orders/{order}", get_order)
        .post("/shows/{show}/waiting/{entry}", join)
        .post("/shows/{show}/waiting/{entry}/leave", leave)
        .get("/shows/{show}/waiting/{entry}", get_entry)
        .on(on_show)
        .on(on_stock)
        .on(on_cart)
        .on(on_order)
        .on_variant(variant!(ChargeSucceeded), on_charge)
        .on_variant(variant!(ChargeFailed), on_charge)
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Stage {
    #[default]
    Open,
    CheckedOut,
    Closed,
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
struct Cart {
    show: Option<ShowId>,
    buyer: String,
    /// Oldest first, and without discounts.
    seats: Vec<Seat>,
    code: Option<CodeId>,
    round: u32,
    stage: Stage,
}

impl Entity for Cart {
    type Event = CartEvent;

    fn apply(&mut self, event: CartEvent) {
        match event {
            CartOpened { show, buyer } => (self.show, self.buyer) = (Some(show), buyer),
            ItemsAdded { tier, count, price } => {
                self.seats.extend((0..count).map(|_| Seat { tier: tier.clone(), price, discount: 0 }));
                self.round += 1;
            }
            ItemsRemoved { tier, count } => {
                for _ in 0..count {
                    if let Some(newest) = self.seats.iter().rposition(|seat| seat.tier == tier) {
                        self.seats.remove(newest);
                    }
                }
            }
            CodeChosen { code } => self.code = code,
            CartClosed { .. } => self.stage = Stage::Closed,
            CartCheckedOut => self.stage = Stage::CheckedOut,
            CartDue { .. } | WindUpOrdered => {}
        }
    }
}

impl Cart {
    fn show(&self) -> Result<&ShowId, Stop> {
        found(self.show.as_ref(), "cart")
    }

    fn require_open(&self) -> Done {
        require(self.stage == Stage::Open, "the cart is not open")
    }
}

bodies! {
    NewCart { show: ShowId, buyer: String }
    Items { tier: String, count: i64 }
    Claim { entry: String }
    Choice { code: Option<CodeId> }
    Card { card: String }
    Refund { seats: Vec<usize> }
    Wish { buyer: String, tier: String, count: i64 }
}

fn stock_of(show: &ShowId) -> Result<Id<StockEvent>, Stop> {
    Ok(show.cast()?)
}

fn require_on_sale(show: &Show) -> Done {
    require(show.phase == Phase::OnSale, "the show is not on sale")
}

fn release(step: &mut Step<Sales>, show: &ShowId, cart: &CartId, seats: &[Seat]) -> Done {
    let mut counts = BTreeMap::new();
    seats.iter().for_each(|seat| *counts.entry(seat.tier.clone()).or_default() += 1);
    for (tier, count) in counts {
        step.emit(&stock_of(show)?, SeatsReleased { cart: cart.clone(), tier, count });
    }
    Ok(())
}

fn open_cart(step: &mut Step<Sales>, id: CartId, Json(NewCart { show, buyer }): Json<NewCart>) -> Reply {
    well_named(id.as_str()).and(well_named(&buyer))?;
    require_on_sale(step.state(&show)?.existing()?)?;
    require(step.state(&id)?.show.is_none(), "the id is taken")?;
    step.emit(&id, CartOpened { show, buyer });
    step.schedule(&id, CartDue { round: 0 }, Due::after(CART_LASTS))?;
    ok(201)
}

/// Puts seats into a cart, and starts its time anew.
fn fill(step: &mut Step<Sales>, id: &CartId, tier: String, count: i64) -> Reply {
    let cart = step.state(id)?;
    let show = step.state(cart.show()?)?;
    cart.require_open().and(require_on_sale(show))?;
    require(cart.seats.len() as i64 + count <= CART_SIZE, "the cart is too full")?;
    step.emit(id, ItemsAdded { tier: tier.clone(), count, price: show.tier(&tier)?.price });
    step.emit(&stock_of(cart.show()?)?, SeatsTaken { cart: id.clone(), tier, count });
    step.schedule(id, CartDue { round: cart.round + 1 }, Due::after(CART_LASTS))?;
    ok(200)
}

fn add(step: &mut Step<Sales>, id: CartId, Json(Items { tier, count }): Json<Items>) -> Reply {
    bounded("count", count, 1..=CART_SIZE)?;
    let show_id = step.state(&id)?.show()?;
    let show = step.state(show_id)?;
    show.tier(&tier)?;
    require(step.state(&stock_of(show_id)?)?.can_sell(show, &tier, count), "these seats are not to be had")?;
    fill(step, &id, tier, count)
}

fn claim(step: &mut Step<Sales>, id: CartId, Json(Claim { entry }): Json<Claim>) -> Reply {
    let cart = step.state(&id)?;
    let stock = stock_of(cart.show()?)?;
    let offer = step.state(&stock)?.entry(&entry)?;
    require(offer.turn == Turn::Offered && offer.buyer == cart.buyer, "this buyer has no such offer")?;
    step.emit(&stock, OfferClaimed { entry, cart: id.clone() });
    fill(step, &id, offer.tier.clone(), offer.count)
}

fn remove(step: &mut Step<Sales>, id: CartId, Json(Items { tier, count }): Json<Items>) -> Reply {
    bounded("count", count, 1..=CART_SIZE)?;
    let cart = step.state(&id)?;
    step.state(cart.show()?)?.tier(&tier)?;
    cart.require_open()?;
    require(cart.seats.iter().filter(|seat| seat.tier == tier).count() as i64 >= count, "the cart has fewer")?;
    step.emit(&id, ItemsRemoved { tier: tier.clone(), count });
    step.emit(&stock_of(cart.show()?)?, SeatsReleased { cart: id, tier, count });
    ok(200)
}

fn require_usable(code: &Code, show: &ShowId) -> Done {
    let terms = found(code.terms.as_ref(), "code")?;
    require(terms.show == *show && !code.is_disabled && code.uses < terms.max_uses, "the code cannot be used")
}

fn choose_code(step: &mut Step<Sales>, id: CartId, Json(Choice { code }): Json<Choice>) -> Reply {
    let cart = step.state(&id)?;
    let show = cart.show()?;
    if let Some(code) = &code {
        require_usable(step.state(code)?, show)?;
    }
    cart.require_open()?;
    step.emit(&id, CodeChosen { code });
    ok(200)
}

/// The seats of a cart with their discounts (rule 14).
fn priced(step: &mut Step<Sales>, cart: &Cart) -> Result<Vec<Seat>, Stop> {
    let mut seats = cart.seats.clone();
    let Some(code) = &cart.code else { return Ok(seats) };
    let terms = found(step.state(code)?.terms.as_ref(), "code")?;
    for seat in seats.iter_mut().filter(|seat| terms.tier.as_ref().is_none_or(|tier| *tier == seat.tier)) {
        seat.discount = match terms.off {
            Off::Percent(percent) => seat.price * percent / 100,
            Off::Cents(cents) => cents.min(seat.price),
        };
    }
    Ok(seats)
}

fn close_cart(step: &mut Step<Sales>, id: &CartId, reason: Reason) -> Done {
    let cart = step.state(id)?;
    step.emit(id, CartClosed { reason });
    if !(crate::bug(8) && reason == Reason::Expired) {
        release(step, cart.show()?, id, &cart.seats)?;
    }
    step.cancel(id, variant!(CartDue))
}

fn checkout(step: &mut Step<Sales>, id: CartId) -> Reply {
    let (cart, order): (_, OrderId) = (step.state(&id)?, id.cast()?);
    let show = cart.show()?;
    require_on_sale(step.state(show)?).and(cart.require_open())?;
    require(!cart.seats.is_empty(), "the cart is empty")?;
    let seats = priced(step, cart)?;
    let (total, buyer) = (paid_for(&seats), cart.buyer.clone());
    step.emit(&id, CartCheckedOut);
    step.emit(&order, OrderPlaced { show: show.clone(), buyer, code: cart.code.clone(), seats, total });
    if let Some(code) = &cart.code {
        require_usable(step.state(code)?, show)?;
        if crate::bug(2) {
            cart.seats.iter().for_each(|_| step.emit(code, CodeUsed { order: order.clone() }));
        } else {
            step.emit(code, CodeUsed { order: order.clone() });
        }
    }
    if total == 0 {
        step.emit(&order, OrderPaid);
    } else {
        step.schedule(&order, OrderDue, Due::after(ORDER_LASTS))?;
    }
    step.cancel(&id, variant!(CartDue))?;
    Ok(Response::json(201, &json!({ "total": total })))
}

fn get_cart(step: &mut Step<Sales>, id: CartId) -> Reply {
    let cart = step.state(&id)?;
    cart.show()?;
    let seats = priced(step, cart)?;
    let body = json!({ "status": cart.stage, "seats": seats, "code": cart.code, "total": paid_for(&seats) });
    Ok(Response::json(200, &body))
}

fn on_cart(step: &mut Step<Sales>, id: CartId, event: CartEvent) -> Done {
    match event {
        CartDue { round } => {
            let cart = step.state(&id)?;
            if cart.stage == Stage::Open && cart.round == round {
                close_cart(step, &id, Reason::Expired)?;
            }
            Ok(())
        }
        WindUpOrdered => match step.state(&id)?.stage {
            Stage::Open => close_cart(step, &id, Reason::ShowCancelled),
            Stage::CheckedOut => wind_up(step, &id.cast()?),
            Stage::Closed => Ok(()),
        },
        _ => Ok(()),
    }
}

fn pay(step: &mut Step<Sales>, id: OrderId, Json(Card { card }): Json<Card>) -> Reply {
    well_named(&card)?;
    let order = step.state(&id)?;
    require(!step.state(order.show()?)?.is_over(), "the show is over")?;
    require(order.standing == Standing::Pending, "the order is not pending")?;
    require(crate::bug(10) || !order.is_paying, "a payment is under way")?;
    step.emit(&id, PaymentStarted { attempt: order.attempts + 1, card, amount: order.total });
    ok(202)
}

fn on_charge(step: &mut Step<Sales>, payment: Id<PaymentEvent>, event: PaymentEvent) -> Done {
    let id: OrderId = payment.cast()?;
    match event {
        ChargeSucceeded { .. } if step.state(&id)?.standing == Standing::Pending => {
            step.emit(&id, OrderPaid);
            step.cancel(&id, OrderDue)?;
        }
        ChargeSucceeded { amount, .. } => step.emit(&id, LatePaymentRejected { amount }),
        ChargeFailed { attempt } => step.emit(&id, PaymentDeclined { attempt }),
        _ => {}
    }
    Ok(())
}

fn close_order(step: &mut Step<Sales>, id: &OrderId, reason: Reason) -> Done {
    let order = step.state(id)?;
    step.emit(id, OrderClosed { reason });
    release(step, order.show()?, &id.cast()?, &order.seats)?;
    if let Some(code) = &order.code {
        if crate::bug(2) {
            order.seats.iter().for_each(|_| step.emit(code, CodeReturned { order: id.clone() }));
        } else {
            step.emit(code, CodeReturned { order: id.clone() });
        }
    }
    step.cancel(id, OrderDue)
}

fn cancel(step: &mut Step<Sales>, id: OrderId) -> Reply {
    let order = step.state(&id)?;
    order.show().and(require(order.standing == Standing::Pending, "only a pending order can be cancelled"))?;
    close_order(step, &id, Reason::Withdrawn)?;
    ok(200)
}

fn request_refund(step: &mut Step<Sales>, id: OrderId, Json(Refund { mut seats }): Json<Refund>) -> Reply {
    bounded("seats", seats.len() as i64, 1..=CART_SIZE)?;
    seats.sort_unstable();
    if seats.windows(2).any(|pair| pair[0] == pair[1]) {
        return Err(refuse(400, "a seat is named twice"));
    }
    let order = step.state(&id)?;
    let show = step.state(order.show()?)?;
    seats.iter().try_for_each(|seat| found(order.numbers().find(|number| number == seat), "seat").map(drop))?;
    require(order.standing == Standing::Paid && !show.is_over(), "the order cannot be refunded")?;
    require(seats.iter().all(|&seat| order.is_refundable(seat)), "a seat is in another refund")?;
    let refund = order.refunds + 1;
    step.emit(&id, RefundRequested { refund, seats });
    Ok(Response::json(202, &json!({ "refund": refund })))
}

/// Undoes an order of a cancelled show (rule 39).
fn wind_up(step: &mut Step<Sales>, id: &OrderId) -> Done {
    let order = step.state(id)?;
    let seats: Vec<_> = order.numbers().filter(|&seat| order.is_refundable(seat)).collect();
    match order.standing {
        Standing::Pending => close_order(step, id, Reason::ShowCancelled)?,
        Standing::Paid if !seats.is_empty() => step.emit(id, RefundRequested { refund: order.refunds + 1, seats }),
        Standing::Paid | Standing::Closed => {}
    }
    Ok(())
}

fn get_order(step: &mut Step<Sales>, id: OrderId) -> Reply {
    let order = step.state(&id)?;
    order.show()?;
    let refunded = paid_for(&order.pick(order.refunded.iter().copied()));
    let seats: Vec<_> = order.numbers().filter(|seat| !order.refunded.contains(seat)).collect();
    let status = if crate::bug(5) && order.standing == Standing::Closed && order.attempts > 0 {
        Standing::Paid
    } else {
        order.standing
    };
    let body = json!({ "status": status, "total": order.total, "refunded": refunded, "seats": seats });
    Ok(Response::json(200, &body))
}

fn on_order(step: &mut Step<Sales>, id: OrderId, event: OrderEvent) -> Done {
    match event {
        OrderDue if step.state(&id)?.standing == Standing::Pending => close_order(step, &id, Reason::Expired),
        RefundApproved { seats, .. } => {
            let order = step.state(&id)?;
            release(step, order.show()?, &id.cast()?, &order.pick(seats))
        }
        _ => Ok(()),
    }
}

fn join(step: &mut Step<Sales>, id: ShowId, Path(entry): Path<String>, Json(wish): Json<Wish>) -> Reply {
    let Wish { buyer, tier, count } = wish;
    well_named(&entry).and(well_named(&buyer)).and(bounded("count", count, 1..=CART_SIZE))?;
    let (show, stock) = (step.state(&id)?, step.state(&stock_of(&id)?)?);
    show.tier(&tier).and(require_on_sale(show))?;
    require(stock.entry(&entry).is_err(), "the id is taken")?;
    require(!stock.can_sell(show, &tier, count), "these seats can be bought")?;
    let is_listed = stock.entries.iter().any(|it| it.turn != Turn::Over && it.buyer == buyer && it.tier == tier);
    require(!is_listed, "the buyer is on the list already")?;
    step.emit(&stock_of(&id)?, WaitingJoined { entry, buyer, tier, count });
    ok(201)
}

fn leave(step: &mut Step<Sales>, stock: Id<StockEvent>, Path(entry): Path<String>) -> Reply {
    require(step.state(&stock)?.entry(&entry)?.turn != Turn::Over, "the entry is over")?;
    step.emit(&stock, WaitingLeft { entry });
    ok(200)
}

fn get_entry(step: &mut Step<Sales>, stock: Id<StockEvent>, Path(entry): Path<String>) -> Reply {
    let stock = step.state(&stock)?;
    let entry = stock.entry(&entry)?;
    let ahead = stock.having(Turn::Waiting).filter(|it| it.tier == entry.tier).position(|it| it.id == entry.id);
    Ok(Response::json(200, &json!({ "status": entry.turn, "ahead": ahead.unwrap_or(0) })))
}

/// Offers free seats to those who wait (rule 28).
fn make_offers(step: &mut Step<Sales>, id: &ShowId) -> Done {
    let (show, key) = (step.state(id)?, stock_of(id)?);
    if show.phase != Phase::OnSale {
        return Ok(());
    }
    let before = step.state(&key)?;
    let (mut stock, mut held_up) = (before.clone(), BTreeSet::new());
    for entry in before.having(Turn::Waiting) {
        if held_up.contains(&entry.tier) || stock.free(show, &entry.tier) < entry.count {
            held_up.insert(&entry.tier);
            continue;
        }
        let offer = OfferMade { entry: entry.id.clone() };
        stock.apply(offer.clone());
        step.emit(&key, offer);
        let due = Due::after(OFFER_LASTS).named(format!("offer:{}", entry.id));
        step.schedule(&key, OfferDue { entry: entry.id.clone() }, due)?;
    }
    Ok(())
}

fn on_stock(step: &mut Step<Sales>, id: Id<StockEvent>, event: StockEvent) -> Done {
    match event {
        SeatsReleased { .. } if crate::bug(3) => {}
        SeatsReleased { .. } | WaitingLeft { .. } | OfferLapsed { .. } => make_offers(step, &id.cast()?)?,
        OfferDue { entry } if step.state(&id)?.entry(&entry)?.turn == Turn::Offered => {
            step.emit(&id, OfferLapsed { entry });
        }
        _ => {}
    }
    Ok(())
}

fn on_show(step: &mut Step<Sales>, id: ShowId, event: ShowEvent) -> Done {
    match event {
        QuotaChanged { .. } if crate::bug(3) => {}
        SalesOpened | QuotaChanged { .. } => make_offers(step, &id)?,
        ShowEnded | ShowCancelled => {
            let stock = step.state(&stock_of(&id)?)?;
            for entry in stock.entries.iter().filter(|entry| entry.turn != Turn::Over) {
                step.emit(&stock_of(&id)?, WaitingLeft { entry: entry.id.clone() });
            }
            if matches!(event, ShowCancelled) {
                stock.by_cart.keys().for_each(|cart| step.emit(cart, WindUpOrdered));
            }
        }
        _ => {}
    }
    Ok(())
}
