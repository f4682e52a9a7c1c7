//! Finds the request that caused each event, and the requests that belong to some keys.
//!
//! A service's record of a request has the correlation of all that follows from it. Programs may keep no such record. So a request
//! also belongs to a key that it names, as `/orders/3` names `order-3`.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{CorrelationId, Event, bookkeeping::REQUEST_ANSWERED};
use dacapo_properties::Operation;
use serde_json::Value;

use super::{Past, steps::words, subject::is_fact};
use crate::{plans::plan::Plan, runs::engine::asking};

pub(super) struct Origins<'a> {
    /// By the id of the operation.
    all: BTreeMap<u64, Origin<'a>>,
    by_correlation: BTreeMap<&'a CorrelationId, u64>,
}

/// A request, with what is known of its effects.
pub(super) struct Origin<'a> {
    pub(super) operation: &'a Operation,
    /// The route that a service has recorded for it, or else its path.
    pub(super) route: String,
    /// The keys that it has read, and those of the events that it has caused.
    keys: BTreeSet<String>,
    has_events: bool,
}

impl<'a> Origins<'a> {
    pub(super) fn of(past: &Past<'a>, plan: &'a Plan) -> Self {
        let (mut all, mut by_correlation, mut ids) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        for operation in &plan.operations {
            let route = operation.path.clone();
            all.insert(operation.id, Origin { operation, route, keys: BTreeSet::new(), has_events: false });
            ids.insert(asking::idempotency_key(operation.id), operation.id);
        }
        let log = past.writes.log.values().copied();
        for answer in log.clone().filter(|event| event.event_type.as_str() == REQUEST_ANSWERED) {
            let data: Value = answer.data.to().unwrap_or_default();
            let request = &data["request"];
            let Some(origin) = request["key"].as_str().and_then(|key| all.get_mut(ids.get(key)?)) else { continue };
            origin.route = request["route"].to_string();
            origin.keys.extend(request["read"].as_object().into_iter().flat_map(|read| read.keys().cloned()));
            by_correlation.insert(&answer.correlation, origin.operation.id);
        }
        for event in log.filter(|event| is_fact(event)) {
            if let Some(origin) = by_correlation.get(&event.correlation).and_then(|id| all.get_mut(id)) {
                origin.keys.insert(event.key.to_string());
                origin.has_events = true;
            }
        }
        Self { all, by_correlation }
    }

    pub(super) fn of_event(&self, event: &Event) -> Option<&Origin<'a>> {
        self.all.get(self.by_correlation.get(&event.correlation)?)
    }

    /// Whether a request is known to have caused an event.
    pub(super) fn has_events(&self, operation: u64) -> bool {
        self.all.get(&operation).is_some_and(|origin| origin.has_events)
    }

    pub(super) fn of_keys(&self, keys: &BTreeSet<&str>) -> Vec<&Origin<'a>> {
        self.all.values().filter(|origin| keys.iter().any(|key| origin.belongs_to(key))).collect()
    }

    /// The requests of these keys, and those that share any other key with them.
    pub(super) fn around_keys(&self, keys: &BTreeSet<&str>) -> Vec<&Origin<'a>> {
        let others = self.of_keys(keys).into_iter().flat_map(|origin| &origin.keys).map(String::as_str);
        self.of_keys(&others.chain(keys.iter().copied()).collect())
    }
}

impl Origin<'_> {
    fn belongs_to(&self, key: &str) -> bool {
        if !self.keys.is_empty() {
            return self.keys.contains(key);
        }
        let ends_key = |word: &str| key.strip_suffix(word).is_some_and(|rest| !rest.ends_with(char::is_alphanumeric));
        words(&self.operation.path).chain(words(&self.operation.body)).any(ends_key)
    }
}
