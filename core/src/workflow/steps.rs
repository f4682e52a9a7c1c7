//! Reduces the events of a log to *steps*: events without their data, linked by their causes.
//!
//! Bookkeeping events of the bus and of instances are not steps. Nor is the setting of a timer: the timer's event inherits
//! the cause of that setting.

use serde::Deserialize;

use crate::{
    CorrelationId, Event, EventId, EventType, Key, Position, Source, WallTime,
    bookkeeping::{CALL_REQUESTED, is_bookkeeping},
    timer::{self, Change, SetTimer, TimerId},
    unordered::Unordered,
};

/// An event of a workflow, without its data.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Step {
    pub position: Position,
    pub time: WallTime,
    pub event_type: EventType,
    pub key: Key,
    pub source: Source,
    pub correlation: CorrelationId,
    pub kind: StepKind,
    /// The index of the step that caused it. It is lower than its own.
    pub cause: Option<usize>,
    /// The index of the first step of its correlation.
    pub root: usize,
    /// Its cause lies before the stretch that was read.
    pub(super) lacks_cause: bool,
}

/// How a step came about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum StepKind {
    /// A request, a tick or a publisher wrote it.
    Published,
    /// A handler emitted it.
    Emitted,
    /// A timer fell due.
    Timer,
    /// It asks for a call.
    Call,
    /// It ends a call.
    Response(CallResult),
}

/// How a call ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum CallResult {
    Done,
    /// The external service has declined.
    Refused,
    /// There was an error, or no response.
    Failed,
}

/// The steps of a stretch of a log.
#[derive(Default)]
pub struct Steps {
    all: Vec<Step>,
    /// For each event, the step that counts as the cause of its effects. A bookkeeping event passes its own cause on.
    causes: Unordered<EventId, Option<usize>>,
    roots: Unordered<CorrelationId, usize>,
    /// For each key, whether its first event was read.
    pub(super) read_from_start: Unordered<Key, bool>,
    pub(super) timers: Unordered<TimerId, WaitingTimer>,
    /// The keys that have had a timer.
    pub(super) timed_keys: Unordered<Key, ()>,
}

pub(super) struct WaitingTimer {
    pub(super) event_type: EventType,
    /// The step that led to it.
    pub(super) cause: Option<usize>,
}

impl Step {
    /// Its name in a variant: its type, and how a call ended unless it succeeded.
    pub fn name(&self) -> String {
        match self.kind {
            StepKind::Response(CallResult::Refused) => format!("{} (refused)", self.event_type),
            StepKind::Response(CallResult::Failed) => format!("{} (failed)", self.event_type),
            _ => self.event_type.to_string(),
        }
    }
}

impl Steps {
    /// Takes the next event, and returns the index of its step if it is one.
    pub fn push(&mut self, event: &Event) -> Option<usize> {
        // `None` if the cause was not read, and `Some(None)` if it is a bookkeeping event that no step has led to.
        let known_cause = event.causation.as_ref().and_then(|id| self.causes.get(id)).copied();
        let cause = known_cause.flatten();
        // The events that instances write for their own bookkeeping say nothing about where a key begins.
        if !is_bookkeeping(&event.event_type) || event.event_type.is_reserved() {
            self.read_from_start.entry(event.key.clone()).or_insert(event.version.0 == 1);
        }
        let cause_or_root = cause.or_else(|| self.roots.get(&event.correlation).copied());
        self.track_timers(event, cause_or_root);
        if is_bookkeeping(&event.event_type) {
            self.causes.insert(event.id.clone(), cause_or_root);
            return None;
        }
        let index = self.all.len();
        let kind = self.kind_of(event, cause);
        self.causes.insert(event.id.clone(), Some(index));
        self.all.push(Step {
            position: event.position,
            time: event.time,
            event_type: event.event_type.clone(),
            key: event.key.clone(),
            source: event.source.clone(),
            correlation: event.correlation.clone(),
            kind,
            cause,
            root: *self.roots.entry(event.correlation.clone()).or_insert(index),
            lacks_cause: event.causation.is_some() && known_cause.is_none(),
        });
        Some(index)
    }

    /// All steps, in the order of the log.
    pub fn all(&self) -> &[Step] {
        &self.all
    }

    fn track_timers(&mut self, event: &Event, cause: Option<usize>) {
        let Some(Change { timer, due }) = Change::of(event) else { return };
        self.timed_keys.insert(timer.key.clone(), ());
        match SetTimer::read(&event.event_type, &event.data) {
            Some(set) if due.is_some() => self.timers.insert(timer, WaitingTimer { event_type: set.event_type, cause }),
            _ => self.timers.remove(&timer),
        };
    }

    fn kind_of(&self, event: &Event, cause: Option<usize>) -> StepKind {
        if event.id.as_str().starts_with(timer::ID_PREFIX) {
            StepKind::Timer
        } else if event.event_type.as_str().starts_with(CALL_REQUESTED) {
            StepKind::Call
        } else if cause.is_some_and(|cause| self.all[cause].kind == StepKind::Call) {
            StepKind::Response(result_of(event))
        } else if event.causation.is_some() {
            StepKind::Emitted
        } else {
            StepKind::Published
        }
    }
}

impl std::fmt::Debug for Steps {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(&self.all).finish()
    }
}

fn result_of(response: &Event) -> CallResult {
    #[derive(Deserialize)]
    struct Outcome {
        status: u16,
        #[serde(default)]
        in_doubt: bool,
    }
    match response.data.to() {
        // 408 is a timeout and 429 a rate limit: like a server's error, neither is a decision about the request.
        Ok(Outcome { status: 200..300, .. }) => CallResult::Done,
        Ok(Outcome { status: 408 | 429 | 500.., .. } | Outcome { in_doubt: true, .. }) | Err(_) => CallResult::Failed,
        Ok(_) => CallResult::Refused,
    }
}
