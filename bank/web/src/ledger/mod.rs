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
pub(crate) use view::View;
pub use view::{AccountView, Change, News};

pub(crate) use account::Move;

/// The most entries that are kept for an account. Older ones are read from the log.
pub(crate) const ENTRIES_MAX: usize = 40;
/// The most payments that are kept for a user.
pub(crate) const PAYMENTS_MAX: usize = 20;
/// The most changes (*news*) that are kept for a user. A page that missed more gets the whole state.
pub(crate) const NEWS_MAX: usize = 256;
/// The most decided payments that are kept. Later events, such as a cashback, refer to them.
pub(crate) const ORDERS_MAX: usize = 20_000;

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

/// All that the web page shows, folded from the log.
#[derive(Debug, Clone, Default)]
pub struct Ledger {
    position: Position,
    accounts: BTreeMap<AccountId, Account>,
    users: BTreeMap<UserId, Customer>,
    forgotten: Vec<UserId>,
    /// All payments that are remembered, pending or decided.
    orders: BTreeMap<TransactionId, Payment>,
    /// The ids of decided orders, oldest first. The oldest are dropped from `orders`.
    decided: VecDeque<TransactionId>,
}

/// What is known of a user.
#[derive(Debug, Clone, Default)]
struct Customer {
    /// Whether the log has the user's `UserCreated`. An account may be opened for an id without one.
    is_created: bool,
    /// `None` once the user is forgotten.
    name: Option<String>,
    accounts: BTreeSet<AccountId>,
    /// Oldest first.
    payments: VecDeque<TransactionId>,
    /// The latest changes, oldest first, each with the user's mark after it (see `Ledger::mark`).
    news: VecDeque<(News, u64)>,
    /// The position of the latest change that was dropped from `news`, and the user's mark after it.
    last_dropped: (Position, u64),
}

#[derive(Deserialize)]
struct Points {
    points: u64,
}

impl Ledger {
    /// The position of the last event that was applied.
    pub fn position(&self) -> Position {
        self.position
    }

    /// An account.
    pub fn account(&self, id: &AccountId) -> Option<&Account> {
        self.accounts.get(id)
    }

    /// Whether this user was ever created.
    pub fn knows(&self, user: &UserId) -> bool {
        self.users.get(user).is_some_and(|customer| customer.is_created)
    }

    /// The users who were forgotten.
    pub fn forgotten(&self) -> &[UserId] {
        &self.forgotten
    }

    /// Whether the account is this user's.
    pub fn owns(&self, user: &UserId, account: &AccountId) -> bool {
        self.accounts.get(account).is_some_and(|account| account.owner == *user)
    }

    /// Whether the account's owner is forgotten.
    pub(crate) fn is_closed(&self, account: &AccountId) -> bool {
        self.accounts.get(account).is_some_and(|account| self.forgotten.contains(&account.owner))
    }

    /// Adds the payer's name to an entry that is about to be shown. Kept entries have none, so that it can be forgotten.
    pub(crate) fn name_payer(&self, entry: &mut Entry) {
        let Some(payer) = &entry.payer else { return };
        let owner = self.accounts.get(payer).and_then(|account| self.users.get(&account.owner));
        if let Some(name) = owner.and_then(|owner| owner.name.as_ref()) {
            entry.title = format!("From {name} ({payer})");
        }
    }

    /// A payment, while it is remembered.
    pub(crate) fn payment(&self, id: &TransactionId) -> Option<&Payment> {
        self.orders.get(id)
    }

    /// Applies the next event of the log. One that it has already seen changes nothing. Nor does a malformed one, since
    /// a fold cannot refuse an event.
    pub fn take(&mut self, event: &Event) {
        if event.position <= self.position {
            return;
        }
        self.position = event.position;
        match event.event_type.as_str() {
            UserCreated::TYPE => self.on_user_created(event),
            FORGOTTEN => {
                let Some(personal::Change::Forgotten(persons)) = personal::Change::of(event) else { return };
                for user in persons.iter().filter_map(|key| UserId::new(key.as_str().strip_prefix("user-")?).ok()) {
                    if let Some(customer) = self.users.get_mut(&user) {
                        customer.name = None;
                    }
                    self.forgotten.push(user);
                }
            }
            AccountCreated::TYPE => self.on_account_created(event),
            PendingTransaction::TYPE => self.on_order(event),
            AcceptedTransaction::TYPE => self.on_decision(event, Status::Accepted, None),
            RejectedTransaction::TYPE => {
                if let Ok(rejected) = RejectedTransaction::read(event) {
                    self.on_decision(event, Status::Rejected, Some(rejected.reason));
                }
            }
            ConfirmedDebit::TYPE => {
                if let Ok(ConfirmedDebit { transaction, why, pence, request }) = ConfirmedDebit::read(event) {
                    self.on_move(event, Move { direction: Direction::Debit, transaction, why, pence, request });
                }
            }
            ConfirmedCredit::TYPE => {
                if let Ok(ConfirmedCredit { transaction, why, pence, request }) = ConfirmedCredit::read(event) {
                    self.on_move(event, Move { direction: Direction::Credit, transaction, why, pence, request });
                }
            }
            POINTS_EARNED => self.on_points(event, u64::saturating_add),
            POINTS_SPENT => self.on_points(event, u64::saturating_sub),
            _ => {}
        }
    }

    fn on_user_created(&mut self, event: &Event) {
        let id = event.key.as_str().strip_prefix("user-").and_then(|id| UserId::new(id).ok());
        if let (Some(id), Ok(UserCreated { name, .. })) = (id, UserCreated::read(event)) {
            let customer = self.users.entry(id).or_default();
            (customer.is_created, customer.name) = (true, Some(name));
        }
    }

