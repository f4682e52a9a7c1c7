//! Cases for the index of waiting timers.

use std::time::Duration;

use dacapo_core::{
    Data, EventType, Source, WallTime,
    timer::{self, CancelTimer, NextTimers, SetTimer},
};

use super::{
    Case,
    fixture::{Fixture, positions},
};

pub(super) const CASES: &[Case] = &[
    ("timers_come_by_due_time_with_one_that_is_not_due", by_due_time),
    ("a_timer_ends_when_it_is_replaced_cancelled_or_fired", ends),
];

fn at(micros: u64, name: &str) -> Data {
    Data::of(&SetTimer::at(WallTime(micros), name, EventType::of("Due"), Data::null()))
}

/// Returns the positions of the timers that are due by `until`, and of the next one. A `limit` of 0 means a full page.
fn next_timers(fixture: &mut Fixture, until: u64, limit: usize) -> Vec<u64> {
    let page = fixture.read(&NextTimers::read(WallTime(until), limit));
    positions(&NextTimers::answered_by(page).expect("it keeps timers"))
}

fn by_due_time(fixture: &mut Fixture) {
    let mut other = fixture.store.reader().expect("has readers");
    let mut seen_by_other = || other.read(&NextTimers::read(WallTime(0), 0)).ok().and_then(NextTimers::answered_by);
    assert_eq!(seen_by_other(), Some(Vec::new()));
    let mut draft = fixture.draft();
    for (key, due) in [("a", 3_000), ("b", 1_000), ("c", 4_000), ("d", 1_000)] {
        draft.event_with(key, timer::SET, |event| event.data = at(due, "it's due"));
    }
    // This one has position 5, and is due at 2,500 µs.
    let delayed = SetTimer::after(Duration::from_millis(2), "late", EventType::of("Due"), Data::null());
    draft.event_with("e", timer::SET, |event| (event.data, event.time) = (Data::of(&delayed), WallTime(500)));
    fixture.accept(draft);
    assert_eq!(seen_by_other().as_deref().map(positions), Some(vec![2]), "a reader that is older than the first timer");
    assert_eq!(next_timers(fixture, 2_499, 0), [2, 4, 5]);
    assert_eq!(next_timers(fixture, 2_500, 0), [2, 4, 5, 1]);
    assert_eq!(next_timers(fixture, u64::MAX, 0), [2, 4, 5, 1, 3]);
    assert_eq!(next_timers(fixture, 2_500, 2), [2, 4]);
    let recovered = fixture.store.recover().expect("it recovers");
    assert!(recovered.has_timers && recovered.service_heads.is_empty(), "{recovered:?}");
}

fn ends(fixture: &mut Fixture) {
    let cancel = || Data::of(&CancelTimer::new("x"));
    let mut draft = fixture.draft();
    draft.event_with("never set", timer::CANCELLED, |event| event.data = cancel());
    fixture.accept(draft);

    let mut draft = fixture.draft();
    let [fires, ..] = ["fired", "replaced", "cancelled", "kept"]
        .map(|key| draft.event_with(key, timer::SET, |event| event.data = at(1, "x")));
    fixture.accept(draft);

    let mut draft = fixture.draft();
    draft.event_with("replaced", timer::SET, |event| event.data = at(2, "x"));
    draft.event_with("replaced", timer::SET, |event| event.data = at(3, "x"));
    draft.event_with("kept", timer::SET, |event| event.data = at(4, "another name"));
    draft.event_with("kept", timer::CANCELLED, |event| (event.data, event.source) = (cancel(), Source::of("another")));
    draft.event_with("cancelled", timer::CANCELLED, |event| event.data = cancel());
    let fired = timer::event_of(&fires).expect("is a timer");
    draft.event_with("fired", "Due", |event| *event = fired.accepted(event.position, event.version, event.time));
    fixture.accept(draft);
    // These are left: `kept`, the last `replaced`, and the timer with another name.
    assert_eq!(next_timers(fixture, 9, 0), [5, 7, 8]);
}
