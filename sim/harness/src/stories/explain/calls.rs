//! Describes the calls of a key: what reached the external service, and what became of the responses.

use dacapo_core::{
    Event,
    bookkeeping::CALL_REQUESTED,
    call::{CallRequest, Called},
    trace::What,
};
use dacapo_service::outside::Outcome;

use super::Past;

/// The event that requested the call at which the violation was seen.
pub(super) fn violating_call<'a>(past: &Past<'a>) -> Option<&'a Event> {
    let What::Called { called } = &past.at(past.violation.step)?.what else { return None };
    let is_same = |it: CallRequest| it.path == called.request.path && it.body == called.request.body;
    let mut of_key = past.writes.log.values().copied().filter(|event| event.key == called.key && is_call(event));
    of_key.clone().rfind(|event| request_of(event).is_some_and(is_same)).or_else(|| of_key.next_back())
}

/// The HTTP request in an event that requests a call.
pub(super) fn request_of(event: &Event) -> Option<CallRequest> {
    if !is_call(event) {
        return None;
    }
    serde_json::from_value(event.data.to::<serde_json::Value>().ok()?.pointer_mut("/call/request")?.take()).ok()
}

/// The call whose outcome an event reports.
pub(super) fn call_of<'a>(past: &Past<'a>, event: &Event) -> Option<&'a Event> {
    past.writes.log.values().copied().find(|cause| is_call(cause) && Some(&cause.id) == event.causation.as_ref())
}

pub(super) fn is_call(event: &Event) -> bool {
    event.event_type.as_str().starts_with(CALL_REQUESTED)
}

/// Describes what a service learns from an event, if that is the outcome of a call.
pub(super) fn outcome(past: &Past<'_>, event: &Event) -> Option<String> {
    let data = &event.data;
    let is_in_doubt = data.to().is_ok_and(|data: serde_json::Value| data["in_doubt"] == true);
    Some(match (call_of(past, event)?, data.to::<Outcome>().ok()?) {
        (call, Outcome { status: Some(status), .. }) if is_in_doubt => {
            format!("{} gets the response, {status}, and is told that an earlier attempt is in doubt", call.source)
        }
        (call, Outcome { status: Some(status), .. }) => format!("{} gets the response, {status}", call.source),
        (call, Outcome { error: Some(error), .. }) if error.starts_with("expired") => {
            format!("{} is told that the call has expired", call.source)
        }
        (call, Outcome { error: Some(error), .. }) if error.starts_with("not sent again") => {
            format!("{} is told that the call is not sent again, since its idempotency key is too old", call.source)
        }
        (call, _) => format!("{} is told that the deadline has passed without a final response", call.source),
    })
}

/// Describes a call that reached an external service. `before` is the previous call, which it may repeat.
pub(super) fn describe_call(called: &Called, before: Option<&Called>) -> String {
    let Some(before) = before.filter(|before| before.outside == called.outside) else { return called.to_string() };
    let (this, that) = (&called.request, &before.request);
    if before == called {
        format!("{} gets that request again, with the same result", called.outside)
    } else if (&this.path, &this.body) == (&that.path, &that.body) && this.idempotency_key != that.idempotency_key {
        format!("the same request comes under another idempotency key: {called}")
    } else {
        called.to_string()
    }
}
