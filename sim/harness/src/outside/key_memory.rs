//! Providers forget idempotency keys.
//!
//! * A key is forgotten once it has not been used for the key lifetime that its call states. Without one, it never is.
//! * The mock keeps the keys, so from then on it gets that one under a new name.
//! * A jump of the clocks takes no time, and must not overtake a request. So an attempt counts by the time of its delivery.
//! * A restore comes soon enough for the provider to know the keys of all lost calls.
//! * Only plans with faults of deadlines have this, so it is a [new kind of fault](crate::campaign) as those are.

use std::collections::BTreeMap;

use dacapo_core::{
    Event, ServiceName, WallTime,
    call::{CallRequest, key_lifetime},
    details::is_safe,
};

use crate::{fault::Fault, plan::Plan};

/// The keys that the providers of a run have seen.
#[derive(Debug, Default)]
pub struct KeyMemory {
    forgets: bool,
    keys: BTreeMap<(ServiceName, String), Use>,
}

#[derive(Debug, Default)]
struct Use {
    last: Option<WallTime>,
    times_forgotten: u32,
}

impl KeyMemory {
    pub fn of(plan: &Plan) -> Self {
        Self { forgets: plan.faults.iter().any(Fault::awaits_workflow), ..Self::default() }
    }

    /// Takes an attempt of a call that was delivered at this time, and renames its key if that was forgotten.
    pub fn pass(&mut self, outside: &ServiceName, call: &Event, delivered: WallTime, request: &mut CallRequest) {
        let Some(lifetime) = key_lifetime(call).filter(|_| self.forgets && !is_safe(&request.method)) else { return };
        let used = self.keys.entry((outside.clone(), request.idempotency_key.clone())).or_default();
        if used.last.is_some_and(|last| delivered.since(last) > lifetime) {
            used.times_forgotten += 1;
        }
        used.last = used.last.max(Some(delivered.max(call.time)));
        if used.times_forgotten > 0 {
            request.idempotency_key = format!("{}-forgotten-{}", request.idempotency_key, used.times_forgotten);
        }
    }

    /// A backup was restored.
    pub fn restart_ages(&mut self) {
        self.keys.values_mut().for_each(|used| used.last = None);
    }
}
