//! The idempotency keys that the calls of a key have used, refused or not. A refusal is in doubt if its call repeats one.
//!
//! They are cached for keys with many calls, so that each further refusal reads only what is new.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::{Event, Key, Version};

use super::call::RequestedCall;

/// A key with fewer calls is not cached, since they cost little to read again.
const CACHE_FROM_CALLS: usize = 64;

/// The limit for the cached calls of all keys together. That many take about 50 MB.
const CACHED_CALLS_MAX: usize = 500_000;

#[derive(Debug, Clone, Default)]
pub(super) struct UsedKeys {
    by_key: BTreeMap<Key, Uses>,
    calls: usize,
}

/// The idempotency keys in the calls of one key, as far as those have been read.
#[derive(Debug, Clone, Default)]
pub(super) struct Uses {
    pub(super) read_up_to: Version,
    calls: usize,
    /// The version of the first call with each idempotency key. A forgotten request has none.
    first_use: BTreeMap<Option<String>, Version>,
}

impl Uses {
    pub(super) fn add(&mut self, calls: &[Arc<Event>]) {
        for call in calls {
            let request = call.data.to::<RequestedCall>().ok().map(|requested| requested.call.request);
            // Forgetting leaves the path of a request empty.
            let key = request.filter(|request| !request.path.is_empty()).map(|request| request.idempotency_key);
            self.first_use.entry(key).or_insert(call.version);
            self.read_up_to = call.version;
            self.calls += 1;
        }
    }

    /// Whether a call before this version has this idempotency key, or a forgotten one.
    pub(super) fn may_have_used(&self, key: &str, before: Version) -> bool {
        [Some(key.to_owned()), None].iter().any(|key| self.first_use.get(key).is_some_and(|first| *first < before))
    }
}

impl UsedKeys {
    pub(super) fn take(&mut self, key: &Key) -> Uses {
        let uses = self.by_key.remove(key).unwrap_or_default();
        self.calls -= uses.calls;
        uses
    }

    pub(super) fn cache_if_long(&mut self, key: &Key, uses: Uses) {
        if !(CACHE_FROM_CALLS..=CACHED_CALLS_MAX).contains(&uses.calls) {
            return;
        }
        if self.calls + uses.calls > CACHED_CALLS_MAX {
            *self = Self::default();
        }
        self.calls += uses.calls;
        self.by_key.insert(key.clone(), uses);
    }
}
