//! What the services do by themselves. Each reaction needs its cause, comes exactly once, and is whole.
//! Reactions cross all kinds of keys, so this fold has one state for the whole log.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use dacapo_service::invariants::prelude::*;
use serde_json::json;
use tickets::events::{
    AccountEvent::*, CartEvent::*, CodeEvent::*, OrderEvent::*, PaymentEvent::*, StockEvent::*, TicketEvent::*, *,
};

use super::model::*;

pub fn every_cause_has_its_reaction() -> Invariant<Shop> {
    Invariant::new("every_cause_has_its_reaction", Shop::default())
        .by(|_| Ok(["shop"]))
        .on_events_with_id(Shop::on_show)
        .on_events_with_id(Shop::on_code)
        .on_events_with_id(Shop::on_stock)
        .on_events_with_id(Shop::on_cart)
        .on_events_with_id(Shop::on_order)
        .on_events_with_id(Shop::on_payment)
        .on_events_with_id(Shop::on_ticket)
        .on_events_with_id(Shop::on_account)
        .except(types![ProviderAnswered, BankAnswered])
        .at_rest(|shop, _| shop.is_settled())
}

/// An event with its key, as a text that can be compared and shown.
type Line = String;

fn line<V: Events + Serialize>(id: &Id<V>, event: &V) -> Line {
    format!("{}{} {}", V::PREFIX, id.as_str(), json!(event))
}

/// The entities of one kind, by their ids.
#[derive(Default, Serialize, Deserialize)]
struct Table<E>(BTreeMap<String, E>);

impl<E: Entity + Clone + Default> Table<E> {
    fn get(&self, id: &str) -> E {
        self.0.get(id).cloned().unwrap_or_default()
    }

    fn apply(&mut self, id: &Id<E::Event>, event: E::Event) {
        self.0.entry(id.as_str().into()).or_default().apply(event);
    }
}

#[derive(Default, Serialize, Deserialize)]
pub struct Shop {
    shows: Table<Show>,
    stocks: Table<Stock>,
    carts: Table<Cart>,
    orders: Table<Order>,
    payments: Table<Payment>,
    tickets: Table<Ticket>,
    /// What the current commit must still bring, in this order.
    rest_of_commit: VecDeque<Line>,
    /// The reactions that must still come. Each has a list of possible events, of which one will do.
    owed: Vec<Vec<Line>>,
    /// For each approved refund, the releases that must still come as one commit.
    owed_releases: Vec<Vec<Line>>,
    /// The cancelled shows whose carts have been told to wind up.
    wound_up: BTreeSet<String>,
}

impl Shop {
    fn then<V: Events + Serialize>(&mut self, id: &Id<V>, event: V) {
        self.rest_of_commit.push_back(line(id, &event));
    }

    fn owe<V: Events + Serialize>(&mut self, id: &Id<V>, one_of: &[V]) {
        self.owed.push(one_of.iter().map(|it| line(id, it)).collect());
    }

    /// Whether the event continues a commit. If a commit is unfinished, it must.
    fn continues(&mut self, line: &Line) -> Result<bool, Objection> {
        let Some(next) = self.rest_of_commit.pop_front() else { return Ok(false) };
        ensure(next == *line, format!("{line} comes in the place of {next}"))?;
        Ok(true)
    }

    fn take_owed(&mut self, line: &Line) -> RuleResult {
        let found = self.owed.iter().position(|it| it.contains(line)).map(|index| self.owed.remove(index));
        ensure(found.is_some(), format!("{line} is not owed. Owed are {:?}", self.owed))
    }

    fn on_show(&mut self, id: ShowId, event: ShowEvent) -> RuleResult {
        self.continues(&line(&id, &event))?;
        self.shows.apply(&id, event);
        self.is_not_oversold(id.as_str())
    }

    /// Rule 4.
    fn is_not_oversold(&self, id: &str) -> RuleResult {
        let (show, stock) = (self.shows.get(id), self.stocks.get(id));
        let fits = stock.taken.iter().all(|(tier, taken)| *taken >= 0 && show.free(&stock, tier) >= 0);
        ensure(fits, format!("show-{id} has {:?} taken", stock.taken))
    }

    /// Rule 15: uses change only with an order.
    fn on_code(&mut self, id: CodeId, event: CodeEvent) -> RuleResult {
        let line = line(&id, &event);
        let is_expected = self.continues(&line)?;
        ensure(is_expected || matches!(event, CodeCreated(_) | CodeDisabled), format!("{line} has no cause"))
    }

