//! A change is sent again after its response, as by a second click or a client that has missed the response.
//!
//! A copy may mean something new, such as a second comment. So only requests that name their [`Intent`] are tried, once for each
//! route. The effect of the copy is compared with that of the first request, and these are findings:
//!
//! | intent | the copy |
//! |---|---|
//! | an idempotency key | repeats a call, a change that a read shows, or all changes of rows |
//! | a UUID of the client's | repeats a payment, adds again to what a read shows, or adds to all the same tables |
//! | an object that the first request has *settled* | repeats a payment, or books the object's price again where a read shows it |
//!
//! A request settles an object if it changes a value that its copy leaves alone, such as a status. It does not if the object counts
//! both requests, or has a total that covers both: those are instalments. A repeated mail only warns.

use std::collections::BTreeSet;

use dacapo_core::finding::Verdict;
use dacapo_harness::plans::plan::{Circumstance, Trial};
use serde_json::Value;

use super::{
    Account, Proposal, Rule, TestFacts,
    intent::{Intent, is_button},
};
use crate::{
    script::{Call, Part, Resource, Role, ScriptRun, SendMode, Table},
    trials::{
        compare::{CallExcess, Change, Difference, Origin, calls::route_of},
        judge::{
            Anomaly, Judge, Judgement, Mismatch, ONLY_FIRST,
            payments::{amount, amounts_of, is_mail, number},
            weight::{is_of_response, table_of},
        },
    },
};

const IGNORED_KEY: &str = "ignored idempotency key. Store the key under a unique index, in the transaction of the effect, \
    and answer a repeat with the first response";
const STORED_AGAIN: &str = "resent request. The client's UUID shows that both are one. Put a unique index on it, and answer \
    a repeat with the object that exists";
const PAID_AGAIN: &str = "double submit. Nothing checks that the object is paid already. Check that first, and give any call \
    an idempotency key that is made of the object's id";

pub(super) struct SentAgain;

impl Rule for SentAgain {
    fn is_of_route(&self) -> bool {
        true
    }

    fn choose(&self, facts: &TestFacts<'_>) -> Vec<Proposal> {
        let (mut routes, mut proposals) = (BTreeSet::new(), Vec::new());
        for analysis in facts.analyses.iter().filter(|analysis| analysis.trial.untested.is_none()) {
            let trial = &analysis.trial;
            let calls = analysis.access_set.writes().iter().any(|it| matches!(it, Resource::Provider(_)));
            let may_pay = calls || is_button(facts.model.request(trial.tried[0]));
            let tables = analysis
                .access_set
                .writes()
                .into_iter()
                .filter_map(|it| if let Resource::Table(name) = it { Some(name.as_str()) } else { None });
            let has_intent = Intent::of(trial, tables).is_some_and(|intent| intent != Intent::Object || may_pay);
            if has_intent && routes.insert((&trial.route, calls)) {
                proposals.push(Proposal::of(trial.clone(), Circumstance::SentAgain));
            }
        }
        proposals
    }

