//! Chooses which test cases of a suite to keep, by what its hooks have seen.
//!
//! Requests are of one *kind* if they have the same route, status and written tables, grow and shrink the same tables, and follow
//! a change of the same route. So a case with two consecutive changes is kept, since it offers a rival. Requests that update rows
//! must also set the same fields, and one with other values is kept too, since equal writes hide each other.
//! Plain reads have no kind, nor have refusals that follow no change and write nothing. They are kept only in the cases of others.
//!
//! A kind first gets the case with the fewest mocks, and one with a later read if there is any. If its request does not repeat
//! there, it is sent with its own rows, then after the request that has issued its credentials, and then in the next case.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use dacapo_harness::runs::judging::ledger::{State, Weight};

use super::{Disposal, KeptRequests, check::Miss, lines_on_misses, requests};
use crate::{
    observe::protocols::{http::Message, secrets::is_secret},
    script::{
        Answer,
        request::{fields_with_uploads, secrets_of, without_indices},
    },
    trials::{
        choose::{slice::AFTER_MAX, targets::TARGETS_OF_ROUTE_MAX},
        learn::{listed, routes, test_cases::has_value},
        record::{Exchange, InProcess, Resizes},
    },
};

/// The most kinds of one route. Some are refusals, or differ only in the change before them.
const KINDS_OF_ROUTE_MAX: usize = 2 * TARGETS_OF_ROUTE_MAX;

/// The most reads that are sent only to see which tables they use.
const OTHER_READS_MAX: usize = 100;

/// The state of the selection. Requests are identified by their indices in `all`.
pub(super) struct Selection {
    all: Vec<Exchange>,
    routes: Vec<String>,
    /// The test case of each request, without a tail that adds no new kind.
    test_cases: Vec<Range<usize>>,
    /// The requests of each kind, the best first.
    kinds: Vec<Vec<usize>>,
    /// How many more requests may be kept.
    budget: usize,
    attempted: Vec<Attempt>,
    /// The parts of the attempts that have repeated, and are kept.
    kept: Vec<Attempt>,
    repeated: BTreeSet<usize>,
    misses: BTreeMap<usize, Miss>,
    /// How many kinds there are, including those beyond the limit of their route.
    all_kinds: usize,
    /// The tables that most reads write.
    housekeeping: BTreeSet<String>,
}

/// Requests of one test case that are sent together. The first one gets its recorded rows as a fixture.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Attempt {
    pub(super) requests: Vec<usize>,
    /// The request of an earlier test case that has issued their credentials. It is sent before them.
    pub(super) lender: Option<usize>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Kind<'a> {
    route: &'a str,
    status: u16,
    written: &'a BTreeSet<String>,
    resized: &'a Resizes,
    follows: Option<&'a str>,
    /// The words of its path that a guessed route hides as `{id}`.
    words: Vec<String>,
    /// The names of its fields, if it updates rows.
    fields: BTreeSet<String>,
    /// It has the fields of the first update of its route, with other values.
    has_other_values: bool,
}

