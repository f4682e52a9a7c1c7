//! Lists the requests of a run with their responses, and its faults, in order and one per line. If there are many, it lists
//! only those that touch what the violation names.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    Event, NodeName, Timestamp,
    finding::{self, LineKind},
    trace::{
        InProgram, Record, What,
        history::{EntryType, History, NULL, Operation},
    },
};
use dacapo_picture::{
    detail::Effect,
    words::{clipped, count, shortened},
};
use serde_json::Value;

use super::{
    Past,
    brief::ListedRequest,
    cause::{Cause, ERROR_CHARS_MAX},
    missed_write::MissedWrite,
    output,
};
use crate::{
    plans::{
        fault::Fault,
        plan::{Plan, requests::INSPECTIONS_FROM},
    },
    runs::engine::asking,
};

/// Up to this many requests and faults are all listed.
const LINES_MAX: usize = 12;
/// At most this many requests are listed at the beginning of a story.
pub(super) const IN_ORDER_MAX: usize = 14;
/// At most this many faults are listed in a longer timeline.
const FAULTS_MAX: usize = 4;
/// At most this many exits of programs are listed, and this many files that a power cut has changed.
const INCIDENTS_MAX: usize = 3;
/// How many of the clients' last operations are listed if the violation names none.
const LAST_OPERATIONS_MAX: usize = 5;
/// At most this many requests without a certain outcome are listed in addition.
const UNKNOWN_MAX: usize = 2;
/// The body of a request or response is cut at this length.
const BODY_CHARS_MAX: usize = 60;

/// One entry of a timeline.
pub(super) struct Line {
    /// The steps of its records. The first decides its position.
    pub(super) steps: Vec<u64>,
    pub(super) text: String,
    /// Lines that are shown below it, such as the last output of a program.
    pub(super) below: Vec<String>,
}

impl Line {
    pub(super) fn of(record: &Record, words: &str) -> Self {
        Self { steps: vec![record.step], text: format!("At {} {words}", record.at), below: Vec::new() }
    }
}

/// What is listed of a run.
pub(super) struct Timeline {
    lines: Vec<Line>,
    /// How many (requests, faults) are not listed.
    left_out: (usize, usize),
    /// The lines about the cause, and the actions behind them.
    cause: Vec<finding::Line>,
    pub(super) shown: BTreeSet<u64>,
    pub(super) deciding: BTreeSet<u64>,
}

impl Timeline {
    pub(super) fn of(past: &Past<'_>, plan: &Plan) -> Self {
        let (mut requests, mut faults) = (requests(past), faults(past, plan));
        let (all_requests, all_faults) = (requests.len(), faults.len());
        let is_long = all_requests + all_faults > LINES_MAX;
        let history = History::of(past.records);
        // The steps whose requests and operations are listed.
        let mut named = past.violation.steps.clone();
        let missed = MissedWrite::of(past, plan, &history);
        named.extend(missed.as_ref().map(|missed| missed.write.began.step));
        // What begins after the operations that contradict each other is not their cause.
        let is_contradiction = || history.at(&named).any(|it| it.succeeded().is_some()) && !past.is_stall();
        if let Some(last) = named.iter().max().filter(|_| is_contradiction()) {
            faults.retain(|(_, line)| line.steps[0] <= past.violation.step.max(*last));
        }
        let room = is_long.then(|| LINES_MAX - faults.len().min(FAULTS_MAX));
        named.extend(worth_listing(past, &requests, room));
        let cause = Cause::of(past, &named, None);
        named.extend(cause.requests.iter().map(|request| request.step));
        if is_long || !cause.lines.is_empty() {
            // The likeliest causes come first: faults that have changed files, then those that stop a host, then the nearest.
            let stops_host = |fault: &Fault| fault.what.hosts().into_iter().any(|host| fault.what.takes_down(host));
            let near = cause.requests.first().map_or(u64::MAX, |request| request.step);
            faults
                .sort_by_key(|(fault, line)| (line.below.is_empty(), !stops_host(fault), line.steps[0].abs_diff(near)));
            if let Some(missed) = &missed {
                faults.sort_by_key(|(fault, line)| (missed.rank(fault) > 0, line.below.is_empty(), missed.rank(fault)));
            }
            faults.truncate(FAULTS_MAX);
        }
        requests.retain(|it| it.outcomes.iter().chain([&it.sent]).any(|record| named.contains(&record.step)));
        let of_clients = operations_of_clients(past, &history, &named);
        let requests_left_out = all_requests - requests.len() + history.operations.len() - of_clients.len();
        let left_out = (requests_left_out, all_faults - faults.len());
        let has_several = past.scenario.cast().len() > 1;
        let mut lines: Vec<Line> =
            requests.iter().map(|request| request.line(past, has_several)).chain(of_clients).collect();
        for line in &mut lines {
            line.text += &cause.label(line.steps[0]);
        }
        lines.extend(faults.into_iter().map(|(_, line)| line));
        lines.extend(output::lines(past, INCIDENTS_MAX, &cause));
        lines.sort_by_key(|line| line.steps[0]);
        let mut cause_lines = missed.map_or_default(|missed| missed.story(past));
        cause_lines.extend(cause.lines);
        Self { lines, left_out, cause: cause_lines, shown: cause.shown, deciding: cause.deciding }
    }

