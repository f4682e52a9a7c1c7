//! Builds exchanges from the events of hooks, and from the responses of the test's own servers.
//!
//! The requests of a case stay together, in the order of their responses. Those between two cases form a case without a
//! name. A request gets a fixture if it is the first of its case, or if the test has changed rows or its clock since the
//! previous response. An unreadable line is skipped. When a limit is reached, only what comes after it is lost.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use dacapo_harness::{
    plans::plan::TableRows,
    runs::judging::ledger::{Reason, Weight},
};
use dacapo_picture::words::count;

use super::{
    events::{Event, Line, Request, Response},
    rows::{self, Tables, Versions},
};
use crate::{
    observe::protocols::http::Message,
    tables::copying::{SQLITE, activity::Actor},
    trials::record::{
        BODY_BYTES_MAX, Cause, Context, Exchange, InProcess, OmittedRequests, Rows,
        databases::{Databases, Origin, RowsAround, Tick},
        static_files,
    },
};

/// The most requests, and the most bytes of their bodies and rows. Only a selection of them is replayed.
pub(crate) const REQUESTS_MAX: usize = 100_000;
pub(crate) const BYTES_MAX: usize = 1 << 30;

/// At most this many notes are kept, since nobody would read more.
pub(super) const NOTES_MAX: usize = 12;

/// A test counts as having set its clock if the clock gains or loses more than this between two requests.
const CLOCK_DRIFT_MAX_US: u64 = 1_000_000;

/// What the hooks and the dumps of a running test have reported.
#[derive(Debug, Default)]
pub(crate) struct Cases {
    all: Vec<Case>,
    workers: BTreeMap<String, Worker>,
    versions: Versions,
    /// The rows that Dacapo has dumped for requests that the test serves itself, and (`of_services`) for those to services.
    pub(in crate::trials::record) databases: Databases,
    of_services: Tables,
    /// The thread that writes the next line.
    pub(crate) reporter: Actor,
    /// How many requests may have the rows of another case.
    in_doubt: u64,
    notes: BTreeSet<String>,
    omitted: OmittedRequests,
    ended: usize,
    requests: usize,
    body_bytes: usize,
}

#[derive(Debug, Default)]
struct Case {
    name: String,
    has_failed: bool,
    exchanges: Vec<Exchange>,
    /// The rows after its last response, and the tick of that response.
    last_rows: Rows,
    answered_at: Tick,
}

#[derive(Debug, Default)]
struct Worker {
    /// The index of the case that it runs.
    case: Option<usize>,
    tables: Tables,
    unanswered: BTreeMap<u64, OpenExchange>,
}

#[derive(Debug)]
struct OpenExchange {
    request: Request,
    sent_us: u64,
    origin: Origin,
    /// The rows that its hook has reported.
    before: Rows,
    case: usize,
    /// The mocks among the test's own servers that it has called.
    mocks: BTreeSet<String>,
}

/// An exchange that does not have its rows yet.
pub(in crate::trials::record) struct ClosedExchange {
    pub(crate) exchange: Exchange,
    pub(crate) rows: RowsAround,
    pub(crate) ticks: Range<Tick>,
}

impl Cases {
    /// Processes a line from a hook. Returns the method and the target if a request begins.
    pub(crate) fn take(&mut self, at_us: u64, line: &str) -> Option<(String, String)> {
        let line = match Line::parse(line) {
            Ok(line) => line,
            Err(why) => {
                let reason = Reason::new(Weight::Named, "it cannot be read, and may tell of a request");
                self.omitted.add_named("a line of a hook".to_owned(), reason, 1);
                self.note(format!("a line of a hook is left out: {why}"));
                return None;
            }
        };
        let begun =
            if let Event::Request(it) = &line.event { Some((it.method.clone(), it.target.clone())) } else { None };
        self.take_event(at_us, line);
        begun
    }

