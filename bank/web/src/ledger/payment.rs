//! A payment as its payer sees it: pending, then accepted or rejected with the reason.

use dacapo_bank::{
    events::{PendingTransaction, Reason},
    ids::{AccountId, TransactionId},
    money::Pence,
};
use dacapo_core::Event;
use serde::Serialize;

use crate::outcome;

/// What became of a payment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// It is not decided yet.
    Pending,
    /// The money moved.
    Accepted,
    /// No money moved.
    Rejected,
}

/// A payment that was ordered.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Payment {
    /// Its id.
    pub id: TransactionId,
    /// Who pays.
    pub from: AccountId,
    /// Who is paid.
    pub to: AccountId,
    /// How much.
    pub pence: Pence,
    /// What the payer wrote.
    pub reference: String,
    /// When it was ordered, in microseconds since 1970.
    pub time: u64,
    /// What became of it.
    pub status: Status,
    /// Why it was rejected, for programs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<Reason>,
    /// Why it was rejected, for people.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sentence: Option<String>,
    /// The idempotency key of the request that ordered it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
}

impl Payment {
    pub(super) fn ordered(id: TransactionId, order: PendingTransaction, event: &Event) -> Self {
        let PendingTransaction { from, to, pence, reference, request } = order;
        Self {
            id,
            from,
            to,
            pence,
            reference,
            time: event.time.0,
            status: Status::Pending,
            reason: None,
            sentence: None,
            request,
        }
    }

    /// Records the decision. The event's own message is not used, since it may reveal the other account's balance.
    pub(super) fn set_decision(&mut self, status: Status, reason: Option<Reason>) {
        self.status = status;
        self.sentence = reason.map(|reason| outcome::sentence(reason, &self.from, &self.to));
        self.reason = reason;
    }
}
