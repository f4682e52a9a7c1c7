//! Chooses the requests whose steps a story shows.
//!
//! The effects of actions are ordered: `Session` (upkeep) < `Control` (of a transaction) < `Read` < `Unknown` < `Write`.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use dacapo_core::trace::{InProgram, Record, What};
use dacapo_picture::detail::{
    Action, Effect, Kind, Request,
    meaning::{Cell, Operation, Store},
    values,
};

use super::{Facts, trail::is_client_request};

/// At most this many requests are shown if none stands out.
const PLAIN_MAX: usize = 2;
/// In the search for a race, each request is compared with this many later ones.
const NEIGHBOURS_MAX: usize = 16;

/// The requests to show, and the reason for choosing them.
pub(super) struct Focus<'a, 'f> {
    pub(super) requests: Vec<&'f Request<'a>>,
    pub(super) why: Reason<'a>,
}

pub(super) enum Reason<'a> {
    /// Both requests used this table, key or file at the same time. The number says how many other pairs did so too.
    Race(&'a str, usize),
    /// This call went over a connection whose earlier reply nobody had waited for.
    Inherited(&'a Action),
    /// A host stopped while it served the request.
    Cut,
    /// This record says that a power cut has changed a file that the request wrote.
    Lost(&'a Record),
    /// Nothing more is known than that the violation names the requests, or their values.
    Named,
}

/// Chooses the requests. For a trial they are always all its requests under test.
pub(super) fn choose<'a, 'f>(facts: &'f Facts<'a, '_>, named: &[u64]) -> Focus<'a, 'f> {
    let all: Vec<&Request<'a>> = facts.requests.values().filter(|it| !facts.is_trial || it.is_at(named)).collect();
    let focus = explanation(facts, &all, named).unwrap_or(Focus { requests: Vec::new(), why: Reason::Named });
    if facts.is_trial { Focus { requests: all, ..focus } } else { focus }
}

/// The first explanation that fits a request that the violation rests on, or else one that fits any.
fn explanation<'a, 'f>(facts: &'f Facts<'a, '_>, all: &[&'f Request<'a>], named: &[u64]) -> Option<Focus<'a, 'f>> {
    // A host that fails does so for one of the requests that it has just worked for.
    let seen = facts.past.at(facts.past.violation.step);
    let is_last = |it: &&Action| seen.is_some_and(|seen| it.is_on(&seen.node) && it.at == seen.at);
    let is_named = |it: &&Request<'_>| it.is_at(named) || it.actions.iter().any(is_last);
    let named: Vec<&Request<'a>> = all.iter().copied().filter(is_named).collect();
    let mut focus = if facts.past.violation.property == "starts_again" {
        lost(facts, all).or_else(|| interrupted(all))
    } else {
        inherited(facts, &named)
            .or_else(|| disturbed(facts, all, &named))
            .or_else(|| disturbed_other(facts, all, &named))
            .or_else(|| cut_at_start(facts, &named))
            .or_else(|| overwritten(all, &named))
            .or_else(|| fallback(&named))
    }?;
    focus.requests.sort_by_key(|request| request.step);
    focus.requests.dedup_by_key(|request| request.step);
    Some(focus)
}

/// Looks among `some` for a request that has met a power cut, a race or a crash.
fn disturbed<'a, 'f>(
    facts: &Facts<'a, '_>,
    all: &[&'f Request<'a>],
    some: &[&'f Request<'a>],
) -> Option<Focus<'a, 'f>> {
    lost(facts, some).or_else(|| race(all, some)).or_else(|| interrupted(some))
}

/// A write that was not raced itself may still have been undone by another request's crash.
fn disturbed_other<'a, 'f>(
    facts: &Facts<'a, '_>,
    all: &[&'f Request<'a>],
    named: &[&'f Request<'a>],
) -> Option<Focus<'a, 'f>> {
    let mut written = BTreeSet::new();
    for ((_, object), used) in named.iter().copied().flat_map(usages) {
        written.extend((!used.written.is_empty()).then_some(object));
    }
    if written.is_empty() {
        return disturbed(facts, all, all);
    }
    let (between, mut later) = (named.first()?.step..named.last()?.step, all.to_vec());
    later.retain(|request| between.contains(&request.step) && changes_file(request, &written));
    lost(facts, &later).or_else(|| interrupted(&later))
}

/// A request under test may have been interrupted before it had done anything.
fn cut_at_start<'a, 'f>(facts: &Facts<'a, '_>, named: &[&'f Request<'a>]) -> Option<Focus<'a, 'f>> {
    let request = named.iter().find(|request| facts.is_trial && has_stop(request))?;
    Some(Focus { requests: vec![request], why: Reason::Cut })
}

fn has_stop(request: &Request<'_>) -> bool {
    request.actions.iter().any(|it| it.kind == Kind::Stop)
}

fn changes_file(request: &Request<'_>, paths: &BTreeSet<&str>) -> bool {
    request.actions.iter().any(|it| it.kind == Kind::File && is_write(it) && paths.contains(&*it.object))
}

fn is_write(action: &Action) -> bool {
    is_access(action) && action.effect == Effect::Write
}

/// Whether an action uses data. A client's own HTTP request does not: it only asks a host to.
pub(super) fn is_access(action: &Action) -> bool {
    matches!(action.kind, Kind::Call | Kind::File)
        && action.effect >= Effect::Read
        && !(action.is_error || action.is_of_database || is_client_request(action))
}

fn writes(request: &Request<'_>) -> bool {
    request.actions.iter().any(|it| is_access(it) && it.effect > Effect::Read)
}

fn only_inserts(action: &Action) -> bool {
    let accesses = &action.meaning.accesses;
    let is_statement = action.kind == Kind::Call && !accesses.is_empty();
    is_statement && accesses.iter().all(|it| (it.store, it.operation) == (Store::Table, Operation::Insert))
}

/// The conditions by which a statement chooses its rows.
fn rows_of(action: &Action) -> &[Cell] {
    match action.meaning.accesses.last() {
        Some(access) if action.kind == Kind::Call && access.store == Store::Table => &access.conditions,
        _ => &[],
    }
}

/// The writes of a request that name one of these values.
fn writes_naming<'a>(request: &Request<'a>, wanted: &BTreeSet<&str>) -> Vec<&'a Action> {
    let mut writes = request.actions.clone();
    writes.retain(|it| {
        is_write(it) && values(&it.object).chain(values(&it.meaning.content)).any(|value| wanted.contains(value))
    });
    writes
}

