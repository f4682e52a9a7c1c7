//! What programs add to the timeline of a violation: their exits, their last output, the lines and messages that name what
//! the violation names, and the variations that it needs.

use std::collections::BTreeSet;

use dacapo_core::{
    NodeName,
    trace::{Evaluation, InProgram, Record, What},
};
use dacapo_picture::words::clipped;

use super::{Past, steps, timeline::Line};
use crate::simulation::INSPECTIONS_FROM;

/// Lines of a program's last output.
const LAST_LINES_MAX: usize = 8;
/// Lines and messages that are listed because of what they name.
const NAMING_MAX: usize = 6;
/// Variations that are listed.
const VARIATIONS_MAX: usize = 4;
/// Of a line.
const LINE_CHARS_MAX: usize = 160;

/// The lines, in no order; of the exits, the last so many.
pub(super) fn lines(past: &Past<'_>, exits_max: usize) -> Vec<Line> {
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
        ("no_panic" | "everything_ends", _) => lines.extend(last_words(past)),
        _ => lines.extend(naming(past)),
    }
    lines.extend(past.at(past.violation.step).and_then(|record| match &record.what {
        What::Program(what @ InProgram::Assertion(it)) if it.evaluation == Evaluation::Violated => {
            Some(Line::of(record, &format!("{} {what}", record.node)))
        }
        _ => None,
    }));
    lines.extend(variations(past));
    lines
}

/// The last variations, each once. Records that say who ran meanwhile come first, and those of the last look at the
/// programs last: that only comes by the same places.
fn variations(past: &Past<'_>) -> Vec<Line> {
    let all = past.records.iter().rev().filter_map(|record| match &record.what {
        What::Program(InProgram::Variation { id, text }) => Some((*id, text, record)),
        _ => None,
    });
    let (mut all, mut seen): (Vec<_>, _) = (all.collect(), BTreeSet::new());
    let looks = |record: &&Record| matches!(record.what, What::OperationSent { operation: INSPECTIONS_FROM.., .. });
    let last_look = past.records.iter().find(looks).map_or(u64::MAX, |record| record.step);
    all.sort_by_key(|(_, text, record)| (record.step > last_look, !text.contains(" ran between ")));
    let first = all.into_iter().filter(|(id, ..)| seen.insert(*id)).take(VARIATIONS_MAX);
    first.map(|(_, text, record)| Line::of(record, &format!("on {}, as Linux may: {text}", record.node))).collect()
}

/// The last output of the host that the violation names, or else of the one that wrote last.
fn last_words(past: &Past<'_>) -> Option<Line> {
    let written = || past.records.iter().rev().filter(|record| written(record).is_some());
    let last = written().find(|record| past.names(record.node.as_str())).or_else(|| written().next())?;
    let below = last_output(past, &last.node, last.step);
    Some(Line { below, ..Line::of(last, &format!("{} writes:", last.node)) })
}

/// What a host wrote at the last moment at which it wrote anything, up to this step.
fn last_output(past: &Past<'_>, host: &NodeName, step: u64) -> Vec<String> {
    let own = past.records.iter().rev().filter(|record| record.node == *host && record.step <= step);
    let life = own.take_while(|record| !matches!(record.what, What::Started { .. }));
    let mut said = life.filter_map(|record| Some((record.at, written(record)?))).peekable();
    let moment = said.peek().map(|(at, _)| *at);
    let said = said.take_while(|(at, _)| Some(*at) == moment).take(LAST_LINES_MAX);
    let mut lines: Vec<String> = said.map(|(_, text)| clipped(text, LINE_CHARS_MAX)).collect();
    lines.reverse();
    lines
}

/// The line of a record, unless it only repeats a request, or is a part of a backtrace that names nothing of the program.
fn written(record: &Record) -> Option<&str> {
    let What::Said { text } = &record.what else { return None };
    let is_noise = text.contains(" HTTP/1.")
        || text.contains("node:")
        || text.starts_with("Node.js v")
        || !text.contains(char::is_alphanumeric);
    (!is_noise).then_some(text)
}

/// What programs wrote and sent each other about what the violation names, and the line at which it was seen.
fn naming(past: &Past<'_>) -> Vec<Line> {
    let asks = |record: &&Record| matches!(record.what, What::OperationSent { .. });
    let customers: BTreeSet<&NodeName> = past.records.iter().filter(asks).map(|record| &record.node).collect();
    let names = steps::names(&past.violation.message);
    let line = |record: &Record| {
        let is_seen_at = record.step == past.violation.step;
        let (words, text) = match &record.what {
            What::Said { text } if is_seen_at || written(record).is_some() => ("writes".to_owned(), message_of(text)),
            What::Message { to, text }
                if is_seen_at || !(customers.contains(to) || customers.contains(&record.node)) =>
            {
                (format!("sends to {to}"), text.as_str())
            }
            _ => return None,
        };
        (is_seen_at || steps::words(text).any(|word| names.contains(word)))
            .then(|| Line::of(record, &format!("{} {words}: {}", record.node, clipped(text, LINE_CHARS_MAX))))
    };
    past.records.iter().rev().filter_map(line).take(NAMING_MAX).collect()
}

/// A line of a log without the time, the level and the module that it may begin with.
fn message_of(line: &str) -> &str {
    let is_head =
        |head: &str| head.starts_with(char::is_numeric) && head.split_whitespace().count() == 3 && head.contains(':');
    line.split_once(": ").filter(|(head, _)| is_head(head)).map_or(line, |(_, message)| message)
}
