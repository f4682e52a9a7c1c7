//! Explains a lost or stale value in a history: the acknowledged write, the read that misses it, who served each, and the
//! fault between them.
//!
//! Only shrinking shows which fault is needed. Among several, the story prefers one that separates the two servers or stops
//! the writer's, and then the one that is nearest to the acknowledgement.

use std::ops::Range;

use dacapo_core::{
    NodeName, Timestamp,
    finding::{Line, LineKind},
    trace::{
        What,
        history::{History, Operation},
    },
};

use super::Past;
use crate::plans::{
    fault::{Fault, Harm},
    plan::Plan,
};

/// The properties that check a history, and the functions of its operations that write.
const CHECKERS: [&str; 3] = ["set", "register", "queue"];
const WRITES: [&str; 4] = ["add", "write", "cas", "enqueue"];

pub(super) struct MissedWrite<'a> {
    pub(super) write: &'a Operation,
    read: &'a Operation,
    /// The faults that were on at some time from the write to the read, the likeliest cause first.
    between: Vec<FaultSpan<'a>>,
}

/// A fault, with the time span in which it was active.
struct FaultSpan<'a> {
    fault: &'a Fault,
    span_us: Range<u64>,
}

impl<'a> MissedWrite<'a> {
    pub(super) fn of(past: &Past<'_>, plan: &'a Plan, history: &'a History) -> Option<Self> {
        if !CHECKERS.contains(&past.violation.property) {
            return None;
        }
        let is_named = |it: &&Operation| past.violation.steps.contains(&it.began.step);
        let named: Vec<&Operation> = history.operations.iter().filter(is_named).collect();
        // `succeeded` is the step of the acknowledgement, so the read is the named operation that was acknowledged last.
        let read = *named.iter().max_by_key(|it| it.succeeded())?;
        let is_missed = |write: &&Operation| {
            // An earlier read may stand for the write whose value it has shown.
            let is_shown = named.iter().any(|it| it.is("read") && has_written(write, it.result()));
            let precedes_read = write.succeeded().is_some_and(|step| step < read.began.step);
            let writes_key = WRITES.iter().any(|f| write.is(f)) && write.invoked.key == read.invoked.key;
            writes_key && precedes_read && (is_named(write) || is_shown) && !has_written(write, read.result())
        };
        let write = history.operations.iter().filter(is_missed).max_by_key(|it| it.succeeded())?;
        let mut between = fault_spans(past, plan);
        between.retain(|it| it.span_us.start <= end_time(read).0 && it.span_us.end >= write.began.at.0);
        between.sort_by_key(|it| {
            let at_us = end_time(write).0;
            let distance_us = it.span_us.start.saturating_sub(at_us).max(at_us.saturating_sub(it.span_us.end));
            (remoteness(&it.fault.what, servers(past, write), servers(past, read)), distance_us)
        });
        Some(Self { write, read, between })
    }

    /// A fault's rank among those between the two operations, from 0. All other faults rank last.
    pub(super) fn rank(&self, fault: &Fault) -> usize {
        self.between.iter().position(|it| it.fault.id == fault.id).unwrap_or(usize::MAX)
    }

    pub(super) fn story(&self, past: &Past<'_>) -> Vec<Line> {
        let fault = match self.between.split_first() {
            None => "no fault between them".to_owned(),
            Some((FaultSpan { fault, span_us }, others)) => {
                let (from, to) = (Timestamp(span_us.start), Timestamp(span_us.end));
                let more = if others.is_empty() { String::new() } else { format!(" (and {} more)", others.len()) };
                format!("between them, fault #{}: {}, from {from} to {to}{more}", fault.id, fault.what.describe())
            }
        };
        let (Self { write, read, .. }, f) = (self, &self.read.invoked.f);
        vec![
            LineKind::Sentence.line(format!("The {f} misses an acknowledged {}:", write.invoked.f)),
            LineKind::Detail.line(format!("{}: {write}, acknowledged{}", write.client, served(past, write))),
            LineKind::Detail.line(fault),
            LineKind::Detail.line(format!("{}: {f}, served{}", read.client, served(past, read))),
        ]
    }
}

/// Whether a write has put this value into a register.
fn has_written(write: &Operation, value: &str) -> bool {
    (write.is("write") && write.argument() == value)
        || (write.is("cas") && write.argument().ends_with(&format!(",{value}]")))
}

fn end_time(operation: &Operation) -> Timestamp {
    operation.ended.as_ref().map_or(operation.began.at, |(_, moment)| moment.at)
}

fn servers<'a>(past: &Past<'a>, operation: &Operation) -> &'a [NodeName] {
    past.detail.servers.get(&operation.began.step).map_or(&[], Vec::as_slice)
}

/// Says who served an operation and when, such as ` by db-1 at 3.200s`.
fn served(past: &Past<'_>, operation: &Operation) -> String {
    let at = end_time(operation);
    match servers(past, operation) {
        [] => format!(" at {at}"),
        [server] => format!(" by {server} at {at}"),
        [server, behind, ..] => format!(" by {server} (which asked {behind}) at {at}"),
    }
}

/// How unrelated a fault is to the servers of a write and of a read, from 0 (closely related) to 2.
fn remoteness(harm: &Harm, writers: &[NodeName], readers: &[NodeName]) -> u8 {
    let is_server = |host: &NodeName| writers.contains(host) || readers.contains(host);
    let is_close = match harm {
        Harm::Partition { a, b } | Harm::PartitionOneWay { from: a, to: b } => {
            // A member that was cut off may serve both sides, and drop the write when it joins again.
            let smaller = if a.len() <= b.len() { a } else { b };
            smaller.iter().any(is_server)
        }
        Harm::Isolate { host } | Harm::Leave { host } => is_server(host),
        // A paused host may act on what it knew before.
        Harm::Pause { .. } => return 1,
        _ => writers.iter().chain(readers).any(|host| harm.takes_down(host)),
    };
    if is_close { 0 } else { 2 }
}

fn fault_spans<'a>(past: &Past<'_>, plan: &'a Plan) -> Vec<FaultSpan<'a>> {
    let mut all: Vec<FaultSpan<'a>> = Vec::new();
    for record in past.records {
        let at_us = record.at.0;
        match record.what {
            What::FaultBegun { fault: id } => {
                let fault = plan.faults.iter().find(|fault| fault.id == id);
                all.extend(
                    fault.map(|fault| FaultSpan { fault, span_us: at_us..at_us.saturating_add(fault.duration_us) }),
                );
            }
            What::FaultEnded { fault: id } => {
                if let Some(stretch) = all.iter_mut().rfind(|it| it.fault.id == id) {
                    stretch.span_us.end = at_us;
                }
            }
            _ => {}
        }
    }
    all
}
