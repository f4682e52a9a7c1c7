//! What the evaluator stores for one id.

use std::{collections::VecDeque, time::Duration};

use dacapo_core::{EventType, Position, WallTime};
use serde::{Deserialize, Serialize};

use super::{FoldState, Objection};

/// What is known of one id of one declaration.
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Entry {
    /// The state of an invariant. It is null for a workflow.
    #[serde(skip_serializing_if = "FoldState::is_null")]
    pub state: FoldState,
    /// The last step of a workflow.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step: Option<EventType>,
    /// When each open case of a workflow began, the oldest first.
    #[serde(skip_serializing_if = "VecDeque::is_empty")]
    pub cases: VecDeque<WallTime>,
    /// The position of its last event; zero before the first.
    pub position: Position,
    /// The time of its last event.
    pub time: WallTime,
    /// Why the id may not stay as it is, as of the last [`settle`](super::Evaluator::settle).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unsatisfied: Option<Unsatisfied>,
    /// It was unsatisfied for longer than `within`, and has recovered.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_late: bool,
    /// Set once the id can no longer be judged. That lasts for ever.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_judged: Option<Box<NotJudged>>,
    /// The number of events that may come before the size of the state is measured again.
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) measure_in: usize,
}

/// Why an id is not judged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NotJudged {
    /// The kind of the reason.
    pub cause: Cause,
    /// The reason, in words.
    pub message: String,
    /// The line that has failed.
    pub line: Option<String>,
    /// The first event that is not judged.
    pub position: Position,
}

/// What a function did with an event, so that its id is no longer judged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Cause {
    /// It has read a forgotten value.
    Forgotten,
    /// It has failed.
    Mistake,
    /// It has not ended.
    Endless,
}

/// Why an id may not stay as it is.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Unsatisfied {
    /// When the id became unsatisfied, or when its oldest open case began, if that is later.
    pub since: WallTime,
    pub message: String,
    pub line: Option<String>,
}

impl Unsatisfied {
    /// Whether it has lasted too long by now. Without a limit, it never has.
    pub fn is_overdue(&self, within: Option<Duration>, now: WallTime) -> bool {
        within.is_some_and(|within| now.since(self.since) > within)
    }
}

impl Entry {
    /// Whether a forgotten value keeps it from being judged.
    pub fn is_forgotten(&self) -> bool {
        self.not_judged.as_ref().is_some_and(|it| it.cause == Cause::Forgotten)
    }

    /// Stops judging the id. The first reason is kept. After a mistake the state is kept too, since messages show it.
    pub(super) fn stop_judging(&mut self, reason: NotJudged) {
        if reason.cause == Cause::Forgotten {
            self.state = FoldState::default();
        }
        self.unsatisfied = None;
        self.cases.clear();
        self.not_judged.get_or_insert_with(|| Box::new(reason));
    }

    /// Records the result of checking the id at rest, and whether it has recovered late.
    pub(super) fn record_at_rest(&mut self, objection: Option<Objection>, within: Option<Duration>) {
        let previous = self.unsatisfied.take();
        let since = previous.as_ref().map_or(self.time, |previous| previous.since);
        let since = since.max(self.cases.front().copied().unwrap_or(since));
        if let Some(previous) = previous {
            // If `since` has moved, the oldest case has ended, although a later one is still open.
            let has_recovered = objection.is_none() || since > previous.since;
            self.is_late |= has_recovered && previous.is_overdue(within, self.time);
        }
        self.unsatisfied = objection.map(|Objection { message, line, .. }| Unsatisfied { since, message, line });
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(number: &usize) -> bool {
    *number == 0
}
