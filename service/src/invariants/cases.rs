//! Splits the steps of a workflow's id into cases. Campaigns and real logs count variants by each case's *path* of steps.
//!
//! A step belongs to the oldest open case, or else to the last one. A further case starts only when a repeating workflow begins.

use std::collections::VecDeque;

use dacapo_core::{Event, EventType, Position, WallTime};
use serde::{Deserialize, Serialize};

use super::{Entry, Steps};

/// The most steps in a path. A longer path keeps its first steps and its last one.
const STEPS_MAX: usize = 64;

#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Path {
    pub steps: Vec<EventType>,
    /// Whether some steps before the last one are left out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_cut: bool,
}

#[doc(hidden)]
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Case {
    pub path: Path,
    pub first: Position,
    pub began: WallTime,
    /// The time of its last step.
    pub time: WallTime,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_violated: bool,
}

/// The cases of an id, starting with the one that had the last step, or with the oldest open one.
#[doc(hidden)]
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Cases {
    list: VecDeque<Case>,
    /// The number of open cases. They are at the end of the list.
    open: usize,
    /// The index of the case that had the last step.
    touched: usize,
}

/// A path that a campaign has reached, as stored in `variants.json`.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SimulatedPath {
    pub workflow: String,
    pub path: Path,
    /// The invariant that these cases have broken. A path may have an entry with one, and another without.
    pub broken: Option<String>,
    pub count: u64,
    pub seed: u64,
    pub replay: String,
}

impl Path {
    pub fn last(&self) -> &str {
        self.steps.last().map_or("", EventType::as_str)
    }

    fn push(&mut self, step: EventType) {
        if self.steps.len() == STEPS_MAX {
            self.steps.pop();
            self.is_cut = true;
        }
        self.steps.push(step);
    }
}

impl Cases {
    pub fn list(&self) -> &VecDeque<Case> {
        &self.list
    }

    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    pub fn is_open(&self, index: usize) -> bool {
        index + self.open >= self.list.len()
    }

    /// Adds an event that was just applied to `entry`. Removes and returns the cases that can no longer change.
    pub fn take(&mut self, steps: &Steps, entry: &Entry, event: &Event) -> Vec<Case> {
        // If `by` has objected, the event was not applied to the entry.
        if entry.position != event.position {
            return Vec::new();
        }
        let step = steps.step_of(event);
        let begins_again = steps.repeats && steps.begins.contains(&step) && entry.not_judged.is_none();
        let is_new = begins_again || self.list.is_empty();
        // A further step belongs to the oldest open case, or else to the last one, so that case must stay as the first in the list.
        let retained = if is_new { self.open } else { self.open.max(1) };
        let ended = self.list.drain(..self.list.len().saturating_sub(retained)).collect();
        if is_new {
            self.list.push_back(Case { first: event.position, began: entry.time, ..Case::default() });
        }
        self.touched = if is_new { self.list.len() - 1 } else { 0 };
        if entry.not_judged.is_none() {
            self.open = entry.cases.len();
        }
        let case = &mut self.list[self.touched];
        case.path.push(step);
        case.time = entry.time;
        ended
    }

    /// Marks the case that had the last step.
    pub fn mark_violated(&mut self) {
        if let Some(case) = self.list.get_mut(self.touched) {
            case.is_violated = true;
        }
    }
}
