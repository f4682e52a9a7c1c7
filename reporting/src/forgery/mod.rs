//! Finds forged payments: money that left an account although nobody requested it.
//!
//! A payment was requested if it or one of its causes has a text in the field `request`, or if a recorded request wrote
//! the first of those causes. In a log that has no trace of requests at all, no payment counts as forged.

mod scan;

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::{Event, EventId, EventType, Position, Source, WallTime, json, store::StoreError};
use dacapo_picture::declared::{Declared, Flow};

pub(crate) use self::scan::{Findings, Scan};
use crate::{log::Log, money};

/// A longer chain of causes is not followed, and its payment is not suspected.
const CAUSES_MAX: usize = 64;

/// The label on events that are forged.
pub(crate) const MARK: &str = "no request";

/// A payment without a request.
#[derive(Debug, Clone)]
pub(crate) struct Forgery {
    /// The event that moved the money.
    pub(crate) id: EventId,
    cause: Option<EventId>,
    pub(crate) position: Position,
    pub(crate) time: WallTime,
    pub(crate) flow: Flow,
    /// The positions of that event and of its causes, the first cause last.
    pub(crate) chain: Vec<Position>,
    /// The source and the type of the first cause.
    pub(crate) source: Source,
    pub(crate) origin_type: EventType,
}

impl Forgery {
    /// The position of the first cause.
    pub(crate) fn origin(&self) -> Position {
        self.chain.last().copied().unwrap_or(self.position)
    }
}

/// Returns the forged payments among these events, in order.
pub(crate) fn among(log: &mut Log, declared: &Declared, events: &[Arc<Event>]) -> Result<Vec<Forgery>, StoreError> {
    let pays = |event: &&Arc<Event>| declared.paying_types().any(|name| name == event.event_type.as_str());
    let mut chains: Vec<Vec<Arc<Event>>> = events.iter().filter(pays).map(|event| vec![Arc::clone(event)]).collect();
    if chains.is_empty() || !log.scan().knows_requests(log)? {
        return Ok(Vec::new());
    }
    let mut forged = BTreeMap::new();
    let by_id: BTreeMap<&EventId, &Arc<Event>> = events.iter().map(|event| (&event.id, event)).collect();
    // Extend all chains together, so that the store is queried once for each generation of causes.
    for _ in 0..CAUSES_MAX {
        chains.retain(|chain| chain.last().is_some_and(|event| !names_request(event)));
        let wanted = chains.iter().filter_map(|chain| chain.last()?.causation.clone());
        let fetched = log.events(wanted.filter(|id| !by_id.contains_key(id)))?;
        let find = |id: &EventId| by_id.get(id).copied().or_else(|| fetched.get(id));
        for mut chain in std::mem::take(&mut chains) {
            match chain.last().and_then(|event| event.causation.as_ref()).map(find) {
                // The chain has reached its first cause.
                None => forged.extend(check_chain(log, declared, &chain)?.map(|one| (one.position, one))),
                Some(Some(cause)) => {
                    chain.push(Arc::clone(cause));
                    chains.push(chain);
                }
                // The request may have stayed in the log that this one was forked from.
                Some(None) => {}
            }
        }
    }
    Ok(forged.into_values().collect())
}

/// Returns the forged payment that an event is, has led to, or books.
pub(crate) fn around(log: &mut Log, declared: &Declared, event: &Arc<Event>) -> Result<Option<Forgery>, StoreError> {
    let subject = money::find_transfer(log, declared, event)?.map_or_else(|| Arc::clone(event), |(moved, _)| moved);
    let (mut near, _) = log.effects(&subject.id, money::SIBLINGS_MAX)?;
    near.push(Arc::clone(&subject));
    let found = among(log, declared, &near)?.into_iter().find(|one| one.chain.contains(&subject.position));
    Ok(found.or_else(|| log.scan().at(subject.position)))
}

/// Returns the forgery, if `chain` shows one. `chain` is an event and all its causes, none of which names a request.
fn check_chain(log: &mut Log, declared: &Declared, chain: &[Arc<Event>]) -> Result<Option<Forgery>, StoreError> {
    let (Some(event), Some(origin)) = (chain.first(), chain.last()) else { return Ok(None) };
    if log.request_of(origin)?.is_some() {
        return Ok(None);
    }
    // The debit of a transfer is no second payment.
    let own = money::find_transfer(log, declared, event)?.filter(|(moved, _)| moved.position == event.position);
    Ok(own.map(|(_, flow)| Forgery {
        id: event.id.clone(),
        cause: event.causation.clone(),
        position: event.position,
        time: event.time,
        flow,
        chain: chain.iter().map(|event| event.position).collect(),
        source: origin.source.clone(),
        origin_type: origin.event_type.clone(),
    }))
}

fn names_request(event: &Event) -> bool {
    json::Value::of(event.data.as_str())
        .is_some_and(|payload| matches!(payload.get("request"), Some(json::Value::Text(_))))
}