    fn on_stock(&mut self, id: Id<StockEvent>, event: StockEvent) -> RuleResult {
        let line = line(&id, &event);
        let is_expected = self.continues(&line)?;
        let (show, before) = (self.shows.get(id.as_str()), self.stocks.get(id.as_str()));
        self.stocks.apply(&id, event.clone());
        match event {
            SeatsTaken { .. } => ensure(is_expected, format!("{line} has no cause"))?,
            // Rules 6 and 24.
            SeatsReleased { .. } if !is_expected => {
                let found = self.owed_releases.iter().position(|it| it.first() == Some(&line));
                ensure(found.is_some(), format!("{line} is not owed. Owed are {:?}", self.owed_releases))?;
                if let Some(index) = found {
                    self.rest_of_commit.extend(self.owed_releases.remove(index).into_iter().skip(1));
                }
            }
            // Rule 28: one reaction makes all offers that it can, oldest first.
            OfferMade { entry } => {
                let next = show.next_offer(&before);
                ensure(next == Some(entry), format!("{line}, but the next offer is for {next:?}"))?;
                if let Some(entry) = show.next_offer(&self.stocks.get(id.as_str())) {
                    self.then(&id, OfferMade { entry });
                }
            }
            // Rule 29.
            OfferLapsed { entry } => {
                let may_lapse = before.entry(&entry).is_some_and(|it| it.status == EntryStatus::Offered && it.is_due);
                ensure(may_lapse, format!("{line}, but it has no offer that is due"))?;
            }
            // Rules 29 and 31.
            WaitingLeft { entry } => {
                let is_listed = before.entry(&entry).is_some_and(|it| it.status != EntryStatus::Over);
                ensure(is_listed, format!("{line}, but it is neither waiting nor offered"))?;
            }
            _ => {}
        }
        self.is_not_oversold(id.as_str())
    }

    fn on_cart(&mut self, id: CartId, event: CartEvent) -> RuleResult {
        let line = line(&id, &event);
        self.continues(&line)?;
        let cart = self.carts.get(id.as_str());
        self.carts.apply(&id, event.clone());
        match event {
            ItemsAdded { tier, count, .. } => self.then(&Id::of(&cart.show), SeatsTaken { cart: id, tier, count }),
            ItemsRemoved { tier, count } => self.then(&Id::of(&cart.show), SeatsReleased { cart: id, tier, count }),
            // Rules 10 and 39.
            CartClosed { reason } => {
                self.then_release(&id, &cart.show, &cart.seats);
                let has_cause = match reason {
                    Reason::Expired => cart.is_due,
                    Reason::ShowCancelled => cart.must_wind_up,
                    Reason::Withdrawn => false,
                };
                ensure(cart.is_open() && has_cause, format!("{line} has no cause, in {cart:?}"))?;
            }
            // Rule 39: the first such event of a show tells which carts get one.
            WindUpOrdered => {
                ensure(self.shows.get(&cart.show).is_cancelled(), format!("{line}, but its show is not cancelled"))?;
                if self.wound_up.insert(cart.show.clone()) {
                    for (holder, _) in self.stocks.get(&cart.show).held.iter().filter(|(_, seats)| **seats > 0) {
                        self.owe(&Id::of(holder), &[WindUpOrdered]);
                    }
                }
                self.take_owed(&line)?;
            }
            _ => {}
        }
        Ok(())
    }

    fn then_release(&mut self, cart: &CartId, show: &str, seats: &[Seat]) {
        for release in releases(cart, seats) {
            self.then(&Id::of(show), release);
        }
    }

