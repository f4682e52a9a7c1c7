//! The data of the web page, computed from the event log: accounts with their latest entries, payments, points, and the
//! latest changes of each user.
//!
//! It is kept in memory only, and rebuilt by following the log from the beginning. Entries, payments and changes are
//! limited in number; older ones are in the log.

mod account;
mod payment;
mod view;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use dacapo_bank::{
    events::{
        AcceptedTransaction, AccountCreated, AccountCreationRequest, ConfirmedCredit, ConfirmedDebit, Fact as _,
        PendingTransaction, RejectedTransaction, UserCreated,
    },
    ids::{AccountId, TransactionId, UserId},
};
use dacapo_core::{Event, EventType, Position, digest::digest_of, personal};
use serde::Deserialize;

pub use account::{Account, Direction, Entry};
pub use payment::{Payment, Status};
pub use view::{AccountView, Change, News, View};

pub(crate) use account::Move;

/// Entries kept for an account; older ones are read from the log.
pub const ENTRIES_MAX: usize = 40;
/// Payments kept for a user.
pub const PAYMENTS_MAX: usize = 20;
/// Changes kept for a user. A page that missed more gets the whole state.
pub const NEWS_MAX: usize = 256;
/// Decided payments that are kept, since later events such as a cashback refer to them.
pub const ORDERS_MAX: usize = 20_000;

const POINTS_EARNED: &str = "PointsEarned";
const POINTS_SPENT: &str = "PointsSpent";

/// The types that the ledger follows.
pub fn types() -> Vec<EventType> {
    vec![
        UserCreated::event_type(),
        EventType::of(FORGOTTEN),
        AccountCreationRequest::event_type(),
        AccountCreated::event_type(),
        PendingTransaction::event_type(),
        AcceptedTransaction::event_type(),
        RejectedTransaction::event_type(),
        ConfirmedDebit::event_type(),
        ConfirmedCredit::event_type(),
        EventType::of(POINTS_EARNED),
        EventType::of(POINTS_SPENT),
    ]
}

/// The type of the event by which the bus forgets persons.
const FORGOTTEN: &str = "$Forgotten";

/// The fold.
#[derive(Debug, Clone, Default)]
pub struct Ledger {
    position: Position,
    accounts: BTreeMap<AccountId, Account>,
    users: BTreeMap<UserId, Customer>,
    forgotten: Vec<UserId>,
    /// Whose account was asked for, until it is open.
    wishes: BTreeMap<AccountId, UserId>,
    orders: BTreeMap<TransactionId, Payment>,
    /// Orders in the order of their decisions; the oldest are forgotten.
    decided: VecDeque<TransactionId>,
}

/// What is known of a user.
#[derive(Debug, Clone, Default)]
struct Customer {
    /// Whether the log says so; accounts may be opened for anybody.
    is_made: bool,
    accounts: BTreeSet<AccountId>,
    /// Oldest first.
    payments: VecDeque<TransactionId>,
    /// Oldest first, each with the user's mark after it.
    news: VecDeque<(News, u64)>,
    /// The position of the latest news that is not kept any more, and the user's mark after it.
    forgotten: (Position, u64),
}

#[derive(Deserialize)]
struct Points {
    points: u64,
}

impl Ledger {
    /// Everything up to here is in it.
    pub fn position(&self) -> Position {
        self.position
    }

    /// An account.
    pub fn account(&self, id: &AccountId) -> Option<&Account> {
        self.accounts.get(id)
    }

    /// Whether somebody has asked for this account and it is not open yet.
    pub fn is_asked_for(&self, id: &AccountId) -> bool {
        self.wishes.contains_key(id)
    }

    /// Whether this user was ever made.
    pub fn knows(&self, user: &UserId) -> bool {
        self.users.get(user).is_some_and(|customer| customer.is_made)
    }

    /// The users who were forgotten.
    pub fn forgotten(&self) -> &[UserId] {
        &self.forgotten
    }

    /// Whether the account is this user's.
    pub fn owns(&self, user: &UserId, account: &AccountId) -> bool {
        self.accounts.get(account).is_some_and(|account| account.owner == *user)
    }

