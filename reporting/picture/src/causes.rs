//! What caused an event: another event, a request, a timer or a call.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::{Event, EventId, bookkeeping::CALL_REQUESTED, recorded::Answered, timer};
use serde_json::Value;

/// What an event asks of an external service.
#[non_exhaustive]
pub struct Call {
    /// The name of that service.
    pub outside: String,
    /// Such as `POST /charges`.
    pub request: String,
    /// The type of its response.
    pub answer: Option<String>,
}

impl Call {
    /// Returns `None` unless the event asks for a call.
    pub fn of(event: &Event) -> Option<Self> {
        let outside = called(event.event_type.as_str())?.to_owned();
        let data: Value = event.data.to().unwrap_or_default();
        let words = ["method", "path"].map(|name| data["call"]["request"][name].as_str().unwrap_or_default());
        let answer = data["answer"].as_str().map(str::to_owned);
        Some(Self { outside, request: words.join(" ").trim().to_owned(), answer })
    }
}

/// Returns for each of `events`, which are in log order, the index of its cause, or of the record of the request that wrote it.
pub fn among(events: &[Arc<Event>]) -> Vec<Option<usize>> {
    let by_id: BTreeMap<&EventId, usize> = events.iter().enumerate().map(|(index, event)| (&event.id, index)).collect();
    let mut causes: Vec<_> = events.iter().map(|event| by_id.get(event.causation.as_ref()?).copied()).collect();
    // The events from this index on are not yet attributed to a request.
    let mut unclaimed = 0;
    for (index, event) in events.iter().enumerate() {
        let was_written = wrote(event);
        for written in (unclaimed..index).rev().take_while(|before| was_written(&events[*before])) {
            causes[written] = Some(index);
            unclaimed = index;
        }
    }
    causes
}

/// Returns a test for whether an event was written by the request that `answer` records. Such events come just before it.
pub fn wrote(answer: &Event) -> impl Fn(&Event) -> bool {
    let answered = Answered::of(answer);
    let is_response = answered.is_some();
    // A stored record may lack the number of emitted events. Then the time decides: all events of a batch share it.
    let emitted = answered.and_then(|answered| answered.request).map(|asked| asked.emitted);
    move |event| {
        is_response
            && event.position < answer.position
            && event.causation.is_none()
            && (&event.source, &event.correlation) == (&answer.source, &answer.correlation)
            && emitted.map_or(event.time == answer.time, |emitted| answer.position.0 - event.position.0 <= emitted)
    }
}

/// Whether a timer has appended the event.
pub fn is_of_timer(event: &Event) -> bool {
    event.id.as_str().starts_with(timer::ID_PREFIX) && event.event_type.as_str() != timer::FAILED
}

/// The external service that events of this type call.
pub fn called(event_type: &str) -> Option<&str> {
    let names = event_type.strip_prefix(CALL_REQUESTED)?;
    Some(names.split_once('.').map_or(names, |(_, outside)| outside))
}

/// Formats an event type as the name of a step: `OrderPaid`, or `call to psp`.
pub fn step_name(event_type: &str) -> String {
    called(event_type).map_or_else(|| event_type.to_owned(), |outside| format!("call to {outside}"))
}