    fn on_order(&mut self, id: OrderId, event: OrderEvent) -> RuleResult {
        let line = line(&id, &event);
        let is_expected = self.continues(&line)?;
        let order = self.orders.get(id.as_str());
        let must_wind_up = self.carts.get(id.as_str()).must_wind_up;
        self.orders.apply(&id, event.clone());
        match event {
            // Rules 15 and 16.
            OrderPlaced { code, total, .. } => {
                if let Some(code) = code {
                    self.then(&code, CodeUsed { order: id.clone() });
                }
                if total == 0 {
                    self.then(&id, OrderPaid);
                }
            }
            // Rule 18.
            PaymentStarted { attempt, amount, .. } => self.owe(&twin(&id), &[ChargeStarted { attempt, amount }]),
            PaymentDeclined { .. } => self.take_owed(&line)?,
            // Rules 16 and 19.
            OrderPaid => {
                self.owe_tickets_and_sale(&id, &order);
                ensure(order.is_pending(), format!("{line}, but it is {:?}", order.status))?;
                if !is_expected {
                    self.take_owed(&line)?;
                }
            }
            // Rules 20 and 39.
            OrderClosed { reason } => {
                self.then_release(&twin(&id), &order.show, &order.seats);
                if let Some(code) = &order.code {
                    self.then(code, CodeReturned { order: id });
                }
                let has_cause = match reason {
                    Reason::Expired => order.is_due,
                    Reason::ShowCancelled => must_wind_up,
                    Reason::Withdrawn => true,
                };
                ensure(order.is_pending() && has_cause, format!("{line} has no cause, in {order:?}"))?;
            }
            // Rules 21 and 25.
            LatePaymentRejected { amount } => {
                self.owe(&twin(&id), &[RefundStarted { refund: 1, attempt: 1, amount }]);
                ensure(order.status == OrderStatus::Closed, format!("{line}, but it is {:?}", order.status))?;
                self.take_owed(&line)?;
            }
            // Rule 39. While the show is not over, the rule of route 24 judges this event.
            RefundRequested { refund, seats } if self.shows.get(&order.show).is_over() => {
                let has_cause = must_wind_up && order.status == OrderStatus::Paid;
                let is_right = refund == order.refunds + 1 && !seats.is_empty() && seats == order.refundable();
                ensure(has_cause && is_right, format!("{line} does not wind up {order:?}"))?;
            }
            RefundApproved { refund, seats, .. } => {
                self.owe_release_and_money(&id, &order, refund, &seats);
                ensure(is_expected, format!("{line} has voided no ticket"))?;
            }
            // Rule 23.
            RefundDenied { refund, seats } => {
                ensure(!self.may_refund(&id, &order, &seats), format!("{line}, but nothing speaks against it"))?;
                ensure(order.undecided.contains(&(refund, seats)), format!("{line} has no undecided request"))?;
            }
            RefundRequested { .. } | OrderDue => {}
        }
        Ok(())
    }

    /// Rules 32 and 36.
    fn owe_tickets_and_sale(&mut self, id: &OrderId, order: &Order) {
        for (seat, number) in order.seats.iter().zip(1..) {
            let (show, tier, holder) = (Id::of(&order.show), seat.tier.clone(), order.buyer.clone());
            self.owe(&ticket_id(id, number), &[TicketIssued { order: id.clone(), show, tier, holder }]);
        }
        let (gross, fee) = self.shows.get(&order.show).gross_and_fee(&order.seats);
        self.owe(&Id::of(&order.show), &[SaleBooked { order: id.clone(), gross, fee }]);
    }

    /// Rules 24, 25 and 36.
    fn owe_release_and_money(&mut self, id: &OrderId, order: &Order, refund: u32, numbers: &[usize]) {
        let seats = order.seats_numbered(numbers);
        self.owed_releases.push(releases(&twin(id), &seats).iter().map(|it| line(&Id::of(&order.show), it)).collect());
        let (gross, fee) = self.shows.get(&order.show).gross_and_fee(&seats);
        self.owe(&Id::of(&order.show), &[RefundBooked { order: id.clone(), refund, gross, fee }]);
        if gross > 0 {
            self.owe(&twin(id), &[RefundStarted { refund, attempt: 1, amount: gross }]);
        }
    }

    /// Rule 23.
    fn may_refund(&self, id: &OrderId, order: &Order, seats: &[usize]) -> bool {
        let mut tickets = seats.iter().map(|seat| self.tickets.get(ticket_id(id, *seat).as_str()));
        self.shows.get(&order.show).is_cancelled() || tickets.all(|it| !it.was_used && it.holder == order.buyer)
    }

    fn on_payment(&mut self, id: Id<PaymentEvent>, event: PaymentEvent) -> RuleResult {
        let line = line(&id, &event);
        self.continues(&line)?;
        self.payments.apply(&id, event.clone());
        match event {
            // Rules 18, 19 and 21.
            ChargeStarted { attempt, amount } => {
                self.owe(&id, &[ChargeSucceeded { attempt, amount }, ChargeFailed { attempt }])
            }
            ChargeSucceeded { amount, .. } => self.owe(&twin(&id), &[OrderPaid, LatePaymentRejected { amount }]),
            ChargeFailed { attempt } => self.owe(&twin(&id), &[PaymentDeclined { attempt }]),
            // Rule 25. The rule of route 29 judges the start of a later attempt.
            RefundStarted { refund, attempt, amount } => {
                self.owe(&id, &[RefundSucceeded { refund, attempt, amount }, RefundFailed { refund, attempt }]);
                if attempt > 1 {
                    return Ok(());
                }
            }
            _ => {}
        }
        self.take_owed(&line)
    }

