//! What the log says about each key. These entities only remember, and judge nothing.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_service::invariants::prelude::*;
use tickets::events::{
    AccountEvent::*, CartEvent::*, CodeEvent::*, OrderEvent::*, OrganiserEvent::*, PaymentEvent::*, ShowEvent::*,
    StockEvent::*, TicketEvent::*, *,
};

/// The key of another kind that has the same id, such as the order of a cart.
pub fn twin<From: Events, To: Events>(id: &Id<From>) -> Id<To> {
    Id::of(id.as_str())
}

pub fn ticket_id(order: &OrderId, seat: usize) -> TicketId {
    Id::of(format!("{}.{seat}", order.as_str()))
}

pub fn paid_for(seat: &Seat) -> Cents {
    seat.price - seat.discount
}

/// Rule 6: one event for each tier, in the order of their names.
pub fn releases(cart: &CartId, seats: &[Seat]) -> Vec<StockEvent> {
    let mut counts = BTreeMap::new();
    for seat in seats {
        *counts.entry(seat.tier.clone()).or_default() += 1;
    }
    counts.into_iter().map(|(tier, count)| SeatsReleased { cart: cart.clone(), tier, count }).collect()
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
pub struct Organiser {
    pub fee_percent: i64,
    pub bank: String,
}

impl Entity for Organiser {
    type Event = OrganiserEvent;

    fn apply(&mut self, event: OrganiserEvent) {
        let (OrganiserRegistered { fee_percent, bank } | OrganiserChanged { fee_percent, bank }) = event;
        *self = Self { fee_percent, bank };
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ShowStatus {
    #[default]
    Paused,
    OnSale,
    Ended,
    Cancelled,
}

#[derive(Debug, Clone, Copy, Default, Hash, Serialize, Deserialize)]
pub struct Tier {
    pub price: Cents,
    pub quota: i64,
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
pub struct Show {
    pub organiser: String,
    pub fee_percent: i64,
    pub capacity: i64,
    pub status: ShowStatus,
    pub tiers: BTreeMap<String, Tier>,
}

impl Entity for Show {
    type Event = ShowEvent;

    fn apply(&mut self, event: ShowEvent) {
        match event {
            ShowCreated { organiser, fee_percent, capacity } => {
                *self = Self { organiser: organiser.as_str().into(), fee_percent, capacity, ..Self::default() }
            }
            TierAdded { tier, price, quota } => *self.tiers.entry(tier).or_default() = Tier { price, quota },
            PriceChanged { tier, price } => self.tiers.entry(tier).or_default().price = price,
            QuotaChanged { tier, quota } => self.tiers.entry(tier).or_default().quota = quota,
            SalesOpened => self.status = ShowStatus::OnSale,
            SalesPaused => self.status = ShowStatus::Paused,
            ShowEnded => self.status = ShowStatus::Ended,
            ShowCancelled => self.status = ShowStatus::Cancelled,
        }
    }
}

impl Show {
    pub fn is_on_sale(&self) -> bool {
        self.status == ShowStatus::OnSale
    }

    pub fn is_cancelled(&self) -> bool {
        self.status == ShowStatus::Cancelled
    }

    pub fn is_over(&self) -> bool {
        self.is_cancelled() || self.status == ShowStatus::Ended
    }

    /// Rule 5.
    pub fn free(&self, stock: &Stock, tier: &str) -> i64 {
        let quota = self.tiers.get(tier).map_or(0, |it| it.quota);
        (quota - stock.taken_of(tier)).min(self.capacity - stock.taken.values().sum::<i64>())
    }

    /// Rules 8 and 27.
    pub fn can_sell(&self, stock: &Stock, tier: &str, count: i64) -> bool {
        count <= self.free(stock, tier) && stock.waiting().all(|it| it.tier != tier)
    }

    /// Rule 28: the oldest waiting entry that is the first of its tier, and fits.
    pub fn next_offer(&self, stock: &Stock) -> Option<String> {
        let mut firsts = stock.waiting().filter(|it| stock.ahead_of(it) == 0);
        firsts.find(|it| self.is_on_sale() && it.count <= self.free(stock, &it.tier)).map(|it| it.id.clone())
    }

    /// Rule 36: the fee is rounded for each seat.
    pub fn gross_and_fee(&self, seats: &[Seat]) -> (Cents, Cents) {
        (seats.iter().map(paid_for).sum(), seats.iter().map(|it| paid_for(it) * self.fee_percent / 100).sum())
    }
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
pub struct Code {
    pub terms: Option<CodeTerms>,
    pub is_disabled: bool,
    pub uses: i64,
}

impl Entity for Code {
    type Event = CodeEvent;

    fn apply(&mut self, event: CodeEvent) {
        match event {
            CodeCreated(terms) => self.terms = Some(terms),
            CodeDisabled => self.is_disabled = true,
            CodeUsed { .. } => self.uses += 1,
            CodeReturned { .. } => self.uses -= 1,
        }
    }
}

impl Code {
    /// Rule 12.
    pub fn is_usable_for(&self, show: &ShowId) -> bool {
        !self.is_disabled && self.terms.as_ref().is_some_and(|it| it.show == *show && self.uses < it.max_uses)
    }

    /// Rule 14.
    pub fn discount_on(&self, seat: &Seat) -> Cents {
        match &self.terms {
            Some(CodeTerms { tier: Some(tier), .. }) if *tier != seat.tier => 0,
            Some(CodeTerms { off: Off::Percent(percent), .. }) => seat.price * percent / 100,
            Some(CodeTerms { off: Off::Cents(cents), .. }) => seat.price.min(*cents),
            None => 0,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EntryStatus {
    Waiting,
    Offered,
    Over,
}

#[derive(Debug, Clone, Hash, Serialize, Deserialize)]
pub struct Entry {
    pub id: String,
    pub buyer: String,
    pub tier: String,
    pub count: i64,
    pub status: EntryStatus,
    pub is_due: bool,
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
pub struct Stock {
    /// For each tier, the seats in carts, orders and offers.
    pub taken: BTreeMap<String, i64>,
    /// For each cart, the seats that it or its order has.
    pub held: BTreeMap<String, i64>,
    /// The waiting list, oldest first.
    pub entries: Vec<Entry>,
}

impl Entity for Stock {
    type Event = StockEvent;

    fn apply(&mut self, event: StockEvent) {
        match event {
            SeatsTaken { cart, tier, count } => self.take(&cart, tier, count),
            SeatsReleased { cart, tier, count } => self.take(&cart, tier, -count),
            WaitingJoined { entry: id, buyer, tier, count } => {
                self.entries.push(Entry { id, buyer, tier, count, status: EntryStatus::Waiting, is_due: false })
            }
            OfferMade { entry } => self.set_status(&entry, EntryStatus::Offered),
            OfferDue { entry } => self.entries.iter_mut().for_each(|it| it.is_due |= it.id == entry),
            WaitingLeft { entry } | OfferClaimed { entry, .. } | OfferLapsed { entry } => {
                self.set_status(&entry, EntryStatus::Over)
            }
        }
    }
}

impl Stock {
    fn take(&mut self, cart: &CartId, tier: String, count: i64) {
        *self.taken.entry(tier).or_default() += count;
        *self.held.entry(cart.as_str().into()).or_default() += count;
    }

    /// Rules 4 and 29: an entry holds seats while it is offered.
    fn set_status(&mut self, id: &str, status: EntryStatus) {
        let Some(entry) = self.entries.iter_mut().find(|it| it.id == id) else { return };
        let held = |status| if status == EntryStatus::Offered { entry.count } else { 0 };
        *self.taken.entry(entry.tier.clone()).or_default() += held(status) - held(entry.status);
        entry.status = status;
    }

    pub fn taken_of(&self, tier: &str) -> i64 {
        self.taken.get(tier).copied().unwrap_or(0)
    }

    pub fn entry(&self, id: &str) -> Option<&Entry> {
        self.entries.iter().find(|it| it.id == id)
    }

    pub fn waiting(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|it| it.status == EntryStatus::Waiting)
    }

    /// How many older entries of its tier are waiting.
    pub fn ahead_of(&self, entry: &Entry) -> usize {
        let older = self.entries.iter().take_while(|it| it.id != entry.id);
        older.filter(|it| it.tier == entry.tier && it.status == EntryStatus::Waiting).count()
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CartStatus {
    #[default]
    Open,
    CheckedOut,
    Closed,
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
pub struct Cart {
    pub show: String,
    pub buyer: String,
    pub status: CartStatus,
    /// Oldest first, and without discounts.
    pub seats: Vec<Seat>,
    pub code: Option<CodeId>,
    pub round: u32,
    /// Whether the timer of the current round has fired.
    pub is_due: bool,
    pub must_wind_up: bool,
}

impl Entity for Cart {
    type Event = CartEvent;

    fn apply(&mut self, event: CartEvent) {
        match event {
            CartOpened { show, buyer } => (self.show, self.buyer) = (show.as_str().into(), buyer),
            ItemsAdded { tier, count, price } => {
                self.seats.extend((0..count).map(|_| Seat { tier: tier.clone(), price, discount: 0 }));
                self.round += 1;
                self.is_due = false;
            }
            // Rule 9: the newest seats go.
            ItemsRemoved { tier, count } => {
                for _ in 0..count {
                    if let Some(newest) = self.seats.iter().rposition(|it| it.tier == tier) {
                        self.seats.remove(newest);
                    }
                }
            }
            CodeChosen { code } => self.code = code,
            CartDue { round } => self.is_due |= round == self.round,
            CartClosed { .. } => self.status = CartStatus::Closed,
            CartCheckedOut => self.status = CartStatus::CheckedOut,
            WindUpOrdered => self.must_wind_up = true,
        }
    }
}

impl Cart {
    pub fn is_open(&self) -> bool {
        self.status == CartStatus::Open
    }

    /// Rule 8.
    pub fn has_room_for(&self, count: i64) -> bool {
        self.seats.len() as i64 + count <= 6
    }

    pub fn priced_with(&self, code: &Code) -> Vec<Seat> {
        self.seats.iter().map(|seat| Seat { discount: code.discount_on(seat), ..seat.clone() }).collect()
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OrderStatus {
    #[default]
    Pending,
    Paid,
    Closed,
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
pub struct Order {
    pub show: String,
    pub buyer: String,
    pub code: Option<CodeId>,
    pub seats: Vec<Seat>,
    pub total: Cents,
    pub status: OrderStatus,
    pub is_due: bool,
    pub attempts: u32,
    pub is_being_paid: bool,
    pub refunds: u32,
    /// The seats of each refund that is still undecided.
    pub undecided: Vec<(u32, Vec<usize>)>,
    pub refunded_seats: BTreeSet<usize>,
    pub refunded: Cents,
}

impl Entity for Order {
    type Event = OrderEvent;

    fn apply(&mut self, event: OrderEvent) {
        match event {
            OrderPlaced { show, buyer, code, seats, total } => {
                *self = Self { show: show.as_str().into(), buyer, code, seats, total, ..Self::default() }
            }
            PaymentStarted { attempt, .. } => (self.attempts, self.is_being_paid) = (attempt, true),
            PaymentDeclined { .. } | LatePaymentRejected { .. } => self.is_being_paid = false,
            OrderPaid => (self.status, self.is_being_paid) = (OrderStatus::Paid, false),
            OrderDue => self.is_due = true,
            OrderClosed { .. } => self.status = OrderStatus::Closed,
            RefundRequested { refund, seats } => {
                self.refunds = refund;
                self.undecided.push((refund, seats));
            }
            RefundApproved { refund, seats, amount } => {
                self.undecided.retain(|it| it.0 != refund);
                self.refunded_seats.extend(seats);
                self.refunded += amount;
            }
            RefundDenied { refund, .. } => self.undecided.retain(|it| it.0 != refund),
        }
    }
}

impl Order {
    pub fn is_pending(&self) -> bool {
        self.status == OrderStatus::Pending
    }

    /// The numbers of the seats for which no refund was approved.
    pub fn kept(&self) -> Vec<usize> {
        (1..=self.seats.len()).filter(|it| !self.refunded_seats.contains(it)).collect()
    }

    /// Rule 22: the numbers of the seats that are in no undecided or approved refund.
    pub fn refundable(&self) -> Vec<usize> {
        self.kept().into_iter().filter(|seat| self.undecided.iter().all(|it| !it.1.contains(seat))).collect()
    }

    pub fn seats_numbered(&self, numbers: &[usize]) -> Vec<Seat> {
        self.seats.iter().zip(1..).filter(|(_, number)| numbers.contains(number)).map(|it| it.0.clone()).collect()
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Hash, Serialize, Deserialize)]
pub enum Progress {
    #[default]
    UnderWay,
    Succeeded,
    Failed,
}

/// The latest attempt of a refund.
#[derive(Debug, Clone, Copy, Default, Hash, Serialize, Deserialize)]
pub struct Refund {
    pub attempt: u32,
    pub amount: Cents,
    pub progress: Progress,
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
pub struct Payment {
    pub charged: Cents,
    pub refunds: BTreeMap<u32, Refund>,
}

impl Entity for Payment {
    type Event = PaymentEvent;

    fn apply(&mut self, event: PaymentEvent) {
        match event {
            ChargeSucceeded { amount, .. } => self.charged += amount,
            RefundStarted { refund, attempt, amount } => {
                self.refunds.insert(refund, Refund { attempt, amount, progress: Progress::UnderWay });
            }
            RefundSucceeded { refund, .. } => self.refunds.entry(refund).or_default().progress = Progress::Succeeded,
            RefundFailed { refund, .. } => self.refunds.entry(refund).or_default().progress = Progress::Failed,
            ChargeStarted { .. } | ChargeFailed { .. } | ProviderAnswered(_) => {}
        }
    }
}

impl Payment {
    pub fn sum_of(&self, progress: Progress) -> Cents {
        self.refunds.values().filter(|it| it.progress == progress).map(|it| it.amount).sum()
    }
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
pub struct Ticket {
    pub show: String,
    pub tier: String,
    pub holder: String,
    pub barcode: u32,
    pub offered_to: Option<String>,
    pub is_void: bool,
    pub is_inside: bool,
    pub was_used: bool,
}

impl Entity for Ticket {
    type Event = TicketEvent;

    fn apply(&mut self, event: TicketEvent) {
        match event {
            TicketIssued { show, tier, holder, .. } => {
                *self = Self { show: show.as_str().into(), tier, holder, barcode: 1, ..Self::default() }
            }
            TransferOffered { to } => self.offered_to = Some(to),
            TransferAccepted { holder, barcode } => {
                (self.holder, self.barcode, self.offered_to) = (holder, barcode, None)
            }
            TransferWithdrawn => self.offered_to = None,
            CheckedIn { .. } => (self.is_inside, self.was_used) = (true, true),
            CheckedOut => self.is_inside = false,
            TicketVoided => (self.is_void, self.offered_to) = (true, None),
        }
    }
}

impl Ticket {
    /// Rule 33.
    pub fn is_live(&self, show: &Show) -> bool {
        !self.is_void && !show.is_over()
    }
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
pub struct Account {
    pub gross: Cents,
    pub fees: Cents,
    pub paid_out: Cents,
    pub payouts: BTreeSet<String>,
}

impl Entity for Account {
    type Event = AccountEvent;

    fn apply(&mut self, event: AccountEvent) {
        match event {
            SaleBooked { gross, fee, .. } => (self.gross, self.fees) = (self.gross + gross, self.fees + fee),
            RefundBooked { gross, fee, .. } => (self.gross, self.fees) = (self.gross - gross, self.fees - fee),
            PayoutStarted { payout, amount, .. } => {
                self.payouts.insert(payout);
                self.paid_out += amount;
            }
            PayoutFailed { amount, .. } => self.paid_out -= amount,
            PayoutSent { .. } | BankAnswered(_) => {}
        }
    }
}

impl Account {
    /// Rule 37.
    pub fn available(&self, show: &Show) -> Cents {
        let net = self.gross - self.fees;
        let entitled = match show.status {
            ShowStatus::Paused | ShowStatus::OnSale => net / 2,
            ShowStatus::Ended => net,
            ShowStatus::Cancelled => 0,
        };
        (entitled - self.paid_out).max(0)
    }
}
