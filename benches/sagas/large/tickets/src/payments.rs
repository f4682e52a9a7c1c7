//! Charges cards, and refunds the charges.

use std::collections::BTreeMap;

use dacapo_service::{Service, typed::prelude::*};
use serde_json::json;

use crate::{
    events::{OrderEvent::*, PaymentEvent::*, *},
    provider::{self, Verdict},
    reply::*,
};

type PaymentId = Id<PaymentEvent>;

pub fn payments() -> impl Service {
    Typed::<Payment>::new("payments")
        .strict()
        .outside(provider::NAME, provider::KEY_LIFETIME)
        .post("/payments/{order}/refunds/{refund}/retry", retry)
        .get("/payments/{order}", get_payment)
        .on_variant(variant!(PaymentStarted), on_order)
        .on_variant(variant!(RefundApproved), on_order)
        .on_variant(variant!(LatePaymentRejected), on_order)
        .on_variant(variant!(ProviderAnswered), on_answer)
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
struct Refund {
    attempt: u32,
    amount: Cents,
    has_failed: bool,
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
struct Payment {
    /// The latest attempt to charge. None follows one that has succeeded.
    attempt: Option<u32>,
    charged: Cents,
    refunded: Cents,
    refunds: BTreeMap<u32, Refund>,
}

impl Entity for Payment {
    type Event = PaymentEvent;

    fn apply(&mut self, event: PaymentEvent) {
        match event {
            ChargeStarted { attempt, .. } => self.attempt = Some(attempt),
            ChargeSucceeded { amount, .. } => self.charged += amount,
            RefundStarted { refund, attempt, amount } => {
                self.refunds.insert(refund, Refund { attempt, amount, has_failed: false });
            }
            RefundSucceeded { amount, .. } => self.refunded += amount,
            RefundFailed { refund, .. } => self.refunds.entry(refund).or_default().has_failed = true,
            ChargeFailed { .. } | ProviderAnswered(_) => {}
        }
    }
}

#[derive(Serialize, Deserialize)]
enum Purpose {
    Charge { attempt: u32, amount: Cents },
    Refund { refund: u32, attempt: u32, amount: Cents },
}

fn charge_reference(id: &PaymentId, attempt: u32) -> String {
    format!("charge:{id}:{attempt}")
}

fn start_refund(step: &mut Step<Payment>, id: &PaymentId, refund: u32, attempt: u32, amount: Cents) -> Done {
    let charge = charge_reference(id, found(step.state(id)?.attempt, "charge")?);
    let (reference, purpose) = (format!("refund:{id}:{refund}:{attempt}"), Purpose::Refund { refund, attempt, amount });
    step.emit(id, RefundStarted { refund, attempt, amount });
    step.call(id, provider::movement("/refunds", reference, amount, &charge, purpose), ProviderAnswered)
}

fn on_order(step: &mut Step<Payment>, order: OrderId, event: OrderEvent) -> Done {
    let id: PaymentId = order.cast()?;
    match event {
        PaymentStarted { attempt, card, amount } => {
            let (reference, purpose) = (charge_reference(&id, attempt), Purpose::Charge { attempt, amount });
            step.emit(&id, ChargeStarted { attempt, amount });
            step.call(&id, provider::movement("/charges", reference, amount, &card, purpose), ProviderAnswered)
        }
        RefundApproved { refund, amount, .. } if amount > 0 => start_refund(step, &id, refund, 1, amount),
        LatePaymentRejected { amount } => start_refund(step, &id, 1, 1, amount),
        _ => Ok(()),
    }
}

fn on_answer(step: &mut Step<Payment>, id: PaymentId, event: PaymentEvent) -> Done {
    let ProviderAnswered(outcome) = event else { return Ok(()) };
    let ending = match provider::verdict(&outcome)? {
        Verdict::Made(Purpose::Charge { attempt, amount }) => ChargeSucceeded { attempt, amount },
        Verdict::NotMade(Purpose::Charge { attempt, .. }) => ChargeFailed { attempt },
        Verdict::Made(Purpose::Refund { refund, attempt, amount }) => RefundSucceeded { refund, attempt, amount },
        Verdict::NotMade(Purpose::Refund { refund, attempt, .. }) => RefundFailed { refund, attempt },
        Verdict::Unknown(call) => return step.call(&id, *call, ProviderAnswered),
    };
    step.emit(&id, ending);
    Ok(())
}

fn retry(step: &mut Step<Payment>, id: PaymentId, Path(number): Path<u32>) -> Reply {
    let refund = found(step.state(&id)?.refunds.get(&number), "refund")?;
    require(refund.has_failed, "the refund has not failed")?;
    start_refund(step, &id, number, refund.attempt + 1, refund.amount)?;
    ok(202)
}

fn get_payment(step: &mut Step<Payment>, id: PaymentId) -> Reply {
    let payment = step.state(&id)?;
    found(payment.attempt, "payment")?;
    let owed = payment.refunds.values().map(|refund| refund.amount).sum::<Cents>() - payment.refunded;
    Ok(Response::json(200, &json!({ "charged": payment.charged, "refunded": payment.refunded, "owed": owed })))
}
