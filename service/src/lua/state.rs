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
use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value;

use super::{
    former::Former,
    late::{Milestones, SharedBacklog},
    state_numbers::{ExactState, to_json},
};

/// How many undo steps are kept. The fold is ahead of a listener by the key's open deliveries, which are rarely more than a few.
pub(crate) const STEPS_MAX: usize = 64;

/// The most bytes of the events in those steps. It is more than the bus sends of one key at once.
const STEP_BYTES_MAX: usize = 4 << 20;

/// One step of a fold: the event, and the value before it.
#[derive(Debug, Clone)]
pub(super) struct Step {
    pub(super) event: Arc<Event>,
    before: Former,
}

/// The state of one key.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct LuaState {
    #[serde(serialize_with = "serialize_exactly")]
    pub(super) value: Option<Arc<Value>>,
    /// Why the state cannot be used: a rebuild handler failed.
    pub(super) broken: Option<Arc<str>>,
    /// The latest steps, oldest first. They are not part of the state, which does not depend on how it was reached.
    #[serde(skip)]
    steps: VecDeque<Step>,
    #[serde(skip)]
    step_bytes: usize,
    /// The version of the latest step that is no longer kept.
    #[serde(skip)]
    dropped_through: Version,
    #[serde(skip)]
    pub(super) milestones: Milestones,
    #[serde(skip)]
    pub(super) backlog: SharedBacklog,
    /// The latest event whose rebuild handler has used a counter. Only the gathered state knows the number that it got.
    #[serde(skip)]
    pub(super) counted_at: Position,
    /// Used only by scripts of the old platform.
    #[serde(skip)]
    pub(super) unhandled: super::old::UnhandledEvents,
}

impl LuaState {
    /// What the script would read.
    pub fn value(&self) -> Option<&Value> {
        self.value.as_deref()
    }

    /// Sets the value after an event. The step is kept if the value before it, or before an earlier step, may be needed.
    pub(super) fn step(&mut self, event: &Event, after: Option<Arc<Value>>, is_needed: bool) {
        let before = std::mem::replace(&mut self.value, after);
        if !is_needed && self.steps.is_empty() {
            return;
        }
        self.step_bytes += event.bytes();
        while (self.steps.len() == STEPS_MAX || self.step_bytes > STEP_BYTES_MAX)
            && let Some(oldest) = self.steps.pop_front()
        {
            self.step_bytes -= oldest.event.bytes();
            self.dropped_through = oldest.event.version;
        }
        let before = Former::of(before, self.value.as_ref());
        self.steps.push_back(Step { event: Arc::new(event.clone()), before });
    }

    /// Returns the value before this version's event, and the events that were folded after it. `None` if the event changed
    /// nothing, or if its step is no longer kept.
    pub(super) fn without(&self, version: Version) -> Option<(Option<Arc<Value>>, impl Iterator<Item = &Arc<Event>>)> {
        let index = self.steps.iter().rposition(|step| step.event.version == version)?;
        let later = self.steps.range(index + 1..).map(|step| &step.event);
        let before = Former::restore(self.steps.range(index..).map(|step| &step.before), || self.value.clone());
        Some((before, later))
    }

    /// Whether the value before this version is no longer kept.
    pub(super) fn is_too_old(&self, version: Version) -> bool {
        version <= self.dropped_through
    }

    /// Drops all events that it holds. A listener of one of them is then late, and reads what it needs from the log.
    pub(super) fn trim(&mut self) {
        if let Some(latest) = std::mem::take(&mut self.steps).back() {
            (self.dropped_through, self.step_bytes) = (latest.event.version, 0);
        }
        self.backlog.clear();
    }
}

#[expect(clippy::ref_option, reason = "serde passes the field")]
fn serialize_exactly<S: Serializer>(value: &Option<Arc<Value>>, serializer: S) -> Result<S::Ok, S::Error> {
    value.as_deref().map(ExactState).serialize(serializer)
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
            (None, Some(value)) => f.write_str(&to_json(value)),
            (None, None) => f.write_str("nothing"),
        }
    }
}
