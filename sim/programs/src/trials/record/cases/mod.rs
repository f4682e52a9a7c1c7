//! Reduces a large and imperfect suite to a short test that the real service *repeats*: it responds and writes as in the suite.
//!
//! | step | what it does |
//! |---|---|
//! | `front` | finds the service that serves what a test client has served in the test's own process |
//! | `listeners` | leaves out the servers of the test that are not that service |
//! | `selection` | chooses [test cases](super::test_cases), without any run, so that each kind of request occurs once |
//! | `check` | sends those to the service |
//! | `reasons` | says why a request does not repeat, where there is evidence |
//!
//! Selection and check alternate, so that another test case can replace one that does not repeat. Cases that have failed are
//! left out. Requests that a test sends from outside are all kept, since no hook has reported what they write.

mod check;
mod front;
mod keys;
mod listeners;
mod reasons;
mod selection;
mod stores;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use dacapo_harness::{
    Plan,
    runs::judging::ledger::{self, State, Weight},
};
use dacapo_picture::words::count;

use self::{check::Miss, reasons::Reason, selection::Selection};
use super::{Exchange, REQUESTS_MAX, contrast::CONTRASTS_MAX};
use crate::{
    script::Resource,
    trials::{
        learn::{listed, routes},
        runs::Runs,
    },
};

/// At most this many runs check test cases.
const ROUNDS_MAX: usize = 4;

/// Performs the runs that decide what is kept of a recording.
pub(crate) struct Checker<'a> {
    pub(crate) runs: &'a Runs,
    pub(crate) blank: &'a Plan,
    /// Prints a labelled line for the user.
    pub(crate) print: &'a dyn Fn(&str, &str),
}

/// What is left of a recording.
#[derive(Default)]
pub(crate) struct KeptRequests {
    pub(crate) exchanges: Vec<Exchange>,
    /// The routes of which no change repeats, each with the reason.
    pub(crate) lost_routes: BTreeMap<String, String>,
    /// The resources used by the reads that are not kept. Those tables are not bookkeeping.
    pub(crate) read_elsewhere: BTreeSet<Resource>,
    /// All other requests, by their numbers.
    pub(crate) dropped: BTreeMap<usize, Disposal>,
}

/// What has become of a request that is not kept.
pub(crate) enum Disposal {
    /// The request with this number is kept in its place.
    Like(usize),
    Is(State),
}

impl Disposal {
    fn left_out(weight: Weight, why: impl Into<String>) -> Self {
        Self::Is(State::LeftOut(ledger::Reason::new(weight, why)))
    }

    fn of_failed_case(exchange: &Exchange) -> Self {
        if exchange.context.written().is_empty() && routes::is_read(exchange, &exchange.request.target) {
            return Self::Is(State::OnlyReads);
        }
        Self::left_out(Weight::Named, "its case has failed")
    }
}