    fn take_event(&mut self, at_us: u64, Line { worker: name, event }: Line) {
        let is_full = self.is_full();
        let worker = self.workers.entry(name.clone()).or_default();
        match event {
            Event::Outcome { passed } => {
                if let Some(case) = worker.case.take() {
                    self.all[case].has_failed = !passed;
                    self.ended += 1;
                }
            }
            Event::Request(it) if is_full => self.omitted.add(&it.method, &it.target, Cause::RecordingIsFull),
            _ if is_full => {}
            Event::Case { name } => {
                worker.case = Some(self.all.len());
                self.all.push(Case { name, ..Case::default() });
            }
            Event::Rows(table) if table.rows.is_none() => worker.tables.remove(&table.into_rows()),
            Event::Rows(table) => worker.tables.set(self.versions.share(table.into_rows())),
            Event::Request(request) => {
                // A request outside of any case begins one without a name.
                let case = *worker.case.get_or_insert(self.all.len());
                if case == self.all.len() {
                    self.all.push(Case::default());
                }
                let origin = Origin {
                    since: self.databases.tick(),
                    actor: self.reporter,
                    worker: name,
                    case: Some(case),
                    is_nested: false,
                };
                let (before, mocks) = (worker.tables.of(&request.databases), BTreeSet::new());
                worker
                    .unanswered
                    .insert(request.id, OpenExchange { request, sent_us: at_us, origin, before, case, mocks });
                self.requests += 1;
            }
            Event::Opened { database } => {
                for sent in worker.unanswered.values_mut() {
                    let opened = worker.tables.of(std::slice::from_ref(&database));
                    sent.before = rows::joined(opened, std::mem::take(&mut sent.before));
                    sent.request.databases.push(database.clone());
                }
            }
            Event::Response(response) => {
                let Some(sent) = worker.unanswered.remove(&response.id) else { return };
                let (case, after) = (sent.case, worker.tables.of(&sent.request.databases));
                let answered = sent.answered(response, at_us, after, &mut self.databases);
                self.add(case, answered);
            }
            Event::Note { text } => self.note(text),
            Event::Unknown => {}
        }
    }

    /// Records the tables that have changed since Dacapo's last dump.
    pub(crate) fn take_dump(&mut self, tables: Vec<TableRows>) {
        if self.is_full() {
            return;
        }
        let (own, of_services): (Vec<_>, _) = tables.into_iter().partition(|table| table.service.is_empty());
        self.databases.take_dump(own, &mut self.versions);
        for table in of_services {
            self.of_services.set(self.versions.share(table));
        }
    }

    /// Adds a case, with the name and outcome of the ended case `whole` if that is given. Returns its index.
    pub(crate) fn begin_part_of(&mut self, whole: Option<usize>) -> usize {
        // A case that has its own test client may merely have run at the same time, so its name is not used.
        let whole = whole.filter(|place| self.all[*place].exchanges.is_empty());
        let part = |whole: &Case| Case { name: whole.name.clone(), has_failed: whole.has_failed, ..Case::default() };
        self.all.push(whole.map_or_default(|place| part(&self.all[place])));
        self.all.len() - 1
    }

    /// Adds an exchange to the case with this index, or counts it as left out.
    pub(in crate::trials::record) fn add(&mut self, case: usize, answered: ClosedExchange) {
        let Exchange { request, answer, .. } = &answered.exchange;
        if static_files::is_left_out(request, answer, &self.all[case].exchanges) {
            self.omitted.add(&request.method, &request.target, Cause::StaticFile);
        } else if request.is_too_large() || answer.is_too_large() {
            self.omitted.add(&request.method, &request.target, Cause::TooLarge);
        } else {
            self.body_bytes += request.body.len() + answer.body.len();
            self.in_doubt += u64::from(answered.rows.is_in_doubt);
            self.all[case].add(answered);
        }
    }

    /// Records that the request which began at tick `since` has called a mock.
    pub(crate) fn add_mock(&mut self, since: Tick, mock: &str) {
        let mut all = self.workers.values_mut().flat_map(|worker| worker.unanswered.values_mut());
        if let Some(sent) = all.find(|sent| sent.origin.since == since) {
            sent.mocks.insert(mock.to_owned());
        }
    }

    pub(crate) fn note(&mut self, text: String) {
        if self.notes.len() < NOTES_MAX {
            self.notes.insert(text);
        } else if !self.notes.contains(&text) {
            self.notes.insert(format!("only {NOTES_MAX} notes on hooks and fixtures are shown"));
        }
    }

    /// The fixture of a request over the network.
    pub(crate) fn rows_of_services(&self) -> Option<Rows> {
        Some(self.of_services.all()).filter(|rows| !rows.is_empty())
    }

    /// The index of the case that is running, unless several are.
    pub(crate) fn running(&self) -> Option<usize> {
        let mut running = self.workers.values().filter_map(|worker| worker.case);
        running.next().filter(|_| running.next().is_none())
    }

    /// Gives a request the name and outcome of the case with this index.
    pub(crate) fn assign(&self, case: usize, context: &mut Context) {
        context.case.clone_from(&self.all[case].name);
        context.case_has_failed = self.all[case].has_failed;
    }

    /// How many cases have ended, and how many requests were sent.
    pub(crate) const fn progress(&self) -> (usize, usize) {
        (self.ended, self.requests)
    }

    /// The start ticks of the test clients' requests that are in flight, in cases that are still running.
    pub(crate) fn waiting(&self) -> impl Iterator<Item = Tick> {
        let workers = self.workers.values();
        let sent = workers.flat_map(|worker| worker.unanswered.values().filter(|it| Some(it.case) == worker.case));
        sent.map(|it| it.origin.since)
    }

