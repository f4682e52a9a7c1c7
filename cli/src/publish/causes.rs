//! Keeps a cause that the bus cannot link, such as the id of a command, in an attribute. CloudEvents follow the same rule.

use std::collections::BTreeSet;

use dacapo_core::{
    CorrelationId, NewEvent, Refusal,
    attributes::{AttributeError, OUTSIDE_CAUSE},
    store::Query,
};
use dacapo_service::Client;

use super::draft::{Content, Line};

/// Moves the event's cause into the attribute. Without a correlation of its own, the event then begins one.
pub(super) fn with_outside_cause(event: &NewEvent) -> Result<NewEvent, AttributeError> {
    let mut event = event.clone();
    if let Some(cause) = event.causation.take() {
        event.attributes = event.attributes.with(OUTSIDE_CAUSE, cause.as_str())?;
    }
    event.correlation = event.correlation.or_else(|| Some(CorrelationId::of(event.id.clone())));
    Ok(event)
}

/// Whether the bus has refused the event only because its cause belongs into the attribute.
pub(super) async fn is_outside(bus: &Client, event: &NewEvent, reason: Refusal) -> bool {
    let Some(cause) = &event.causation else { return false };
    match reason {
        Refusal::UnknownCause | Refusal::CauseOfOtherCorrelation => true,
        Refusal::IdHasOtherContent if cause.is_reserved() => true,
        // An earlier run may have published the line before its cause came.
        Refusal::IdHasOtherContent => {
            let query = Query { id: Some(event.id.clone()), limit: 1, ..Query::default() };
            let Ok(page) = bus.query(&query).await else { return false };
            page.events.first().is_some_and(|logged| logged.attributes.get(OUTSIDE_CAUSE) == Some(cause.as_str()))
        }
        _ => false,
    }
}

/// Moves all causes that are neither in the log nor earlier in the batch, so that the batch can stay one commit. Returns
/// `None` if there is no such cause, or if the log cannot be read.
pub(super) async fn move_unknown(bus: &Client, batch: &[(&Line, &NewEvent)]) -> Option<Vec<NewEvent>> {
    let (mut earlier, mut events, mut has_moved) = (BTreeSet::new(), Vec::new(), false);
    for (_, event) in batch {
        let cause = event.causation.clone().filter(|cause| !earlier.contains(cause));
        let query = Query { id: cause, limit: 1, ..Query::default() };
        if query.id.is_some() && bus.query(&query).await.ok()?.events.is_empty() {
            events.push(with_outside_cause(event).ok()?);
            has_moved = true;
        } else {
            events.push((*event).clone());
        }
        earlier.insert(event.id.clone());
    }
    has_moved.then_some(events)
}

/// The warning about a line whose event was published with its cause moved.
pub(super) fn warning(line: &Line, published: &NewEvent) -> Option<String> {
    let Content::Event(written) = &line.content else { return None };
    let cause = written.causation.as_ref().filter(|_| published.causation.is_none())?;
    Some(format!(
        "its cause {cause} is no earlier event of its correlation, so it is kept in the attribute `{OUTSIDE_CAUSE}`"
    ))
}
