//! Makes exchanges of the events of hooks.
//!
//! The requests of a case stay together, in the order of their responses. Those between two cases form a case without a
//! name. A request gets a fixture if it is the first of its case, or if the test has changed rows or its clock since the
//! previous response. A line that cannot be read costs only itself, and a limit costs only what comes after it.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::ServiceName;
use dacapo_harness::{
    plan::TableRows,
    tested::ledger::{Reason, Weight},
};
use dacapo_picture::words::count;

use super::{
    events::{Event, Line, Request, Response},
    rows::{self, Tables, Versions},
};
use crate::{
    observe::protocols::http::Message,
    trials::record::{BODY_BYTES_MAX, Cause, Context, Exchange, InProcess, Omitted, Rows, static_files},
};

/// The most requests, and the most bytes of their bodies and rows. Only a selection of them is replayed.
const REQUESTS_MAX: usize = 100_000;
const BYTES_MAX: usize = 1 << 30;

/// More notes than a person reads.
pub(super) const NOTES_MAX: usize = 12;

/// A test has set its clock if that gains or loses more between two requests.
const CLOCK_DRIFT_MAX_US: u64 = 1_000_000;

/// What the hooks and the dumps of a running test have told.
#[derive(Debug, Default)]
pub(crate) struct Cases {
    all: Vec<Case>,
    workers: BTreeMap<String, Worker>,
    versions: Versions,
    /// What Dacapo has dumped for the requests of hooks, and for those over the network.
    dumped: Tables,
    of_services: Tables,
    notes: BTreeSet<String>,
    omitted: Omitted,
    ended: usize,
    requests: usize,
    body_bytes: usize,
}

#[derive(Debug, Default)]
struct Case {
    name: String,
    has_failed: bool,
    exchanges: Vec<Exchange>,
    /// The rows after its last response.
    left: Rows,
}

#[derive(Debug, Default)]
struct Worker {
    /// The place of the case that it runs.
    case: Option<usize>,
    tables: Tables,
    unanswered: BTreeMap<u64, Unanswered>,
}

#[derive(Debug)]
struct Unanswered {
    request: Request,
    sent_us: u64,
    before: Rows,
    case: usize,
    /// How many responses its case had when it was sent.
    earlier: usize,
}

