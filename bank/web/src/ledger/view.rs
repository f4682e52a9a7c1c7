//! What is sent to a page: everything that a user may see, and the changes to it.

use dacapo_bank::{ids::AccountId, money::Pence};
use dacapo_core::Position;
use serde::Serialize;

use super::{Entry, Payment};

/// Everything that a user may see.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) struct View {
    /// The position of the log that the view shows.
    pub(crate) position: Position,
    /// Sorted by id.
    pub(crate) accounts: Vec<AccountView>,
    /// Newest first.
    pub(crate) payments: Vec<Payment>,
}

/// An account of a user.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct AccountView {
    /// Its id, to which others pay.
    pub id: AccountId,
    /// Its display name.
    pub name: String,
    /// What it holds.
    pub balance: Pence,
    /// Its points from the `nectar` service.
    pub points: u64,
    /// Newest first.
    pub entries: Vec<Entry>,
    /// Whether there were entries before these.
    pub more: bool,
}

/// A change of what a user sees, with the position of its event.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct News {
    /// The position of the event in the log.
    pub position: Position,
    /// The change.
    #[serde(flatten)]
    pub change: Change,
}

/// What has changed.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(tag = "change", rename_all = "snake_case")]
pub enum Change {
    /// An account is open.
    Opened {
        /// The new account.
        account: AccountView,
    },
    /// Money came or went.
    Entry {
        /// On which account.
        account: AccountId,
        /// What it holds now.
        balance: Pence,
        /// The statement's new line.
        entry: Entry,
    },
    /// A payment was ordered or decided.
    Payment {
        /// The payment's new state.
        payment: Payment,
    },
    /// Points were earned or spent.
    Points {
        /// Of which account.
        account: AccountId,
        /// How many there are now.
        points: u64,
    },
}

impl View {
    /// All the money of the user.
    pub(crate) fn total(&self) -> u64 {
        self.accounts.iter().map(|account| account.balance.get()).sum()
    }
}
