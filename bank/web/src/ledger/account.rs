//! An account as its owner sees it: balance, latest entries, points.

use std::collections::VecDeque;

use dacapo_bank::{
    events::Why,
    ids::{AccountId, TransactionId, UserId},
    money::Pence,
};
use dacapo_core::{Event, Position, Version};
use serde::Serialize;

use super::{ENTRIES_MAX, Payment, view::AccountView};

/// An open account.
#[derive(Debug, Clone, PartialEq)]
pub struct Account {
    /// Whose it is.
    pub owner: UserId,
    /// The account's display name.
    pub name: String,
    /// What it holds.
    pub balance: Pence,
    /// Its points from the `nectar` service.
    pub points: u64,
    /// The latest `ENTRIES_MAX` entries, oldest first.
    pub entries: VecDeque<Entry>,
    /// Whether there were entries before these.
    pub more: bool,
}

/// Whether money came or went.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    /// It came.
    Credit,
    /// It went.
    Debit,
}

/// A line of a statement.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Entry {
    /// The position of its event in the log.
    pub position: Position,
    /// Its number among the events of the account.
    pub version: Version,
    /// Microseconds since 1970.
    pub time: u64,
    /// Whether money came or went.
    pub direction: Direction,
    /// Why.
    pub why: Why,
    /// In a few words, for people.
    pub title: String,
    /// How much.
    pub pence: Pence,
    /// What the account held afterwards.
    pub balance: Pence,
    /// What the payer wrote.
    pub reference: String,
    /// The payment that it is part of.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transaction: Option<TransactionId>,
    /// The idempotency key of the request that caused it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
    /// The account that has paid, for a transfer that came in.
    #[serde(skip)]
    pub payer: Option<AccountId>,
}

/// The payload of a debit or credit.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Move {
    pub(crate) direction: Direction,
    pub(crate) transaction: Option<TransactionId>,
    pub(crate) why: Why,
    pub(crate) pence: Pence,
    pub(crate) request: Option<String>,
}

impl Direction {
    /// The balance after such a change. The services keep balances within their range. If a log violates this, the
    /// audit reports it; here the balance is clamped.
    pub(crate) fn apply(self, balance: Pence, pence: Pence) -> Pence {
        match self {
            Self::Credit => balance.plus(pence).unwrap_or(Pence::MAX),
            Self::Debit => balance.minus(pence).unwrap_or(Pence::ZERO),
        }
    }

    /// The balance before such a change.
    pub(crate) fn undo(self, balance: Pence, pence: Pence) -> Pence {
        match self {
            Self::Credit => Self::Debit.apply(balance, pence),
            Self::Debit => Self::Credit.apply(balance, pence),
        }
    }
}

impl Entry {
    /// The statement's entry for an event, after which the account held `balance`.
    pub(crate) fn new(event: &Event, money: Move, balance: Pence, order: Option<&Payment>) -> Self {
        let Move { direction, transaction, why, pence, request } = money;
        Self {
            position: event.position,
            version: event.version,
            time: event.time.0,
            direction,
            why,
            title: title(direction, why, order),
            pence,
            balance,
            reference: order.map_or_default(|order| order.reference.clone()),
            transaction,
            request,
            payer: order
                .filter(|_| (why, direction) == (Why::Transfer, Direction::Credit))
                .map(|order| order.from.clone()),
        }
    }
}

impl Account {
    pub(super) fn opened(owner: UserId, name: String) -> Self {
        Self { owner, name, balance: Pence::ZERO, points: 0, entries: VecDeque::new(), more: false }
    }

    /// Applies a debit or credit, and returns its entry.
    pub(super) fn add_entry(&mut self, event: &Event, money: Move, order: Option<&Payment>) -> Entry {
        self.balance = money.direction.apply(self.balance, money.pence);
        let entry = Entry::new(event, money, self.balance, order);
        if self.entries.len() == ENTRIES_MAX {
            self.entries.pop_front();
            self.more = true;
        }
        self.entries.push_back(entry.clone());
        entry
    }

    pub(super) fn view(&self, id: &AccountId) -> AccountView {
        AccountView {
            id: id.clone(),
            name: self.name.clone(),
            balance: self.balance,
            points: self.points,
            entries: self.entries.iter().rev().cloned().collect(),
            more: self.more,
        }
    }
}

fn title(direction: Direction, why: Why, order: Option<&Payment>) -> String {
    match (why, direction, order) {
        (Why::Deposit, ..) => "Deposit".to_owned(),
        (Why::Withdrawal, ..) => "Withdrawal".to_owned(),
        (Why::Cashback, ..) => "Nectar cashback".to_owned(),
        (Why::Transfer, Direction::Credit, Some(order)) => format!("From {}", order.from),
        (Why::Transfer, Direction::Debit, Some(order)) => format!("To {}", order.to),
        (Why::Transfer, _, None) => "Transfer".to_owned(),
    }
}