    fn judge(&self, judge: &Judge<'_>, run: &ScriptRun) -> Judgement {
        let once = judge.baseline(ONLY_FIRST)?;
        let all = judge.rules.between(run, &once);
        let Some(intent) = Intent::of(judge.trial, grown_tables(&all)).filter(|_| !all.is_empty()) else {
            return Ok(None);
        };
        // Without the request, a read still shows a UUID of something that existed before. Such a UUID counts as an object.
        let omitted = judge.baseline(SendMode::Omitted)?;
        let exists = |uuid: &str| omitted.of(Part::Look).any(|it| it.answer.is_good() && it.answer.body.contains(uuid));
        let first = judge.rules.between(&once, &omitted);
        let effects =
            Effects { judge, once: &once, twice: run, first: state(judge, &first), second: state(judge, &all) };
        let calls: Vec<_> = all.iter().filter_map(|it| Some((it, effects.repeated_call(it)?))).collect();
        let payment = calls.iter().map(|(_, call)| *call).find(|call| judge.is_payment(call, &once));
        let is_double = match intent {
            Intent::Key => {
                payment.is_some() || effects.repeats(|_| true) || calls.iter().any(|(_, call)| !is_mail(call))
            }
            Intent::Uuid(uuid) if !exists(&uuid) => payment.is_some() || effects.repeats(is_addition),
            // In the last two arms, the intent is an object.
            _ if !effects.settles(payment) => return Ok(None),
            _ => payment.is_some() || effects.books_price_again(),
        };
        // A double effect is reported with all its differences. Otherwise only repeated mails are.
        let calls = calls.iter().filter(|(_, call)| is_double || is_mail(call)).map(|(difference, _)| *difference);
        let differences: Vec<_> = calls.chain(effects.second.iter().copied().filter(|_| is_double)).cloned().collect();
        let verdict = if is_double { Verdict::AgainAsOnce } else { Verdict::MailedAgain };
        Ok((!differences.is_empty()).then(|| Anomaly::of(verdict, Mismatch { mode: ONLY_FIRST, differences })))
    }

    fn account(&self, trial: &Trial, _: &ScriptRun, anomaly: &Anomaly) -> Account {
        let tables = anomaly.mismatches.iter().flat_map(|mismatch| grown_tables(&mismatch.differences));
        let (how, pattern) = match Intent::of(trial, tables) {
            Some(Intent::Key) => ("with the same idempotency key", IGNORED_KEY),
            Some(Intent::Uuid(_)) => ("with the same UUID", STORED_AGAIN),
            _ => ("for the same object", PAID_AGAIN),
        };
        Account {
            done: format!("was sent again after its response, {how}"),
            otherwise: "if it is sent once",
            outcome: None,
            pattern: (anomaly.verdict == Verdict::AgainAsOnce).then(|| pattern.to_owned()),
        }
    }
}

/// What the first request and its copy have each changed in reads and rows.
struct Effects<'a> {
    judge: &'a Judge<'a>,
    once: &'a ScriptRun,
    twice: &'a ScriptRun,
    first: Vec<&'a Difference>,
    second: Vec<&'a Difference>,
}

impl Effects<'_> {
    /// The call behind a difference, if both requests made it. A call that reads also make only checks a token or the like.
    fn repeated_call(&self, difference: &Difference) -> Option<&Call> {
        let Origin::Call { excess: CallExcess::Extra, route, .. } = &difference.origin else { return None };
        let made_in =
            |part| self.twice.calls.iter().find(|it| it.request.0 == part && it.status < 400 && route_of(it) == *route);
        // The copy is sent as the part `Unheard`, the first request as `Tried(0)`, and the follow-up reads as `Look`.
        made_in(Part::Unheard).and(made_in(Part::Tried(0))).filter(|_| made_in(Part::Look).is_none())
    }

    /// Whether the copy repeats a change of the first request. Without a read, all rows must repeat: some may only log attempts.
    fn repeats(&self, counts: fn(&Difference) -> bool) -> bool {
        let is_repeated = |one: &&Difference| self.second.iter().any(|other| counts(other) && is_alike(one, other));
        let (reads, mut rows): (Vec<&Difference>, Vec<_>) = self.first.iter().partition(|it| is_of_response(it));
        rows.retain(|it| counts(it));
        let all_rows_repeat = !rows.is_empty() && rows.iter().all(is_repeated);
        reads.iter().any(is_repeated) || all_rows_repeat
    }

    /// The values that only the first request has changed. What it has added counts only if the copy changes nothing.
    fn settled(&self) -> impl Iterator<Item = &Difference> {
        let values = self.first.iter().copied().filter(|it| !is_addition(it) || self.second.is_empty());
        values.filter(|one| !self.second.iter().any(|other| is_alike(one, other)))
    }

    fn settles(&self, payment: Option<&Call>) -> bool {
        let is_of_object = |one: &Difference| self.settled().any(|other| source(one) == source(other));
        // If the first request brought a number to zero, that was the amount due, and not a count of payments.
        let keeps_count =
            self.second.iter().any(|it| is_of_object(it) && numbers(it).is_some_and(|[_, once]| once != 0.0));
        let amount = payment.and_then(|call| amounts_of(call).into_iter().reduce(f64::max));
        let has_room = amount.is_some_and(|amount| self.prices().iter().any(|total| *total >= 2.0 * amount));
        let is_instalment = keeps_count || (has_room && self.second.iter().any(|it| is_addition(it)));
        self.settled().next().is_some() && !is_instalment
    }

    /// The amounts in the rows that were settled.
    fn prices(&self) -> Vec<f64> {
        self.settled().flat_map(|difference| amounts_in_row(self.once, difference)).collect()
    }

    fn books_price_again(&self) -> bool {
        let (trial, prices) = (self.judge.trial, self.prices());
        // Prices are equal within half a cent.
        let is_price = |amount: f64| prices.iter().any(|price| (price - amount.abs()).abs() < 0.005);
        let moves_by_price = |it: &Difference| numbers(it).is_some_and(|[twice, once]| is_price(twice - once));
        // A new row alone may be a version in the object's history, so a sum has to move.
        trial.request(trial.tried[0]).is_some_and(is_button)
            && self.second.iter().any(|it| is_of_response(it) && moves_by_price(it))
    }
}

