//! What some requests did, in the order of the run, in a few lines.

use std::{cmp::Reverse, collections::BTreeSet};

use dacapo_core::trace::{InProgram, What};
use dacapo_picture::{
    detail::{Action, Effect, Kind, Request},
    words::count,
};

use super::{
    Cause, Facts, REPLY_CHARS_MAX, TEXT_CHARS_MAX,
    focus::{Focus, Why},
};

const STEPS_MAX: usize = 12;
const UNDONE_MAX: usize = 3;
/// Of a host that has failed outside of a request.
const LAST_STEPS_MAX: usize = 3;

pub(super) fn tell<'a>(facts: &Facts<'a, '_>, focus: &Focus<'a, '_>) -> Cause<'a> {
    let mut all: Vec<&Action> =
        focus.requests.iter().flat_map(|request| steps_of(facts, request, &focus.why)).collect();
    let is_race = matches!(focus.why, Why::Race(..));
    all.retain(|it| !(is_race && it.text.eq_ignore_ascii_case("begin")));
    all.extend(of_others(facts, &all).filter(|_| is_race));
    // Where only locks tell one file from another, they matter. Otherwise they have done their job.
    let locks: BTreeSet<_> = all.iter().filter(|it| it.kind == Kind::Lock).map(|it| (&it.object, it.inode)).collect();
    let is_replaced = |path: &String| is_race && locks.iter().filter(|(own, _)| *own == path).count() > 1;
    let stop = all.iter().find(|it| it.kind == Kind::Stop).map(|it| it.id);
    let rank = |it: &Action| match (it.kind, it.effect) {
        (Kind::Stop | Kind::Reply, _) => 7,
        (Kind::Lock, Effect::Write) if !it.is_error && is_replaced(&it.object) => 6,
        (Kind::File, _) if !it.is_error && !it.text.starts_with("truncates") && is_replaced(&it.object) => 6,
        (Kind::Lock, _) => 0,
        _ if matches!(focus.why, Why::Race(object, _) if object == it.object) => 6,
        _ if it.is_error || facts.reply(it).is_some_and(|it| it.is_error) => 5,
        (Kind::File, _) if it.text.starts_with("truncates") && locks.iter().any(|(path, _)| **path == it.object) => 0,
        (Kind::Sync, _) if is_race => 1,
        (Kind::File, _) if is_race && it.text.starts_with("creates") => 1,
        (Kind::Sync, _) | (_, Effect::Write | Effect::Unknown) => 4,
        (_, Effect::Control) => 3,
        _ => 2,
    };
    let whole = all.len();
    all.sort_by_key(|it| (Reverse(rank(it)), it.id.abs_diff(stop.unwrap_or(0))));
    all.truncate(STEPS_MAX);
    all.retain(|it| whole <= STEPS_MAX || rank(it) > 1);
    all.sort_by_key(|it| it.id);
    let mut lines = vec![heading(facts, focus, whole - all.len(), all.iter().any(|it| it.is_guess))];
    for action in &all {
        let letter = focus.requests.iter().position(|it| Some(it.step) == action.request).map_or('-', Request::letter);
        let letter = if facts.is_trial && focus.requests.len() == 1 { ' ' } else { letter };
        let mark = if action.is_guess { '?' } else { ' ' };
        lines.push(format!("    {letter}{mark} {}{}", line(facts, action), remark(facts, action, &focus.why)));
    }
    if let Why::Lost(record) = focus.why
        && let What::Program(lost) = &record.what
    {
        lines.push(format!("       {} {}: {lost}", record.at, record.node));
    }
    let undone: Vec<_> =
        focus.requests.iter().flat_map(|it| &it.actions).filter(|it| it.kind == Kind::Undone).collect();
    if !undone.is_empty() {
        let more =
            Some(undone.len()).filter(|all| *all > UNDONE_MAX).map(|all| format!(" ({UNDONE_MAX} of {all} steps)"));
        lines.push(format!("Left undone, of what it does without faults{}:", more.unwrap_or_default()));
        lines.extend(
            undone.iter().take(UNDONE_MAX).map(|it| format!("       {}: {}", who(it), it.brief(TEXT_CHARS_MAX))),
        );
    }
    let own = all.iter().filter(|it| focus.requests.iter().any(|request| Some(request.step) == it.request));
    let first = focus.requests.iter().filter_map(|it| it.actions.iter().find(|it| !it.is_routine()));
    let told = own.chain(first).map(|it| it.id).collect();
    Cause { requests: focus.requests.iter().copied().cloned().collect(), lines, told }
}

/// Adds what the host that has failed did last, unless that is told already.
pub(super) fn add_last_of_host(facts: &Facts<'_, '_>, cause: &mut Cause<'_>) {
    let past = facts.past;
    let has_failed = |what: &What| {
        matches!(what, What::Stopped { .. } | What::Program(InProgram::Assertion(_) | InProgram::Exited { .. }))
    };
    let Some(end) = past.at(past.violation.step).filter(|record| has_failed(&record.what)) else { return };
    let start = past.records.iter().rfind(|it| it.node == end.node && matches!(it.what, What::Started { .. }));
    let life = past.detail.actions.iter().rev().take_while(|it| it.step >= start.map_or(0, |it| it.step));
    let own = life.filter(|it| {
        it.is_on(&end.node) && (matches!(it.kind, Kind::Call | Kind::Message) || it.is_on_file()) && !it.is_routine()
    });
    let last: Vec<&Action> = own.take(LAST_STEPS_MAX).collect();
    if last.first().is_some_and(|it| !cause.told.contains(&it.id)) {
        cause.lines.push(format!("What {} did last:", end.node));
        cause.lines.extend(last.iter().rev().map(|it| format!("       {}", line(facts, it))));
    }
}

