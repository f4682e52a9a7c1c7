//! Describes what each host of a stuck run did last: its last error, the call that got no reply, the periodic calls that it
//! no longer sends, and where its threads wait.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use dacapo_core::{
    NodeName,
    finding::LineKind::{Detail, Heading, Sentence, Step},
    trace::{InProgram, What},
};
use dacapo_picture::{
    detail::{Action, Effect, Kind, Request, reports_error},
    words::{count, shortened},
};

use super::{Cause, ERROR_CHARS_MAX, Facts, TEXT_CHARS_MAX, shape, steps};

const HOSTS_MAX: usize = 5;
/// At most this many steps of the last failed request are shown.
const STEPS_MAX: usize = 3;
/// A call is periodic if it was made in this many different seconds. It has stopped after this many times its longest pause.
const PERIODIC_MIN: usize = 3;
/// A request without an end counts as failed only if it began longer than this before the end of the run.
const OVERDUE_US: u64 = 5_000_000;

pub(super) fn describe<'a>(facts: &Facts<'a, '_>) -> Cause<'a> {
    let mut cause = last_request(facts).unwrap_or_default();
    let started = facts.past.records.iter().filter(|record| matches!(record.what, What::Started { .. }));
    let starts: BTreeMap<&NodeName, u64> = started.map(|record| (&record.node, record.step)).collect();
    // `Begun` marks the end of the hosts' start-up. Output from before then is ignored.
    let begun = facts.past.records.iter().find(|it| matches!(it.what, What::Program(InProgram::Begun { .. })));
    let mut hosts = Vec::new();
    for (host, since) in starts {
        let own: Vec<&Action> =
            facts.past.detail.actions.iter().filter(|it| it.is_on(host) && it.step >= since).collect();
        let is_client = facts.requests.values().any(|request| request.host == host.as_str());
        let is_database = own.iter().any(|it| it.is_of_database);
        let waits: Vec<&str> = own.iter().filter(|it| it.kind == Kind::Wait).map(|it| it.text.as_str()).collect();
        let is_unmentioned_client = is_client && !facts.past.names(host.as_str());
        if waits.is_empty() || is_unmentioned_client {
            continue;
        }
        let mut lines = vec![Heading.line(format!("{host} waits: {}", waits.join("; ")))];
        let output = last_error(facts, host, since.max(begun.map_or(0, |it| it.step)), !is_database);
        let calls = if is_client { Vec::new() } else { describe_calls(facts, &own, cause.requests.first()) };
        lines.extend(output.into_iter().chain(calls).map(|text| Detail.line(text)));
        hosts.push(lines);
    }
    hosts.sort_by_key(|lines| Reverse(lines.len()));
    let others = hosts.split_off(hosts.len().min(HOSTS_MAX)).len() as u64;
    cause.lines.extend(hosts.concat());
    if others > 0 {
        cause.lines.push(Sentence.line(format!("(The trace has {}.)", count(others, "more host", "more hosts"))));
    }
    cause
}

/// Describes the final steps of the last request that has not succeeded.
fn last_request<'a>(facts: &Facts<'a, '_>) -> Option<Cause<'a>> {
    let failed =
        facts.requests.values().filter(|it| !it.has_succeeded && it.actions.iter().any(|it| it.kind == Kind::Call));
    let end_us = facts.past.detail.actions.last()?.at.0;
    let failed_at_us = |request: &Request<'_>| {
        let is_overdue = end_us - request.at.0 > OVERDUE_US;
        request.end.map_or(if is_overdue { end_us } else { 0 }, |(_, at)| at.0)
    };
    // A request of a host that the violation's message names is preferred.
    let request = failed.max_by_key(|it| (facts.past.names(&it.host), failed_at_us(it)))?;
    let is_step = |it: &&&Action| it.kind != Kind::Reply && !it.is_routine();
    let mut seen = BTreeSet::new();
    let last =
        request.actions.iter().rev().filter(is_step).filter(|it| seen.insert((it.kind == Kind::Stop, it.signature())));
    let last: Vec<&Action> = last.take(STEPS_MAX).copied().collect();
    // The story calls this request A. A `?` marks a step that may belong to another request.
    let line = |it: &&Action| Step.line(format!("A{} {}", if it.is_guess { '?' } else { ' ' }, steps::line(facts, it)));
    let head = match last[..] {
        [] => return None,
        [only] if only.is_http() => format!("For A, {} sent no message and used no file:", only.peer),
        _ => "What A did last:".to_owned(),
    };
    let lines = [Heading.line(head)].into_iter().chain(last.iter().rev().map(line)).collect();
    Some(Cause {
        requests: vec![request.clone()],
        lines,
        shown: last.iter().map(|it| it.id).collect(),
        ..Cause::default()
    })
}