impl Selection {
    /// All exchanges must come from a test client. At most `budget` requests are kept.
    pub(super) fn of(mut all: Vec<Exchange>, budget: usize) -> Self {
        let routes = routes::of(&all);
        let housekeeping = forget_housekeeping(&mut all, &routes);
        let (mut kinds, mut test_cases) = (BTreeMap::<Kind<'_>, Vec<usize>>::new(), Vec::new());
        let mut first_updates = BTreeMap::new();
        for test_case in all.chunk_by(|_, next| next.context.fixture.is_none()) {
            let first = test_cases.len();
            // `follows` is the route of the case's last confirmed change, and `last_new` its last request that has added a kind.
            let (mut follows, mut last_new) = (None, first);
            for (at, exchange) in (first..).zip(test_case) {
                let (route, InProcess { written, .. }) = (routes[at].as_str(), client(exchange));
                let would_change = !written.is_empty() || !routes::is_read(exchange, route);
                let status = exchange.answer.status;
                let is_plain_refusal = status >= 400 && follows.is_none() && written.is_empty();
                if would_change && !Answer::is_detour(status) && !is_plain_refusal {
                    // A GET gets no rival: a test often follows the redirect of a form to a page that writes as a side effect.
                    let rival = follows.filter(|_| exchange.request.method != "GET");
                    let mut kind = Kind { follows: rival, ..Kind::of(exchange, route) };
                    if !kind.fields.is_empty() {
                        let own = updated_fields(exchange);
                        let usual = first_updates.entry(route).or_insert_with(|| own.clone());
                        kind.has_other_values = own.keys().eq(usual.keys()) && own != *usual;
                    }
                    let alike = kinds.entry(kind).or_default();
                    // Only the first request of a kind in each case is a candidate.
                    if alike.last().is_none_or(|other| *other < first) {
                        alike.push(at);
                        last_new = at;
                    }
                    follows = if status < 400 { Some(route) } else { follows };
                }
            }
            let end = first + test_case.len();
            test_cases.resize(end, first..end.min(last_new + 1 + AFTER_MAX).min(first + budget));
        }
        drop_refused_forms(&mut kinds);
        let (all_kinds, mut kinds) = (kinds.len(), within_limits(kinds));
        for alike in &mut kinds {
            alike.sort_by_cached_key(|at| {
                let (exchange, test_case) = (&all[*at], &test_cases[*at]);
                let is_last = at + 1 == test_case.end;
                (client(exchange).obstacles(), may_do_nothing(exchange), is_last, test_case.len())
            });
        }
        let (attempted, kept, repeated, misses) = Default::default();
        Self { all, routes, test_cases, kinds, budget, attempted, kept, repeated, misses, all_kinds, housekeeping }
    }

    /// One attempt for each kind that has not repeated yet, in the order of the suite.
    pub(super) fn next_attempts(&self) -> Vec<Attempt> {
        let (mut attempts, mut covered, mut room) = (Vec::new(), self.repeated.clone(), self.budget);
        for alike in &self.kinds {
            if alike.iter().any(|at| covered.contains(at)) {
                continue;
            }
            let mut candidates = alike.iter().flat_map(|at| self.attempts_at(*at));
            if let Some(attempt) = candidates.find(|it| it.len() <= room && !self.attempted.contains(it)) {
                room -= attempt.len();
                covered.extend(&attempt.requests);
                attempts.push(attempt);
            }
        }
        attempts.sort();
        attempts
    }

    pub(super) fn exchanges_of(&self, Attempt { requests, lender }: &Attempt) -> Vec<Exchange> {
        let mut exchanges = Vec::new();
        for &at in lender.iter().chain(requests) {
            let mut exchange = self.all[at].clone();
            // Only the lender and the first request get their rows.
            if at <= requests[0] && self.has_fixture(at) {
                exchange.context.fixture = Some(client(&exchange).rows.clone());
                exchange.context.borrows = lender.is_some_and(|lender| lender != at);
            }
            exchanges.push(exchange);
        }
        exchanges
    }

    /// Records the result of each request of these attempts. A test case is cut off where a request that writes does not repeat.
    pub(super) fn take(&mut self, attempts: Vec<Attempt>, results: Vec<Option<Miss>>) {
        let mut results = results.into_iter();
        for attempt in attempts {
            let mut own: Vec<_> = results.by_ref().take(attempt.len()).collect();
            // The result of a lender comes first.
            let lender_failed = attempt.lender.is_some() && own.remove(0).is_some();
            if self.expect_queued(&attempt.requests, &own) {
                continue;
            }
            let mut rest = Attempt { requests: Vec::new(), lender: attempt.lender };
            for (&at, result) in attempt.requests.iter().zip(own).filter(|_| !lender_failed) {
                let Some(miss) = result else {
                    rest.requests.push(at);
                    continue;
                };
                self.misses.entry(at).or_insert(miss);
                if !client(&self.all[at]).written.is_empty() {
                    break;
                }
            }
            let is_useful = self.open_kinds().flatten().any(|at| rest.requests.contains(at));
            self.repeated.extend(&rest.requests);
            if is_useful {
                self.budget -= rest.len();
                self.kept.push(rest);
            }
            self.attempted.push(attempt);
        }
    }

    /// A suite often runs jobs inline, where the service queues them and responds with 202. Such a change is checked again with
    /// that status, and nothing flows from its response. Returns whether there is such a change.
    fn expect_queued(&mut self, requests: &[usize], results: &[Option<Miss>]) -> bool {
        let mut has_one = false;
        for (&at, result) in requests.iter().zip(results) {
            let exchange = &mut self.all[at];
            let was_done = matches!(exchange.answer.status, 200 | 201 | 204) && !client(exchange).written.is_empty();
            if was_done && result.as_ref().is_some_and(|miss| miss.status == 202) {
                exchange.answer = Message { status: 202, ..Message::default() };
                has_one = true;
            }
        }
        has_one
    }

    /// Returns labelled lines to print.
    pub(super) fn summary(&self) -> Vec<(&'static str, String)> {
        let Some(Exchange { service, port, .. }) = self.all.first() else { return Vec::new() };
        let misses = || self.misses.iter().filter(|(at, _)| !self.repeated.contains(at));
        let (repeated, checked) = (self.repeated.len(), requests(self.repeated.len() + misses().count()));
        let reached = self.writing_routes(self.repeated.iter().copied()).len();
        // Only the report says how many routes there are, since it also counts those that write no rows.
        let writing = dacapo_picture::words::count(reached as u64, "route that writes rows", "routes that write rows");
        let routes = match self.writing_routes(0..self.all.len()).len() {
            0 => String::new(),
            all if all == reached => format!(", and reach {writing}"),
            all => format!(", reach {writing}, and miss {}", all - reached),
        };
        let mut lines = vec![("checked", format!("{checked} chosen; {repeated} repeat at {service}:{port}{routes}"))];
        let reasons = lines_on_misses(misses().map(|(at, miss)| (&self.routes[*at], miss)));
        lines.extend(reasons.into_iter().map(|line| ("differs", line)));
        if !self.housekeeping.is_empty() {
            let tables = listed(self.housekeeping.clone());
            lines.push(("note", format!("most reads write these tables, and are not raced for that: {tables}")));
        }
        let unchecked = self.open_kinds().filter(|alike| !alike.iter().any(|at| self.misses.contains_key(at)));
        let left_out = self.all_kinds - self.kinds.len() + unchecked.count();
        if left_out > 0 {
            let line = format!(
                "left out: {left_out} of {} kinds of requests; run a part of the suite to try them",
                self.all_kinds
            );
            lines.push(("note", line));
        }
        lines
    }

    pub(super) fn finish(mut self) -> KeptRequests {
        self.kept.sort();
        let mut lost_routes = BTreeMap::new();
        for at in self.open_kinds().flatten().filter(|at| self.all[**at].answer.status < 400) {
            if let Some(miss) = self.misses.get(at) {
                let why = format!("the service does not repeat it: {}; {}", miss.reason.words()[0], miss.how);
                lost_routes.entry(self.routes[*at].clone()).or_insert(why);
            }
        }
        let exchanges = self.kept.iter().flat_map(|it| self.exchanges_of(it)).collect();
        KeptRequests { exchanges, lost_routes, dropped: self.disposals(), ..KeptRequests::default() }
    }

    /// The fate of each dropped request. A kept one represents those with its route, status, fields and changes of tables.
    fn disposals(&self) -> BTreeMap<usize, Disposal> {
        let kind = |at: usize| Kind::of(&self.all[at], &self.routes[at]);
        let kept: BTreeSet<usize> =
            self.kept.iter().flat_map(|it| it.lender.iter().chain(&it.requests)).copied().collect();
        let kept_kinds: BTreeMap<_, _> = kept.iter().map(|at| (kind(*at), self.all[*at].context.number)).collect();
        let similar: BTreeSet<_> = kept_kinds.keys().map(Kind::without_fields).collect();
        let (writing, mut unkept) = (self.writing_routes(0..self.all.len()), BTreeMap::new());
        for (at, exchange) in self.all.iter().enumerate().filter(|(at, _)| !kept.contains(at)) {
            let (route, status, writes) =
                (&self.routes[at], exchange.answer.status, !client(exchange).written.is_empty());
            // On a route that writes rows elsewhere in the suite, a request that writes none was refused too.
            let is_refused = status >= 400 || Answer::is_detour(status) || writing.contains(route);
            let fate = if !writes && routes::is_read(exchange, route) {
                Disposal::Is(State::OnlyReads)
            } else if let Some(number) = kept_kinds.get(&kind(at)) {
                Disposal::Like(*number)
            } else if similar.contains(&kind(at).without_fields()) {
                Disposal::left_out(Weight::Named, "some requests that set other fields; run their cases by themselves")
            } else if !writes && is_refused {
                Disposal::left_out(Weight::Harmless, "it changes no row in the test")
            } else if let Some((_, miss)) = self.misses.iter().find(|(other, _)| kind(**other) == kind(at)) {
                Disposal::left_out(Weight::Gap, format!("the service does not repeat it: {}", miss.reason.words()[0]))
            } else {
                Disposal::left_out(Weight::Gap, "the suite has too many kinds of requests; run it in parts")
            };
            unkept.insert(exchange.context.number, fate);
        }
        unkept
    }

    /// One read of each route that no kept test case has, with its rows. The longest response has likely used the most tables.
    pub(super) fn other_reads(&self) -> Vec<Exchange> {
        let kept = self.kept.iter().flat_map(|attempt| &attempt.requests);
        let mut known: BTreeSet<&String> = kept.map(|at| &self.routes[*at]).collect();
        let mut reads: Vec<usize> = (0..self.all.len()).collect();
        reads.retain(|&at| {
            self.has_fixture(at)
                && self.all[at].answer.status == 200
                && routes::is_read(&self.all[at], &self.routes[at])
        });
        reads.sort_by_key(|&at| (client(&self.all[at]).obstacles(), Reverse(self.all[at].answer.body.len())));
        reads.retain(|&at| known.insert(&self.routes[at]));
        reads.truncate(OTHER_READS_MAX);
        reads.sort_unstable();
        reads.into_iter().flat_map(|at| self.exchanges_of(&Attempt { requests: vec![at], lender: None })).collect()
    }

    /// The kinds of which no request has repeated.
    fn open_kinds(&self) -> impl Iterator<Item = &Vec<usize>> {
        self.kinds.iter().filter(|alike| !alike.iter().any(|at| self.repeated.contains(at)))
    }

    fn writing_routes(&self, among: impl Iterator<Item = usize>) -> BTreeSet<&String> {
        let writes = |at: &usize| self.all[*at].answer.status < 400 && !client(&self.all[*at]).written.is_empty();
        among.filter(writes).map(|at| &self.routes[at]).collect()
    }

    fn has_fixture(&self, at: usize) -> bool {
        self.all[self.test_cases[at].start].context.fixture.is_some()
    }

    /// The ways to send a request, the best first.
    fn attempts_at(&self, at: usize) -> Vec<Attempt> {
        let test_case = &self.test_cases[at];
        if !test_case.contains(&at) {
            return Vec::new();
        }
        let mut attempts = vec![Attempt { requests: test_case.clone().collect(), lender: None }];
        if self.has_fixture(at) && self.attempted.contains(&attempts[0]) {
            let requests: Vec<usize> = (at..test_case.end).collect();
            attempts.push(Attempt { requests: requests.clone(), lender: None });
            attempts.extend(self.lender_of(at).map(|lender| Attempt { requests, lender: Some(lender) }));
        }
        attempts
    }

    /// The earlier request whose response contains those credentials of request `at` that are in no row.
    fn lender_of(&self, at: usize) -> Option<usize> {
        let mut credentials = secrets_of("", "", &self.all[at].request.headers);
        credentials.retain(|secret| !has_value(&client(&self.all[at]).rows, secret));
        let has_one = |text: &str| credentials.iter().any(|secret| text.contains(secret));
        self.all[..at].iter().rposition(|Exchange { request, answer, .. }| {
            !request.headers.iter().any(|(_, value)| has_one(value))
                && (answer.headers.iter().any(|(_, value)| has_one(value))
                    || str::from_utf8(&answer.body).is_ok_and(has_one))
        })
    }
}

impl<'a> Kind<'a> {
    /// The kind of a request, apart from the requests before it.
    fn of(exchange: &'a Exchange, route: &'a str) -> Self {
        let InProcess { written, resized, .. } = client(exchange);
        Self {
            route,
            status: exchange.answer.status,
            written,
            resized,
            follows: None,
            words: words(exchange, route),
            fields: updated_fields(exchange).into_keys().collect(),
            has_other_values: false,
        }
    }

