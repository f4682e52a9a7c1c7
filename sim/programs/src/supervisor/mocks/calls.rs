//! Tracks the calls that events in the log request. An HTTP request names no event, so its idempotency key identifies its call.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use dacapo_core::{
    Event, EventId, ServiceName, WallTime,
    bookkeeping::CALL_REQUESTED,
    call::{CallRequest, delivered_at},
};
use dacapo_properties::calls::requested_by;
use dacapo_service::outside::key_header_of;
use serde_json::Value;

use crate::observe::protocols::http::Message;

const IDEMPOTENCY_KEY: &str = "idempotency-key";

/// The calls of all logs of a run, since a courier may continue one that a restore has lost.
#[derive(Default)]
pub(super) struct Calls {
    by_idempotency_key: BTreeMap<String, Vec<Call>>,
    /// The headers that those calls name for their keys.
    key_headers: BTreeSet<String>,
    /// The calls that have no response, each with its index in its list in `by_idempotency_key`.
    open: BTreeMap<EventId, usize>,
    /// When each call was delivered, less one delivery for each attempt that has arrived.
    deliveries: BTreeMap<EventId, VecDeque<WallTime>>,
}

#[derive(Clone)]
pub(super) struct Call {
    pub(super) event: Arc<Event>,
    pub(super) courier: ServiceName,
    pub(super) outside: ServiceName,
    pub(super) request: CallRequest,
    /// The idempotency key in the log. The request gets another one once the provider has forgotten this one.
    logged_key: String,
    pub(super) timeout: Duration,
    pub(super) deadline: Duration,
    /// When the event was committed, on the plan's clock.
    pub(super) committed_us: u64,
    pub(super) attempts: u32,
}

impl Calls {
    /// Observes a durable event. Returns its call, if it requests one.
    pub(super) fn observe(&mut self, event: &Arc<Event>, now_us: u64) -> Option<&Call> {
        if let Some(cause) = &event.causation {
            self.open.remove(cause);
        }
        let call = Call::from_event(event, now_us)?;
        self.key_headers.insert(call.key_header().to_owned());
        let same_key = self.by_idempotency_key.entry(call.request.idempotency_key.clone()).or_default();
        self.open.insert(event.id.clone(), same_key.len());
        same_key.push(call);
        same_key.last()
    }

    /// Counts a request to this mock as an attempt of its call, if it has one. A courier makes the oldest open call first.
    pub(super) fn count_attempt(&mut self, mock: &ServiceName, request: &Message) -> Option<Call> {
        let mut keys = self.key_headers.iter().filter_map(|name| request.header(name));
        let key = keys.find(|key| self.by_idempotency_key.contains_key(*key))?;
        let same_key = self.by_idempotency_key.get_mut(key)?;
        let fitting = same_key.iter_mut().enumerate().filter(|(_, call)| call.has_target_of(request));
        // Prefer a call to this mock, then one with the same body, then the oldest open one.
        let (_, call) = fitting.max_by_key(|(index, call)| {
            let age_if_open = (self.open.get(&call.event.id) == Some(index)).then_some(Reverse(*index));
            (call.outside == *mock, call.request.body.as_bytes() == request.body.as_slice(), age_if_open)
        })?;
        call.attempts += 1;
        Some(call.clone())
    }

    pub(super) fn record_delivery(&mut self, event: &Event) {
        if let Some(time) = delivered_at(event) {
            self.deliveries.entry(event.id.clone()).or_default().push_back(time);
        }
    }

    /// The earliest delivery that can have led to the attempt which has just arrived.
    pub(super) fn take_delivery(&mut self, call: &Call) -> WallTime {
        self.deliveries.get_mut(&call.event.id).and_then(VecDeque::pop_front).unwrap_or(call.event.time)
    }

    /// How many calls with the same idempotency key as `call` were committed after `since_us`.
    pub(super) fn repeats_since(&self, call: &Call, since_us: u64) -> usize {
        let same_key = &self.by_idempotency_key[&call.logged_key];
        same_key.iter().filter(|other| other.committed_us > since_us).count()
    }
}

impl Call {
    fn from_event(event: &Arc<Event>, committed_us: u64) -> Option<Self> {
        let courier = ServiceName::new(event.event_type.as_str().strip_prefix(CALL_REQUESTED)?).ok()?;
        let (outside, request) = requested_by(event)?;
        let data: Value = event.data.to().ok()?;
        let duration = |field: &str| Duration::from_millis(data["call"][field].as_u64().unwrap_or_default());
        Some(Self {
            event: Arc::clone(event),
            courier,
            outside: ServiceName::new(outside.as_str()).ok()?,
            logged_key: request.idempotency_key.clone(),
            request,
            timeout: duration("timeout_ms"),
            deadline: duration("deadline_ms"),
            committed_us,
            attempts: 0,
        })
    }

    /// The header that carries its idempotency key.
    pub(super) fn key_header(&self) -> &str {
        key_header_of(&self.event).unwrap_or(IDEMPOTENCY_KEY)
    }

    /// Compares only the end of the path, because the address of an external service may add a prefix.
    fn has_target_of(&self, request: &Message) -> bool {
        self.request.method == request.method && request.target.ends_with(self.request.path.trim_start_matches('/'))
    }
}
