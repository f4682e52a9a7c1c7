//! Publishes CloudEvents, after finding a free id for each, and its cause in the log.
//!
//! Nearly always an event's own id is free, or already its own, so the event is simply sent. Only if the bus refuses
//! its id is the log asked which event has it. The log never changes, so the same event always gets the same id,
//! however late and in whatever batch it is sent again.
//!
//! The bus refuses a batch that it partly knows, or that has an event twice. But senders of CloudEvents retry unanswered
//! events together with new ones, and cannot be asked to group them otherwise. So known and new events are published
//! separately, and each event only once.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::{
    event::{Event, NewEvent, Receipt, Refusal},
    limits::BATCH_EVENTS_MAX,
    names::{CorrelationId, EventId},
    store::Query,
    wire::{Publish, Receipts},
};

use super::{
    draft::{Draft, Resolution, is_named},
    ids,
    outgoing::OutgoingEvent,
};
use crate::server::{
    http::{HttpError, Permit},
    shared::{PublishAnswer, Shared},
};

/// An event with its id and cause resolved.
#[derive(Debug, PartialEq)]
struct Candidate {
    event: NewEvent,
    /// Whether a look-up has found the event in the log.
    is_known: bool,
}

/// Publishes the drafts as one batch. `batch` builds the request from the events.
pub(in crate::server::http) async fn publish(
    shared: &Arc<Shared>,
    permit: &Permit,
    drafts: &[Draft],
    batch: impl Fn(Vec<NewEvent>) -> Publish,
) -> Result<PublishAnswer, HttpError> {
    if drafts.len() > BATCH_EVENTS_MAX {
        // The bus refuses such a large batch anyway. Looking up all the causes would keep the store busy for seconds.
        let events = drafts.iter().map(Draft::alone).collect::<Result<Vec<_>, _>>()?;
        return shared.publish(permit.clone(), batch(events)).await.map_err(HttpError::from);
    }
    let mut events = candidates(shared, drafts, false).await?;
    loop {
        let answer = publish_candidates(shared, permit, &events, &batch).await?;
        if !is_about_ids(&answer) {
            return Ok(answer);
        }
        // The loop ends when another look-up changes nothing.
        let again = candidates(shared, drafts, true).await?;
        if again == events {
            return Ok(answer);
        }
        events = again;
    }
}

/// Publishes first the known events, which changes nothing, and then the new ones, all or none. An event that occurs
/// twice gets the same receipt twice.
async fn publish_candidates(
    shared: &Arc<Shared>,
    permit: &Permit,
    events: &[Candidate],
    batch: &impl Fn(Vec<NewEvent>) -> Publish,
) -> Result<PublishAnswer, HttpError> {
    let mut first_by_id: BTreeMap<&EventId, usize> = BTreeMap::new();
    // For each event, the index of its first occurrence in the batch.
    let mut firsts: Vec<usize> = Vec::with_capacity(events.len());
    for (index, candidate) in events.iter().enumerate() {
        let first = *first_by_id.entry(&candidate.event.id).or_insert(index);
        // Different events with the same id are both sent, for the bus to refuse.
        firsts.push(if events[first] == *candidate { first } else { index });
    }
    let mut answers: BTreeMap<usize, Receipt> = BTreeMap::new();
    for is_known in [true, false] {
        let is_in = |index: &usize| firsts[*index] == *index && events[*index].is_known == is_known;
        let part: Vec<usize> = (0..events.len()).filter(is_in).collect();
        if part.is_empty() {
            continue;
        }
        let sent = batch(part.iter().map(|index| events[*index].event.clone()).collect());
        let receipts = match shared.publish(permit.clone(), sent).await? {
            PublishAnswer::Receipts(receipts) if part.len() < events.len() => receipts,
            // An error, or the receipts of a part that is the whole batch.
            all => return Ok(all),
        };
        if let Some(failed) = receipts.receipts.iter().find(|receipt| !is_logged(receipt)) {
            // Nothing new was accepted, so this is the answer for all of them.
            let receipts = vec![failed.clone(); events.len()];
            return Ok(PublishAnswer::Receipts(Receipts { request: 0, receipts }));
        }
        answers.extend(part.into_iter().zip(receipts.receipts));
    }
    let receipts = firsts.iter().filter_map(|first| answers.get(first).cloned()).collect();
    Ok(PublishAnswer::Receipts(Receipts { request: 0, receipts }))
}

/// Whether the event is in the log.
fn is_logged(receipt: &Receipt) -> bool {
    matches!(receipt, Receipt::Accepted { .. } | Receipt::Duplicate { .. })
}

