//! The *main key* of a correlation: what it is about, if its request writes on several keys.
//!
//! A booking may take its room before it writes on its own key. So the main key is not the first, but the one on which
//! requests and timers write the most types. Among equals it is the first.

use super::{Step, StepKind};
use crate::{EventType, Key, unordered::Unordered};

/// The main keys, judged by some steps of a log.
pub(super) struct MainKeys<'a> {
    all: &'a [Step],
    /// By the first step of the correlation, unless that is on the main key.
    not_first: Unordered<usize, &'a Key>,
}

impl<'a> MainKeys<'a> {
    pub(super) fn among(all: &'a [Step], steps: impl Iterator<Item = &'a Step> + Clone) -> Self {
        let mut keys = Self { all, not_first: Unordered::default() };
        let is_rival = |step: &&Step| step.kind == StepKind::Published && step.key != all[step.root].key;
        let rivals: Vec<&Step> = steps.clone().filter(is_rival).collect();
        if rivals.is_empty() {
            return keys;
        }
        let mut seen: Unordered<(&Key, &EventType), ()> = Unordered::default();
        let mut types: Unordered<&Key, usize> = Unordered::default();
        for step in steps.filter(|step| matches!(step.kind, StepKind::Published | StepKind::Timer)) {
            if seen.insert((&step.key, &step.event_type), ()).is_none() {
                *types.entry(&step.key).or_default() += 1;
            }
        }
        for rival in rivals {
            if types.get(&&rival.key) > types.get(&keys.of(rival.root)) {
                keys.not_first.insert(rival.root, &rival.key);
            }
        }
        keys
    }

    /// That of the correlation which begins with this step. Any other step has its own key.
    pub(super) fn of(&self, first: usize) -> &'a Key {
        self.not_first.get(&first).copied().unwrap_or(&self.all[first].key)
    }
}