impl Cases {
    /// Takes the line of a hook.
    pub(crate) fn take(&mut self, at_us: u64, line: &str) {
        let Line { worker: name, event } = match Line::parse(line) {
            Ok(line) => line,
            Err(why) => {
                let reason = Reason::new(Weight::Named, "it cannot be read, and may tell of a request");
                self.omitted.add_named("a line of a hook".to_owned(), reason, 1);
                return self.note(format!("a line of a hook is left out: {why}"));
            }
        };
        let is_full = self.is_full();
        let worker = self.workers.entry(name).or_default();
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
                let case = *worker.case.get_or_insert(self.all.len());
                if case == self.all.len() {
                    self.all.push(Case::default());
                }
                let before = worker.tables.seen_with(&request.databases, &self.dumped);
                let earlier = self.all[case].exchanges.len();
                worker.unanswered.insert(request.id, Unanswered { request, sent_us: at_us, before, case, earlier });
                self.requests += 1;
            }
            Event::Opened { database } => {
                for sent in worker.unanswered.values_mut() {
                    sent.before = worker.tables.added_to(&sent.before, &database);
                    sent.request.databases.push(database.clone());
                }
            }
            Event::Response(response) => {
                let Some(sent) = worker.unanswered.remove(&response.id) else { return };
                let after = worker.tables.seen_with(&sent.request.databases, &self.dumped);
                let (method, target) = (sent.request.method.clone(), sent.request.target.clone());
                match self.all[sent.case].add(sent, response, at_us, after) {
                    Ok(bytes) => self.body_bytes += bytes,
                    Err(cause) => self.omitted.add(&method, &target, cause),
                }
            }
            Event::Note { text } => self.note(text),
            Event::Unknown => {}
        }
    }

    /// Takes the tables that have changed since Dacapo's last dump.
    pub(crate) fn take_dump(&mut self, tables: Vec<TableRows>) {
        if self.is_full() {
            return;
        }
        for table in tables {
            let place = if table.service.is_empty() { &mut self.dumped } else { &mut self.of_services };
            place.set(self.versions.share(table));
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

    /// The place of the case that runs now, unless several do.
    pub(crate) fn running(&self) -> Option<usize> {
        let mut running = self.workers.values().filter_map(|worker| worker.case);
        running.next().filter(|_| running.next().is_none())
    }

    /// Says that a request belongs to the case at this place.
    pub(crate) fn assign(&self, case: usize, context: &mut Context) {
        context.case.clone_from(&self.all[case].name);
        context.case_has_failed = self.all[case].has_failed;
    }

    /// How many cases have ended, and how many requests were sent.
    pub(crate) const fn progress(&self) -> (usize, usize) {
        (self.ended, self.requests)
    }

    /// Whether a request of a test client is under way in a case that still runs.
    pub(crate) fn is_client_waiting(&self) -> bool {
        self.workers.values().any(|worker| worker.unanswered.values().any(|it| Some(it.case) == worker.case))
    }

    /// The requests that have become no exchanges, once the test has ended.
    pub(crate) fn take_omitted(&mut self) -> Omitted {
        for Unanswered { request, .. } in self.workers.values().flat_map(|worker| worker.unanswered.values()) {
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

impl Case {
    /// Returns the bytes of the bodies that it keeps.
    fn add(
        &mut self,
        sent: Unanswered,
        response: Response,
        answered_us: u64,
        after: Rows,
    ) -> Result<usize, Cause<'static>> {
        let time_us = sent.request.time_ms.map(|ms| ms.saturating_mul(1_000));
        let is_sequel = self.goes_on_with(&sent, time_us);
        let Request { method, target, headers, .. } = sent.request;
        let request = Message { method, target, ..message(headers, response.request_body) };
        let mut answer = Message { status: response.status, ..message(response.headers, response.body) };
        answer.decompress(BODY_BYTES_MAX);
        if static_files::is_left_out(&request, &answer, &self.exchanges) {
            return Err(Cause::StaticFile);
        }
        if request.is_too_large() || answer.is_too_large() {
            return Err(Cause::TooLarge);
        }
        let (written, resized) = rows::written(&sent.before, &after);
        let client = InProcess {
            route: response.route.unwrap_or_default(),
            written,
            resized,
            rows: sent.before.clone(),
            mocks: response.mocks,
            settings: response.settings,
            forced_authentication: response.forced_authentication,
        };
        let fixture = (!is_sequel).then_some(sent.before);
        let context = Context { fixture, time_us, client: Some(client), ..Context::default() };
        let (service, sent_us, bytes) = (ServiceName::of("test"), sent.sent_us, request.body.len() + answer.body.len());
        self.exchanges.push(Exchange { service, port: 0, request, answer, sent_us, answered_us, context });
        self.left = after;
        Ok(bytes)
    }

    /// Whether a request finds what the previous one has left, or has overlapped with it.
    fn goes_on_with(&self, sent: &Unanswered, time_us: Option<u64>) -> bool {
        let Some(last) = self.exchanges.last() else { return false };
        let passed_us = sent.sent_us.saturating_sub(last.sent_us);
        let drift_us = match (last.context.time_us, time_us) {
            (Some(then), Some(now)) => now.abs_diff(then.saturating_add(passed_us)),
            _ => 0,
        };
        sent.earlier < self.exchanges.len() || sent.before == self.left && drift_us <= CLOCK_DRIFT_MAX_US
    }
}

fn message(mut headers: Vec<(String, String)>, body: Vec<u8>) -> Message {
    for (name, _) in &mut headers {
        name.make_ascii_lowercase();
    }
    Message { headers, body_bytes: body.len() as u64, body, ..Message::default() }
}