    pub(super) fn story(self) -> Vec<finding::Line> {
        let mut story = Vec::new();
        for line in self.lines {
            story.push(LineKind::Sentence.line(line.text));
            story.extend(line.below.into_iter().map(|text| LineKind::Detail.line(text)));
        }
        let others =
            [(self.left_out.0, "other request", "other requests"), (self.left_out.1, "other fault", "other faults")];
        let others: Vec<String> =
            others.iter().filter(|(n, ..)| *n > 0).map(|(n, one, many)| count(*n as u64, one, many)).collect();
        if !others.is_empty() {
            story.push(LineKind::Omission.line(format!("(Not listed: {}.)", others.join(", "))));
        }
        story.extend(self.cause);
        story
    }

    /// The records behind the lines, oldest first.
    pub(super) fn steps(&self) -> Vec<u64> {
        let steps: BTreeSet<u64> = self.lines.iter().flat_map(|line| line.steps.iter().copied()).collect();
        steps.into_iter().collect()
    }
}

/// Returns a heading and the requests of a run in order. If there are many, only the last of the `wanted` or named ones.
pub(super) fn requests_in_order(
    past: &Past<'_>,
    wanted: &BTreeSet<u64>,
) -> Option<(finding::Line, Vec<ListedRequest>)> {
    let mut listed = requests(past);
    let all = listed.len();
    if all > IN_ORDER_MAX {
        listed.retain(|request| wanted.contains(&request.operation) || past.names(request.path));
        listed.drain(..listed.len().saturating_sub(IN_ORDER_MAX));
    }
    let heading = match listed.len() {
        0 => return None,
        some if some < all => format!("{some} of the {all} requests, in order:"),
        _ => "The requests, in order:".to_owned(),
    };
    Some((LineKind::Sentence.line(heading), listed.iter().map(|request| request.listed(past)).collect()))
}

/// The operations that touch what the violation names, the closest first.
pub(super) fn named_operations(past: &Past<'_>) -> Vec<u64> {
    most_related(past, &requests(past))
}

/// The first steps of the requests to list. If there is `room` for only some, they are those that touch what the violation
/// names, or else the last ones. The last requests that may have changed something without a response are added.
fn worth_listing(past: &Past<'_>, requests: &[Request<'_>], room: Option<usize>) -> Vec<u64> {
    let Some(room) = room else { return requests.iter().map(|request| request.sent.step).collect() };
    let (mut kept, last) = (most_related(past, requests), requests.iter().rev());
    if kept.is_empty() {
        kept.extend(last.clone().map(|request| request.operation));
    }
    kept.truncate(if past.is_stall() && !past.detail.actions.is_empty() { UNKNOWN_MAX } else { room });
    let is_unknown = |it: &&Record| matches!(it.what, What::OperationUnknown { .. });
    let is_kept = |path: &str| requests.iter().any(|it| it.path == path && kept.contains(&it.operation));
    let has_no_response = |it: &Request<'_>| it.method != "GET" && it.outcomes.iter().any(is_unknown);
    let unknown = last.filter(|it| !past.has_bus && has_no_response(it) && is_kept(it.path));
    let all = requests.iter().filter(|it| kept.contains(&it.operation)).chain(unknown.take(UNKNOWN_MAX));
    all.map(|request| request.sent.step).collect()
}

