//! Calls that a person may have to resolve: those whose effect is unknown, and those that may outlive their idempotency key.
//!
//! A call is *settled* when a later one on its key, with its idempotency key, gets a 2xx or a 402 that is not in doubt.

use std::time::Duration;

use dacapo_core::{
    Event, EventType, Key, Position, WallTime,
    call::{self, AGE_TO_WARN, CallRequest},
    store::{Query, StoreError, service_key},
};
use serde::{Deserialize, Serialize};

use super::{Log, ServiceOverview};

/// How long such a call is shown: longer than a weekend or a holiday.
const SHOWN_FOR: Duration = Duration::from_hours(14 * 24);
/// At most this many later calls of a key are searched for one that settles a call.
const LATER_CALLS_MAX: usize = 32;

/// A call whose handler was told that its effect is unknown, and that is not settled.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct UnknownCall {
    /// Its key.
    pub key: Key,
    /// The position of the event that asked for it.
    pub position: Position,
    /// When it ended.
    pub time: WallTime,
    /// Its status, or why it has none.
    pub why: String,
}

impl ServiceOverview {
    /// Fills `unknown_calls` from the events that the bus has written about this courier, whose types are `calls`.
    pub(super) async fn read_unknown_calls(
        &mut self,
        log: &mut Log<'_>,
        calls: &[EventType],
        now: WallTime,
    ) -> Result<(), StoreError> {
        #[derive(Deserialize)]
        struct Note {
            key: Key,
            position: Position,
            why: Option<String>,
        }
        let types = [call::UNKNOWN, "$Skipped"].map(EventType::of).into();
        let query = Query { key: Some(service_key(&self.name)), types, newest_first: true, ..Query::default() };
        let page = log.query(query).await?;
        let is_recent = |time| now.since(time) < SHOWN_FOR;
        for event in page.events.iter().filter(|event| is_recent(event.time)) {
            if let Ok(Note { key, position, why }) = event.data.to()
                && !is_settled(log, calls, &key, position).await?
            {
                let why = why.unwrap_or_else(|| "an operator gave it up".to_owned());
                self.unknown_calls.push(UnknownCall { key, position, time: event.time, why });
            }
        }
        self.unknown_calls_capped = page.next.is_some() && page.events.last().is_some_and(|last| is_recent(last.time));
        Ok(())
    }

    /// Sets `call_may_outlive_key` by the age of the oldest call. Only the courier knows if that is in doubt, and it may be down.
    pub(super) async fn check_oldest_call(&mut self, log: &mut Log<'_>, now: WallTime) -> Result<(), StoreError> {
        let Some(oldest) = self.oldest.as_ref().filter(|it| now.since(it.since) >= AGE_TO_WARN) else { return Ok(()) };
        // The latest call has the setting of the present release.
        let latest = Query { types: vec![oldest.event_type.clone()], newest_first: true, limit: 1, ..Query::default() };
        self.call_may_outlive_key = log.query(latest).await?.events.iter().all(|it| call::key_lifetime(it).is_none());
        Ok(())
    }
}

async fn is_settled(log: &mut Log<'_>, types: &[EventType], key: &Key, at: Position) -> Result<bool, StoreError> {
    #[derive(Deserialize)]
    struct Response {
        status: u16,
        #[serde(default)]
        in_doubt: bool,
    }
    let on_key = Query { key: Some(key.clone()), limit: LATER_CALLS_MAX, ..Query::default() };
    let from_call = Query { types: types.to_vec(), cursor: Some(Position(at.0.saturating_sub(1))), ..on_key.clone() };
    let calls = log.query(from_call).await?.events;
    let Some(own) = calls.first().filter(|call| call.position == at).and_then(|call| idempotency_key(call)) else {
        return Ok(false);
    };
    for later in calls[1..].iter().rev().filter(|later| idempotency_key(later).as_ref() == Some(&own)) {
        let effects = Query { causation: Some(later.id.clone()), cursor: Some(later.position), ..on_key.clone() };
        for response in log.query(effects).await?.events {
            if let Ok(Response { status: 200..300 | 402, in_doubt: false }) = response.data.to() {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// A call whose key is the default one, or is forgotten, shows none.
fn idempotency_key(event: &Event) -> Option<String> {
    #[derive(Deserialize)]
    struct RequestedCall {
        call: Call,
    }
    #[derive(Deserialize)]
    struct Call {
        request: CallRequest,
    }
    let request = event.data.to::<RequestedCall>().ok()?.call.request;
    (!request.path.is_empty() && !request.idempotency_key.is_empty()).then_some(request.idempotency_key)
}
