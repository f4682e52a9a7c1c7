//! Finds the position of a time by when events happened. Imported events need not be in that order in the log.

use dacapo_core::{
    Event, EventType, Key, Position, WallTime,
    bookkeeping::is_bookkeeping,
    calendar::rfc3339_micros,
    store::{Query, Reader, StoreError},
};

use super::PastError;

/// Where the events of a query stop being in time.
struct Boundary {
    /// The position of the last event before the first late one.
    position: Position,
    /// The position of the first event after that which is in time again.
    straggler: Option<Position>,
}

/// Whether the event happened after `time`. Bookkeeping is never late, since it is no part of the history.
pub(super) fn is_late(event: &Event, time: WallTime) -> bool {
    event.happened() > time && !is_bookkeeping(&event.event_type)
}

/// Moves on from `accepted`, the position of `time` by the bus's clock, over the events of `types` that happened by then.
/// With `with_view`, those of other keys count too. Fails if no position separates the key's own events at that time.
pub(super) fn position_of(
    log: &mut dyn Reader,
    time: WallTime,
    accepted: Position,
    key: &Key,
    types: &[EventType],
    with_view: bool,
) -> Result<Position, PastError> {
    if types.is_empty() {
        return Ok(accepted);
    }
    let all = Query { types: types.to_vec(), ..Query::default() };
    let own = Query { key: Some(key.clone()), ..all.clone() };
    let start = if with_view { boundary(log, all, accepted, time)?.position } else { accepted };
    match boundary(log, own, start, time)? {
        Boundary { position, straggler: None } => Ok(position),
        Boundary { position, straggler: Some(straggler) } => Err(out_of_order(key, time, position, straggler)),
    }
}

/// The refusal of a state that lacks the event at `straggler`.
pub(super) fn out_of_order(key: &Key, time: WallTime, position: Position, straggler: Position) -> PastError {
    PastError::Asked(format!(
        "no position has the state of {key} at {}: the event at position {straggler} happened by then, but follows \
         one that happened later; name a position instead, such as {position} (before both) or {straggler} (after both)",
        rfc3339_micros(time)
    ))
}

fn boundary(log: &mut dyn Reader, mut query: Query, start: Position, time: WallTime) -> Result<Boundary, StoreError> {
    let (mut position, mut has_late) = (start, false);
    query.cursor = Some(start);
    while query.cursor.is_some() {
        let page = log.query(&query)?;
        for event in &page.events {
            if event.happened() > time {
                has_late |= is_late(event, time);
            } else if has_late {
                return Ok(Boundary { position, straggler: Some(event.position) });
            } else {
                position = event.position;
            }
        }
        query.cursor = page.next;
    }
    Ok(Boundary { position, straggler: None })
}