/// The operations of clients at these steps, or else the last ones; and those whose value the violation names.
fn operations_of_clients(past: &Past<'_>, history: &History, steps: &[u64]) -> Vec<Line> {
    let mut listed: Vec<&Operation> = history.at(steps).collect();
    if listed.is_empty() {
        listed.extend(history.operations.iter().rev().take(LAST_OPERATIONS_MAX));
    }
    // A short number may be any count, so it names only an operation on the same key that has no certain outcome.
    let is_named = |it: &&Operation| {
        let (value, is_unknown) = (&it.invoked.value, it.outcome() == EntryType::Info);
        let has_key = || listed.iter().any(|other| other.invoked.key == it.invoked.key && it.began < other.began);
        let is_unambiguous = || value.len() > 3 || (is_unknown && has_key());
        value != NULL && past.names(value) && is_unambiguous() && !listed.contains(it)
    };
    let named: Vec<&Operation> = history.operations.iter().rev().filter(is_named).take(UNKNOWN_MAX).collect();
    let line = |operation: &Operation| {
        let (mut operation, mut end) = (operation.clone(), String::new());
        if let Some((entry, moment)) = &mut operation.ended {
            let error = entry.error.take().map(|error| format!(" ({})", shortened(&error, ERROR_CHARS_MAX)));
            end = format!("{} at {}", error.unwrap_or_default(), moment.at);
        }
        let text = format!("At {} {}: {operation}{end}", operation.began.at, operation.client);
        Line { steps: operation.steps().collect(), text, below: Vec::new() }
    };
    listed.into_iter().chain(named).map(line).collect()
}

/// A request with all its attempts.
struct Request<'a> {
    operation: u64,
    /// The record of its first attempt.
    sent: &'a Record,
    service: &'a str,
    method: &'a str,
    path: &'a str,
    body: &'a str,
    /// The records of how its attempts ended.
    outcomes: Vec<&'a Record>,
    is_in_flight: bool,
}

fn requests<'a>(past: &Past<'a>) -> Vec<Request<'a>> {
    let (mut all, mut indices): (Vec<Request<'a>>, BTreeMap<u64, usize>) = Default::default();
    for record in past.records {
        match &record.what {
            What::OperationSent { operation, service, method, path, body, .. } => {
                let index = *indices.entry(*operation).or_insert_with(|| {
                    let (operation, service, outcomes) = (*operation, service.as_str(), Vec::new());
                    all.push(Request {
                        operation,
                        sent: record,
                        service,
                        method,
                        path,
                        body,
                        outcomes,
                        is_in_flight: true,
                    });
                    all.len() - 1
                });
                all[index].is_in_flight = true;
            }
            What::OperationAnswered { operation, .. } | What::OperationUnknown { operation, .. } => {
                if let Some(request) = indices.get(operation).map(|index| &mut all[*index]) {
                    request.outcomes.push(record);
                    request.is_in_flight = false;
                }
            }
            _ => {}
        }
    }
    all
}