    /// A payment, while it is remembered.
    pub fn payment(&self, id: &TransactionId) -> Option<&Payment> {
        self.orders.get(id)
    }

    /// Takes the next event of the log; one that it has seen changes nothing. What is not of the bank's shape changes
    /// nothing either: a fold cannot refuse a fact.
    pub fn take(&mut self, event: &Event) {
        if event.position <= self.position {
            return;
        }
        self.position = event.position;
        match event.event_type.as_str() {
            UserCreated::TYPE => self.user_created(event),
            FORGOTTEN => {
                let Some(personal::Change::Forgotten(persons)) = personal::Change::of(event) else { return };
                self.forgotten
                    .extend(persons.iter().filter_map(|key| UserId::new(key.as_str().strip_prefix("user-")?).ok()));
            }
            AccountCreationRequest::TYPE => {
                if let Ok(wish) = AccountCreationRequest::read(event)
                    && !self.accounts.contains_key(&wish.account)
                {
                    self.wishes.insert(wish.account, wish.user);
                }
            }
            AccountCreated::TYPE => self.account_created(event),
            PendingTransaction::TYPE => self.ordered(event),
            AcceptedTransaction::TYPE => self.decide(event, Status::Accepted, None),
            RejectedTransaction::TYPE => {
                if let Ok(rejected) = RejectedTransaction::read(event) {
                    self.decide(event, Status::Rejected, Some(rejected.reason));
                }
            }
            ConfirmedDebit::TYPE => {
                if let Ok(ConfirmedDebit { transaction, why, pence, request }) = ConfirmedDebit::read(event) {
                    self.moved(event, Move { direction: Direction::Debit, transaction, why, pence, request });
                }
            }
            ConfirmedCredit::TYPE => {
                if let Ok(ConfirmedCredit { transaction, why, pence, request }) = ConfirmedCredit::read(event) {
                    self.moved(event, Move { direction: Direction::Credit, transaction, why, pence, request });
                }
            }
            POINTS_EARNED => self.counted(event, u64::saturating_add),
            POINTS_SPENT => self.counted(event, u64::saturating_sub),
            _ => {}
        }
    }

    fn user_created(&mut self, event: &Event) {
        let id = event.key.as_str().strip_prefix("user-").and_then(|id| UserId::new(id).ok());
        if let (Some(id), Ok(_)) = (id, UserCreated::read(event)) {
            self.users.entry(id).or_default().is_made = true;
        }
    }

    fn account_created(&mut self, event: &Event) {
        let Ok(AccountCreated { user, account: id, name }) = AccountCreated::read(event) else { return };
        self.wishes.remove(&id);
        if self.accounts.contains_key(&id) || event.key != id.key() {
            return;
        }
        let account = Account::opened(user.clone(), name);
        let change = Change::Opened { account: account.view(&id) };
        self.users.entry(user.clone()).or_default().accounts.insert(id.clone());
        self.accounts.insert(id, account);
        self.tell(&user, event, change);
    }

    fn ordered(&mut self, event: &Event) {
        let Some(id) = TransactionId::of_key(&event.key) else { return };
        let Ok(order) = PendingTransaction::read(event) else { return };
        if self.orders.contains_key(&id) {
            return;
        }
        let payment = Payment::ordered(id.clone(), order, event);
        if let Some(payer) = self.accounts.get(&payment.from).map(|account| account.owner.clone()) {
            let customer = self.users.entry(payer.clone()).or_default();
            customer.payments.push_back(id.clone());
            if customer.payments.len() > PAYMENTS_MAX {
                customer.payments.pop_front();
            }
            self.tell(&payer, event, Change::Payment { payment: payment.clone() });
        }
        self.orders.insert(id, payment);
    }

    fn decide(&mut self, event: &Event, status: Status, reason: Option<dacapo_bank::events::Reason>) {
        let Some(payment) = TransactionId::of_key(&event.key).and_then(|id| self.orders.get_mut(&id)) else { return };
        if payment.status != Status::Pending {
            return;
        }
        payment.decided(status, reason);
        let payment = payment.clone();
        self.decided.push_back(payment.id.clone());
        if let Some(payer) = self.accounts.get(&payment.from).map(|account| account.owner.clone()) {
            self.tell(&payer, event, Change::Payment { payment });
        }
        if self.decided.len() > ORDERS_MAX
            && let Some(oldest) = self.decided.pop_front()
        {
            self.orders.remove(&oldest);
        }
    }

