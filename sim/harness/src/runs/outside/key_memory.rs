//! Simulates that providers forget idempotency keys after a while.
//!
//! * A key is forgotten once it has been unused for the key lifetime that its call states. Without a lifetime, it never is.
//! * The mock never forgets a key, so from then on it is given that key under a new name.
//! * A time jump is instantaneous, and must not overtake a request in flight. So an attempt counts at the time of its delivery.
//! * A restore is assumed to come soon enough for the provider to know the keys of all lost calls. Unlike a real bus, a simulated
//!   one does not mark their repeats, so those keys are never forgotten.
//! * Only plans with faults of deadlines forget keys.
//! * A provider with a key lifetime of 0 has no idempotency keys. It acts on every request.

use std::collections::BTreeMap;

use dacapo_core::{
    Event, ServiceName, WallTime,
    call::{CallRequest, key_lifetime},
    details::is_safe,
};

use crate::plans::{fault::Fault, plan::Plan};

/// The keys that the providers of a run have seen.
#[derive(Debug, Default)]
pub struct KeyMemory {
    forgets: bool,
    keys: BTreeMap<(ServiceName, String), KeyUse>,
}

#[derive(Debug, Default)]
struct KeyUse {
    last: Option<WallTime>,
    times_forgotten: u32,
    /// A pinned key is never forgotten.
    is_pinned: bool,
}

impl KeyMemory {
    pub fn of(plan: &Plan) -> Self {
        let forgets = plan.faults.iter().any(Fault::awaits_workflow);
        Self { forgets, keys: BTreeMap::new() }
    }

    /// Records an attempt of a call that was delivered at this time, and renames its key if that was forgotten.
    pub fn pass(&mut self, outside: &ServiceName, call: &Event, delivered: WallTime, request: &mut CallRequest) {
        let Some(lifetime) = key_lifetime(call).filter(|_| !is_safe(&request.method)) else { return };
        let knows_no_keys = lifetime.is_zero();
        if !self.forgets && !knows_no_keys {
            return;
        }
        let used = self.keys.entry((outside.clone(), request.idempotency_key.clone())).or_default();
        let has_expired = |last: WallTime| knows_no_keys || delivered.since(last) > lifetime;
        if !used.is_pinned && used.last.is_some_and(has_expired) {
            used.times_forgotten += 1;
        }
        used.last = used.last.max(Some(delivered.max(call.time)));
        if used.times_forgotten > 0 {
            request.idempotency_key = format!("{}-forgotten-{}", request.idempotency_key, used.times_forgotten);
        }
    }

    /// Must be called when a backup is restored. The keys so far are then never forgotten.
    pub fn restart_ages(&mut self) {
        for used in self.keys.values_mut() {
            used.is_pinned = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use dacapo_core::call::KEY_LIFETIME;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_key_from_before_a_restore_is_not_forgotten_after_a_refused_attempt() {
        let call = json!({
            "position": 1, "id": "call", "type": "CallRequested.shop.bank", "key": "ann", "version": 1, "correlation": "c",
            "time": 0, "source": "shop", "data": null, "attributes": { KEY_LIFETIME: "1000" },
        });
        let call: Event = serde_json::from_str(&call.to_string()).expect("is an event");
        for (is_restored, expected) in [(false, "charge-forgotten-1"), (true, "charge")] {
            let mut memory = KeyMemory { forgets: true, ..KeyMemory::default() };
            let key_at = |memory: &mut KeyMemory, seconds: u64| {
                let request = json!({ "method": "POST", "path": "/", "idempotency_key": "charge" });
                let mut request: CallRequest = serde_json::from_value(request).expect("is a request");
                memory.pass(&ServiceName::of("bank"), &call, WallTime(seconds * 1_000_000), &mut request);
                request.idempotency_key
            };
            key_at(&mut memory, 0);
            if is_restored {
                memory.restart_ages();
            }
            key_at(&mut memory, 0);
            assert_eq!(key_at(&mut memory, 86_400), expected);
        }
    }
}