/// The differences at the follow-up reads, without those in bookkeeping tables.
fn state<'a>(judge: &Judge<'_>, all: &'a [Difference]) -> Vec<&'a Difference> {
    let is_state = |it: &&Difference| table_of(it).is_none_or(|table| judge.trial.is_state(table));
    all.iter().filter(|it| it.part == Part::Look).filter(is_state).collect()
}

fn grown_tables(differences: &[Difference]) -> impl Iterator<Item = &str> {
    differences.iter().filter(|it| is_addition(it)).filter_map(table_of)
}

/// The name of the read, table or provider's route in which a difference occurs.
fn source(difference: &Difference) -> &str {
    let (Origin::Response { line: name, .. } | Origin::Table { name, .. } | Origin::Call { route: name, .. }) =
        &difference.origin;
    name
}

/// Whether both change the same value, or add to the same list, page or table.
fn is_alike(one: &Difference, other: &Difference) -> bool {
    let add_rows = table_of(one).is_some() && is_addition(one) && is_addition(other);
    source(one) == source(other) && (add_rows || one.path == other.path)
}

const fn is_addition(difference: &Difference) -> bool {
    match &difference.change {
        Change::Items { counts, .. }
        | Change::Lines { counts, .. }
        | Change::Copies { counts, .. }
        | Change::Duplicates { counts } => counts[0] > counts[1],
        _ => false,
    }
}

/// The new and the old value, if both are numbers.
fn numbers(difference: &Difference) -> Option<[f64; 2]> {
    let Change::Value { here, baseline, .. } = &difference.change else { return None };
    Some([number(here)?, number(baseline)?])
}

/// The amounts in the row that a difference is about. Empty if it is not about a row.
fn amounts_in_row(run: &ScriptRun, difference: &Difference) -> Vec<f64> {
    let Origin::Table { name, keys: [Some(key), _], .. } = &difference.origin else { return Vec::new() };
    let mut tables = run.readings.iter().filter(|it| it.part == Part::Look).flat_map(|it| &it.tables);
    let Some(Table { columns, added, .. }) = tables.find(|table| table.name == *name) else { return Vec::new() };
    // A key is the values of the key columns, or the whole row.
    let has_key =
        |row: &&Vec<Value>| *row == key || columns.iter().zip(*row).filter(|it| it.0.is_key).map(|it| it.1).eq(key);
    let cells = columns.iter().zip(added.iter().find(has_key).into_iter().flatten());
    let cells = cells.filter(|(column, _)| column.role == Role::Plain && !column.is_key);
    cells.filter_map(|(column, value)| amount(&column.name, &value.to_string())).collect()
}