    fn on_ticket(&mut self, id: TicketId, event: TicketEvent) -> RuleResult {
        let line = line(&id, &event);
        let is_expected = self.continues(&line)?;
        self.tickets.apply(&id, event.clone());
        match event {
            TicketIssued { .. } => self.take_owed(&line),
            TicketVoided if !is_expected => self.begin_approval(&id),
            _ => Ok(()),
        }
    }

    /// Rule 23: the first void ticket of a refund is followed by the others, and by the approval.
    fn begin_approval(&mut self, first: &TicketId) -> RuleResult {
        let id = OrderId::of(first.as_str().split('.').next().unwrap_or_default());
        let order = self.orders.get(id.as_str());
        let begins_here = |seats: &[usize]| seats.first().is_some_and(|seat| ticket_id(&id, *seat) == *first);
        let Some((refund, seats)) = order.undecided.iter().find(|it| begins_here(&it.1)).cloned() else {
            return ensure(false, format!("ticket-{} is voided without a request", first.as_str()));
        };
        for seat in &seats[1..] {
            self.then(&ticket_id(&id, *seat), TicketVoided);
        }
        let may_refund = self.may_refund(&id, &order, &seats);
        let amount = order.seats_numbered(&seats).iter().map(paid_for).sum();
        self.then(&id, RefundApproved { refund, seats, amount });
        ensure(may_refund, format!("refund {refund} of order-{} has a ticket that was used or given away", id.as_str()))
    }

    /// Rules 36 and 38.
    fn on_account(&mut self, id: Id<AccountEvent>, event: AccountEvent) -> RuleResult {
        let line = line(&id, &event);
        self.continues(&line)?;
        let PayoutStarted { payout, amount, .. } = event else { return self.take_owed(&line) };
        self.owe(&id, &[PayoutSent { payout: payout.clone(), amount }, PayoutFailed { payout, amount }]);
        Ok(())
    }

    fn is_settled(&self) -> RuleResult {
        if let Some(next) = self.rest_of_commit.front() {
            return ensure(false, format!("{next} is missing from its commit"));
        }
        if let Some(owed) = self.owed.iter().chain(&self.owed_releases).next() {
            return ensure(false, format!("{owed:?} never comes"));
        }
        self.stocks.0.iter().try_for_each(|(id, stock)| self.stock_is_settled(id, stock))?;
        self.orders.0.iter().try_for_each(|(id, order)| self.order_is_settled(id, order))
    }

    /// Rules 28, 29 and 40.
    fn stock_is_settled(&self, id: &str, stock: &Stock) -> RuleResult {
        let show = self.shows.get(id);
        let next = show.next_offer(stock);
        ensure(next.is_none(), format!("stock-{id} makes no offer to {next:?}"))?;
        let offer = stock.entries.iter().find(|it| it.status == EntryStatus::Offered);
        ensure(offer.is_none(), format!("stock-{id} has an offer that never ends: {offer:?}"))?;
        let is_empty = stock.taken.values().all(|it| *it == 0);
        ensure(is_empty || !show.is_cancelled(), format!("show-{id} is cancelled, and has {:?} taken", stock.taken))
    }

    /// Rules 23 and 40.
    fn order_is_settled(&self, id: &str, order: &Order) -> RuleResult {
        ensure(order.undecided.is_empty(), format!("order-{id} has undecided refunds: {:?}", order.undecided))?;
        if !self.shows.0.get(&order.show).is_some_and(Show::is_cancelled) {
            return Ok(());
        }
        let has_tickets = order.status == OrderStatus::Paid && !order.kept().is_empty();
        ensure(!has_tickets, format!("order-{id} keeps tickets of a cancelled show"))?;
        let payment = self.payments.get(id);
        let kept = payment.charged - payment.sum_of(Progress::Succeeded) - payment.sum_of(Progress::Failed);
        ensure(kept == 0, format!("payment-{id} keeps {kept} cents of a cancelled show"))
    }
}
