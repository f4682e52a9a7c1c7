//! The story of an event that a program never got into the log, so that nothing handles it.
//!
//! Either the publish was lost, or the key in the violation has no events, and a request for it was interrupted after a write.

use dacapo_core::{
    finding::{Line, LineKind, Role},
    invocation::{Emit, Invocation, Kind},
    trace::{Record, What},
};
use dacapo_picture::detail::Action;

use super::{
    signs::conclude,
    words::{deciding, is_write, side_effect_line},
};
use crate::stories::explain::{Past, timeline};

const REMEDY: &str = "a publish outside of a handler may be lost. Publish again under the same id until it is confirmed, \
                      also when the request is repeated.";

/// `has_events` says whether the log has any events of the failing id.
pub(super) fn story(past: &Past<'_>, has_events: bool) -> Option<Vec<Line>> {
    let (lost, request) = (lost_publish(past), repeated_request(past));
    let write = write_before_repeat(past, &request);
    let title = match (lost, write) {
        (Some((run, emit)), _) => format!("{} never reaches the log in {}", emit.event_type, run.service),
        (None, Some(_)) if !has_events => "Write without an event when a request is interrupted".to_owned(),
        (None, _) => return None,
    };
    let mut shown: Vec<(u64, Line)> = request.iter().filter_map(|it| Some((it.step, request_line(it)?))).collect();
    shown.extend(write.map(|action| (action.step, side_effect_line(action, Role::Done))));
    if let Some((run, Emit { event_type, key, stack, .. })) = lost {
        let text = format!("At {} {} publishes {event_type} on {key}. That never reaches the log.", run.at, run.host);
        shown.push((run.step, deciding(LineKind::Sentence.line(text), stack.first(), Some(Role::Undone))));
    }
    shown.sort_by_key(|(step, _)| *step);
    let mut story = shown.into_iter().map(|(_, line)| line).collect();
    conclude(&mut story, (title, Some(REMEDY)));
    Some(story)
}

/// A program's last publish on a key in the violation that has no event of that type. A decision that reads may be dropped.
fn lost_publish<'a>(past: &Past<'a>) -> Option<(&'a Invocation, &'a Emit)> {
    let is_in_log = |emit: &Emit| {
        past.writes.log.values().any(|it| it.key.as_str() == emit.key && it.event_type.as_str() == emit.event_type)
    };
    for run in past.detail.invocations.iter().rev() {
        // Only the invocations that programs report have ids.
        let is_publish = run.kind == Kind::Decision && run.id != 0 && run.reads.is_empty();
        if is_publish && let Some(emit) = run.emits.iter().find(|emit| past.names(&emit.key) && !is_in_log(emit)) {
            return Some((run, emit));
        }
    }
    None
}

/// If the violation names a request that was sent again: the records of the start and end of its first and last attempts.
fn repeated_request<'a>(past: &Past<'a>) -> Vec<&'a Record> {
    const RECORDS_OF_ATTEMPT: usize = 2;
    let named = timeline::named_operations(past).first().copied();
    let is_for_request = |record: &&Record| match record.what {
        What::OperationSent { operation, .. }
        | What::OperationUnknown { operation, .. }
        | What::OperationAnswered { operation, .. } => Some(operation) == named,
        _ => false,
    };
    let records: Vec<&Record> = past.records.iter().filter(is_for_request).collect();
    if records.len() < 2 * RECORDS_OF_ATTEMPT {
        return Vec::new();
    }
    [&records[..RECORDS_OF_ATTEMPT], &records[records.len() - RECORDS_OF_ATTEMPT..]].concat()
}

/// A write that the first attempt made before the repeat was sent. `request` is the result of `repeated_request`.
fn write_before_repeat<'a>(past: &Past<'a>, request: &[&Record]) -> Option<&'a Action> {
    let [first, _, repeat, _] = request else { return None };
    let mut earlier = past.detail.actions.iter().filter(|it| it.request == Some(first.step) && it.step < repeat.step);
    earlier.find(|action| is_write(action) && action.source.is_some() && !action.is_guess)
}

fn request_line(Record { at, node, what, .. }: &Record) -> Option<Line> {
    let words = match what {
        What::OperationSent { attempt: 1, method, path, .. } => format!("sends {method} {path}"),
        What::OperationSent { attempt, .. } => format!("sends it again (attempt {attempt})"),
        What::OperationUnknown { .. } => "has no final response".to_owned(),
        What::OperationAnswered { status, .. } => format!("gets the response {status}"),
        _ => return None,
    };
    Some(LineKind::Sentence.line(format!("At {at} {node} {words}.")))
}