impl Request<'_> {
    fn answer(&self) -> Option<&str> {
        match &self.outcomes.last()?.what {
            What::OperationAnswered { body, .. } => Some(body),
            _ => None,
        }
    }

    /// Formats the request, such as `At 1.200s customer-0: PUT /items/3 7 → no response, again → 201 at 2.900s`.
    fn line(&self, past: &Past<'_>, names_service: bool) -> Line {
        let Self { operation, sent, service, method, path, body, .. } = self;
        let whom = if names_service { format!(" asks {service}") } else { String::new() };
        let note = match *operation {
            INSPECTIONS_FROM.. => ", in the end".to_owned(),
            id if past.names(&format!("operation {id}")) => format!(", operation {id}"),
            _ => String::new(),
        };
        let words = format!("{}{whom}{note}: {method} {path}{} → {}", sent.node, spaced(body), self.outcomes());
        let mut line = Line::of(sent, &words);
        line.steps.extend(self.outcomes.last().map(|outcome| outcome.step));
        line
    }

    fn listed(&self, past: &Past<'_>) -> ListedRequest {
        let target = format!("{} {}", self.method, self.path);
        let success = match self.outcomes[..] {
            [Record { what: What::OperationAnswered { status: status @ 200..300, .. }, .. }] => Some(status),
            _ => None,
        };
        let is_harmless = success.is_some() && self.method == "GET" && !past.names(self.path);
        let success = success.filter(|_| self.method != "GET" && !past.names(self.path));
        let outcomes = success.map_or_else(|| self.outcomes(), ToString::to_string);
        let mut line = LineKind::Detail.line(self.line(past, past.scenario.cast().len() > 1).text);
        line.brief = Some(format!("At {} {target}{} → {outcomes}", self.sent.at, spaced(self.body)));
        let is_plain = success.is_some() || (self.outcomes.is_empty() && !past.names(self.path));
        ListedRequest { operation: self.operation, is_plain, is_harmless, target, line }
    }

    fn outcomes(&self) -> String {
        let mut shown: Vec<(String, usize)> = Vec::new();
        for record in &self.outcomes {
            let words = match &record.what {
                What::OperationAnswered { status, body, .. } => format!("{status}{} at {}", spaced(body), record.at),
                What::OperationUnknown { error, .. } => asking::unsettled_status(error)
                    .map_or_else(|| "no response".to_owned(), |status| status.to_string()),
                _ => continue,
            };
            match shown.last_mut().filter(|(last, _)| *last == words) {
                Some((_, times)) => *times += 1,
                None => shown.push((words, 1)),
            }
        }
        if shown.is_empty() {
            return "no response yet".to_owned();
        }
        if shown.len() > 3 {
            shown.splice(1..shown.len() - 1, [("…".to_owned(), 1)]);
        }
        let times =
            |(words, times): (String, usize)| if times > 1 { format!("{words} ({times} times)") } else { words };
        let shown = shown.into_iter().map(times).collect::<Vec<_>>().join(", again → ");
        if self.is_in_flight { shown + ", again" } else { shown }
    }
}

/// Returns a body on one line, with a space before it unless it is empty.
fn spaced(body: &str) -> String {
    let body = clipped(&body.split_whitespace().take(BODY_CHARS_MAX).collect::<Vec<_>>().join(" "), BODY_CHARS_MAX);
    if body.is_empty() { body } else { format!(" {body}") }
}

/// The faults that began, each with what it did to files.
fn faults<'a>(past: &Past<'_>, plan: &'a Plan) -> Vec<(&'a Fault, Line)> {
    let mut faults: Vec<(&Fault, Line)> = Vec::new();
    // Both hold what a fault has done to files, each with the index of that fault and the host.
    let mut database_files: BTreeMap<(usize, &NodeName), u64> = BTreeMap::new();
    let mut lost: Vec<(usize, &NodeName, String)> = Vec::new();
    for record in past.records {
        match &record.what {
            What::FaultBegun { fault } => {
                let Some(fault) = plan.faults.iter().find(|planned| planned.id == *fault) else { continue };
                let lasting = Some(fault.duration_us).filter(|us| *us > 0).map(|us| format!(", for {}", Timestamp(us)));
                let words = format!("fault #{}: {}{}", fault.id, fault.what.describe(), lasting.unwrap_or_default());
                faults.push((fault, Line::of(record, &words)));
            }
            What::Program(InProgram::Lost { file, change }) => {
                let cut = faults.iter().rposition(|(fault, _)| fault.what.takes_down(&record.node));
                let Some(cut) = cut.or(faults.len().checked_sub(1)) else { continue };
                if is_databases_own(past, &record.node, file) {
                    *database_files.entry((cut, &record.node)).or_default() += 1;
                } else {
                    lost.push((cut, &record.node, format!("{file} {change}")));
                }
                faults[cut].1.steps.push(record.step);
            }
            _ => {}
        }
    }
    lost.extend(database_files.into_iter().map(|((cut, host), files)| {
        (cut, host, format!("{} of the database lost what was not synced", count(files, "file", "files")))
    }));
    for (index, (fault, line)) in faults.iter_mut().enumerate() {
        let has_several = fault.what.hosts().len() > 1;
        let own = lost.iter().filter(|(cut, ..)| *cut == index);
        line.below =
            own.map(|(_, host, what)| if has_several { format!("{host}: {what}") } else { what.clone() }).collect();
        if line.below.len() > INCIDENTS_MAX + 1 {
            let more = line.below.split_off(INCIDENTS_MAX).len();
            line.below.push(format!("and {more} more files have changed"));
        }
    }
    faults
}

/// Whether a host is a database, and no statement that changes data has written to this file of it.
fn is_databases_own(past: &Past<'_>, host: &NodeName, file: &str) -> bool {
    let mut own = past.detail.actions.iter().filter(|it| it.is_on(host) && it.is_of_database).peekable();
    let changes = |id| past.detail.action(id).is_some_and(|it| matches!(it.effect, Effect::Write | Effect::Control));
    own.peek().is_some() && !own.any(|it| it.object == file && it.cause.is_some_and(changes))
}

