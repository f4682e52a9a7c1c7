//! No money appears or vanishes.

use std::collections::{BTreeMap, VecDeque};

use super::reading::{Payload, broken, durable_commit, id_of, label, payload, pence, text, text_of};
use dacapo_core::{Event, store::Commit, trace::Record};
use dacapo_properties::{Kinds, Property, Verdict};

/// In every commit, an accepted transfer has exactly one debit of its sender and one credit of its recipient, with its
/// amount and correlation. No other money is transferred. A transfer is decided only once. The sum of all balances is
/// what was paid in, less what was paid out.
#[derive(Debug, Default)]
pub struct MoneyIsConserved {
    /// The transfers that were ordered or decided, by the id of their transaction.
    transfers: BTreeMap<String, Transfer>,
    balances: BTreeMap<String, i128>,
    paid_in: i128,
    paid_out: i128,
    /// The ids of decided transfers, oldest first. It is used only if `decided_max` is set.
    decided: VecDeque<String>,
    /// How many decided transfers are remembered. `None` means all, as in a simulated run.
    decided_max: Option<usize>,
    /// Whether the scenario has declared that the bank itself pays cashback for points.
    has_cashback: bool,
    checks: u64,
    accepted: u64,
    rejected_for_funds: u64,
}

#[derive(Debug, Default)]
struct Transfer {
    ordered: Option<Order>,
    ordered_at: u64,
    /// The type of the event that decided it, and the step.
    decided: Option<(String, u64)>,
}

/// The sender, recipient and amount of a transfer.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Order {
    from: String,
    to: String,
    pence: i128,
}

/// A debit or credit of a commit.
struct Move<'a> {
    event: &'a Event,
    account: &'a str,
    is_debit: bool,
    pence: i128,
    why: String,
    transaction: Option<String>,
}

impl Order {
    fn parse(data: &Payload<'_>) -> Option<Self> {
        Some(Self { from: text(data.from), to: text(data.to), pence: pence(data)? })
    }
}

impl<'a> Move<'a> {
    /// Returns `None` if the event is neither a debit nor a credit, and an error if it is a malformed one.
    fn parse(event: &'a Event) -> Option<Result<Self, String>> {
        let is_debit = match event.event_type.as_str() {
            "ConfirmedDebit" => true,
            "ConfirmedCredit" => false,
            _ => return None,
        };
        let data = payload(event);
        let (Some(pence), Some(account)) = (pence(&data).filter(|pence| *pence > 0), id_of(&event.key, "acc-")) else {
            return Some(Err(format!(
                "{} is not a move of at least 1 penny on an account: {:?}",
                label(event),
                event.data
            )));
        };
        let transaction = text_of(data.transaction);
        Some(Ok(Self { event, account, is_debit, pence, why: text(data.why), transaction }))
    }
}

impl MoneyIsConserved {
    /// The property for a bank that pays cashback for points, once it has accepted a transfer.
    pub fn with_cashback() -> Self {
        Self { has_cashback: true, ..Self::default() }
    }

    /// Remembers only this many decided transfers, for logs that have no end.
    #[must_use]
    pub fn remembering(self, decided_max: usize) -> Self {
        Self { decided_max: Some(decided_max), ..self }
    }

    fn judge_commit(&mut self, commit: &Commit, step: u64) -> Verdict {
        let mut moves = Vec::new();
        for event in &commit.events {
            match Move::parse(event) {
                Some(Ok(money)) => moves.push(money),
                Some(Err(message)) => return broken(self, step, message, Vec::new()),
                None => {}
            }
        }
        for money in &moves {
            self.judge_move(money, commit, step)?;
        }
        for event in &commit.events {
            match event.event_type.as_str() {
                "PendingTransaction" => self.judge_order(event, step)?,
                "AcceptedTransaction" | "RejectedTransaction" => self.judge_decision(event, &moves, step)?,
                _ => {}
            }
        }
        let total: i128 = self.balances.values().sum();
        if total == self.paid_in - self.paid_out {
            return Ok(());
        }
        let (paid_in, paid_out) = (self.paid_in, self.paid_out);
        let message = format!("all accounts hold {total} pence, but {paid_in} were paid in and {paid_out} paid out");
        broken(self, step, message, Vec::new())
    }

