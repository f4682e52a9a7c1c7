//! Writes the lines that say what some requests did, in the order of the run.

use std::collections::BTreeSet;

use dacapo_core::{
    finding::{
        Line,
        LineKind::{Detail, Heading, Step},
    },
    trace::{InProgram, What},
};
use dacapo_picture::{
    detail::{Action, Kind, Request, meaning::Operation, values},
    words::count,
};

use super::{
    Cause, ERROR_CHARS_MAX, Facts, REPLY_CHARS_MAX,
    choice::{self, Choice},
    focus::{Focus, Reason},
    trail::did_file_op,
};

/// A trial's story shows no times, only pauses of at least this length between two steps. That is longer than any hold.
const PAUSE_US: u64 = 3_000_000;
const UNDONE_MAX: usize = 3;
/// How many last steps are shown of a host that has failed outside of a request.
const LAST_STEPS_MAX: usize = 3;

/// `named` are trace steps of the requests that the violation rests on. *Deciding* steps brought the violation about.
pub(super) fn describe<'a>(facts: &Facts<'a, '_>, mut focus: Focus<'a, '_>, named: &[u64]) -> Cause<'a> {
    let choice = choice::choose(facts, &focus, named);
    let Some(mut previous) = choice.steps.first() else { return Cause::default() };
    // In a trial, name the object that the deciding steps competed for, and mention no other pairs of requests.
    if let (Some(object), Reason::Race(..), true) = (choice.decision.contested, &focus.why, facts.is_trial) {
        focus.why = Reason::Race(object, 0);
    }
    let mut lines = vec![Heading.line(heading(facts, &focus, &choice))];
    let deciding = deciding_words(facts, &choice);
    let decides: BTreeSet<u64> = choice.decision.steps.iter().map(|it| it.id).collect();
    let roles = choice.decision.roles.clone();
    let annotate = |action: &Action, mut line: Line| {
        line.is_deciding = decides.contains(&action.id);
        line.source.clone_from(&action.source);
        line.role = roles.iter().find(|(step, _)| step.id == action.id).map(|(_, role)| *role);
        line
    };
    for action in &choice.steps {
        let (letter, whose) = owner(facts, &focus, action);
        let mark = if action.is_guess { '?' } else { ' ' };
        let when = match action.at.0.saturating_sub(previous.at.0) {
            _ if !facts.is_trial => format!(" at {}", action.at),
            us @ PAUSE_US.. if action.kind != Kind::Stop && whose.is_empty() => {
                format!(" ({} s later)", us / 1_000_000)
            }
            _ => String::new(),
        };
        let (words, remark) = (words(facts, action, &deciding), remark(facts, action, &focus.why));
        lines.push(annotate(action, Step.line(format!("{letter}{mark} {words}{remark}{whose}{when}"))));
        if action.at > previous.at {
            previous = action;
        }
    }
    // The story also says what a power cut has lost.
    if let Reason::Lost(record) = focus.why
        && let What::Program(lost) = &record.what
    {
        lines.push(Step.line(format!("   {}: {lost}", record.node)));
    }
    let Choice { steps, mut undone, decision, .. } = choice;
    if !undone.is_empty() {
        let more = (undone.len() > UNDONE_MAX).then(|| format!(" ({UNDONE_MAX} of {} steps)", undone.len()));
        lines.push(Heading.line(format!("Left undone because of the fault{}:", more.unwrap_or_default())));
        // Keep deciding steps rather than others, then restore the order of the run.
        undone.sort_by_key(|it| !decides.contains(&it.id));
        undone.truncate(UNDONE_MAX);
        undone.sort_by_key(|it| it.id);
        lines.extend(undone.iter().map(|it| annotate(it, Detail.line(format!("   {}", words(facts, it, &deciding))))));
    }
    lines.extend(decision.pattern);
    let first = focus.requests.iter().filter_map(|it| it.actions.iter().find(|it| !it.is_routine()));
    let shown = steps.iter().chain(first).map(|it| it.id).collect();
    Cause { requests: focus.requests.into_iter().cloned().collect(), lines, shown, deciding: decides }
}

/// The columns that differ, or else those that the deciding steps change; and the values that are inserted there.
fn deciding_words<'a>(facts: &Facts<'a, '_>, choice: &Choice<'a>) -> BTreeSet<&'a str> {
    let accesses = || choice.decision.steps.iter().flat_map(|it| &it.meaning.accesses);
    let mut words: BTreeSet<&str> = facts.past.detail.differing.iter().flat_map(|it| values(&it.field)).collect();
    if words.is_empty() {
        words.extend(accesses().flat_map(|it| &it.replaced).map(|(column, _)| column.as_str()));
    }
    let inserted = accesses().filter(|it| it.replaced.is_empty()).flat_map(|it| &it.written);
    let inserted: Vec<_> = inserted.filter(|(column, _)| words.contains(column.as_str())).collect();
    words.extend(inserted.into_iter().flat_map(|(_, value)| values(value)));
    words
}

/// The letter of a step's request and, if that request is not among the shown ones, a note that names it.
fn owner(facts: &Facts<'_, '_>, focus: &Focus<'_, '_>, action: &Action) -> (char, String) {
    let nth = focus.requests.iter().position(|it| Some(it.step) == action.request);
    match (nth, action.request.and_then(|step| facts.requests.get(&step))) {
        (Some(_), _) if facts.is_trial && focus.requests.len() == 1 => (' ', String::new()),
        (Some(nth), _) => (Request::letter(nth), String::new()),
        (None, Some(other)) if facts.is_trial => ('-', format!(" (for a later {})", route(other))),
        (None, Some(other)) => ('-', format!(" (for {})", route(other))),
        (None, None) => {
            let callback = action.cause.and_then(|id| facts.past.detail.action(id)).filter(|call| call.is_http());
            ('-', callback.map_or_default(|call| format!(" (for {} from {})", call.object, call.host)))
        }
    }
}

