//! The entities that several services fold.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_service::typed::prelude::*;

use crate::{
    events::{CodeEvent::*, OrderEvent::*, OrganiserEvent::*, ShowEvent::*, StockEvent::*, *},
    reply::found,
};

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
pub struct Organiser {
    pub fee_percent: i64,
    pub bank: Option<String>,
}

impl Entity for Organiser {
    type Event = OrganiserEvent;

    fn apply(&mut self, event: OrganiserEvent) {
        let (OrganiserRegistered { fee_percent, bank } | OrganiserChanged { fee_percent, bank }) = event;
        *self = Self { fee_percent, bank: Some(bank) };
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    #[default]
    Paused,
    OnSale,
    Ended,
    Cancelled,
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
pub struct Tier {
    pub price: Cents,
    pub quota: i64,
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
pub struct Show {
    pub organiser: Option<OrganiserId>,
    pub fee_percent: i64,
    pub capacity: i64,
    pub tiers: BTreeMap<String, Tier>,
    pub phase: Phase,
}

impl Entity for Show {
    type Event = ShowEvent;

    fn apply(&mut self, event: ShowEvent) {
        match event {
            ShowCreated { organiser, fee_percent, capacity } => {
                *self = Self { organiser: Some(organiser), fee_percent, capacity, ..Self::default() };
            }
            TierAdded { tier, price, quota } => _ = self.tiers.insert(tier, Tier { price, quota }),
            PriceChanged { tier, price } => self.tiers.entry(tier).or_default().price = price,
            QuotaChanged { tier, quota } => self.tiers.entry(tier).or_default().quota = quota,
            SalesOpened => self.phase = Phase::OnSale,
            SalesPaused => self.phase = Phase::Paused,
            ShowEnded => self.phase = Phase::Ended,
            ShowCancelled => self.phase = Phase::Cancelled,
        }
    }
}

impl Show {
    pub fn existing(&self) -> Result<&Self, Stop> {
        found(self.organiser.as_ref(), "show").map(|_| self)
    }

    pub fn tier(&self, tier: &str) -> Result<&Tier, Stop> {
        found(self.tiers.get(tier), "tier")
    }

    pub fn is_over(&self) -> bool {
        matches!(self.phase, Phase::Ended | Phase::Cancelled)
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

#[derive(Debug, Clone, Copy, PartialEq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Turn {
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
    pub turn: Turn,
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
pub struct Stock {
    /// The seats in carts and orders, counted by tier and by cart.
    pub by_tier: BTreeMap<String, i64>,
    pub by_cart: BTreeMap<CartId, i64>,
    /// The waiting list, oldest first.
    pub entries: Vec<Entry>,
}

impl Entity for Stock {
    type Event = StockEvent;

    fn apply(&mut self, event: StockEvent) {
        match event {
            SeatsTaken { cart, tier, count } => self.count(cart, tier, count),
            SeatsReleased { cart, tier, count } => self.count(cart, tier, -count),
            WaitingJoined { entry, buyer, tier, count } => {
                self.entries.push(Entry { id: entry, buyer, tier, count, turn: Turn::Waiting });
            }
            OfferMade { entry } => self.turn(&entry, Turn::Offered),
            WaitingLeft { entry } | OfferClaimed { entry, .. } | OfferLapsed { entry } => self.turn(&entry, Turn::Over),
            OfferDue { .. } => {}
        }
    }
}

impl Stock {
    fn count(&mut self, cart: CartId, tier: String, change: i64) {
        *self.by_tier.entry(tier).or_default() += change;
        *self.by_cart.entry(cart).or_default() += change;
        self.by_cart.retain(|_, seats| *seats > 0);
    }

    fn turn(&mut self, id: &str, turn: Turn) {
        self.entries.iter_mut().filter(|entry| entry.id == id).for_each(|entry| entry.turn = turn);
    }

    pub fn entry(&self, id: &str) -> Result<&Entry, Stop> {
        found(self.entries.iter().find(|entry| entry.id == id), "entry")
    }

    pub fn having(&self, turn: Turn) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(move |entry| entry.turn == turn)
    }

    pub fn taken(&self, tier: &str) -> i64 {
        let offered: i64 = self.having(Turn::Offered).filter(|entry| entry.tier == tier).map(|entry| entry.count).sum();
        self.by_tier.get(tier).unwrap_or(&0) + offered
    }

    pub fn free(&self, show: &Show, tier: &str) -> i64 {
        let quota = show.tiers.get(tier).map_or(0, |tier| tier.quota);
        let taken_in_all: i64 = show.tiers.keys().map(|tier| self.taken(tier)).sum();
        if crate::bug(1) {
            quota.min(show.capacity - taken_in_all)
        } else {
            (quota - self.taken(tier)).min(show.capacity - taken_in_all)
        }
    }

    /// Whether anybody may put these seats into a cart (rule 8).
    pub fn can_sell(&self, show: &Show, tier: &str, count: i64) -> bool {
        count <= self.free(show, tier) && self.having(Turn::Waiting).all(|entry| entry.tier != tier)
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Standing {
    #[default]
    Pending,
    Paid,
    Closed,
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
pub struct Order {
    show: Option<ShowId>,
    pub buyer: String,
    pub code: Option<CodeId>,
    pub seats: Vec<Seat>,
    pub total: Cents,
    pub standing: Standing,
    pub attempts: u32,
    pub is_paying: bool,
    pub refunds: u32,
    /// The numbers of the seats in undecided refunds, and in approved ones.
    pub undecided: BTreeSet<usize>,
    pub refunded: BTreeSet<usize>,
}

impl Entity for Order {
    type Event = OrderEvent;

    fn apply(&mut self, event: OrderEvent) {
        match event {
            OrderPlaced { show, buyer, code, seats, total } => {
                *self = Self { show: Some(show), buyer, code, seats, total, ..Self::default() };
            }
            PaymentStarted { attempt, .. } => (self.attempts, self.is_paying) = (attempt, true),
            PaymentDeclined { .. } | LatePaymentRejected { .. } => self.is_paying = false,
            OrderPaid => (self.standing, self.is_paying) = (Standing::Paid, false),
            OrderClosed { .. } => self.standing = Standing::Closed,
            RefundRequested { refund, seats } => {
                self.refunds = refund;
                self.undecided.extend(seats);
            }
            RefundApproved { seats, .. } => {
                self.undecided.retain(|seat| !seats.contains(seat));
                self.refunded.extend(seats);
            }
            RefundDenied { seats, .. } => self.undecided.retain(|seat| !seats.contains(seat)),
            OrderDue => {}
        }
    }
}

impl Order {
    pub fn show(&self) -> Result<&ShowId, Stop> {
        found(self.show.as_ref(), "order")
    }

    pub fn numbers(&self) -> impl Iterator<Item = usize> {
        1..=self.seats.len()
    }

    pub fn pick(&self, numbers: impl IntoIterator<Item = usize>) -> Vec<Seat> {
        numbers.into_iter().map(|number| self.seats[number - 1].clone()).collect()
    }

    pub fn is_refundable(&self, number: usize) -> bool {
        !self.undecided.contains(&number) && !self.refunded.contains(&number)
    }
}

pub fn paid_for(seats: &[Seat]) -> Cents {
    seats.iter().map(|seat| seat.price - seat.discount).sum()
}