/// On a bus: the operations that led to an event on a key that the violation names, the latest first. A service's record
/// of a request has the correlation of those events.
fn writing_named_keys(past: &Past<'_>, requests: &[Request<'_>]) -> Vec<u64> {
    let events = || {
        past.records.iter().flat_map(|record| match &record.what {
            What::CommitDurable { commit } => &commit.events[..],
            _ => &[],
        })
    };
    let correlations: BTreeSet<_> =
        events().filter(|it| past.names(it.key.as_str())).map(|it| &it.correlation).collect();
    let key_of = |event: &Event| Some(event.data.to::<Value>().ok()?.pointer("/request/key")?.as_str()?.to_owned());
    let keys: BTreeSet<String> =
        events().filter(|it| correlations.contains(&it.correlation)).filter_map(|it| key_of(it)).collect();
    requests.iter().rev().map(|it| it.operation).filter(|it| keys.contains(&asking::idempotency_key(*it))).collect()
}

/// The operations that touch what the violation names, the closest first. The one at which the violation was seen leads.
/// Then come those that wrote a key that it names; or, if there are none, those that it names by number or by path, and
/// those that share rare words with its message.
fn most_related(past: &Past<'_>, requests: &[Request<'_>]) -> Vec<u64> {
    let message = past.violation.message.lines().next().unwrap_or_default();
    // `workload.lua:21` names no item.
    let is_source = |token: &&str| {
        token.rsplit_once(':').is_some_and(|(file, line)| file.contains('.') && line.starts_with(char::is_numeric))
    };
    let named: BTreeSet<&str> = message.split_whitespace().filter(|token| !is_source(token)).flat_map(words).collect();
    // For each request, the words of the message that it has. `sharing` counts the requests that have each word.
    let shared: Vec<BTreeSet<&str>> = requests
        .iter()
        .map(|it| {
            [it.path, it.body, it.answer().unwrap_or_default()]
                .into_iter()
                .flat_map(words)
                .filter(|word| named.contains(word))
                .collect()
        })
        .collect();
    let mut sharing: BTreeMap<&str, u64> = BTreeMap::new();
    shared.iter().flatten().for_each(|word| *sharing.entry(word).or_default() += 1);
    let is_seen_at = |it: &Request<'_>| it.outcomes.last().is_some_and(|last| last.step == past.violation.step);
    let seen_at = requests.iter().find(|it| is_seen_at(it));
    let is_rare = |requests_with_it: usize| requests_with_it * 2 <= requests.len();
    let is_own_path = |path: &str| is_rare(requests.iter().filter(|it| it.path == path).count());
    let subject = seen_at.map(|it| it.path).filter(|path| is_own_path(path));
    // A rare word scores 1,000 divided by the requests that have it, and being named 1,000. A third of the best is close.
    let score = |(request, shared): (&Request<'_>, &BTreeSet<&str>)| {
        let rare = shared.iter().map(|word| sharing[word]).filter(|n| is_rare(*n as usize));
        let by_words: u64 = rare.map(|n| 1_000 / n).sum();
        let is_named = Some(request.path) == subject
            || past.names(&format!("operation {}", request.operation))
            || (past.names(request.path) && is_own_path(request.path));
        (by_words + if is_named { 1_000 } else { 0 }, request.operation)
    };
    let mut scored: Vec<(u64, u64)> = requests.iter().zip(&shared).map(score).rev().collect();
    scored.sort_by_key(|(score, _)| std::cmp::Reverse(*score));
    let least = scored.first().map_or(0, |(best, _)| best / 3).max(1);
    let close = scored.into_iter().take_while(|(score, _)| *score >= least).map(|(_, operation)| operation);
    let writers = writing_named_keys(past, requests);
    let mut close = if writers.is_empty() { close.collect() } else { writers };
    close.retain(|operation| seen_at.is_none_or(|it| it.operation != *operation));
    // That request alone says too little. An empty result makes the caller list the last requests, which is a better guess.
    if let Some(seen_at) = seen_at.filter(|_| !close.is_empty()) {
        close.insert(0, seen_at.operation);
    }
    close
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !word.is_empty())
}
