//! The state of one key, which the rebuild handlers compute from that key's events.
//!
//! A listener often applies its own event and decides on the result (`balance = balance - pence`, `if balance < 100
//! …`). So it sees the state without the event that it handles. Since the state may already contain this event and
//! later ones, the latest previous values are kept.

use std::{
    collections::VecDeque,
    fmt,
    hash::{Hash, Hasher},
    sync::Arc,
};

use dacapo_core::{Event, Position, Version};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    former::Former,
    late::{Milestones, SharedBacklog},
};

/// How many steps are kept: the fold runs ahead by what is open on a key, which is rarely more than a few.
pub const STEPS_MAX: usize = 64;

/// A fold's step: the event, and what there was before it.
#[derive(Debug, Clone)]
pub(super) struct Step {
    pub(super) event: Arc<Event>,
    before: Former,
}

/// The state of one key.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct LuaState {
    pub(super) value: Option<Arc<Value>>,
    /// Why the state cannot be used: a rebuild handler failed.
    pub(super) broken: Option<Arc<str>>,
    /// The latest steps, oldest first. They are no part of the state: how it was reached makes no difference to it.
    #[serde(skip)]
    steps: VecDeque<Step>,
    #[serde(skip)]
    pub(super) milestones: Milestones,
    #[serde(skip)]
    pub(super) backlog: SharedBacklog,
    /// The latest event whose rebuild handler has counted: only what gathers over keys knows its number.
    #[serde(skip)]
    pub(super) counted_at: Position,
    /// Of an old script.
    #[serde(skip)]
    pub(super) unhandled: super::old::UnhandledEvents,
}

impl LuaState {
    /// What the script would read.
    pub fn value(&self) -> Option<&Value> {
        self.value.as_deref()
    }

    /// Takes a step. It is kept if somebody may ask for what there was before it, or before an earlier one.
    pub(super) fn step(&mut self, event: &Event, after: Option<Arc<Value>>, is_asked_for: bool) {
        let before = std::mem::replace(&mut self.value, after);
        if !is_asked_for && self.steps.is_empty() {
            return;
        }
        if self.steps.len() == STEPS_MAX {
            self.steps.pop_front();
        }
        let before = Former::of(before, self.value.as_ref());
        self.steps.push_back(Step { event: Arc::new(event.clone()), before });
    }

    /// What there was before this version's event, and the events that were folded after it; none if it changed
    /// nothing, or is too long ago to be told.
    pub(super) fn without(&self, version: Version) -> Option<(Option<Arc<Value>>, impl Iterator<Item = &Arc<Event>>)> {
        let place = self.steps.iter().rposition(|step| step.event.version == version)?;
        let later = self.steps.range(place + 1..).map(|step| &step.event);
        let before = Former::restore(self.steps.range(place..).map(|step| &step.before), || self.value.clone());
        Some((before, later))
    }

    /// Whether so many steps were taken since this version that what there was before it is not kept any more.
    pub(super) fn has_forgotten(&self, version: Version) -> bool {
        self.steps.len() == STEPS_MAX && self.steps.front().is_some_and(|oldest| version < oldest.event.version)
    }
}

impl Hash for LuaState {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.value, &self.broken).hash(state);
    }
}

impl fmt::Debug for LuaState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.broken, &self.value) {
            (Some(why), _) => write!(f, "broken: {why}"),
            (None, Some(value)) => write!(f, "{value}"),
            (None, None) => f.write_str("nothing"),
        }
    }
}