    fn on_account_created(&mut self, event: &Event) {
        let Ok(AccountCreated { user, account: id, name }) = AccountCreated::read(event) else { return };
        if self.accounts.contains_key(&id) || event.key != id.key() {
            return;
        }
        let account = Account::opened(user.clone(), name);
        let change = Change::Opened { account: account.view(&id) };
        self.users.entry(user.clone()).or_default().accounts.insert(id.clone());
        self.accounts.insert(id, account);
        self.push_news(&user, event, change);
    }

    fn on_order(&mut self, event: &Event) {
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
            self.push_news(&payer, event, Change::Payment { payment: payment.clone() });
        }
        self.orders.insert(id, payment);
    }

    fn on_decision(&mut self, event: &Event, status: Status, reason: Option<dacapo_bank::events::Reason>) {
        let Some(payment) = TransactionId::of_key(&event.key).and_then(|id| self.orders.get_mut(&id)) else { return };
        if payment.status != Status::Pending {
            return;
        }
        payment.set_decision(status, reason);
        let payment = payment.clone();
        self.decided.push_back(payment.id.clone());
        if let Some(payer) = self.accounts.get(&payment.from).map(|account| account.owner.clone()) {
            self.push_news(&payer, event, Change::Payment { payment });
        }
        if self.decided.len() > ORDERS_MAX
            && let Some(oldest) = self.decided.pop_front()
        {
            self.orders.remove(&oldest);
        }
    }

    fn on_move(&mut self, event: &Event, money: Move) {
        let Some(id) = event.key.as_str().strip_prefix("acc-").and_then(|id| AccountId::new(id).ok()) else { return };
        let order = money.transaction.as_ref().and_then(|transaction| self.orders.get(transaction));
        let Some(account) = self.accounts.get_mut(&id) else { return };
        let entry = account.add_entry(event, money, order);
        let owner = account.owner.clone();
        let balance = account.balance;
        self.push_news(&owner, event, Change::Entry { account: id, balance, entry });
    }

    fn on_points(&mut self, event: &Event, update: impl Fn(u64, u64) -> u64) {
        // The points of an account are counted by the service `nectar`, on a key of its own.
        let Some(id) = event.key.as_str().strip_prefix("nectar-").and_then(|id| AccountId::new(id).ok()) else {
            return;
        };
        let (Some(account), Ok(Points { points })) = (self.accounts.get_mut(&id), event.data.to()) else { return };
        account.points = update(account.points, points);
        let (owner, points) = (account.owner.clone(), account.points);
        self.push_news(&owner, event, Change::Points { account: id, points });
    }

    /// Records a change for a user. An event concerns at most one user, so its position identifies the change.
    fn push_news(&mut self, user: &UserId, event: &Event, change: Change) {
        let customer = self.users.entry(user.clone()).or_default();
        let (latest, mark) = customer.latest();
        debug_assert!(latest < event.position, "news come in order");
        let mark = digest_of(mark, &(event.position.0, event.id.as_str(), event.data.as_str()));
        customer.news.push_back((News { position: event.position, change }, mark));
        if customer.news.len() > NEWS_MAX
            && let Some((oldest, mark)) = customer.news.pop_front()
        {
            customer.last_dropped = (oldest.position, mark);
        }
    }

    /// Everything that a user may see.
    pub(crate) fn view(&self, user: &UserId) -> View {
        let unknown = Customer::default();
        let customer = self.users.get(user).unwrap_or(&unknown);
        let mut accounts: Vec<_> =
            customer.accounts.iter().filter_map(|id| Some(self.accounts.get(id)?.view(id))).collect();
        for entry in accounts.iter_mut().flat_map(|account| &mut account.entries) {
            self.name_payer(entry);
        }
        let payments = customer.payments.iter().rev().filter_map(|id| self.orders.get(id)).cloned().collect();
        View { position: self.position, accounts, payments }
    }

    /// A user's changes after a position. `None` if some of them are no longer kept.
    pub fn news(&self, user: &UserId, after: Position) -> Option<Vec<News>> {
        let Some(customer) = self.users.get(user) else { return Some(Vec::new()) };
        if after < customer.last_dropped.0 {
            return None;
        }
        let mut all: Vec<_> =
            customer.news.iter().map(|(news, _)| news).filter(|news| news.position > after).cloned().collect();
        for news in &mut all {
            if let Change::Entry { entry, .. } = &mut news.change {
                self.name_payer(entry);
            }
        }
        Some(all)
    }

    /// A user's *mark* is a running hash of all that user's changes. Two logs with different changes have different marks,
    /// however long each is. So a backup that was restored and has grown since is distinguished from the log that it came from.
    pub(crate) fn mark(&self, user: &UserId) -> String {
        format_mark(self.users.get(user).map_or(0, |customer| customer.latest().1))
    }

    /// Like `news`, for a page that had this mark at that position. Also `None` if the mark is from another log.
    pub(crate) fn news_since(&self, user: &UserId, after: Position, mark: &str) -> Option<Vec<News>> {
        let unknown = Customer::default();
        let customer = self.users.get(user).unwrap_or(&unknown);
        let known = customer.news.iter().rev().find(|(news, _)| news.position <= after);
        let expected = known.map_or(customer.last_dropped.1, |(_, mark)| *mark);
        (format_mark(expected) == mark).then(|| self.news(user, after)).flatten()
    }
}

impl Customer {
    /// The position of the latest news, and the mark after it.
    fn latest(&self) -> (Position, u64) {
        self.news.back().map_or(self.last_dropped, |(news, mark)| (news.position, *mark))
    }
}

/// Formats a mark as a string for the page, since a JavaScript number has only 53 bits.
fn format_mark(mark: u64) -> String {
    format!("{mark:016x}")
}

#[cfg(test)]
mod tests;