/// The last error that a host has written after the step `since`. With `or_any`, its last line is taken if there is no error.
fn last_error(facts: &Facts<'_, '_>, host: &NodeName, since: u64, or_any: bool) -> Option<String> {
    let own = facts.past.records.iter().rev().take_while(|it| it.step > since).filter(|it| it.node == *host);
    let mut lines = own.filter_map(|record| Some((record.at, crate::stories::explain::output::output_of(record)?)));
    let error = lines.clone().find(|(_, line)| reports_error(line)).map(|it| ("error", it));
    let (what, (at, line)) = error.or_else(|| lines.next().filter(|_| or_any).map(|it| ("line", it)))?;
    Some(format!("its last {what}, at {at}: {}", shortened(line.trim(), ERROR_CHARS_MAX)))
}

/// Describes what a host's calls reveal. Calls on a table or key that the failed request uses are preferred.
fn describe_calls(facts: &Facts<'_, '_>, own: &[&Action], failed: Option<&Request<'_>>) -> Vec<String> {
    let is_related = |call: &Action| {
        !call.object.is_empty() && failed.is_some_and(|it| it.actions.iter().any(|it| it.object == call.object))
    };
    let calls: Vec<&Action> = own.iter().copied().filter(|it| it.kind == Kind::Call && it.peer != it.host).collect();
    let end_us = own.last().map_or(0, |it| it.at.0);
    // Calls have the same shape if their verb and their object are the same, apart from numbers.
    let mut by_shape: BTreeMap<_, Vec<&Action>> = BTreeMap::new();
    for call in &calls {
        by_shape.entry(shape(call)).or_default().push(call);
    }
    let shown = |call: &Action| format!("at {} to {}: {}", call.at, call.peer, call.brief(TEXT_CHARS_MAX));
    let is_last = |call: &Action| by_shape[&shape(call)].last().is_some_and(|it| it.id == call.id);
    let closing = |call: &Action| own.iter().find(|it| it.kind == Kind::Close && it.connection == call.connection);
    let mut lines = Vec::new();
    // A host that closes a connection with an unread reply no longer wants that reply.
    let unanswered =
        calls.iter().filter(|call| facts.reply(call).is_none_or(|it| it.read_at.is_none() && closing(call).is_none()));
    // Prefer a call that is no upkeep (`Session`), then one that was not repeated, then a related one, then the latest.
    let unanswered = unanswered.max_by_key(|it| (it.effect != Effect::Session, is_last(it), is_related(it), it.id));
    if let Some(call) = unanswered {
        let fate = match (closing(call), facts.reply(call)) {
            (Some(close), _) => format!("the connection ended at {}", close.at),
            (None, Some(reply)) => format!("it has not read the reply of {}", reply.at),
            (None, None) => "the connection is still open".to_owned(),
        };
        let again = if is_last(call) { ", and it never sent this again" } else { "" };
        lines.push(format!("its last message without a response, {}; {fate}{again}", shown(call)));
    }
    let seconds = |all: &[&Action]| all.chunk_by(|one, next| one.at.0 / 1_000_000 == next.at.0 / 1_000_000).count();
    let has_stopped = |all: &&Vec<&Action>| {
        let pause_us = all.windows(2).map(|pair| pair[1].at.0 - pair[0].at.0).max().unwrap_or(0);
        // From `Read` on, an effect is a use of data, as opposed to upkeep or the control of a transaction.
        let is_own_work = all.iter().any(|it| it.request.is_none()) && all[0].effect >= Effect::Read;
        let silence_us = end_us - all[all.len() - 1].at.0;
        seconds(all) >= PERIODIC_MIN && is_own_work && silence_us > PERIODIC_MIN as u64 * pause_us
    };
    let stopped = by_shape.values().filter(has_stopped).max_by_key(|it| (is_related(it[0]), seconds(it)));
    if let Some(all @ [.., last]) = stopped.map(Vec::as_slice)
        && unanswered.is_none_or(|call| shape(call) != shape(last))
    {
        lines.insert(0, format!("it no longer sends what it sent {} times, last {}", all.len(), shown(last)));
    }
    if let Some(last) = calls.last() {
        let made = own.iter().filter(|it| it.kind == Kind::Connect && !it.is_error && it.peer == last.peer);
        let closed: BTreeSet<u64> = own.iter().filter(|it| it.kind == Kind::Close).map(|it| it.connection).collect();
        let open: Vec<_> = made.filter(|it| !closed.contains(&it.connection)).collect();
        let newest = open.last().map_or_default(|it| format!(", the newest since {}", it.at));
        let open = count(open.len() as u64, "open connection", "open connections");
        let exchange = facts.exchange(last, &BTreeSet::new());
        lines.push(format!("it has {open} to {}{newest}; its last message, at {}: {exchange}", last.peer, last.at));
    }
    lines.extend(errors_without_calls(facts, own));
    lines.extend(unused_connections(own, &calls));
    lines
}