    /// This kind, without regard to the fields that the request sends.
    fn without_fields(&self) -> Self {
        Self { fields: BTreeSet::new(), has_other_values: false, ..self.clone() }
    }
}

impl Attempt {
    fn len(&self) -> usize {
        self.requests.len() + usize::from(self.lender.is_some())
    }
}

/// Whether a request writes no row and names none. A password reset has one status for all addresses, but mails only a known one.
fn may_do_nothing(exchange: &Exchange) -> bool {
    let InProcess { written, rows, .. } = client(exchange);
    let is_stored = |(_, text): &(String, String)| !text.is_empty() && has_value(rows, text);
    written.is_empty() && exchange.answer.status < 400 && !fields_with_uploads(&exchange.request).iter().any(is_stored)
}

/// The fields of a confirmed request that writes a table which keeps its size. Secrets are left out, since each case has its own.
fn updated_fields(exchange: &Exchange) -> BTreeMap<String, String> {
    let InProcess { written, resized, .. } = client(exchange);
    if exchange.answer.status >= 400 || written.iter().all(|table| resized.contains_key(table)) {
        return BTreeMap::new();
    }
    let fields = fields_with_uploads(&exchange.request).into_iter().filter(|(name, _)| !is_secret(name));
    fields.map(|(name, value)| (without_indices(&name), value)).collect()
}

fn words(exchange: &Exchange, route: &str) -> Vec<String> {
    if client(exchange).route.is_empty() { routes::hidden_words(&exchange.request, route) } else { Vec::new() }
}

fn client(exchange: &Exchange) -> &InProcess {
    exchange.context.client.as_ref().expect("only requests of a test client are selected")
}

/// A form that writes nothing and gets 200 was refused, if its route otherwise writes and redirects.
fn drop_refused_forms(kinds: &mut BTreeMap<Kind<'_>, Vec<usize>>) {
    let accepted = kinds.keys().filter(|kind| matches!(kind.status, 302 | 303) && !kind.written.is_empty());
    let forms: BTreeSet<&str> = accepted.map(|kind| kind.route).collect();
    kinds.retain(|it, _| {
        !(it.status == 200 && it.written.is_empty() && it.follows.is_none() && forms.contains(it.route))
    });
}

/// Limits the kinds per route, and orders them round robin by route. In a round, those that follow a change come first: they include it.
fn within_limits(kinds: BTreeMap<Kind<'_>, Vec<usize>>) -> Vec<Vec<usize>> {
    let mut kinds = Vec::from_iter(kinds);
    // Successes come first, and of those the ones that write.
    kinds.sort_by_key(|(kind, _)| (kind.status >= 400, kind.written.is_empty(), kind.follows.is_some()));
    // Kinds that differ from another only by their fields must not crowd out the rest.
    let mut seen = BTreeSet::new();
    let (distinct, similar): (Vec<_>, Vec<_>) =
        kinds.into_iter().partition(|(kind, _)| seen.insert(kind.without_fields()));
    let (mut turns, mut chosen) = (BTreeMap::new(), Vec::new());
    for (kind, alike) in distinct.into_iter().chain(similar) {
        let turn: &mut usize = turns.entry(kind.route).or_default();
        *turn += 1;
        if *turn <= KINDS_OF_ROUTE_MAX {
            chosen.push((*turn, kind.follows.is_none(), alike));
        }
    }
    chosen.sort();
    chosen.into_iter().map(|(.., alike)| alike).collect()
}

/// Removes from all exchanges the tables that most reads write on several routes, such as sessions, since those say nothing
/// about a request. Returns their names.
fn forget_housekeeping(all: &mut [Exchange], routes: &[String]) -> BTreeSet<String> {
    let (mut reads, mut writers) = (0, BTreeMap::<String, Vec<&String>>::new());
    for (exchange, route) in
        all.iter().zip(routes).filter(|(it, route)| it.answer.status == 200 && routes::is_read(it, route))
    {
        reads += 1;
        for table in &client(exchange).written {
            writers.entry(table.clone()).or_default().push(route);
        }
    }
    writers.retain(|_, routes| 2 * routes.len() > reads && routes.iter().any(|route| *route != routes[0]));
    for client in all.iter_mut().filter_map(|it| it.context.client.as_mut()) {
        client.written.retain(|table| !writers.contains_key(table));
        client.resized.retain(|table, _| !writers.contains_key(table));
    }
    writers.into_keys().collect()
}