/// A request that has stored one of its values, and the first later one that names this value in a change of the same object.
fn overwritten<'a, 'f>(all: &[&'f Request<'a>], named: &[&'f Request<'a>]) -> Option<Focus<'a, 'f>> {
    let (first, end) = (*named.iter().find(|it| writes(it))?, named.last()?.step);
    let own: BTreeSet<&str> = values(&first.asked).filter(|it| it.contains(char::is_numeric)).collect();
    let objects: BTreeSet<_> = writes_naming(first, &own).into_iter().map(|it| &it.object).collect();
    let undoes = |it: &&Action| it.kind == Kind::Call && !only_inserts(it) && objects.contains(&it.object);
    let mut later = all.iter().filter(|it| (first.step + 1..end).contains(&it.step));
    let other = later.find(|it| writes_naming(it, &own).iter().any(undoes))?;
    Some(Focus { requests: vec![first, other], why: Reason::Named })
}

/// The latest requests that have used data, preferably those that write.
fn fallback<'a, 'f>(named: &[&'f Request<'a>]) -> Option<Focus<'a, 'f>> {
    let mut requests: Vec<_> = named.iter().copied().filter(|it| it.actions.iter().any(|it| is_access(it))).collect();
    requests.sort_by_key(|request| Reverse((writes(request), request.step)));
    requests.truncate(PLAIN_MAX);
    (!requests.is_empty()).then_some(Focus { requests, why: Reason::Named })
}

/// A request whose host has stopped after its first use of data, preferably one that writes.
fn interrupted<'a, 'f>(some: &[&'f Request<'a>]) -> Option<Focus<'a, 'f>> {
    let is_cut =
        |request: &Request<'_>| request.actions.iter().skip_while(|it| !is_access(it)).any(|it| it.kind == Kind::Stop);
    let request = some.iter().filter(|request| is_cut(request)).max_by_key(|request| writes(request))?;
    Some(Focus { requests: vec![request], why: Reason::Cut })
}

/// The last of these requests that changed a file whose change a power cut then undid.
fn lost<'a, 'f>(facts: &Facts<'a, '_>, some: &[&'f Request<'a>]) -> Option<Focus<'a, 'f>> {
    facts.past.records.iter().rev().find_map(|record| {
        let What::Program(InProgram::Lost { file, .. }) = &record.what else { return None };
        let before = facts.past.detail.actions.iter().rev().skip_while(|it| it.step >= record.step);
        // A change that was synced, or is in a folder that was, is not what the cut has undone. The search ends at the second sync.
        let (mut count, folder) = (0, file.rsplit_once('/').map_or("", |(folder, _)| folder));
        let mut changes = before.filter(|it| it.is_on(&record.node)).take_while(|it| {
            count += usize::from(it.kind == Kind::Sync && (it.object == *file || it.object == folder));
            count < 2
        });
        let request = changes.find_map(|it| {
            let is_file = file.strip_prefix(&it.object).is_some_and(|rest| matches!(rest, "" | "-journal" | "-wal"));
            let is_change = is_file && is_write(it);
            some.iter().find(|request| is_change && it.request == Some(request.step))
        })?;
        Some(Focus { requests: vec![request], why: Reason::Lost(record) })
    })
}

