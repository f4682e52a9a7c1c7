//! Where an id has stopped, for which no work is open: at an event that was handled, and that nothing has followed.
//!
//! Most handlers that emit nothing are right. So only the events from the id's last commit on are suspects. A response that
//! is no success comes first, then the id's own event, then the newest.

use std::{cmp::Reverse, collections::BTreeSet, sync::Arc};

use dacapo_core::{
    Event, Position,
    bookkeeping::{SCRIPT_COUNTED, SCRIPT_WROTE, is_bookkeeping},
    store::StoreError,
};
use dacapo_picture::causes::{called, step_name};
use serde::Deserialize;

use super::{History, LogReader, Reason, Wait};

/// Each may cost a read.
const SUSPECTS_MAX: usize = 8;

/// A response that is no success.
struct Refusal<'a> {
    outside: &'a str,
    status: Option<u16>,
    is_in_doubt: bool,
}

pub(super) fn of(log: &mut dyn LogReader, history: &History) -> Result<Option<Wait>, StoreError> {
    let suspects = suspects(history);
    let events: Vec<Arc<Event>> = suspects.iter().map(|index| Arc::clone(&history.events[*index])).collect();
    let completions = log.completions_of(&events)?;
    let is_no_effect = |at: &Position| history.index_of(*at).is_some_and(|index| is_note(&history.events[index]));
    let mut untaken = None;
    for (index, event) in suspects.into_iter().zip(&events) {
        let (step, refusal) = (step_name(event.event_type.as_str()), refusal(history, index));
        let handlings = || completions.iter().filter(|completion| completion.position == event.position);
        let silent = handlings().filter(|completion| completion.produced.iter().all(is_no_effect));
        let services: Vec<_> = silent.map(|completion| completion.service.clone()).collect();
        let reason = match refusal {
            Some(Refusal { outside, is_in_doubt: true, .. }) => Reason::UnknownCall { outside: outside.to_owned() },
            _ if !services.is_empty() => Reason::Silence { services, step, status: refusal.and_then(|it| it.status) },
            _ => {
                let is_untaken = handlings().next().is_none();
                untaken = untaken.or_else(|| is_untaken.then(|| Wait::new(event, Reason::Untaken { step })));
                continue;
            }
        };
        return Ok(Some(Wait::new(event, reason)));
    }
    Ok(untaken)
}

/// Their indices, the likeliest first.
fn suspects(history: &History) -> Vec<usize> {
    let Some(last) = history.steps().next_back() else { return Vec::new() };
    let effects = history.events.iter().zip(&history.causes).filter(|(event, _)| !is_note(event));
    let followed: BTreeSet<usize> = effects.filter_map(|(_, cause)| *cause).collect();
    let mut suspects: Vec<usize> = (0..history.events.len()).collect();
    suspects.retain(|index| {
        let event = &history.events[*index];
        let is_late = event.position >= last.position || (event.time, &event.causation) == (last.time, &last.causation);
        let is_last_word = !followed.contains(index) || refusal(history, *index).is_some();
        is_late && is_last_word && !is_bookkeeping(&event.event_type)
    });
    suspects.sort_by_cached_key(|index| {
        Reverse((refusal(history, *index).is_some(), history.own.contains(&history.events[*index].position), *index))
    });
    suspects.truncate(SUSPECTS_MAX);
    suspects
}

/// What the bus notes of a script's variables is no effect of its handler.
fn is_note(event: &Event) -> bool {
    [SCRIPT_COUNTED, SCRIPT_WROTE].contains(&event.event_type.as_str())
}

fn refusal(history: &History, index: usize) -> Option<Refusal<'_>> {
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
    has_failed.then_some(Refusal { outside, status, is_in_doubt: in_doubt })
}
