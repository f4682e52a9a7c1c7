//! Marks events that may have been written before, in a part of the log that a restore has lost. Without the mark, a courier
//! cannot see the lost call, and would send it again however long ago that was.
//!
//! * A restore gives the store a term of at least its own time in milliseconds, so every later bus knows that time.
//! * What a handler emits for an event from before the restore is marked with that event's time. Further handlers pass the
//!   mark on.
//! * A timer's event is marked if the lost log could have fired it, with the earliest time for that.
//! * After a response without a status, only calls with their own idempotency keys are marked. A handler that calls again
//!   under a default key has chosen a second effect, such as voiding a payment, and would otherwise call for ever.
//! * An event that has no room for its mark is refused, since the calls that it causes would look new.

use super::{
    Bus,
    batch::Origin,
    calls::{CallResponse, is_call_of},
};
use crate::{
    attributes::{Attributes, BAGGAGE},
    bookkeeping::CALL_REQUESTED,
    call::{PLACE, REPEATS, repeats_since},
    event::NewEvent,
    names::Term,
    time::WallTime,
    timer::SetTimer,
};

/// Terms from here on come from a restore. This is the year 2001 in milliseconds; no bus is started so often.
const RESTORE_TERM_MIN: Term = Term(1_000_000_000_000);

/// The attribute that passes the time on where only calls with their own keys are marked. Couriers do not read it.
const OWN_KEYS_REPEAT: &str = "dacapoownkeysrepeat";

impl Bus {
    /// The attributes of a new event, with this mark and that of a [replay](super::replays) if it needs them; or why it cannot
    /// be stored.
    pub(super) fn with_marks(&self, event: &NewEvent, origin: &Origin<'_>) -> Result<Attributes, String> {
        let mut marked = Some(event.attributes.clone());
        if let Some(time) = earliest_time_in_lost_log(self.term, origin)
            && event.attributes.get(REPEATS).is_none()
        {
            marked = with_time(&event.attributes, mark_name(event, origin), time);
        }
        if let Some(replayer) = &origin.replayer {
            marked = marked.and_then(|attributes| with_mark(&attributes, super::replays::REPLAYED_BY, replayer));
        }
        marked.ok_or_else(|| {
            format!(
                "{} may repeat an earlier event, and its attributes have no room for the mark that keeps calls from taking \
                 effect twice; put some of them into the data",
                event.id
            )
        })
    }
}

pub(super) fn with_time(attributes: &Attributes, name: &str, time: WallTime) -> Option<Attributes> {
    with_mark(attributes, name, &time.0.to_string())
}

/// Adds an attribute, and drops the baggage if that makes room. `None` if there is still no room.
fn with_mark(attributes: &Attributes, name: &str, value: &str) -> Option<Attributes> {
    let add_to = |attributes: Attributes| attributes.with(name, value).ok();
    add_to(attributes.clone()).or_else(|| add_to(attributes.set(BAGGAGE, None)))
}

/// The earliest time at which the lost log could have had this event; `None` if it cannot be a rerun.
fn earliest_time_in_lost_log(term: Term, origin: &Origin<'_>) -> Option<WallTime> {
    if term < RESTORE_TERM_MIN {
        return None;
    }
    let cause = origin.handled.as_ref()?;
    let carried = cause.attributes.get(OWN_KEYS_REPEAT).and_then(|time| time.parse().ok()).map(WallTime);
    let mut earliest = repeats_since(cause).or(carried).unwrap_or(cause.time);
    if origin.is_bus
        && let Some(timer) = SetTimer::read(&cause.event_type, &cause.data)
    {
        earliest = earliest.max(timer.due(earliest));
    }
    let restored_at = WallTime(term.0.saturating_mul(1_000));
    (earliest < restored_at).then_some(earliest)
}