/// A request that took over a connection on which a reply was still pending, with the request before it and the first of
/// that chain.
fn inherited<'a, 'f>(facts: &'f Facts<'a, '_>, named: &[&'f Request<'a>]) -> Option<Focus<'a, 'f>> {
    let mut calls = named.iter().rev().flat_map(|request| &request.actions).filter(|it| it.kind == Kind::Call);
    calls.find_map(|call| {
        let actions = &facts.past.detail.actions;
        // The chain consists of the earlier calls on this connection whose replies were not awaited, the latest first.
        let earlier = actions[..actions.partition_point(|it| it.id < call.id)].iter().rev();
        let earlier = earlier.take_while(|it| it.kind != Kind::Connect || it.connection != call.connection);
        let earlier = earlier.filter(|it| it.kind == Kind::Call && it.connection == call.connection);
        let is_abandoned = |it: &&Action| facts.reply(it).is_some() && facts.answer_before_reply(it).is_some();
        let chain: Vec<&Action> = earlier.take_while(is_abandoned).collect();
        let (previous, first) = (*chain.first()?, *chain.last()?);
        let requests = [first, previous, call].into_iter().filter_map(|it| facts.requests.get(&it.request?)).collect();
        // A client that counts its replies may rightly reuse the connection. So the old reply must show in the response.
        let stale = &facts.reply(previous)?.meaning.content;
        let answer = call.cause.and_then(|id| facts.replies.get(&id))?;
        let shows = facts.answer_before_reply(call).is_some()
            || values(stale).any(|old| values(&answer.meaning.content).skip(1).any(|it| it == old));
        (previous.request != call.request && shows).then_some(Focus { requests, why: Reason::Inherited(call) })
    })
}

/// How a request uses one table, key or file.
#[derive(Default)]
struct Usage<'a> {
    /// The id of its first access, or of the opening of the file.
    first: u64,
    /// The id of its last access, or of the end of its transaction.
    last: u64,
    reads_first: bool,
    /// Whether it does more than insert rows.
    meets_rows: bool,
    /// The conditions of its writes, which name rows; empty if it only reads.
    written: BTreeSet<&'a [Cell]>,
}

/// How a request uses each object, keyed by (server or machine, object).
fn usages<'a>(request: &Request<'a>) -> BTreeMap<(&'a str, &'a str), Usage<'a>> {
    let (mut all, mut opened, mut ended) = (BTreeMap::<_, Usage<'_>>::new(), BTreeMap::new(), 0);
    for action in request.actions.iter().copied() {
        let site = if action.is_on_file() { action.machine.as_str() } else { action.peer.as_str() };
        let key = (site, if action.object.is_empty() { site } else { action.object.as_str() });
        if action.kind == Kind::Call && action.effect == Effect::Control {
            ended = action.id;
        } else if action.kind == Kind::File && action.effect == Effect::Session {
            opened.insert(key, action.id);
        } else if is_access(action) {
            let (first, reads_first) = (opened.get(&key).copied().unwrap_or(action.id), action.effect == Effect::Read);
            let used = all.entry(key).or_insert_with(|| Usage { first, reads_first, ..Usage::default() });
            used.last = action.id;
            used.meets_rows |= !only_inserts(action);
            used.written.extend((action.effect > Effect::Read).then_some(rows_of(action)));
        }
    }
    for used in all.values_mut() {
        used.last = used.last.max(ended);
    }
    // Processes are meant to meet at a file that they only lock.
    let locked: BTreeSet<&str> =
        request.actions.iter().filter(|it| it.kind == Kind::Lock).map(|it| &*it.object).collect();
    all.retain(|(_, path), used| used.reads_first || !locked.contains(path));
    all
}

/// The two requests that are most likely to have raced, of which one is among `some`.
fn race<'a, 'f>(all: &[&'f Request<'a>], some: &[&'f Request<'a>]) -> Option<Focus<'a, 'f>> {
    let used: Vec<_> = all.iter().map(|request| usages(request)).collect();
    let is_wanted = |n: usize| some.binary_search_by_key(&all[n].step, |it| it.step).is_ok();
    let is_cut: Vec<bool> = all.iter().copied().map(has_stop).collect();
    let mut found = Vec::new();
    for (a, b) in (0..all.len()).flat_map(|a| (a + 1..all.len()).take(NEIGHBOURS_MAX).map(move |b| (a, b))) {
        let wanted = [a, b].into_iter().filter(|n| is_wanted(*n)).count();
        let is_candidate = wanted > 0 && !is_cut[a] && !is_cut[b];
        for (object, one, other) in used[a].iter().filter_map(|(it, one)| Some((it.1, one, used[b].get(it)?))) {
            // Each writer scores 2, and 3 if it has read first.
            let writers = [one, other].into_iter().filter(|it| !it.written.is_empty());
            let score = writers.map(|it| 2 + usize::from(it.reads_first)).sum::<usize>();
            let overlap = (one.meets_rows || other.meets_rows) && one.first < other.last && other.first < one.last;
            if is_candidate && score > 0 && overlap {
                let write_same_rows = !one.written.is_disjoint(&other.written);
                found.push(((score, write_same_rows, wanted), Reverse((a, b)), object));
            }
        }
    }
    let (best, Reverse((a, b)), object) = *found.iter().max()?;
    let others = found.iter().filter(|(rank, _, its_object)| (*rank, *its_object) == (best, object)).count() - 1;
    Some(Focus { requests: vec![all[a], all[b]], why: Reason::Race(object, others) })
}
