//! What programs add to the timeline of a violation: their exits, their last output, the lines and messages that name what
//! the violation names, and the variations that it needs.

use std::collections::BTreeSet;

use dacapo_core::{
    NodeName,
    trace::{Evaluation, InProgram, Record, What},
};
use dacapo_picture::{
    detail::reports_error,
    words::{clipped, shortened},
};

use super::{
    Past,
    cause::{Cause, ERROR_CHARS_MAX},
    steps,
    timeline::Line,
};
use crate::plans::plan::requests::INSPECTIONS_FROM;

/// At most this many lines of a program's last output are shown.
const LAST_LINES_MAX: usize = 8;
/// At most this many lines and messages are listed because they name what the violation names.
const NAMING_MAX: usize = 6;
/// At most this many variations are listed.
const VARIATIONS_MAX: usize = 4;
/// A line is cut at this length.
const LINE_CHARS_MAX: usize = 160;

/// Returns the lines in no particular order. Only the last `exits_max` exits are included.
pub(super) fn lines(past: &Past<'_>, exits_max: usize, cause: &Cause<'_>) -> Vec<Line> {
    let is_exit = |record: &&Record| matches!(record.what, What::Program(InProgram::Exited { .. }));
    let exits: Vec<&Record> = past.records.iter().rev().filter(is_exit).take(exits_max).collect();
    let mut lines: Vec<Line> = Vec::new();
    for record in &exits {
        if let What::Program(exit) = &record.what {
            lines.push(Line::of(record, &format!("{} {exit}", record.node)));
        }
    }
    match (past.violation.property, exits.first().zip(lines.first_mut())) {
        ("keeps_running" | "starts_again" | "everything_ends", Some((exit, line))) => {
            line.below = last_output(past, &exit.node, exit.step);
        }
        // The cause already shows the last error of each host.
        ("everything_ends", _) if !cause.lines.is_empty() => {}
        ("no_panic" | "everything_ends", _) => lines.extend(last_output_line(past)),
        _ => lines.extend(related_lines(past)),
    }
    lines.extend(past.at(past.violation.step).and_then(|record| match &record.what {
        What::Program(what @ InProgram::Assertion(it)) if it.evaluation == Evaluation::Violated => {
            Some(Line::of(record, &format!("{} {what}", record.node)))
        }
        _ => None,
    }));
    // A thread switch after the last step that is shown cannot have led to the violation.
    let ends = cause.shown.iter().filter_map(|id| past.detail.action(*id)).map(|action| action.step);
    let most = if cause.lines.is_empty() { VARIATIONS_MAX } else { VARIATIONS_MAX / 2 };
    lines.extend(variations(past, ends.max().unwrap_or(u64::MAX)).into_iter().take(most));
    lines
}

/// The latest *variations* up to step `until`, each once: what Linux may do and need not, such as a switch of threads. Those
/// that say who ran meanwhile come first. Those of the final reads come last, since they only pass through the same places.
fn variations(past: &Past<'_>, until: u64) -> Vec<Line> {
    let all = past.records.iter().rev().filter_map(|record| match &record.what {
        What::Program(InProgram::Variation { id, text }) if record.step <= until => Some((*id, text, record)),
        _ => None,
    });
    let (mut all, mut seen): (Vec<_>, _) = (all.collect(), BTreeSet::new());
    let is_final = |record: &&Record| matches!(record.what, What::OperationSent { operation: INSPECTIONS_FROM.., .. });
    let final_step = past.records.iter().find(is_final).map_or(u64::MAX, |record| record.step);
    all.sort_by_key(|(_, text, record)| (record.step > final_step, !text.contains(" ran between ")));
    let first = all.into_iter().filter(|(id, ..)| seen.insert(*id));
    first.map(|(_, text, record)| Line::of(record, &format!("on {}, as Linux may: {text}", record.node))).collect()
}

/// The last output of the host that the violation names, or else of the one that wrote last.
fn last_output_line(past: &Past<'_>) -> Option<Line> {
    let with_output = || past.records.iter().rev().filter(|record| output_of(record).is_some());
    let last = with_output().find(|record| past.names(record.node.as_str())).or_else(|| with_output().next())?;
    let below = last_output(past, &last.node, last.step);
    Some(Line { below, ..Line::of(last, &format!("{} writes:", last.node)) })
}

/// What a host wrote at the last moment at which it wrote anything, up to this step.
fn last_output(past: &Past<'_>, host: &NodeName, step: u64) -> Vec<String> {
    let own = past.records.iter().rev().filter(|record| record.node == *host && record.step <= step);
    let since_start = own.take_while(|record| !matches!(record.what, What::Started { .. }));
    let mut output = since_start.filter_map(|record| Some((record.at, output_of(record)?))).peekable();
    let moment = output.peek().map(|(at, _)| *at);
    let output = output.take_while(|(at, _)| Some(*at) == moment).map(|(_, text)| text);
    // An error may stand above a long backtrace.
    let error = output.clone().position(reports_error);
    let kept = output.enumerate().filter(|(nth, _)| *nth < LAST_LINES_MAX || Some(*nth) == error);
    let mut lines: Vec<String> = kept.map(|(_, text)| shorten(text)).collect();
    lines.reverse();
    lines
}

fn shorten(line: &str) -> String {
    if reports_error(line) { shortened(line, ERROR_CHARS_MAX) } else { clipped(line, LINE_CHARS_MAX) }
}

/// The text of an output record. `None` if it only repeats a request or a jump, or is a backtrace line outside the program.
pub(super) fn output_of(record: &Record) -> Option<&str> {
    let What::Said { text } = &record.what else { return None };
    let is_noise = text.contains(" HTTP/1.")
        || crate::plans::plan::time_jump::recorded(record).is_some()
        || text.contains("node:")
        || text.starts_with("Node.js v")
        || !text.contains(char::is_alphanumeric);
    (!is_noise).then_some(text)
}

/// What programs wrote and sent each other about what the violation names, and the line at which the violation was seen.
fn related_lines(past: &Past<'_>) -> Vec<Line> {
    let is_request = |record: &&Record| matches!(record.what, What::OperationSent { .. });
    let customers: BTreeSet<&NodeName> = past.records.iter().filter(is_request).map(|record| &record.node).collect();
    let names = steps::names(&past.violation.message);
    let line = |record: &Record| {
        let is_seen_at = record.step == past.violation.step;
        let (words, text) = match &record.what {
            What::Said { text } if is_seen_at || output_of(record).is_some() => ("writes".to_owned(), message_of(text)),
            // A customer's messages only repeat its requests and responses.
            What::Message { to, text }
                if is_seen_at || !(customers.contains(to) || customers.contains(&record.node)) =>
            {
                (format!("sends to {to}"), text.as_str())
            }
            _ => return None,
        };
        (is_seen_at || steps::words(text).any(|word| names.contains(word)))
            .then(|| Line::of(record, &format!("{} {words}: {}", record.node, shorten(text))))
    };
    let is_after_start = |record: &&Record| !matches!(record.what, What::Program(InProgram::Begun { .. }));
    past.records.iter().rev().take_while(is_after_start).filter_map(line).take(NAMING_MAX).collect()
}

/// A line of a log without the time, the level and the module that it may begin with.
fn message_of(line: &str) -> &str {
    let is_head =
        |head: &str| head.starts_with(char::is_numeric) && head.split_whitespace().count() == 3 && head.contains(':');
    line.split_once(": ").filter(|(head, _)| is_head(head)).map_or(line, |(_, message)| message)
}