/// The attribute in which an event gets that time: `REPEATS`, which couriers act on, or `OWN_KEYS_REPEAT`, which only
/// passes it on. The latter is for a response without a status and for what follows from it, except calls with own keys.
fn mark_name(event: &NewEvent, origin: &Origin<'_>) -> &'static str {
    // Only a call with a default idempotency key has the attribute `PLACE`.
    let has_own_key = event.event_type.as_str().starts_with(CALL_REQUESTED) && event.attributes.get(PLACE).is_none();
    let Some(cause) = origin.handled.as_ref().filter(|_| !has_own_key) else { return REPEATS };
    let is_response = origin.service.is_some_and(|service| is_call_of(&cause.event_type, service));
    let lacks_status = is_response && matches!(event.data.to(), Ok(CallResponse { status: None, .. }));
    if lacks_status || cause.attributes.get(OWN_KEYS_REPEAT).is_some() { OWN_KEYS_REPEAT } else { REPEATS }
}

#[cfg(test)]
mod tests {
    use std::{sync::Arc, time::Duration};

    use serde_json::json;

    use super::*;
    use crate::{CorrelationId, Data, Event, EventId, EventType, Key, Position, ServiceName, Source, Version};

    const RESTORED: Term = Term(2_000_000_000_000);

    /// So many seconds after the restore.
    fn at(seconds: i64) -> WallTime {
        WallTime((RESTORED.0 * 1_000).saturating_add_signed(seconds * 1_000_000))
    }

    fn new(event_type: &str, data: Data) -> NewEvent {
        let event = NewEvent::new(EventId::of("e"), EventType::of(event_type), Key::of("k"), data);
        event.with_source(Source::of("shop")).with_correlation(CorrelationId::of("c"))
    }

    fn logged(mut event: NewEvent, time: i64, mark: Option<i64>) -> Arc<Event> {
        if let Some(mark) = mark {
            event.attributes = with_time(&event.attributes, REPEATS, at(mark)).unwrap();
        }
        Arc::new(event.accepted(Position(1), Version(1), at(time)))
    }

    #[test]
    fn full_attributes_never_go_without_their_mark() {
        let full_of = |name: &str| {
            let value = "x".repeat(crate::limits::ATTRIBUTE_BYTES_MAX - name.len());
            Attributes::default().with(name, &value).unwrap()
        };
        assert!(with_time(&full_of(BAGGAGE), REPEATS, at(-9)).unwrap().get(REPEATS).is_some());
        assert_eq!(with_time(&full_of("note"), REPEATS, at(-9)), None);
    }

    #[test]
    fn only_what_follows_from_before_the_restore_is_marked() {
        let event = new("Ordered", Data::null());
        for (time, mark, expected) in [(-9, None, Some(-9)), (1, None, None), (1, Some(-9), Some(-9))] {
            let origin = Origin { is_bus: false, ..Origin::bus_caused_by(&logged(event.clone(), time, mark)) };
            assert_eq!(earliest_time_in_lost_log(RESTORED, &origin), expected.map(at));
            assert_eq!(earliest_time_in_lost_log(Term(7), &origin), None);
        }
    }

    #[test]
    fn a_timer_is_marked_if_the_lost_log_could_have_fired_it() {
        let after = |seconds| SetTimer::after(Duration::from_secs(seconds), "t", EventType::of("Due"), Data::null());
        let overdue = SetTimer::at(at(-99), "t", EventType::of("Due"), Data::null());
        for (timer, time, mark, expected) in [
            (after(5), -9, None, Some(-4)),
            (after(10), -9, None, None),
            (after(5), 1, Some(-9), Some(-4)),
            (overdue, 1, None, None),
        ] {
            let origin = Origin::bus_caused_by(&logged(new("$TimerSet", Data::of(&timer)), time, mark));
            assert_eq!(earliest_time_in_lost_log(RESTORED, &origin), expected.map(at));
        }
    }

    #[test]
    fn behind_a_response_without_a_status_only_calls_with_own_keys_are_marked() {
        let (courier, call) = (ServiceName::of("shop.bank"), new("CallRequested.shop.bank", Data::null()));
        let origin = Origin { service: Some(&courier), ..Origin::bus_caused_by(&logged(call.clone(), -9, None)) };
        for (data, expected) in [(json!({ "status": 201 }), REPEATS), (json!({ "error": "late" }), OWN_KEYS_REPEAT)] {
            let mut response = new("Answered", Data::of(&data));
            response.attributes = with_time(&response.attributes, mark_name(&response, &origin), at(-9)).unwrap();
            let behind = Origin::bus_caused_by(&logged(response, 1, None));
            let with_default_key = call.clone().with_attributes(Attributes::default().with(PLACE, "0").unwrap());
            assert_eq!(earliest_time_in_lost_log(RESTORED, &behind), Some(at(-9)));
            assert_eq!([mark_name(&call, &behind), mark_name(&with_default_key, &behind)], [REPEATS, expected]);
        }
    }
}
