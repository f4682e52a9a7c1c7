//! Finds where an id has stopped although no work is open for it: at an event that was handled, but that caused nothing.
//!
//! Most handlers that emit nothing are right. So only the events from the id's last commit on are suspects. An unsuccessful
//! response is examined first, then the id's own events, then the newest.

use std::{cmp::Reverse, collections::BTreeSet, sync::Arc};

use dacapo_core::{
    Event, Position,
    bookkeeping::{SCRIPT_COUNTED, SCRIPT_WROTE, is_bookkeeping},
    store::StoreError,
};
use dacapo_picture::causes::{called, step_name};
use serde::Deserialize;

use super::{History, LogReader, Reason, Wait};

/// At most this many suspects are examined. Each may cost a read.
const SUSPECTS_MAX: usize = 8;

/// An unsuccessful response of an external service.
struct FailedCall<'a> {
    outside: &'a str,
    status: Option<u16>,
    is_in_doubt: bool,
}

/// The likeliest suspect that is a call in doubt, or was handled without effect. Otherwise one that no service has taken.
pub(super) fn find(log: &mut dyn LogReader, history: &History) -> Result<Option<Wait>, StoreError> {
    let suspects = suspects(history);
    let events: Vec<Arc<Event>> = suspects.iter().map(|index| Arc::clone(&history.events[*index])).collect();
    let completions = log.completions_of(&events)?;
    let is_no_effect = |at: &Position| history.index_of(*at).is_some_and(|index| is_script_log(&history.events[index]));
    let mut untaken = None;
    for (index, event) in suspects.into_iter().zip(&events) {
        let (step, failed) = (step_name(event.event_type.as_str()), failure(history, index));
        let handlings = || completions.iter().filter(|completion| completion.position == event.position);
        let silent = handlings().filter(|completion| completion.produced.iter().all(is_no_effect));
        let services: Vec<_> = silent.map(|completion| completion.service.clone()).collect();
        let reason = match failed {
            Some(FailedCall { outside, is_in_doubt: true, .. }) => Reason::UnknownCall { outside: outside.to_owned() },
            _ if !services.is_empty() => Reason::Silence { services, step, status: failed.and_then(|it| it.status) },
            _ => {
                if untaken.is_none() && handlings().next().is_none() {
                    untaken = Some(Wait::new(event, Reason::Untaken { step }));
                }
                continue;
            }
        };
        return Ok(Some(Wait::new(event, reason)));
    }
    Ok(untaken)
}

/// The indexes of the suspect events, the likeliest first.
fn suspects(history: &History) -> Vec<usize> {
    let Some(last) = history.steps().next_back() else { return Vec::new() };
    let effects = history.events.iter().zip(&history.causes).filter(|(event, _)| !is_script_log(event));
    // The events that have had an effect.
    let followed: BTreeSet<usize> = effects.filter_map(|(_, cause)| *cause).collect();
    let mut suspects: Vec<usize> = (0..history.events.len()).collect();
    suspects.retain(|index| {
        let event = &history.events[*index];
        // Earlier events of the last commit have the same time and cause.
        let is_late = event.position >= last.position || (event.time, &event.causation) == (last.time, &last.causation);
        let is_dead_end = !followed.contains(index) || failure(history, *index).is_some();
        is_late && is_dead_end && !is_bookkeeping(&event.event_type)
    });
    suspects.sort_by_cached_key(|index| {
        Reverse((failure(history, *index).is_some(), history.own.contains(&history.events[*index].position), *index))
    });
    suspects.truncate(SUSPECTS_MAX);
    suspects
}

/// Whether an event only records a script's use of variables. That does not count as an effect of its handler.
fn is_script_log(event: &Event) -> bool {
    [SCRIPT_COUNTED, SCRIPT_WROTE].contains(&event.event_type.as_str())
}

/// The event at `index` as the response to a call, if it is one and the call has failed.
fn failure(history: &History, index: usize) -> Option<FailedCall<'_>> {
    #[derive(Deserialize)]
    struct Response {
        status: Option<u16>,
        error: Option<String>,
        #[serde(default)]
        in_doubt: bool,
    }
    let outside = called(history.events[history.causes[index]?].event_type.as_str())?;
    let Response { status, error, in_doubt } = history.events[index].data.to().ok()?;
    let has_failed = status.map_or(error.is_some(), |status| !(200..300).contains(&status));
    has_failed.then_some(FailedCall { outside, status, is_in_doubt: in_doubt })
}
