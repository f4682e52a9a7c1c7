//! Records what each mock has really done, for `bus:at_the_end`. Because of a fault, its caller may have seen something else.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    ServiceName,
    call::{CallRequest, Called, Served},
};
use dacapo_service::lua::LuaWorkload;
use serde_json::{Value, json};

use super::value_of;

pub(super) struct MockCalls {
    calls: BTreeMap<ServiceName, Vec<Value>>,
    /// The idempotency keys under which each mock has answered with a 2xx.
    done: BTreeSet<(ServiceName, String)>,
}

impl MockCalls {
    pub(super) fn of(workload: &LuaWorkload) -> Self {
        Self { calls: workload.outsides().into_iter().map(|name| (name, Vec::new())).collect(), done: BTreeSet::new() }
    }

    pub(super) fn record(&mut self, Called { outside, key, request, served, .. }: &Called) {
        let Served::Answered(status, body) = served else { return };
        let CallRequest { method, path, idempotency_key, body: sent, .. } = request;
        let effect = if !(200..300).contains(status) {
            "refused"
        } else if idempotency_key.is_empty() || self.done.insert((outside.clone(), idempotency_key.clone())) {
            "done"
        } else {
            "repeated"
        };
        self.calls.entry(outside.clone()).or_default().push(json!({
            "key": key, "method": method, "path": path, "idempotency_key": idempotency_key,
            "sent": value_of(sent), "status": status, "body": value_of(body), "effect": effect,
        }));
    }

    /// A list of requests under the name of each mock.
    pub(super) fn table(&self) -> Value {
        json!(self.calls)
    }
}
