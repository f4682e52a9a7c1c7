//! Which events may have been written before, in a log that a restore has lost. A courier cannot see a lost call, and would send
//! it again however long ago that was.
//!
//! * A restore gives the store a term of at least its own time in milliseconds, so every later bus knows that time.
//! * What a handler emits for an event from before the restore is marked with that event's time. The mark goes on through
//!   further handlers.
//! * A timer's event is marked if the lost log could have fired it, with the earliest time for that.
//! * A response without a status ends the mark. So its handler can still make a void or a look-up.

use super::{
    Bus,
    batch::Origin,
    calls::{Responded, is_call_of},
};
use crate::{
    attributes::Attributes,
    call::{REPEATS, repeats_since},
    event::NewEvent,
    names::Term,
    time::WallTime,
    timer::SetTimer,
};

/// The year 2001 in milliseconds. No bus is started so often.
const TERMS_OF_RESTORES_FROM: Term = Term(1_000_000_000_000);

impl Bus {
    /// The attributes of a new event, with the mark if it needs one.
    pub(super) fn with_rerun_mark(&self, event: &NewEvent, origin: &Origin<'_>) -> Attributes {
        let own = &event.attributes;
        match earliest_time_in_lost_log(self.term, event, origin) {
            Some(time) if own.get(REPEATS).is_none() => marked(own, time),
            _ => own.clone(),
        }
    }
}

/// Marks an event as the possible repeat of one at this time. Attributes that are full stay as they are.
pub(super) fn marked(attributes: &Attributes, time: WallTime) -> Attributes {
    attributes.clone().with(REPEATS, &time.0.to_string()).unwrap_or_else(|_| attributes.clone())
}

fn earliest_time_in_lost_log(term: Term, event: &NewEvent, origin: &Origin<'_>) -> Option<WallTime> {
    if term < TERMS_OF_RESTORES_FROM {
        return None;
    }
    let cause = origin.handled.as_ref()?;
    let mut earliest = repeats_since(cause).unwrap_or(cause.time);
    if origin.is_bus
        && let Some(timer) = SetTimer::read(&cause.event_type, &cause.data)
    {
        earliest = earliest.max(timer.due(earliest));
    }
    if earliest >= WallTime(term.0.saturating_mul(1_000)) {
        return None;
    }
    let is_response = origin.service.is_some_and(|service| is_call_of(&cause.event_type, service));
    let ends_mark = is_response && matches!(event.data.to(), Ok(Responded { status: None, .. }));
    (!ends_mark).then_some(earliest)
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
            event.attributes = marked(&event.attributes, at(mark));
        }
        Arc::new(event.accepted(Position(1), Version(1), at(time)))
    }

    #[test]
    fn only_what_follows_from_before_the_restore_is_marked() {
        let event = new("Ordered", Data::null());
        for (time, mark, expected) in [(-9, None, Some(-9)), (1, None, None), (1, Some(-9), Some(-9))] {
            let origin = Origin { is_bus: false, ..Origin::following(&logged(event.clone(), time, mark)) };
            assert_eq!(earliest_time_in_lost_log(RESTORED, &event, &origin), expected.map(at));
            assert_eq!(earliest_time_in_lost_log(Term(7), &event, &origin), None);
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
            let origin = Origin::following(&logged(new("$TimerSet", Data::of(&timer)), time, mark));
            assert_eq!(earliest_time_in_lost_log(RESTORED, &new("Due", Data::null()), &origin), expected.map(at));
        }
    }

    #[test]
    fn a_response_without_a_status_ends_the_mark() {
        let (courier, call) = (ServiceName::of("shop.bank"), new("CallRequested.shop.bank", Data::null()));
        let origin = Origin { service: Some(&courier), ..Origin::following(&logged(call, -9, None)) };
        for (data, expected) in [(json!({ "status": 201 }), Some(at(-9))), (json!({ "error": "late" }), None)] {
            assert_eq!(earliest_time_in_lost_log(RESTORED, &new("Answered", Data::of(&data)), &origin), expected);
        }
    }
}
