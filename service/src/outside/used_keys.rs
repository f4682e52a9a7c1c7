//! The idempotency keys that the calls of a key have used, refused or not. A refusal is in doubt if its call repeats one.
//!
//! They are kept for keys with many calls, so that each further refusal reads only what is new.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::{Event, Key, Version};

use super::call::RequestedCall;

/// Fewer calls cost little to read again.
const KEPT_FROM_CALLS: usize = 64;

/// Calls of all keys together, which take about 50 MB then.
const KEPT_CALLS_MAX: usize = 500_000;

#[derive(Debug, Clone, Default)]
pub(super) struct UsedKeys {
    by_key: BTreeMap<Key, Uses>,
    calls: usize,
}

/// What was read of one key.
#[derive(Debug, Clone, Default)]
pub(super) struct Uses {
    pub(super) read: Version,
    calls: usize,
    /// The version of the first call with each idempotency key. A forgotten request has none.
    first: BTreeMap<Option<String>, Version>,
}

impl Uses {
    pub(super) fn add(&mut self, calls: &[Arc<Event>]) {
        for call in calls {
            let request = call.data.to::<RequestedCall>().ok().map(|requested| requested.call.request);
            let key = request.filter(|request| !request.path.is_empty()).map(|request| request.idempotency_key);
            self.first.entry(key).or_insert(call.version);
            self.read = call.version;
            self.calls += 1;
        }
    }

    /// Whether a call before this version has this idempotency key, or a forgotten one.
    pub(super) fn may_have(&self, key: &str, before: Version) -> bool {
        [Some(key.to_owned()), None].iter().any(|key| self.first.get(key).is_some_and(|first| *first < before))
    }
}

impl UsedKeys {
    pub(super) fn take(&mut self, key: &Key) -> Uses {
        let uses = self.by_key.remove(key).unwrap_or_default();
        self.calls -= uses.calls;
        uses
    }

    pub(super) fn keep(&mut self, key: &Key, uses: Uses) {
        if !(KEPT_FROM_CALLS..=KEPT_CALLS_MAX).contains(&uses.calls) {
            return;
        }
        if self.calls + uses.calls > KEPT_CALLS_MAX {
            *self = Self::default();
        }
        self.calls += uses.calls;
        self.by_key.insert(key.clone(), uses);
    }
}