    /// Adds a debit or credit to the balances, and checks that something justifies it.
    fn judge_move(&mut self, money: &Move<'_>, commit: &Commit, step: u64) -> Verdict {
        self.checks += 1;
        let signed = if money.is_debit { -money.pence } else { money.pence };
        *self.balances.entry(money.account.to_owned()).or_default() += signed;
        match (money.why.as_str(), &money.transaction) {
            ("deposit", None) if !money.is_debit => self.paid_in += money.pence,
            ("withdrawal", None) if money.is_debit => self.paid_out += money.pence,
            ("cashback", Some(transaction)) if !money.is_debit && self.has_cashback => {
                let is_accepted = |transfer: &Transfer| {
                    transfer.decided.as_ref().is_some_and(|(decided, _)| decided == "AcceptedTransaction")
                };
                if !self.transfers.get(transaction).is_some_and(is_accepted) {
                    let message = format!("{} pays back for a transfer that was not accepted", label(money.event));
                    return broken(self, step, message, self.steps_of(transaction));
                }
                self.paid_in += money.pence;
            }
            ("transfer", Some(transaction)) => {
                let key = format!("trans-{transaction}");
                let accepts_it = |event: &Event| {
                    event.event_type.as_str() == "AcceptedTransaction" && event.key.as_str() == key.as_str()
                };
                if !commit.events.iter().any(|event| accepts_it(event)) {
                    let message = format!(
                        "{} moves {} pence for transfer {transaction}, which this commit does not accept",
                        label(money.event),
                        money.pence
                    );
                    return broken(self, step, message, self.steps_of(transaction));
                }
            }
            (why, transaction) => {
                let message = format!("{} has no source: why {why:?}, transaction {transaction:?}", label(money.event));
                return broken(self, step, message, Vec::new());
            }
        }
        Ok(())
    }

    fn judge_order(&mut self, event: &Event, step: u64) -> Verdict {
        let Some(id) = id_of(&event.key, "trans-") else { return Ok(()) };
        let order = Order::parse(&payload(event));
        if order.as_ref().is_none_or(|order| order.pence < 1 || order.from == order.to) {
            let message = format!("{} orders what can never be: {:?}", label(event), event.data);
            return broken(self, step, message, Vec::new());
        }
        let steps = self.steps_of(id);
        let transfer = self.transfers.entry(id.to_owned()).or_default();
        let before = transfer.ordered.replace(order.expect("it was just looked at"));
        transfer.ordered_at = step;
        if before.is_some() {
            return broken(self, step, format!("{} orders transfer {id} a second time", label(event)), steps);
        }
        Ok(())
    }

    fn judge_decision(&mut self, event: &Event, moves: &[Move<'_>], step: u64) -> Verdict {
        let Some(id) = id_of(&event.key, "trans-") else { return Ok(()) };
        self.checks += 1;
        let steps = self.steps_of(id);
        let transfer = self.transfers.entry(id.to_owned()).or_default();
        let decision = event.event_type.to_string();
        if let Some((before, _)) = transfer.decided.replace((decision.clone(), step)) {
            let message = format!("{} decides transfer {id}, which was decided before: {before}", label(event));
            return broken(self, step, message, steps);
        }
        let ordered = transfer.ordered.clone();
        self.record_decided(id);
        let Some(ordered) = ordered else {
            let message = format!("{} decides transfer {id}, which nobody ordered", label(event));
            return broken(self, step, message, steps);
        };
        let data = payload(event);
        if decision == "RejectedTransaction" {
            self.rejected_for_funds += u64::from(text(data.reason) == "insufficient_funds");
            return Ok(());
        }
        self.accepted += 1;
        if Order::parse(&data).as_ref() != Some(&ordered) {
            let message = format!("{} accepts {:?}, but {ordered:?} was ordered", label(event), event.data);
            return broken(self, step, message, steps);
        }
        let own: Vec<&Move<'_>> =
            moves.iter().filter(|money| money.transaction.as_deref() == Some(id) && money.why == "transfer").collect();
        for (is_debit, what, account) in [(true, "debit", &ordered.from), (false, "credit", &ordered.to)] {
            let is_correct = |money: &Move<'_>| {
                money.account == account && money.pence == ordered.pence && money.event.correlation == event.correlation
            };
            let all: Vec<&Move<'_>> = own.iter().copied().filter(|money| money.is_debit == is_debit).collect();
            if !matches!(all[..], [only] if is_correct(only)) {
                let seen: Vec<String> = all
                    .iter()
                    .map(|money| {
                        format!("{} of {} pence under {}", label(money.event), money.pence, money.event.correlation)
                    })
                    .collect();
                let message = format!(
                    "transfer {id} of {} pence must have one {what} on acc-{account} under {}, but its commit has: [{}]",
                    ordered.pence,
                    event.correlation,
                    seen.join(", ")
                );
                return broken(self, step, message, steps);
            }
        }
        Ok(())
    }

