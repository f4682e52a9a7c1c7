//! All events of the log. There is one enum for each kind of key.

use dacapo_service::typed::prelude::*;

pub type Cents = i64;
pub type OrganiserId = Id<OrganiserEvent>;
pub type ShowId = Id<ShowEvent>;
pub type CodeId = Id<CodeEvent>;
pub type CartId = Id<CartEvent>;
pub type OrderId = Id<OrderEvent>;
pub type TicketId = Id<TicketEvent>;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum OrganiserEvent {
    OrganiserRegistered { fee_percent: i64, bank: String },
    OrganiserChanged { fee_percent: i64, bank: String },
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum ShowEvent {
    ShowCreated { organiser: OrganiserId, fee_percent: i64, capacity: i64 },
    TierAdded { tier: String, price: Cents, quota: i64 },
    PriceChanged { tier: String, price: Cents },
    QuotaChanged { tier: String, quota: i64 },
    SalesOpened,
    SalesPaused,
    ShowEnded,
    ShowCancelled,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum CodeEvent {
    CodeCreated(CodeTerms),
    CodeDisabled,
    CodeUsed { order: OrderId },
    CodeReturned { order: OrderId },
}

/// The seats and the waiting list of one show. `cart` also stands for that cart's order.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum StockEvent {
    SeatsTaken { cart: CartId, tier: String, count: i64 },
    SeatsReleased { cart: CartId, tier: String, count: i64 },
    WaitingJoined { entry: String, buyer: String, tier: String, count: i64 },
    WaitingLeft { entry: String },
    OfferMade { entry: String },
    OfferClaimed { entry: String, cart: CartId },
    OfferDue { entry: String },
    OfferLapsed { entry: String },
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum CartEvent {
    CartOpened { show: ShowId, buyer: String },
    ItemsAdded { tier: String, count: i64, price: Cents },
    ItemsRemoved { tier: String, count: i64 },
    CodeChosen { code: Option<CodeId> },
    CartDue { round: u32 },
    CartClosed { reason: Reason },
    CartCheckedOut,
    WindUpOrdered,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum OrderEvent {
    OrderPlaced { show: ShowId, buyer: String, code: Option<CodeId>, seats: Vec<Seat>, total: Cents },
    PaymentStarted { attempt: u32, card: String, amount: Cents },
    PaymentDeclined { attempt: u32 },
    OrderPaid,
    OrderDue,
    OrderClosed { reason: Reason },
    LatePaymentRejected { amount: Cents },
    RefundRequested { refund: u32, seats: Vec<usize> },
    RefundApproved { refund: u32, seats: Vec<usize>, amount: Cents },
    RefundDenied { refund: u32, seats: Vec<usize> },
}

/// The money of one order.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum PaymentEvent {
    ChargeStarted { attempt: u32, amount: Cents },
    ChargeSucceeded { attempt: u32, amount: Cents },
    ChargeFailed { attempt: u32 },
    RefundStarted { refund: u32, attempt: u32, amount: Cents },
    RefundSucceeded { refund: u32, attempt: u32, amount: Cents },
    RefundFailed { refund: u32, attempt: u32 },
    ProviderAnswered(Outcome),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum TicketEvent {
    TicketIssued { order: OrderId, show: ShowId, tier: String, holder: String },
    TransferOffered { to: String },
    TransferAccepted { holder: String, barcode: u32 },
    TransferWithdrawn,
    CheckedIn { barcode: u32 },
    CheckedOut,
    TicketVoided,
}

/// What one show has earned.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum AccountEvent {
    SaleBooked { order: OrderId, gross: Cents, fee: Cents },
    RefundBooked { order: OrderId, refund: u32, gross: Cents, fee: Cents },
    PayoutStarted { payout: String, amount: Cents, bank: String },
    PayoutSent { payout: String, amount: Cents },
    PayoutFailed { payout: String, amount: Cents },
    BankAnswered(Outcome),
}

macro_rules! prefixes {
    ($($events:ty: $prefix:literal,)*) => {
        $(impl Events for $events {
            const PREFIX: &str = $prefix;
        })*
    };
}

prefixes! {
    OrganiserEvent: "organiser-", ShowEvent: "show-", CodeEvent: "code-", StockEvent: "stock-", CartEvent: "cart-",
    OrderEvent: "order-", PaymentEvent: "payment-", TicketEvent: "ticket-", AccountEvent: "account-",
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct CodeTerms {
    pub show: ShowId,
    pub off: Off,
    pub max_uses: i64,
    pub tier: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Off {
    Percent(i64),
    Cents(Cents),
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Seat {
    pub tier: String,
    pub price: Cents,
    pub discount: Cents,
}

/// Why a cart or an unpaid order was closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reason {
    Withdrawn,
    Expired,
    ShowCancelled,
}