    /// Takes the requests that have not become exchanges. Call it once the test has ended.
    pub(crate) fn take_omitted(&mut self) -> OmittedRequests {
        for OpenExchange { request, .. } in self.workers.values().flat_map(|worker| worker.unanswered.values()) {
            self.omitted.add(&request.method, &request.target, Cause::NoResponse);
        }
        std::mem::take(&mut self.omitted)
    }

    /// The exchanges, and notes about what is left out.
    pub(crate) fn finish(mut self) -> (Vec<Exchange>, Vec<String>) {
        let unanswered: usize = self.workers.values().map(|worker| worker.unanswered.len()).sum();
        if self.is_full() {
            self.notes.insert(format!(
                "the rest of the test is left out, since a recording has at most {REQUESTS_MAX} requests and {} MiB of \
                 bodies and rows; record the suite in parts",
                BYTES_MAX >> 20
            ));
        } else if unanswered > 0 {
            let requests = count(unanswered as u64, "request", "requests");
            self.notes.insert(format!("left out: {requests} of a test client without a whole response"));
        }
        if self.in_doubt > 0 {
            self.notes.insert(format!(
                "{} overlapped with the work of other cases, and may have their rows; run one case at a time",
                count(self.in_doubt, "request", "requests")
            ));
        }
        let mut exchanges = Vec::new();
        for case in 0..self.all.len() {
            for mut exchange in std::mem::take(&mut self.all[case].exchanges) {
                self.assign(case, &mut exchange.context);
                exchanges.push(exchange);
            }
        }
        (exchanges, self.notes.into_iter().collect())
    }

    const fn is_full(&self) -> bool {
        self.requests > REQUESTS_MAX || self.body_bytes + self.versions.bytes > BYTES_MAX
    }
}

impl OpenExchange {
    /// Completes the exchange with its response. `after` is the rows that its hook has reported.
    fn answered(self, response: Response, answered_us: u64, after: Rows, dumped: &mut Databases) -> ClosedExchange {
        let Request { method, target, headers, time_ms, databases, .. } = self.request;
        let request = Message { method, target, ..message(headers, response.request_body) };
        let mut answer = Message { status: response.status, ..message(response.headers, response.body) };
        answer.decompress(BODY_BYTES_MAX);
        let mut around = dumped.around(&self.origin, [&request, &answer]);
        // The rows that the hook has reported replace the dumped ones, which then leave no doubt.
        for (all, own) in [(&mut around.before, self.before), (&mut around.after, after)] {
            // A hook that reports any rows reports those of all SQLite files.
            all.retain(|table| databases.is_empty() || table.kind != SQLITE);
            *all = rows::joined(own, std::mem::take(all));
        }
        around.is_in_doubt &= databases.is_empty();
        let client = InProcess {
            route: response.route.unwrap_or_default(),
            mocks: response.mocks.into_iter().chain(self.mocks).collect(),
            settings: response.settings,
            forced_authentication: response.forced_authentication,
            ..InProcess::default()
        };
        let mut exchange = Exchange::in_process([request, answer], [self.sent_us, answered_us], client);
        exchange.context.time_us = time_ms.map(|ms| ms.saturating_mul(1_000));
        ClosedExchange { exchange, rows: around, ticks: self.origin.since..dumped.tick() }
    }
}

impl Case {
    fn add(&mut self, answered: ClosedExchange) {
        let continues = self.is_continued_by(&answered);
        let ClosedExchange { mut exchange, rows: RowsAround { before, after, .. }, ticks } = answered;
        let client = exchange.context.client.get_or_insert_default();
        (client.written, client.resized) = rows::written(&before, &after);
        client.rows.clone_from(&before);
        exchange.context.fixture = (!continues).then_some(before);
        self.exchanges.push(exchange);
        (self.last_rows, self.answered_at) = (after, ticks.end);
    }

    /// Whether a request finds the rows and the clock that the previous one left, or has overlapped with it.
    fn is_continued_by(&self, ClosedExchange { exchange, rows, ticks }: &ClosedExchange) -> bool {
        let Some(last) = self.exchanges.last() else { return false };
        let passed_us = exchange.sent_us.saturating_sub(last.sent_us);
        let drift_us = match (last.context.time_us, exchange.context.time_us) {
            (Some(then), Some(now)) => now.abs_diff(then.saturating_add(passed_us)),
            _ => 0,
        };
        let has_overlapped = ticks.start < self.answered_at;
        has_overlapped || (rows.before == self.last_rows && drift_us <= CLOCK_DRIFT_MAX_US)
    }
}

fn message(mut headers: Vec<(String, String)>, body: Vec<u8>) -> Message {
    for (name, _) in &mut headers {
        name.make_ascii_lowercase();
    }
    Message { headers, body_bytes: body.len() as u64, body, ..Message::default() }
}