    /// Records that a transfer was decided, and forgets the oldest such transfer if there are more than `decided_max`.
    fn record_decided(&mut self, decided: &str) {
        let Some(decided_max) = self.decided_max else { return };
        self.decided.push_back(decided.to_owned());
        if self.decided.len() > decided_max
            && let Some(oldest) = self.decided.pop_front()
        {
            self.transfers.remove(&oldest);
        }
    }

    /// The steps at which a transfer was ordered and decided, as far as it was.
    fn steps_of(&self, transaction: &str) -> Vec<u64> {
        let Some(transfer) = self.transfers.get(transaction) else { return Vec::new() };
        let ordered = transfer.ordered.as_ref().map(|_| transfer.ordered_at);
        ordered.into_iter().chain(transfer.decided.as_ref().map(|(_, step)| *step)).collect()
    }
}

impl Property for MoneyIsConserved {
    fn name(&self) -> &'static str {
        "money_is_conserved"
    }

    fn sentence(&self) -> &'static str {
        "an accepted transfer has exactly one debit and one credit of its amount; money comes by deposits and goes by \
         withdrawals alone; no transfer is decided twice"
    }

    fn source(&self) -> &'static str {
        "promise 13"
    }

    fn looks_at(&self) -> Kinds {
        Kinds::COMMIT_DURABLE
    }

    fn observe(&mut self, record: &Record) -> Verdict {
        durable_commit(record).map_or(Ok(()), |commit| self.judge_commit(commit, record.step))
    }

    fn checks(&self) -> u64 {
        self.checks
    }

    /// A campaign should reach these. A workload in which all transfers end the same way shows nothing about decisions.
    fn sometimes(&self) -> Vec<(&'static str, u64)> {
        vec![
            ("a transfer was accepted", self.accepted),
            ("a transfer was rejected for want of money", self.rejected_for_funds),
        ]
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::properties::story::TraceBuilder;

    type EventParts = (&'static str, &'static str, Value);

    fn pending() -> EventParts {
        ("PendingTransaction", "trans-t", json!({"from": "a", "to": "b", "pence": 60}))
    }

    fn accepted() -> EventParts {
        ("AcceptedTransaction", "trans-t", json!({"from": "a", "to": "b", "pence": 60}))
    }

    fn debit(pence: i64) -> EventParts {
        ("ConfirmedDebit", "acc-a", json!({"why": "transfer", "transaction": "t", "pence": pence}))
    }

    fn credit(key: &'static str, pence: i64) -> EventParts {
        ("ConfirmedCredit", key, json!({"why": "transfer", "transaction": "t", "pence": pence}))
    }

    fn ordered() -> TraceBuilder {
        let deposit = ("ConfirmedCredit", "acc-a", json!({"why": "deposit", "pence": 100}));
        TraceBuilder::new().commit([deposit]).commit([pending()])
    }

    #[track_caller]
    fn breaks(story: TraceBuilder, words: &str) {
        let violation = story.judge(&mut MoneyIsConserved::default()).expect_err("the promise is broken");
        assert!(violation.message.contains(words), "{}", violation.message);
    }

    #[test]
    fn a_transfer_that_moves_its_amount_once_conserves_money() {
        let mut property = MoneyIsConserved::default();
        let withdrawal = ("ConfirmedDebit", "acc-b", json!({"why": "withdrawal", "pence": 10}));
        ordered()
            .commit([accepted(), debit(60), credit("acc-b", 60)])
            .commit([withdrawal])
            .judge(&mut property)
            .unwrap();
        assert_eq!(property.sometimes()[0], ("a transfer was accepted", 1));
        assert_eq!(property.checks(), 5);
    }

    #[test]
    fn only_the_latest_decisions_are_remembered_where_a_log_has_no_end() {
        let mut property = MoneyIsConserved::default().remembering(2);
        let mut story = ordered().commit([accepted(), debit(60), credit("acc-b", 60)]);
        for key in ["trans-u", "trans-v"] {
            let order = json!({"from": "a", "to": "b", "pence": 60});
            let refusal = json!({"from": "a", "to": "b", "pence": 60, "reason": "insufficient_funds"});
            story = story.commit([("PendingTransaction", key, order)]).commit([("RejectedTransaction", key, refusal)]);
        }
        story.judge(&mut property).unwrap();
        assert_eq!(property.transfers.keys().map(String::as_str).collect::<Vec<_>>(), ["u", "v"]);
    }

    #[test]
    fn a_credit_that_comes_twice_is_seen() {
        breaks(
            ordered().commit([accepted(), debit(60), credit("acc-b", 60), credit("acc-b", 60)]),
            "one credit on acc-b",
        );
        let twice = ordered().commit([accepted(), debit(60), credit("acc-b", 60)]).commit([credit("acc-b", 60)]);
        breaks(twice, "which this commit does not accept");
    }

    #[test]
    fn a_transfer_in_two_commits_is_seen() {
        breaks(ordered().commit([accepted(), debit(60)]).commit([credit("acc-b", 60)]), "one credit on acc-b");
        breaks(ordered().commit([debit(60), credit("acc-b", 60)]).commit([accepted()]), "does not accept");
    }

    #[test]
    fn another_amount_or_recipient_or_correlation_is_seen() {
        breaks(ordered().commit([accepted(), debit(60), credit("acc-b", 61)]), "one credit on acc-b");
        breaks(ordered().commit([accepted(), debit(59), credit("acc-b", 60)]), "one debit on acc-a");
        breaks(ordered().commit([accepted(), debit(60), credit("acc-c", 60)]), "one credit on acc-b");
        let more = ("AcceptedTransaction", "trans-t", json!({"from": "a", "to": "b", "pence": 61}));
        breaks(ordered().commit([more, debit(61), credit("acc-b", 61)]), "was ordered");
    }

    #[test]
    fn a_transfer_is_decided_once_and_only_if_it_was_ordered() {
        let rejected = ("RejectedTransaction", "trans-t", json!({"reason": "insufficient_funds", "message": ""}));
        let both = ordered().commit([rejected.clone()]).commit([accepted(), debit(60), credit("acc-b", 60)]);
        breaks(both, "which was decided before: RejectedTransaction");
        breaks(TraceBuilder::new().commit([rejected]), "which nobody ordered");
        breaks(ordered().commit([pending()]), "a second time");
    }

    #[test]
    fn money_without_a_source_is_seen() {
        breaks(ordered().commit([("ConfirmedCredit", "acc-a", json!({"why": "cashback", "pence": 1}))]), "no source");
        breaks(ordered().commit([("ConfirmedDebit", "acc-a", json!({"why": "deposit", "pence": 1}))]), "no source");
        breaks(ordered().commit([credit("acc-b", -60)]), "at least 1 penny");
        breaks(ordered().commit([credit("purse", 60)]), "at least 1 penny");
    }

    #[test]
    fn an_order_of_a_negative_amount_is_seen() {
        let negative = ("PendingTransaction", "trans-n", json!({"from": "a", "to": "b", "pence": -1}));
        breaks(TraceBuilder::new().commit([negative]), "can never be");
        let own = ("PendingTransaction", "trans-n", json!({"from": "a", "to": "a", "pence": 1}));
        breaks(TraceBuilder::new().commit([own]), "can never be");
    }
}
