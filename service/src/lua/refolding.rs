//! Folds single keys again after a forgetting, instead of the whole log.
//!
//! * A key can be folded alone unless it is *linked*: its rebuild handlers have touched another name or failed, or those of
//!   another key have touched its value. Marks among the hidden values record that.
//! * Older releases write no marks. So each change also says that the marks are complete up to its position.
//! * The new values replace the old ones in one change, and the store then erases all traces of the old ones.

use std::{
    collections::BTreeSet,
    sync::{MutexGuard, PoisonError},
};

use dacapo_core::{Event, Key};

use super::{LuaService, gathered::Writes, run::Run};
use crate::bookkeeping::SCRIPT_COUNTED;

/// The keys that are being folded again.
#[derive(Default)]
pub(super) struct Refolding {
    values: Writes,
    /// The last event that was followed, if it belongs to one of these keys. Its checkpoint may have changed.
    last_followed: Option<Event>,
}

impl LuaService {
    pub(super) fn begin_to_refold(&self, keys: &BTreeSet<Key>) -> bool {
        let values = keys.iter().map(|key| (key.to_string(), None)).collect();
        *self.refolding() = Refolding { values, last_followed: None };
        !self.is_old && keys.iter().all(|key| self.gathered().is_independent(key))
    }

    /// Returns whether the event's key can still be folded alone.
    pub(super) fn refold_event(&self, event: &Event, stored: &Event) -> bool {
        let mut refolding = self.refolding();
        if event.position == self.gathered().position() {
            refolding.last_followed = Some(stored.clone());
        }
        let Some(value) = refolding.values.get_mut(event.key.as_str()) else { return false };
        let Some((called, read_other)) = self.rebuild_own(value.as_ref(), event) else {
            // There is no rebuild handler, so the event changes nothing, unless it records the number of a counter.
            return event.event_type.as_str() != SCRIPT_COUNTED;
        };
        if let Some(written) = called.run.writes.get(event.key.as_str()) {
            value.clone_from(&written.value);
        }
        called.result.is_ok() && !read_other && !called.run.writes_others(&event.key)
    }

    /// Returns whether the store can erase the old values.
    pub(super) fn save_refolded(&self) -> bool {
        let Refolding { values, last_followed } = std::mem::take(&mut *self.refolding());
        self.memo.lock().unwrap_or_else(PoisonError::into_inner).clear();
        let change = self.gathered().replace(values);
        self.store.as_ref().is_none_or(|store| store.overwrite(change, last_followed.as_ref()))
    }

    pub(super) fn refolding(&self) -> MutexGuard<'_, Refolding> {
        self.refolding.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Run {
    /// Whether the call has used a counter, or written a name other than this key.
    pub(super) fn writes_others(&self, key: &Key) -> bool {
        !self.counted.is_empty() || self.writes.keys().any(|name| name != key.as_str())
    }
}
