//! Tells payments from the other calls to providers.
//!
//! A call is a payment if it has a field such as `amount` and the application stores its receipt, or if its path ends in a word such as `charge`.

use super::Judge;
use crate::{
    observe::protocols::http::Message,
    script::{
        Call, ScriptRun,
        request::{ends_like_id, fields},
    },
    trials::compare::{
        Difference, Origin,
        calls::{issued_by, route_of},
    },
};

/// A call moves money if the last segment of its path is one of these, or its plural.
const PAYMENT_HINTS: [&str; 7] = ["charge", "pay", "payment", "capture", "refund", "transfer", "payout"];

/// A field holds money if its name contains one of these. Other numbers may be a time to live, or a count.
const MONEY_HINTS: [&str; 7] = ["amount", "price", "total", "cents", "pence", "fee", "currency"];

/// The range of plausible amounts. Smaller numbers are mostly flags and ids, and larger ones times and telephone numbers.
const AMOUNTS: std::ops::Range<f64> = 5.0..1e8;

impl Judge<'_> {
    /// Whether a call moves money. `run` is one in which it has succeeded.
    pub(in crate::trials) fn is_payment(&self, call: &Call, run: &ScriptRun) -> bool {
        let route = route_of(call).to_lowercase();
        let segment = route.rsplit('/').find(|it| !matches!(*it, "" | "{id}")).unwrap_or_default();
        let is_stored = |receipt: &str| {
            let tables = run.readings.iter().flat_map(|reading| &reading.tables);
            tables.flat_map(|table| table.added.iter().flatten()).any(|value| value.as_str() == Some(receipt))
        };
        let keeps_receipt = issued_by(call, &self.rules).iter().any(|(_, receipt)| is_stored(receipt));
        let has_payment_name = PAYMENT_HINTS.contains(&segment.trim_end_matches('s'));
        has_payment_name || (keeps_receipt && names_money(&fields_of(call)) && !is_mail(call))
    }

    /// Whether a difference is about a route at which the baseline pays.
    pub(super) fn is_of_payment(&self, difference: &Difference, baseline: &ScriptRun) -> bool {
        let Origin::Call { provider, route, .. } = &difference.origin else { return false };
        let mut calls = baseline.calls.iter().filter(|call| call.provider == *provider && route_of(call) == *route);
        calls.any(|call| self.is_payment(call, baseline))
    }
}

/// Whether a call sends a mail, which providers also accept by HTTP.
pub(crate) fn is_mail(call: &Call) -> bool {
    call.method == "MAIL" || call.body.contains('@') || call.body.contains("%40") || call.path.contains("mail")
}

fn names_money(fields: &[(String, String)]) -> bool {
    fields.iter().any(|(name, _)| MONEY_HINTS.iter().any(|hint| name.to_lowercase().contains(hint)))
}

pub(crate) fn amounts_of(call: &Call) -> Vec<f64> {
    fields_of(call).iter().filter_map(|(name, value)| amount(name, value)).collect()
}

fn fields_of(call: &Call) -> Vec<(String, String)> {
    let headers = vec![("content-type".to_owned(), call.content_type.clone())];
    let message = Message { headers, body: call.body.clone().into_bytes(), ..Message::default() };
    fields(&message)
}

/// The value of a field, if it may be an amount.
pub(crate) fn amount(name: &str, text: &str) -> Option<f64> {
    number(text).filter(|number| AMOUNTS.contains(number) && !ends_like_id(name))
}

pub(crate) fn number(text: &str) -> Option<f64> {
    text.trim_matches('"').parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_is_money_only_under_such_a_name() {
        assert!(names_money(&[("order.totalCents".to_owned(), "1250".to_owned())]));
        assert!(!names_money(&[("ttl".to_owned(), "3600".to_owned())]));
    }
}