/// Whether something was refused because of what the log has under its id.
fn is_about_ids(answer: &PublishAnswer) -> bool {
    let PublishAnswer::Receipts(receipts) = answer else { return false };
    receipts.receipts.iter().any(|receipt| {
        matches!(receipt, Receipt::Refused { reason: Refusal::IdHasOtherContent | Refusal::BatchPartlyKnown, .. })
    })
}

/// Resolves each draft's id and cause. Causes are always looked up, ids only if `looks_for_ids`.
async fn candidates(shared: &Shared, drafts: &[Draft], looks_for_ids: bool) -> Result<Vec<Candidate>, HttpError> {
    let mut candidates: Vec<Candidate> = Vec::with_capacity(drafts.len());
    // The source that uses each id of this batch, and the correlation of each of its events.
    let mut sources: BTreeMap<EventId, &str> = BTreeMap::new();
    let mut correlations: Vec<CorrelationId> = Vec::with_capacity(drafts.len());
    for draft in drafts {
        let look_up = async |id: &EventId| if looks_for_ids { find(shared, id).await } else { Ok(None) };
        // It keeps its own id, unless another source uses that in this batch, or another event in the log.
        let free = draft.own_id().filter(|id| sources.get(id).is_none_or(|source| *source == draft.source));
        let at_own = match &free {
            Some(id) => look_up(id).await?,
            None => None,
        };
        let (id, logged) = match free {
            Some(id) if at_own.as_ref().is_none_or(|event| draft.is(event)) => (id, at_own),
            _ => {
                let id = draft.derived_id();
                let logged = look_up(&id).await?.filter(|event| draft.is(event));
                (id, logged)
            }
        };
        let cause = match (&logged, &draft.cause) {
            (_, None) => None,
            // A known event keeps the cause that was found then, since the cause may have come later than the event.
            (Some(logged), Some(cause)) if OutgoingEvent::of(logged).attributes.get("causationid") == Some(cause) => {
                logged.causation.clone().map(|cause| (cause, logged.correlation.clone()))
            }
            (_, Some(cause)) => {
                let earlier = drafts.iter().zip(&candidates).zip(&correlations);
                let earlier: Vec<_> = earlier.filter(|((other, _), _)| other.id == *cause).collect();
                let in_batch = |has_same_source: bool| {
                    let found =
                        earlier.iter().find(|((other, _), _)| (other.source == draft.source) == has_same_source);
                    found.map(|((_, candidate), correlation)| (candidate.event.id.clone(), (*correlation).clone()))
                };
                // Look among this source's earlier events of the batch, then in the log, then among the batch's others.
                let found = match in_batch(true) {
                    Some(of_same_source) => Some(of_same_source),
                    None => cause_in_log(shared, &draft.source, cause).await?.or_else(|| in_batch(false)),
                };
                // The bus accepts no cause from another correlation. The `causationid` is still kept as an attribute.
                found.filter(|(_, correlation)| draft.correlation().is_none_or(|own| own == correlation))
            }
        };
        let (causation, correlation_of_cause) = cause.unzip();
        let source = logged.as_ref().map(|event| event.source.clone());
        let mut event = draft.event(Resolution { id, causation, source })?;
        let is_known = logged.is_some();
        let in_log = logged.map(|event| event.correlation.clone());
        let given = in_log.or_else(|| event.correlation.clone()).or(correlation_of_cause);
        // A batch has no meaning, but the bus would name a new correlation after the batch's first event.
        let correlation =
            given.unwrap_or_else(|| event.correlation.insert(CorrelationId::of(event.id.as_str())).clone());
        correlations.push(correlation);
        sources.insert(event.id.clone(), &draft.source);
        candidates.push(Candidate { event, is_known });
    }
    Ok(candidates)
}

/// Finds the event that a `causationid` refers to, and prefers one from the same source. Returns its id and correlation.
async fn cause_in_log(
    shared: &Shared,
    source: &str,
    cause: &str,
) -> Result<Option<(EventId, CorrelationId)>, HttpError> {
    let own = EventId::new(cause).ok();
    let named = match &own {
        Some(id) => find(shared, id).await?,
        None => None,
    };
    let is_of_source = named.as_ref().is_some_and(|event| is_named(event, source, cause));
    // An event has a derived id only if its own id was taken or invalid.
    let is_taken_or_invalid = named.is_some() || own.is_none();
    let derived = match ids::derived(source, cause) {
        Ok(id) if !is_of_source && is_taken_or_invalid => find(shared, &id).await?,
        _ => None,
    };
    let derived = derived.filter(|event| is_named(event, source, cause));
    Ok(derived.or(named).map(|event| (event.id.clone(), event.correlation.clone())))
}

async fn find(shared: &Shared, id: &EventId) -> Result<Option<Arc<Event>>, HttpError> {
    let query = Query { id: Some(id.clone()), limit: 1, ..Query::default() };
    Ok(shared.port.query(query).await?.events.into_iter().next())
}