fn route(request: &Request<'_>) -> String {
    request.asked.split(' ').take(2).collect::<Vec<_>>().join(" ")
}

/// Adds the last steps of the host that has failed, unless they are shown already.
pub(super) fn add_last_of_host(facts: &Facts<'_, '_>, cause: &mut Cause<'_>) {
    let past = facts.past;
    let has_failed = |what: &What| {
        matches!(what, What::Stopped { .. } | What::Program(InProgram::Assertion(_) | InProgram::Exited { .. }))
    };
    let Some(end) = past.at(past.violation.step).filter(|record| has_failed(&record.what)) else { return };
    let start = past.records.iter().rfind(|it| it.node == end.node && matches!(it.what, What::Started { .. }));
    let since_start = past.detail.actions.iter().rev().take_while(|it| it.step >= start.map_or(0, |it| it.step));
    let is_informative =
        |it: &Action| (matches!(it.kind, Kind::Call | Kind::Message) || it.is_on_file()) && !it.is_routine();
    let own = since_start.filter(|it| it.is_on(&end.node) && is_informative(it));
    let last: Vec<&Action> = own.take(LAST_STEPS_MAX).collect();
    if last.first().is_some_and(|it| !cause.shown.contains(&it.id)) {
        cause.lines.push(Heading.line(format!("What {} did last:", end.node)));
        cause.lines.extend(last.iter().rev().map(|it| Detail.line(format!("   {}", line(facts, it)))));
    }
}

fn heading(facts: &Facts<'_, '_>, focus: &Focus<'_, '_>, Choice { steps, omitted, .. }: &Choice<'_>) -> String {
    // A trial's story has no other lines that explain the letters, so the heading names the routes.
    let letters = match focus.requests[..] {
        [] => "others".to_owned(),
        [_] if facts.is_trial => "the request".to_owned(),
        [a, b] if facts.is_trial && route(a) != route(b) => format!("A ({}) and B ({})", route(a), route(b)),
        _ => ["A", "A and B", "A, B and C"][focus.requests.len().clamp(1, 3) - 1].to_owned(),
    };
    let head = match focus.why {
        Reason::Race(object, 0) => format!("{letters} used {object} at the same time"),
        Reason::Race(object, others) => format!(
            "{letters} used {object} at the same time, as did {}",
            count(others as u64, "later pair", "later pairs")
        ),
        Reason::Inherited(call) => format!(
            "{letters} used one connection to {}, which stayed in use after A had ended without its reply",
            call.peer
        ),
        Reason::Cut => format!("What {letters} had done when it was cut off"),
        Reason::Lost(_) | Reason::Named => format!("What {letters} did"),
    };
    let mut notes = Vec::new();
    notes.extend((*omitted > 0).then(|| count(*omitted as u64, "step is not shown", "steps are not shown")));
    notes.extend(steps.iter().any(|it| it.request.is_none()).then(|| "a step with - is background work".to_owned()));
    notes.extend(steps.iter().any(|it| it.is_guess).then(|| "a step with ? may belong to another request".to_owned()));
    if notes.is_empty() { format!("{head}:") } else { format!("{head} ({}):", notes.join("; ")) }
}

fn who(action: &Action) -> String {
    let has_peer = !action.peer.is_empty() && !matches!(action.kind, Kind::Connect | Kind::Close | Kind::Reply);
    if has_peer { format!("{} → {}", action.host, action.peer) } else { action.host.clone() }
}

/// Describes a step with its time.
pub(super) fn line(facts: &Facts<'_, '_>, action: &Action) -> String {
    format!("{} at {}", words(facts, action, &BTreeSet::new()), action.at)
}

fn words(facts: &Facts<'_, '_>, action: &Action, deciding: &BTreeSet<&str>) -> String {
    let text = match action.kind {
        // The first few words of an HTML page say nothing, so an error gets more room only if it is not HTML.
        Kind::Reply if action.is_error && !action.text.contains('<') => {
            format!("responds with {}", action.brief(ERROR_CHARS_MAX))
        }
        Kind::Reply => format!("responds with {}", action.brief(REPLY_CHARS_MAX)),
        _ => facts.exchange(action, deciding),
    };
    format!("{}: {text}", who(action))
}

/// A remark on an action that only a later step reveals, such as that it was never synced.
fn remark(facts: &Facts<'_, '_>, action: &Action, why: &Reason<'_>) -> String {
    if let Some(at) = facts.answer_before_reply(action).and(facts.reply(action)).and_then(|reply| reply.read_at) {
        return format!(" (read at {at}, after {} had responded)", action.host);
    }
    let Reason::Lost(cut) = why else { return String::new() };
    let later = facts.past.detail.actions.iter().filter(|it| it.id > action.id && it.step < cut.step);
    let mut syncs = later.filter(|it| it.kind == Kind::Sync && it.host == action.host && !it.is_error);
    let is_write = did_file_op(action, Operation::Change);
    // A sync without an object covers every file.
    let is_unsynced = is_write && !syncs.any(|it| it.inode == action.inode || it.object.is_empty());
    if is_unsynced { " (not synced)".to_owned() } else { String::new() }
}
