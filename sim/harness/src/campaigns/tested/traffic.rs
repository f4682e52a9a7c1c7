//! Counts what a campaign's summary reports: responses by route and status, overlapping requests, and problems of programs.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    EventType, NodeName, ServiceName, Timestamp,
    readable::readable,
    trace::{
        Evaluation, InProgram, Record, What,
        history::{Entry, EntryType},
    },
};
use dacapo_picture::words::{clipped, count, grouped};
use serde::{Deserialize, Serialize};

use super::{
    actions::{ActionCounts, reason_of},
    reach,
    waits::Waits,
};
use crate::{
    basics::text::within,
    findings::report::{Layout, Printer},
    plans::plan::requests::INSPECTIONS_FROM,
    runs::engine::{asking, fill::unfilled_event_field},
};

/// At most this many kinds of exit are printed, and at most this many folders are recorded.
const ROWS_MAX: usize = 8;

/// At most this many routes are printed. Without a limit, each path with a name in it would get a row of its own.
const ROUTES_MAX: usize = 500;

/// This many routes or more that differ in only one segment are merged into one.
const SIBLINGS_TO_MERGE: usize = 4;

/// A route that never succeeded is reported only after this many refusals. Fewer may be chance.
const REFUSALS_TO_REPORT: u64 = 10;

/// Replaces the status of an attempt without a response. It is a key in stored JSON, and is printed as "no response".
const NO_ANSWER: &str = "no answer";

pub(super) type Counts = BTreeMap<String, u64>;

/// The sums over one run or many.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Traffic {
    /// Requests that were sent, each once.
    pub(super) requests: u64,
    /// The number of requests that were in flight at the same time as another.
    overlapped: u64,
    /// Whether a run had more than one request.
    had_several: bool,
    /// Attempts, by `SERVICE METHOD ROUTE` and by status.
    answers: BTreeMap<String, Counts>,
    /// The requests of workloads, by route and by [their outcome](reach).
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    planned: BTreeMap<String, Counts>,
    /// The requests of workloads by action, with the reasons of their refusals.
    #[serde(skip_serializing_if = "ActionCounts::is_empty")]
    actions: ActionCounts,
    /// The path segments of known routes and actions. These are never taken for ids.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) segments: BTreeSet<String>,
    /// The `${event.…}` placeholders that were sent unfilled, because no awaited event had the field.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    unfilled: Counts,
    /// Calls that the simulator refused, by `HOST: CALL`.
    refused_calls: Counts,
    /// Exits with an error, by `HOST: HOW`.
    exits: Counts,
    /// Hosts that were not ready, with the time that was waited for them.
    not_ready: BTreeMap<String, u64>,
    /// Folders that the simulator created because a program used them without creating them, each with one such host.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    appeared: BTreeMap<String, String>,
    /// Whether clients have made any of the requests.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_clients: bool,
    /// The assertions of programs that at least one run must meet, by name. The value is true once a run has met it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    assertions: BTreeMap<String, bool>,
    #[serde(skip_serializing_if = "Waits::is_empty")]
    pub(super) waits: Waits,
}

impl Traffic {
    pub(super) fn add(&mut self, other: &Self) {
        self.requests += other.requests;
        self.overlapped += other.overlapped;
        self.had_several |= other.had_several;
        self.segments.extend(other.segments.iter().cloned());
        for (table, more) in [(&mut self.answers, &other.answers), (&mut self.planned, &other.planned)] {
            for (route, counts) in more {
                add_counts(table.entry(route.clone()).or_default(), counts);
            }
            if table.len() > ROUTES_MAX {
                *table = merge_routes(table, &self.segments);
            }
        }
        self.actions.add(&other.actions);
        add_counts(&mut self.unfilled, &other.unfilled);
        add_counts(&mut self.refused_calls, &other.refused_calls);
        add_counts(&mut self.exits, &other.exits);
        self.not_ready.extend(other.not_ready.clone());
        other.appeared.iter().for_each(|(folder, host)| self.add_appeared(folder, host));
        self.waits.add(&other.waits);
        self.has_clients |= other.has_clients;
        for (name, is_met) in &other.assertions {
            *self.assertions.entry(name.clone()).or_default() |= is_met;
        }
    }

    pub(super) fn unmet_assertions(&self) -> impl Iterator<Item = String> {
        let unmet = self.assertions.iter().filter(|(_, is_met)| !**is_met);
        unmet.map(|(name, _)| format!("the assertion `{name}` was never met"))
    }

