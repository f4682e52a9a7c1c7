//! Stands in for the payment provider. `API.md` says how it behaves.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_sim::typed::prelude::*;
use serde_json::json;

#[derive(Debug, Clone, PartialEq, Eq, Hash, Deserialize)]
pub struct Booking {
    pub reference: String,
    #[serde(default)]
    pub amount: i64,
    /// The card of a charge, the charge of a refund, or the bank of a payout.
    #[serde(default)]
    pub target: String,
}

/// All money that the provider has moved.
#[derive(Debug, Clone, Default, Hash)]
pub struct Books {
    pub charges: Vec<Booking>,
    pub refunds: Vec<Booking>,
    pub payouts: Vec<Booking>,
    settled: BTreeSet<String>,
    /// The charges for which a refund was tried.
    tried: BTreeSet<String>,
    /// Whether the request with each idempotency key was accepted.
    accepted: BTreeMap<String, bool>,
}

impl Books {
    fn can_refund(&mut self, refund: &Booking) -> bool {
        let Some(charge) = self.charges.iter().find(|it| it.reference == refund.target) else { return false };
        let is_first = self.tried.insert(refund.target.clone());
        let refunded: i64 = self.refunds.iter().filter(|it| it.target == refund.target).map(|it| it.amount).sum();
        refunded + refund.amount <= charge.amount && !(is_first && charge.target == "flaky")
    }

    fn book(&mut self, path: &str, booking: Booking) -> bool {
        let list = match path {
            _ if booking.amount < 1 || self.settled.contains(&booking.reference) => return false,
            "/charges" if booking.target != "declined" => &mut self.charges,
            "/refunds" if self.can_refund(&booking) => &mut self.refunds,
            "/payouts" if booking.target != "frozen" => &mut self.payouts,
            _ => return false,
        };
        list.push(booking);
        true
    }

    fn settle(&mut self, reference: String) -> bool {
        let made = self.charges.iter().chain(&self.refunds).chain(&self.payouts).any(|it| it.reference == reference);
        self.settled.insert(reference);
        made
    }
}

pub fn provider() -> Outside<Books> {
    outside("provider", Books::default(), |books: &mut Books, request| {
        let Ok(booking) = request.json::<Booking>() else { return Response::error(400, "the body cannot be read") };
        if request.path == "/settle" {
            return Response::json(200, &json!({ "made": books.settle(booking.reference) }));
        }
        let known = books.accepted.get(&request.idempotency_key).copied();
        let is_accepted = known.unwrap_or_else(|| books.book(&request.path, booking));
        books.accepted.insert(request.idempotency_key.clone(), is_accepted);
        if is_accepted { Response::json(201, "made") } else { Response::error(402, "refused") }
    })
}