impl Checker<'_> {
    /// Selects the requests to keep, and checks them. The error says why nothing can be tried.
    pub(crate) fn keep(&self, mut all: Vec<Exchange>) -> Result<KeptRequests, String> {
        let has_tables = all.iter().flat_map(|it| &it.context.fixture).any(|rows| !rows.is_empty());
        for exchange in all.iter_mut().filter(|_| !has_tables) {
            exchange.context.fixture = None;
        }
        // `inside` are the requests that the test has served in its own process. `outside` are those that it has sent to a service.
        let (inside, mut outside): (Vec<_>, Vec<_>) = all.into_iter().partition(|it| it.context.client.is_some());
        self.decide_on_borrowing(&mut outside)?;
        if inside.is_empty() {
            return Ok(KeptRequests { exchanges: outside, ..KeptRequests::default() });
        }
        let failed = inside.iter().filter(|it| it.context.case_has_failed);
        let failed: Vec<_> = failed.map(|it| (it.context.number, Disposal::of_failed_case(it))).collect();
        let mut selection =
            Selection::of(self.without_failed_cases(inside), REQUESTS_MAX.saturating_sub(outside.len()));
        for _ in 0..ROUNDS_MAX {
            let attempts = selection.next_attempts();
            if attempts.is_empty() {
                break;
            }
            let exchanges: Vec<Exchange> = attempts.iter().flat_map(|it| selection.exchanges_of(it)).collect();
            selection.take(attempts, self.check(&exchanges)?);
        }
        selection.summary().iter().for_each(|(label, line)| (self.print)(label, line));
        let read_elsewhere = self.read_by(&selection.other_reads()).unwrap_or_else(|why| {
            (self.print)("note", &format!("a table that only other cases read counts as bookkeeping, since {why}"));
            BTreeSet::new()
        });
        let mut kept = KeptRequests { read_elsewhere, ..selection.finish() };
        kept.dropped.extend(failed);
        kept.exchanges.splice(..0, outside);
        if kept.exchanges.is_empty() && !kept.lost_routes.is_empty() {
            return Err(
                "the service repeats no change of the test's client; the lines `differs` say what to do".to_owned()
            );
        }
        Ok(kept)
    }

    /// Lets the test cases of a test from outside borrow values from earlier cases, if more of its requests repeat then.
    fn decide_on_borrowing(&self, exchanges: &mut Vec<Exchange>) -> Result<(), String> {
        if exchanges.iter().skip(1).all(|it| it.context.fixture.is_none()) {
            return Ok(());
        }
        let misses = self.check(exchanges)?.iter().flatten().count();
        if misses > 0 {
            let mut borrowing = exchanges.clone();
            for exchange in &mut borrowing {
                exchange.context.borrows = true;
            }
            if self.check(&borrowing)?.iter().flatten().count() < misses {
                *exchanges = borrowing;
            }
        }
        Ok(())
    }

    fn without_failed_cases(&self, mut all: Vec<Exchange>) -> Vec<Exchange> {
        (self.print)("suite", &line_on_suite(&all));
        if self.runs.test.may_fail() && all.iter().any(|it| it.context.case.is_empty()) {
            (self.print)("note", "cases that have failed are not left out where no hook tells names and outcomes");
        }
        let failed = || all.iter().filter(|it| it.context.case_has_failed);
        if failed().next().is_some() {
            let names = listed(failed().map(|it| it.context.case.clone()).collect());
            (self.print)(
                "note",
                &format!("left out: {} of cases that have failed: {names}", requests(failed().count())),
            );
        }
        all.retain(|it| !it.context.case_has_failed);
        all
    }
}

/// The summary line of the suite. Only hooks name cases, and a server of the test may serve one case or all.
fn line_on_suite(all: &[Exchange]) -> String {
    let named: Vec<&String> = all.iter().map(|it| &it.context.case).filter(|name| !name.is_empty()).collect();
    let cases = count(named.iter().collect::<BTreeSet<_>>().len() as u64, "case", "cases");
    let within = match (named.len(), all.len() - named.len()) {
        (0, _) => String::new(),
        (_, 0) => format!(", in {cases}"),
        (named, others) => format!(": {named} in {cases}, and {others} whose case Dacapo cannot tell"),
    };
    format!("{} handled in the test's own process{within}", requests(all.len()))
}

/// One text for each reason and status: how many requests have it, what to do, and examples. Each miss comes with its route.
fn lines_on_misses<'a>(misses: impl Iterator<Item = (&'a String, &'a Miss)>) -> Vec<String> {
    let mut groups: BTreeMap<(Reason, u16), Vec<_>> = BTreeMap::new();
    for (route, miss) in misses {
        groups.entry((miss.reason, miss.status)).or_default().push((route, miss));
    }
    let mut texts = Vec::new();
    for ((reason, _), mut all) in groups {
        let ((route, Miss { how, .. }), [name, advice]) = (all[0], reason.words());
        let mut lines = vec![format!("{} with {name}, such as {route}: {how}. {advice}", requests(all.len()))];
        let mut routes = BTreeSet::new();
        all.retain(|(route, _)| routes.insert(*route));
        // Requests without a known reason may each have another.
        let (shown, rest) = all.split_at(if reason == Reason::Unknown { all.len().min(CONTRASTS_MAX) } else { 1 });
        for (route, Miss { case, contrast, .. }) in shown {
            lines.push(format!("{route}{}{case}{contrast}", if case.is_empty() { "" } else { " in " }));
        }
        if !rest.is_empty() {
            lines.push(format!("also {}", listed(rest.iter().map(|(route, _)| (*route).clone()).collect())));
        }
        texts.push(lines.join("\n"));
    }
    texts
}

fn requests(number: usize) -> String {
    count(number as u64, "request", "requests")
}