    fn add_appeared(&mut self, folder: &str, host: &str) {
        if self.appeared.len() < ROWS_MAX && !self.appeared.contains_key(folder) {
            self.appeared.insert(folder.to_owned(), host.to_owned());
        }
    }

    pub(super) fn folder_warnings(&self) -> impl Iterator<Item = String> {
        self.appeared.iter().map(|(folder, host)| {
            readable(&format!(
                "{host} uses the directory {folder} without making it, and on Linux it would not appear by itself; make it in \
                 the program, or give it (--directory, --file, `.directory(…)`)"
            ))
            .into()
        })
    }

    pub(super) fn no_overlap_warning(&self) -> Option<String> {
        let remedy = if self.has_clients {
            "run several clients (`NAME:3=COMMAND`, `replicas: 3`)"
        } else {
            "a customer sends one request at a time, so name several (`customer = n % customers` in Lua, `.by(customer)` in \
             Rust)"
        };
        (self.had_several && self.overlapped == 0).then(|| {
            format!(
                "no two requests ever overlapped, so no race could show; {remedy}, and let them ask at the same time"
            )
        })
    }

    /// The routes of services that have had a 2xx, such as `GET /orders/{id}`.
    pub(super) fn succeeded_routes(&self) -> BTreeSet<String> {
        let mut routes = BTreeSet::new();
        for (route, statuses) in merge_routes(&self.answers, &self.segments) {
            if let Some((service, route)) = route.split_once(' ')
                && service != "bus"
                && statuses.keys().any(|status| status.starts_with('2'))
            {
                routes.insert(route.to_owned());
            }
        }
        routes
    }

    /// Returns a sentence for each route that has refused every request, unless `untested` exempts it.
    pub(super) fn never_succeeded(&self, untested: &[String]) -> Vec<String> {
        let mut sentences = Vec::new();
        // Known segments are merged too. With more distinct routes, a strict campaign that passes could become inconclusive.
        for (route, statuses) in merge_routes(&self.answers, &BTreeSet::new()) {
            let refusals = || statuses.iter().filter(|(status, _)| status.starts_with('4'));
            if let Some((status, _)) = refusals().max_by_key(|(_, times)| **times)
                && let [service, method, path] = route.splitn(3, ' ').collect::<Vec<_>>()[..]
                && refusals().map(|(_, times)| times).sum::<u64>() >= REFUSALS_TO_REPORT
                && !statuses.keys().any(|status| status.starts_with(['2', '3']))
                && !super::is_exempt(untested, path)
            {
                let sentence =
                    format!("the route {method} {path} of {service} never succeeded; most requests got {status}");
                sentences.push(readable(&sentence).into_owned());
            }
        }
        sentences
    }

    pub(super) fn not_ready_warnings(&self) -> impl Iterator<Item = String> {
        self.not_ready.iter().map(|(host, after_us)| {
            format!(
                "{host} was not ready after {}, when faults and requests began; check its probe, or wait longer \
                 (--ready-within, `.ready_within(…)`)",
                Timestamp(*after_us)
            )
        })
    }

    pub(super) fn unfilled_warnings(&self) -> impl Iterator<Item = String> {
        self.unfilled.iter().map(|(field, times)| {
            format!(
                "`${{{}}}` was sent as it stands in {}, since no awaited event had it; check `after_event`, and write \
                 `${{event.data.FIELD}}` or `${{event.key}}`",
                readable(field),
                count(*times, "request", "requests")
            )
        })
    }

    pub(super) fn print_reach(&self, out: &dyn Printer, runs: u64, untested: &[String]) {
        reach::print(out, &merge_routes(&self.planned, &self.segments), runs, untested);
    }

    pub(super) fn print_responses(&self, out: &dyn Printer) {
        let mut table = self.answers.clone();
        for (route, outcomes) in &self.planned {
            if let Some(times) = outcomes.get(reach::NOT_SENT) {
                table.entry(route.clone()).or_default().insert(reach::NOT_SENT.to_owned(), *times);
            }
        }
        let mut rows: Vec<(String, Counts)> = merge_routes(&table, &self.segments).into_iter().collect();
        rows.sort_by_key(|(_, statuses)| std::cmp::Reverse(statuses.values().sum::<u64>()));
        if rows.len() > ROUTES_MAX {
            let (rest, mut sum) = (rows.split_off(ROUTES_MAX - 1), Counts::new());
            for (_, statuses) in &rest {
                add_counts(&mut sum, statuses);
            }
            rows.push((format!("{} other routes", rest.len()), sum));
        }
        let width = rows.iter().map(|(route, _)| route.chars().count()).max().unwrap_or(0);
        let row = |(route, statuses): &(String, Counts)| {
            let statuses: Vec<String> = statuses
                .iter()
                .map(|(status, n)| format!("{}: {}", status.replace(NO_ANSWER, "no response"), grouped(*n)))
                .collect();
            format!("{route:<width$}  {}", statuses.join(" · "))
        };
        print_labelled(out, "responses", rows.iter().map(row));
        self.actions.print(out);
        self.waits.print(out);
    }