    fn moved(&mut self, event: &Event, money: Move) {
        let Some(id) = event.key.as_str().strip_prefix("acc-").and_then(|id| AccountId::new(id).ok()) else { return };
        let order = money.transaction.as_ref().and_then(|transaction| self.orders.get(transaction));
        let Some(account) = self.accounts.get_mut(&id) else { return };
        let entry = account.enter(event, money, order);
        let owner = account.owner.clone();
        let balance = account.balance;
        self.tell(&owner, event, Change::Entry { account: id, balance, entry });
    }

    fn counted(&mut self, event: &Event, count: impl Fn(u64, u64) -> u64) {
        let Some(id) = event.key.as_str().strip_prefix("nectar-").and_then(|id| AccountId::new(id).ok()) else {
            return;
        };
        let (Some(account), Ok(Points { points })) = (self.accounts.get_mut(&id), event.data.to()) else { return };
        account.points = count(account.points, points);
        let (owner, points) = (account.owner.clone(), account.points);
        self.tell(&owner, event, Change::Points { account: id, points });
    }

    /// An event concerns one user at most, so that its position names the news.
    fn tell(&mut self, user: &UserId, event: &Event, change: Change) {
        let customer = self.users.entry(user.clone()).or_default();
        let (latest, mark) = customer.latest();
        debug_assert!(latest < event.position, "news come in order");
        let mark = digest_of(mark, &(event.position.0, event.id.as_str(), event.data.as_str()));
        customer.news.push_back((News { position: event.position, change }, mark));
        if customer.news.len() > NEWS_MAX
            && let Some((oldest, mark)) = customer.news.pop_front()
        {
            customer.forgotten = (oldest.position, mark);
        }
    }

    /// The whole of what a user may see.
    pub fn view(&self, user: &UserId) -> View {
        let none = Customer::default();
        let customer = self.users.get(user).unwrap_or(&none);
        let accounts = customer.accounts.iter().filter_map(|id| Some(self.accounts.get(id)?.view(id))).collect();
        let payments = customer.payments.iter().rev().filter_map(|id| self.orders.get(id)).cloned().collect();
        View { position: self.position, accounts, payments }
    }

    /// The news of a user after a position; none if some of them are not kept any more.
    pub fn news(&self, user: &UserId, after: Position) -> Option<Vec<News>> {
        let Some(customer) = self.users.get(user) else { return Some(Vec::new()) };
        if after < customer.forgotten.0 {
            return None;
        }
        Some(customer.news.iter().filter(|(news, _)| news.position > after).map(|(news, _)| news.clone()).collect())
    }

    /// Stands for everything that a user was ever told. Two logs that differ in it have different marks, however far
    /// each of them goes: a backup that was restored and has grown since is told from the log that it was made of.
    pub fn mark(&self, user: &UserId) -> String {
        marked(self.users.get(user).map_or(0, |customer| customer.latest().1))
    }

    /// The news after a position, for whoever had this mark there; none if that was in another log, too.
    pub fn news_since(&self, user: &UserId, after: Position, mark: &str) -> Option<Vec<News>> {
        let none = Customer::default();
        let customer = self.users.get(user).unwrap_or(&none);
        let known = customer.news.iter().rev().find(|(news, _)| news.position <= after);
        let there = known.map_or(customer.forgotten.1, |(_, mark)| *mark);
        (marked(there) == mark).then(|| self.news(user, after)).flatten()
    }
}

impl Customer {
    /// The position of the latest news, and the mark after it.
    fn latest(&self) -> (Position, u64) {
        self.news.back().map_or(self.forgotten, |(news, mark)| (news.position, *mark))
    }
}

/// As a page keeps it: a number of JavaScript has 53 bits.
fn marked(mark: u64) -> String {
    format!("{mark:016x}")
}

#[cfg(test)]
mod tests;