/// The steps of a request that are worth a line. A call on an open file that it repeats is told once.
fn steps_of<'a>(facts: &Facts<'a, '_>, request: &Request<'a>, why: &Why<'_>) -> Vec<&'a Action> {
    let attempts = request.actions.iter().filter(|it| it.is_http() && it.cause.is_none()).count();
    let (mut steps, mut seen) = (Vec::new(), BTreeSet::new());
    for action in request.actions.iter().copied().filter(|it| !it.is_routine()) {
        let is_own_request = action.is_http() && action.cause.is_none();
        if is_own_request {
            seen.retain(|(is_error, _)| *is_error);
        }
        let is_step = match action.kind {
            Kind::Call => !is_own_request || attempts > 1,
            Kind::Stop => true,
            Kind::Reply => action.cause.and_then(|id| facts.past.detail.action(id)).is_some_and(|call| {
                // An answer that comes before the work is done says much.
                let mut later = request.actions.iter().filter(|it| it.cause == action.cause && it.id > action.id);
                call.is_http()
                    && (matches!(why, Why::Inherited(_) | Why::Lost(_)) || later.any(|it| it.effect == Effect::Write))
            }),
            Kind::Log | Kind::Connect | Kind::Close => {
                action.is_error && action.cause.is_some() && seen.insert((true, &action.text))
            }
            _ => action.is_on_file() && (action.inode == 0 || seen.insert((false, &action.text))),
        };
        steps.extend(is_step.then_some(action));
    }
    steps
}

/// Who else has deleted or replaced a file between two locks on it.
fn of_others<'a>(facts: &Facts<'a, '_>, own: &[&'a Action]) -> Option<&'a Action> {
    let locks = || own.iter().filter(|it| it.kind == Kind::Lock && it.effect == Effect::Write && !it.is_error);
    let is_same = |one: &Action, other: &Action| (&one.machine, &one.object) == (&other.machine, &other.object);
    let old = locks().find(|old| locks().any(|new| is_same(old, new) && old.inode < new.inode))?;
    let mut since =
        facts.past.detail.actions.iter().filter(|it| is_same(it, old)).skip_while(|it| it.inode != old.inode);
    since.find(|it| it.inode == 0 && !it.is_error).filter(|it| !own.contains(it))
}

fn heading(facts: &Facts<'_, '_>, focus: &Focus<'_, '_>, folded: usize, has_guess: bool) -> String {
    // The story of a trial has no lines that bear the letters.
    let route = |it: &Request<'_>| it.asked.split(' ').take(2).collect::<Vec<_>>().join(" ");
    let letters = match focus.requests[..] {
        [_] if facts.is_trial => "the request".to_owned(),
        [a, b] if facts.is_trial && route(a) != route(b) => format!("A ({}) and B ({})", route(a), route(b)),
        _ => ["A", "A and B", "A, B and C"][focus.requests.len().clamp(1, 3) - 1].to_owned(),
    };
    let head = match focus.why {
        Why::Race(object, 0) => format!("{letters} used {object} at the same time"),
        Why::Race(object, others) => format!(
            "{letters} used {object} at the same time, as did {}",
            count(others as u64, "later pair", "later pairs")
        ),
        Why::Inherited(call) => format!(
            "{letters} used one connection to {}, which stayed in use after A had ended without its reply",
            call.peer
        ),
        Why::Cut => format!("What {letters} had done when it was cut off"),
        Why::Lost(_) | Why::Named => format!("What {letters} did"),
    };
    let folded = (folded > 0).then(|| count(folded as u64, "step is folded", "steps are folded"));
    let notes: Vec<String> = folded.into_iter().chain(has_guess.then(|| "?: the request is a guess".into())).collect();
    if notes.is_empty() { format!("{head}:") } else { format!("{head} ({}):", notes.join("; ")) }
}

fn who(action: &Action) -> String {
    let has_peer = !action.peer.is_empty() && !matches!(action.kind, Kind::Connect | Kind::Close | Kind::Reply);
    if has_peer { format!("{} → {}", action.host, action.peer) } else { action.host.clone() }
}

pub(super) fn line(facts: &Facts<'_, '_>, action: &Action) -> String {
    let text = match action.kind {
        Kind::Reply => format!("responds with {}", action.brief(REPLY_CHARS_MAX)),
        _ => facts.exchange(action),
    };
    format!("{} {}: {text}", action.at, who(action))
}

/// What only a later step shows of an action.
fn remark(facts: &Facts<'_, '_>, action: &Action, why: &Why<'_>) -> String {
    if let Some(at) = facts.answer_before_reply(action).and(facts.reply(action)).and_then(|reply| reply.read_at) {
        return format!(" (read at {at}, after {} had responded)", action.host);
    }
    let Why::Lost(cut) = why else { return String::new() };
    let later = facts.past.detail.actions.iter().filter(|it| it.id > action.id && it.step < cut.step);
    let mut syncs = later.filter(|it| it.kind == Kind::Sync && it.host == action.host && !it.is_error);
    let is_write = action.kind == Kind::File && action.text.starts_with("writes");
    let is_unsynced = is_write && !syncs.any(|it| it.inode == action.inode || it.object.is_empty());
    if is_unsynced { " (not synced)".to_owned() } else { String::new() }
}