    /// Prints the calls that the simulator refused. If `width` is given, they share one line.
    pub(super) fn print_refusals(&self, out: &dyn Printer, width: Option<usize>) {
        // Runtimes read /sys/ for a description of the hardware and work without it, so those refusals are left out.
        let notable = self.refused_calls.iter().filter(|(what, _)| !what.contains("the real machine's /sys/"));
        let mut lines: Vec<String> = notable.map(format_with_count).collect();
        if let Some(width) = width.filter(|_| !lines.is_empty()) {
            lines = vec![within(width, &lines)];
        }
        print_labelled(out, "refused", lines.into_iter());
    }

    pub(super) fn print_exits(&self, out: &dyn Printer) {
        let more = self.exits.len().saturating_sub(ROWS_MAX);
        let more = (more > 0).then(|| format!("and {more} in other ways"));
        print_labelled(out, "exits", self.exits.iter().take(ROWS_MAX).map(format_with_count).chain(more));
    }
}

fn format_with_count((what, times): (&String, &u64)) -> String {
    format!("{what} ({})", count(*times, "time", "times"))
}

fn print_labelled(out: &dyn Printer, label: &str, lines: impl Iterator<Item = String>) {
    for (index, line) in lines.enumerate() {
        out.print(Layout::Status(if index == 0 { label } else { "" }), &readable(&line));
    }
}

fn add_counts(sum: &mut Counts, more: &Counts) {
    for (name, n) in more {
        *sum.entry(name.clone()).or_default() += n;
    }
}

/// Merges routes that differ in only one segment, if there are enough of them, and writes `*` for that segment.
/// The first segment and the `known` ones are never replaced.
fn merge_routes(table: &BTreeMap<String, Counts>, known: &BTreeSet<String>) -> BTreeMap<String, Counts> {
    let mut table = table.clone();
    let depth = table.keys().map(|route| route.split('/').count()).max().unwrap_or(0);
    // A label is `SERVICE METHOD /FIRST/SECOND/…`, so when it is split at `/`, the second segment has the index 2.
    for position in 2..depth {
        let starred = |route: &str| {
            let segments = route
                .split('/')
                .enumerate()
                .map(|(index, segment)| if index == position && !known.contains(segment) { "*" } else { segment });
            segments.collect::<Vec<_>>().join("/")
        };
        let mut siblings = BTreeMap::new();
        // A route with `{id}` was declared by the service, and does not count as a sibling.
        for route in table.keys().filter(|route| !route.contains('{')) {
            *siblings.entry(starred(route)).or_insert(0) += 1;
        }
        for (route, statuses) in std::mem::take(&mut table) {
            let merged = starred(&route);
            let has_enough_siblings = siblings.get(&merged).is_some_and(|n| *n >= SIBLINGS_TO_MERGE);
            let label = if has_enough_siblings { merged } else { route };
            add_counts(table.entry(label).or_default(), &statuses);
        }
    }
    table
}

/// Formats `SERVICE METHOD ROUTE`. If the route is not known, a segment with a digit or a placeholder is taken for an id.
pub(super) fn row_label(service: &ServiceName, method: &str, route: Option<&str>, path: &str) -> String {
    let guessed = || {
        let is_version = |segment: &str| segment.len() == 2 && segment.starts_with('v');
        let is_id = |segment: &str| {
            segment.contains(|letter: char| letter.is_ascii_digit() || letter == '{') && !is_version(segment)
        };
        clipped(&path.split('/').map(|it| if is_id(it) { "*" } else { it }).collect::<Vec<_>>().join("/"), 60)
    };
    format!("{service} {method} {}", route.map_or_else(guessed, str::to_owned))
}