/// Describes the errors with which a host has responded without making any call, although it makes calls for other requests.
fn errors_without_calls(facts: &Facts<'_, '_>, own: &[&Action]) -> Option<String> {
    let served: BTreeSet<u64> = own.iter().filter(|it| it.kind == Kind::Call).filter_map(|it| it.cause).collect();
    let is_idle =
        |it: &&&Action| it.kind == Kind::Reply && it.is_error && it.cause.is_some_and(|id| !served.contains(&id));
    let last = own.iter().rfind(is_idle)?;
    let errors: Vec<_> = own.iter().filter(is_idle).filter(|it| it.meaning.content == last.meaning.content).collect();
    let first = errors.first().filter(|_| own.iter().any(|it| it.kind == Kind::Call))?;
    let asked_at = facts.past.detail.action(first.cause?)?.read_at?;
    let waited = dacapo_core::Timestamp(first.at.0 - asked_at.min(first.at).0);
    let (all, text) = (count(errors.len() as u64, "request", "requests"), first.brief(ERROR_CHARS_MAX));
    Some(format!(
        "it failed {all} before it had sent anything for them; the first at {}, after waiting {waited}: {text}",
        first.at
    ))
}

/// Describes the connections that a host has opened since its last real call, and has set up but never used.
fn unused_connections(own: &[&Action], calls: &[&Action]) -> Option<String> {
    let last = calls.iter().rfind(|it| it.effect != Effect::Session)?;
    let made: Vec<_> = own.iter().filter(|it| it.id > last.id && it.kind == Kind::Connect && !it.is_error).collect();
    let closed =
        own.iter().filter(|it| it.kind == Kind::Close && made.iter().any(|made| made.connection == it.connection));
    let (all, from, to) = (count(made.len() as u64, "connection", "connections"), made.first()?.at, made.last()?.at);
    Some(format!(
        "from {from} to {to} it made {all}, used none for a request, closed {}, and made no more",
        closed.count()
    ))
}
