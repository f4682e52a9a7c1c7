//! Keeps the account of each show, and pays its organiser.

use std::collections::BTreeSet;

use dacapo_service::{Service, typed::prelude::*};
use serde_json::json;

use crate::{
    events::{AccountEvent::*, OrderEvent::*, *},
    model::{Order, Organiser, Phase, Show, paid_for},
    provider::{self, Verdict},
    reply::*,
};

type Payouts = (Organiser, Show, Order, Account);
type AccountId = Id<AccountEvent>;

pub fn payouts() -> impl Service {
    Typed::<Payouts>::new("payouts")
        .strict()
        .outside(provider::NAME, provider::KEY_LIFETIME)
        .post("/shows/{show}/payouts/{payout}", pay_out)
        .get("/shows/{show}/account", get_account)
        .on_variant(variant!(OrderPaid), book)
        .on_variant(variant!(RefundApproved), book)
        .on_variant(variant!(BankAnswered), on_answer)
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
struct Account {
    gross: Cents,
    fees: Cents,
    paid_out: Cents,
    payouts: BTreeSet<String>,
}

impl Entity for Account {
    type Event = AccountEvent;

    fn apply(&mut self, event: AccountEvent) {
        match event {
            SaleBooked { gross, fee, .. } => (self.gross, self.fees) = (self.gross + gross, self.fees + fee),
            RefundBooked { gross, fee, .. } => (self.gross, self.fees) = (self.gross - gross, self.fees - fee),
            PayoutStarted { payout, amount, .. } => {
                self.paid_out += amount;
                self.payouts.insert(payout);
            }
            PayoutFailed { amount, .. } => self.paid_out -= amount,
            PayoutSent { .. } | BankAnswered(_) => {}
        }
    }
}

impl Account {
    fn available(&self, show: &Show) -> Cents {
        let net = self.gross - self.fees;
        let entitlement = match show.phase {
            Phase::Paused | Phase::OnSale => net / 2,
            Phase::Ended => net,
            Phase::Cancelled => 0,
        };
        (entitlement - self.paid_out).max(0)
    }
}

fn book(step: &mut Step<Payouts>, id: OrderId, event: OrderEvent) -> Done {
    let order = step.state(&id)?;
    let percent = step.state(order.show()?)?.fee_percent;
    let fee = |seats: &[Seat]| seats.iter().map(|seat| (seat.price - seat.discount) * percent / 100).sum();
    let booking = match event {
        RefundApproved { refund, seats, .. } => {
            let seats = order.pick(seats);
            RefundBooked {
                order: id,
                refund,
                gross: if crate::bug(9) { seats.iter().map(|seat| seat.price).sum() } else { paid_for(&seats) },
                fee: fee(&seats),
            }
        }
        _ => SaleBooked {
            order: id,
            gross: if crate::bug(9) { order.seats.iter().map(|seat| seat.price).sum() } else { order.total },
            fee: fee(&order.seats),
        },
    };
    step.emit(&order.show()?.cast()?, booking);
    Ok(())
}

fn pay_out(step: &mut Step<Payouts>, id: AccountId, Path(payout): Path<String>) -> Reply {
    well_named(&payout)?;
    let (show, account) = (step.state(&id.cast::<ShowEvent>()?)?, step.state(&id)?);
    let bank = found(step.state(found(show.organiser.as_ref(), "show")?)?.bank.clone(), "organiser")?;
    let amount = account.available(show);
    require(!account.payouts.contains(&payout), "the id is taken")?;
    require(amount > 0, "nothing is available")?;
    let call = provider::movement("/payouts", format!("payout:{id}:{payout}"), amount, &bank, (&payout, amount));
    step.emit(&id, PayoutStarted { payout, amount, bank });
    step.call(&id, call, BankAnswered)?;
    Ok(Response::json(202, &json!({ "amount": amount })))
}

fn on_answer(step: &mut Step<Payouts>, id: AccountId, event: AccountEvent) -> Done {
    let BankAnswered(outcome) = event else { return Ok(()) };
    match provider::verdict(&outcome)? {
        Verdict::Made((payout, amount)) => step.emit(&id, PayoutSent { payout, amount }),
        Verdict::NotMade((payout, amount)) => step.emit(&id, PayoutFailed { payout, amount }),
        Verdict::Unknown(call) => step.call(&id, *call, BankAnswered)?,
    }
    Ok(())
}

fn get_account(step: &mut Step<Payouts>, id: AccountId) -> Reply {
    let (show, account) = (step.state(&id.cast::<ShowEvent>()?)?.existing()?, step.state(&id)?);
    let Account { gross, fees, paid_out, .. } = account;
    let body = json!({ "gross": gross, "fees": fees, "paid_out": paid_out, "available": account.available(show) });
    Ok(Response::json(200, &body))
}