/// Builds the `Traffic` of one run from the records of its trace.
#[derive(Debug, Default)]
pub(super) struct Counter {
    /// The row label of each operation, as `row_label` formats it.
    routes: BTreeMap<u64, String>,
    /// The row label of each of the plan's operations, from its path as the plan has it.
    pub(super) planned: BTreeMap<u64, String>,
    /// The number and the name of each operation's action.
    pub(super) actions: BTreeMap<u64, (u16, String)>,
    /// The reason for the last refusal of each operation that has an action.
    reasons: BTreeMap<u64, String>,
    /// The ids of clients' operations in flight, by client and process. These ids count down from `u64::MAX`.
    client_operations: BTreeMap<(NodeName, String), u64>,
    /// The type of the event that each operation waits for.
    pub(super) awaited: BTreeMap<u64, EventType>,
    /// The outcome of each operation. If a restore repeats an operation, its last outcome counts.
    outcomes: BTreeMap<u64, &'static str>,
    in_flight: BTreeSet<u64>,
    overlapped: BTreeSet<u64>,
    traffic: Traffic,
}

impl Counter {
    /// Records the route under which an operation is counted, and returns it with its service and method.
    pub(super) fn set_route(
        &mut self,
        operation: u64,
        service: &ServiceName,
        method: &str,
        route: Option<&str>,
        path: &str,
    ) -> &str {
        self.routes.entry(operation).insert_entry(row_label(service, method, route, path)).into_mut()
    }

    pub(super) fn observe(&mut self, record: &Record) {
        self.traffic.waits.observe(&self.awaited, &record.what);
        let increment =
            |counts: &mut Counts, what: &str| *counts.entry(format!("{}: {what}", record.node)).or_default() += 1;
        match &record.what {
            // Final reads race with nothing, so they are not counted.
            What::OperationSent { operation, attempt, path, body, .. } if *operation < INSPECTIONS_FROM => {
                self.traffic.requests += u64::from(*attempt == 1);
                if *attempt == 1
                    && let Some(field) = unfilled_event_field(path).or(unfilled_event_field(body))
                {
                    *self.traffic.unfilled.entry(field.to_owned()).or_default() += 1;
                }
                self.record_start(*operation);
            }
            What::OperationAnswered { operation, status, body, .. } => {
                if *status >= 400 && self.actions.contains_key(operation) {
                    self.reasons.insert(*operation, reason_of(*status, body));
                }
                self.outcomes.insert(*operation, if *status < 400 { reach::SUCCEEDED } else { reach::REFUSED });
                self.record_end(*operation, status.to_string());
            }
            What::OperationSkipped { operation, .. } => _ = self.outcomes.insert(*operation, reach::NOT_SENT),
            What::OperationUnknown { operation, error, .. } => {
                let status = asking::unsettled_status(error);
                self.record_end(*operation, status.map_or_else(|| NO_ANSWER.to_owned(), |status| status.to_string()));
            }
            What::Program(InProgram::History(entry)) => self.observe_client_entry(&record.node, entry),
            What::Stopped { .. } => {
                // The operations in flight of a client that has stopped count as `info`: they may or may not have taken effect.
                let all = std::mem::take(&mut self.client_operations).into_iter();
                let (open, others): (BTreeMap<_, _>, _) = all.partition(|((client, _), _)| *client == record.node);
                self.client_operations = others;
                for operation in open.into_values() {
                    self.record_end(operation, "info".to_owned());
                }
            }
            What::Program(InProgram::Assertion(it)) if it.is_due => {
                *self.traffic.assertions.entry(it.name.clone()).or_default() |= it.evaluation == Evaluation::Met;
            }
            What::Program(InProgram::Refused { call }) => increment(&mut self.traffic.refused_calls, call),
            What::Program(exit @ InProgram::Exited { .. }) => {
                // Digits are ignored, since times and process ids would make every exit look different.
                let description = clipped(&exit.to_string(), 120);
                let is_same_exit = |known: &&String| {
                    let without_digits = |text: &str| text.replace(|letter: char| letter.is_ascii_digit(), "");
                    without_digits(known) == without_digits(&format!("{}: {description}", record.node))
                };
                match self.traffic.exits.keys().find(is_same_exit).cloned() {
                    Some(known) => *self.traffic.exits.entry(known).or_default() += 1,
                    None => increment(&mut self.traffic.exits, &description),
                }
            }
            What::Program(InProgram::Appeared { folder }) => self.traffic.add_appeared(folder, record.node.as_str()),
            What::Program(InProgram::Begun { after_us, not_ready }) => {
                self.traffic.not_ready.extend(not_ready.iter().map(|host| (host.clone(), *after_us)));
            }
            _ => {}
        }
    }

