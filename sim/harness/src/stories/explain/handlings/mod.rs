//! How the events of a run were handled: by whom, how often, on which states, and with what result.
//!
//! The trace says what was committed. [Invocations](dacapo_core::invocation) add lines and states, and attempts that a crash has ended.
//! For a service that reports no invocations, only its responses to deliveries are known.
//!
//! | module | content |
//! |---|---|
//! | `gather` | builds the handlings from records and invocations |
//! | `order` | which event came late, and which too early |
//! | `signs` | which handlings caused a violation, and when a mistake can be named |
//! | `suspicion` | which source lines to check first if no mistake is named |
//! | `premises` | late handlers, timers and services, and restores; which services subscribe to an event |
//! | `story`, `scenes`, `words` | what the story shows, and its wording |
//! | `unpublished` | an event that a program never published to the log |
//! | `sources` | the text of lines in Rust and Lua |
//! | `callers` | which frame of a stack made the decision |
//! | `requests` | the requests that made a decision without emitting an event |

pub(crate) mod callers;
mod gather;
mod order;
mod premises;
mod requests;
mod scenes;
mod signs;
pub(crate) mod sources;
pub(super) mod story;
mod suspicion;
mod unpublished;
mod words;

use std::collections::BTreeMap;

use dacapo_core::{
    Event, EventId, Position, Timestamp,
    finding::Source,
    invocation::{Failure, Invocation, Kind, Read},
    timer,
    trace::Record,
};

use super::Past;

/// All handlings of a run up to its violation.
struct Handlings<'a> {
    past: &'a Past<'a>,
    invocations: &'a [Invocation],
    /// The handlings, in the order of their deciding attempts.
    all: Vec<Handling<'a>>,
    /// The events of the current log, each with the record of its commit.
    log: BTreeMap<Position, (&'a Event, &'a Record)>,
    by_id: BTreeMap<&'a EventId, &'a Event>,
}

/// Everything that one service did to handle one event.
struct Handling<'a> {
    event: &'a Event,
    /// Never empty.
    attempts: Vec<Attempt>,
    /// The index of the attempt that was committed, and the step of that commit.
    completed: Option<(usize, u64)>,
    emitted: Vec<&'a Event>,
}

/// One run of a handler.
struct Attempt {
    run: Invocation,
    /// When the attempt ended or was lost.
    until: Option<Timestamp>,
    loss: Option<Loss>,
}

/// Why an attempt has no effect in the log.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Loss {
    Conflict,
    HostStopped,
    Restore,
}

impl Handling<'_> {
    /// The attempt that was committed, or else the last that failed, or else the last.
    fn deciding(&self) -> &Invocation {
        let failed = || self.attempts.iter().rposition(|attempt| attempt.run.failure.is_some());
        let index = self.completed.map(|(index, _)| index).or_else(failed);
        &self.attempts[index.unwrap_or(self.attempts.len() - 1)].run
    }

    fn service(&self) -> &str {
        &self.attempts[0].run.service
    }

    /// The last failed attempt and its failure, even if a later attempt succeeded.
    fn failure(&self) -> Option<(&Invocation, &Failure)> {
        self.attempts.iter().rev().find_map(|attempt| Some((&attempt.run, attempt.run.failure.as_ref()?)))
    }

    /// Whether the handling completed without emitting anything that can have consequences.
    fn is_silent(&self) -> bool {
        self.completed.is_some() && self.emitted.iter().all(|event| event.event_type.as_str() == timer::CANCELLED)
    }

    /// Whether a Rust handler neither read nor emitted anything. That is normal: it receives every variant of its enum.
    fn falls_through(&self) -> bool {
        let run = self.deciding();
        let is_in_rust = !run.rust_type.is_empty() && !run.is_script;
        is_in_rust && self.emitted.is_empty() && run.reads.is_empty() && self.failure().is_none()
    }

    fn is_read_model(&self) -> bool {
        self.attempts[0].run.kind == Kind::ReadModel
    }

    fn read_of(&self, key: &str) -> Option<&Read> {
        self.deciding().reads.iter().find(|read| read.key == key)
    }

    fn has_emitted(&self, event: &Event) -> bool {
        self.emitted.iter().any(|own| own.id == event.id)
    }
}

impl<'a> Handlings<'a> {
    fn events(&self) -> impl DoubleEndedIterator<Item = &'a Event> {
        self.log.values().map(|(event, _)| *event)
    }

    fn commit_of(&self, event: &Event) -> Option<&'a Record> {
        self.log.get(&event.position).map(|(_, record)| *record)
    }

    fn cause_of(&self, event: &Event) -> Option<&'a Event> {
        self.by_id.get(event.causation.as_ref()?).copied().filter(|cause| cause.position < event.position)
    }

    fn producer_of(&self, event: &Event) -> Option<&Handling<'a>> {
        self.all.iter().find(|handling| handling.has_emitted(event))
    }

    /// The run of a handler or route that has emitted an event.
    fn emitter_of(&self, event: &Event) -> Option<&Invocation> {
        if let Some(handling) = self.producer_of(event) {
            return Some(handling.deciding());
        }
        let sending = self.past.writes.sending(event)?;
        self.invocations.iter().rfind(|run| {
            // `Kind::Decision` is a run outside of a delivery, such as that of a route.
            let is_of_sender = run.kind == Kind::Decision && run.host == sending.node.as_str() && run.at <= sending.at;
            is_of_sender && !emit_lines(run, event).is_empty()
        })
    }

    /// The line that has emitted an event.
    fn line_of(&self, event: &Event) -> Option<&Source> {
        // A run may emit several events with one type and key. The nth of them belongs to the nth such line.
        let alike_before = self.past.writes.sending(event).map_or(0, |sending| sending.alike_before(event));
        *emit_lines(self.emitter_of(event)?, event).get(alike_before)?
    }

    /// The folds that computed the state which `run` got in `read`, the latest first.
    fn folds_behind(&self, run: &Invocation, read: &Read) -> Vec<&'a Invocation> {
        let is_behind = |fold: &&Invocation| {
            let is_own = fold.kind == Kind::Fold && fold.host == run.host && fold.service == run.service;
            is_own && fold.key == read.key && fold.step <= run.step && Some(fold.version) <= read.version
        };
        let mut folds: Vec<&Invocation> = self.invocations.iter().rev().filter(is_behind).collect();
        folds.sort_by_key(|fold| std::cmp::Reverse(fold.version));
        folds.dedup_by_key(|fold| fold.version);
        folds
    }
}

/// The source line that emitted each of these events, where it is known.
pub(super) fn lines_of(past: &Past<'_>, events: &[&Event]) -> Vec<Option<Source>> {
    let handlings = Handlings::of(past);
    events.iter().map(|event| handlings.line_of(event).cloned()).collect()
}

/// The lines at which a run has emitted events with the type and the key of this one.
fn emit_lines<'r>(run: &'r Invocation, event: &Event) -> Vec<Option<&'r Source>> {
    let alike =
        run.emits.iter().filter(|it| it.event_type == event.event_type.as_str() && it.key == event.key.as_str());
    alike.map(|emit| emit.stack.first()).collect()
}

fn is_timer_event(event: &Event) -> bool {
    event.id.as_str().starts_with(timer::ID_PREFIX)
}
