//! The provider is asked for the right movements, and has made exactly those that the log reports.

use std::collections::BTreeMap;

use dacapo_service::invariants::prelude::*;
use dacapo_sim::prelude::*;
use serde_json::Value;
use tickets::events::{AccountEvent::*, OrderEvent::*, PaymentEvent::*, *};

use crate::provider::{Books, provider};

/// The movements that one order or one account has started, by their references.
#[derive(Default, Serialize, Deserialize)]
pub struct Movements {
    /// The path and the body of each call.
    calls: BTreeMap<String, (String, Value)>,
    /// Whether the provider has made it, once it has said so for certain.
    is_made: BTreeMap<String, bool>,
    /// The charge that has succeeded.
    charge: String,
}

impl Movements {
    fn start(&mut self, path: &str, reference: String, amount: Cents, target: String) -> RuleResult {
        let body = json!({ "reference": reference, "amount": amount, "target": target });
        self.calls.insert(reference, (path.into(), body));
        Ok(())
    }

    fn end(&self, reference: String, is_made: bool) -> RuleResult {
        let told = self.is_made.get(&reference);
        ensure(
            told == Some(&is_made),
            format!("{reference} ends with made = {is_made}, but the provider said {told:?}"),
        )
    }

    fn on_payment(&mut self, order: Id<PaymentEvent>, event: PaymentEvent) -> RuleResult {
        let charge = |attempt| format!("charge:{}:{attempt}", order.as_str());
        let refund_of = |refund, attempt| format!("refund:{}:{refund}:{attempt}", order.as_str());
        match event {
            ChargeSucceeded { attempt, .. } => {
                self.charge = charge(attempt);
                self.end(charge(attempt), true)
            }
            ChargeFailed { attempt } => self.end(charge(attempt), false),
            RefundStarted { refund, attempt, amount } => {
                self.start("/refunds", refund_of(refund, attempt), amount, self.charge.clone())
            }
            RefundSucceeded { refund, attempt, .. } => self.end(refund_of(refund, attempt), true),
            RefundFailed { refund, attempt } => self.end(refund_of(refund, attempt), false),
            _ => Ok(()),
        }
    }

    fn on_account(&mut self, show: Id<AccountEvent>, event: AccountEvent) -> RuleResult {
        let reference = |payout| format!("payout:{}:{payout}", show.as_str());
        match event {
            PayoutStarted { payout, amount, bank } => self.start("/payouts", reference(payout), amount, bank),
            PayoutSent { payout, .. } => self.end(reference(payout), true),
            PayoutFailed { payout, .. } => self.end(reference(payout), false),
            _ => Ok(()),
        }
    }

    fn on_answer(&mut self, event: &Observed) -> RuleResult {
        let Some(call) = &event.call else { return Ok(()) };
        let reference = call.sent["reference"].as_str().unwrap_or_default();
        let Some((path, body)) = self.calls.get(reference) else {
            return ensure(false, format!("asks for {reference}, which was never started"));
        };
        let is_settling = call.path == "/settle";
        let is_made = match call.effect {
            Effect::Done if is_settling => call.body["made"].as_bool(),
            Effect::Done => Some(true),
            Effect::Refused if !is_settling => Some(false),
            _ => None,
        };
        self.is_made.extend(is_made.map(|it| (reference.to_owned(), it)));
        let is_right = call.path == *path && call.sent == *body && call.idempotency_key == reference;
        ensure(is_settling || is_right, format!("sends {} instead of {body}, or with a wrong key", call.sent))
    }
}

/// Rules 18, 25 and 38: each call asks for what was started, and only a certain answer ends a movement.
pub fn movements_follow_the_provider() -> Invariant<Movements> {
    Invariant::new("movements_follow_the_provider", Movements::default())
        .by_id::<OrderEvent>()
        .by_id::<PaymentEvent>()
        .by_id::<AccountEvent>()
        .on_events_with_id(|movements, order: OrderId, event| {
            let PaymentStarted { attempt, card, amount } = event else { return Ok(()) };
            movements.start("/charges", format!("charge:{}:{attempt}", order.as_str()), amount, card)
        })
        .on_events_with_id(Movements::on_payment)
        .on_events_with_id(Movements::on_account)
        .except(types![ProviderAnswered, BankAnswered])
        .on("ProviderAnswered", Movements::on_answer)
        .on("BankAnswered", Movements::on_answer)
}

/// The reference and the amount of the movement that an event reports as made.
fn movement(event: &Event) -> Option<(String, Cents)> {
    let (_, id) = event.key.as_str().split_once('-')?;
    let data: Value = event.data.to().ok()?;
    let reference = match event.event_type.as_str() {
        "ChargeSucceeded" => format!("charge:{id}:{}", data["attempt"]),
        "RefundSucceeded" => format!("refund:{id}:{}:{}", data["refund"], data["attempt"]),
        "PayoutSent" => format!("payout:{id}:{}", data["payout"].as_str()?),
        _ => return None,
    };
    Some((reference, data["amount"].as_i64()?))
}

pub fn the_provider_agrees_with_the_log() -> Eventually {
    let meaning = "the provider has made exactly the charges, refunds and payouts of the log";
    promise("the_provider_agrees_with_the_log", meaning).outside_at_the_end(provider(), |books: &Books, log| {
        let mut reported: Vec<_> = log.iter().filter_map(movement).collect();
        for made in books.charges.iter().chain(&books.refunds).chain(&books.payouts) {
            let found = reported.iter().position(|it| it.0 == made.reference && it.1 == made.amount);
            reported.remove(found.ok_or_else(|| format!("the log does not report {made:?}"))?);
        }
        reported.first().map_or(Ok(()), |it| Err(format!("the provider has not made {it:?}")))
    })
}