    fn observe_client_entry(&mut self, client: &NodeName, entry: &Entry) {
        let process = (client.clone(), entry.process.clone());
        let outcome = match entry.entry_type {
            EntryType::Invoke => {
                let operation = u64::MAX - self.traffic.requests;
                let name = client.as_str().rsplit_once('-').map_or(client.as_str(), |(name, _)| name);
                self.routes.insert(operation, format!("{name} {}", clipped(&entry.f, 60)));
                self.client_operations.insert(process, operation);
                self.traffic.requests += 1;
                self.traffic.has_clients = true;
                return self.record_start(operation);
            }
            EntryType::Ok => "ok",
            EntryType::Fail => "fail",
            _ => "info",
        };
        if let Some(operation) = self.client_operations.remove(&process) {
            self.record_end(operation, outcome.to_owned());
        }
    }

    /// Whether a request waits for its response.
    pub(super) fn is_busy(&self) -> bool {
        !self.in_flight.is_empty()
    }

    fn record_start(&mut self, operation: u64) {
        self.in_flight.insert(operation);
        if self.in_flight.len() > 1 {
            self.overlapped.extend(&self.in_flight);
        }
    }

    fn record_end(&mut self, operation: u64, status: String) {
        self.in_flight.remove(&operation);
        if let Some(route) = self.routes.get(&operation) {
            *self.traffic.answers.entry(route.clone()).or_default().entry(status).or_default() += 1;
        }
    }

    pub(super) fn into_traffic(mut self) -> Traffic {
        for (operation, route) in self.planned {
            if let Some(outcome) = self.outcomes.get(&operation) {
                *self.traffic.planned.entry(route).or_default().entry((*outcome).to_owned()).or_default() += 1;
            }
        }
        for (operation, (number, name)) in &self.actions {
            if let Some(outcome) = self.outcomes.get(operation) {
                self.traffic.actions.count(*number, name, outcome, self.reasons.get(operation).map(String::as_str));
            }
        }
        Traffic { overlapped: self.overlapped.len() as u64, had_several: self.traffic.requests > 1, ..self.traffic }
    }
}

#[cfg(test)]
mod tests {
    use dacapo_core::NodeName;

    use super::*;
    use crate::findings::report::Plain;

    /// Requests for these paths; those in one list are under way together.
    fn counted(rounds: &[&[&str]]) -> Traffic {
        let (mut counter, service) = (Counter::default(), ServiceName::of("shop"));
        let record = |what| Record { step: 2, at: Timestamp(0), node: NodeName::of("customer-0"), what };
        for (round, paths) in (0..).zip(rounds) {
            for (operation, path) in (round * 10..).zip(*paths) {
                let (method, path, body) = ("PUT".to_owned(), (*path).to_owned(), String::new());
                counter.set_route(operation, &service, &method, None, &path);
                let service = service.clone();
                counter.observe(&record(What::OperationSent { operation, attempt: 1, service, method, path, body }));
            }
            for operation in (round * 10..).take(paths.len()) {
                counter.observe(&record(What::OperationAnswered {
                    operation,
                    attempt: 1,
                    status: 201,
                    body: String::new(),
                }));
            }
        }
        counter.into_traffic()
    }

    #[test]
    fn ids_and_names_make_no_routes_of_their_own() {
        let users = ["/users/ann/cart", "/users/bob/cart", "/users/eve/cart", "/users/lou/cart"];
        let plain = Plain::default();
        counted(&[&users, &["/v1/items/7"], &["/v1/items/a8"], &["/login"]]).print_responses(&plain);
        assert_eq!(
            plain.text(),
            "responses  shop PUT /users/*/cart  201: 4\n           shop PUT /v1/items/*    201: 2\n           \
             shop PUT /login         201: 1"
        );
    }

    #[test]
    fn refused_calls_share_one_line_unless_all_are_asked_for() {
        let refused_calls = (10..46).map(|n| (format!("db-{n}: mlock"), 2)).collect();
        let traffic = Traffic { refused_calls, ..Traffic::default() };
        let [brief, all] = [Some(40), None].map(|width| {
            let plain = Plain::default();
            traffic.print_refusals(&plain, width);
            plain.text()
        });
        assert_eq!((brief.as_str(), all.lines().count()), ("refused    db-10: mlock (2 times) and 35 more", 36));
    }

    #[test]
    fn requests_one_after_the_other_do_not_overlap() {
        assert!(counted(&[&["/a"], &["/a"]]).no_overlap_warning().is_some());
        assert_eq!(counted(&[&["/a", "/a"]]).no_overlap_warning(), None);
        assert_eq!(counted(&[&["/a"]]).no_overlap_warning(), None, "a lone request has nothing to meet");
    }
}
