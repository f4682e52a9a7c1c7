//! Finds the calls of some persons by keys and causes, whatever those calls say.
//!
//! * A call is *linked* to them if it is on a [key of theirs](super::links) that nobody shares, or follows from an event with
//!   their values.
//! * Of a finished call, the request and the kept headers of the response are erased. Services fold the response's body, so that
//!   goes only if it has a value of theirs.
//! * An open call is left as it is, so that it is still sent.

use std::collections::{BTreeMap, BTreeSet};

use super::{copies, links::Links, parts};
use crate::{
    bookkeeping::CALL_REQUESTED,
    event::Event,
    names::{EventId, Key},
};

/// Takes the whole log, without the persons' values.
#[derive(Debug, Default)]
pub(super) struct LinkedCalls {
    /// The events with the persons' values, and those that follow from them, each with its person.
    effects: BTreeMap<EventId, Key>,
    /// The latest of those events. A call may have been written in one step with it.
    latest: Option<(Event, Key)>,
    calls: BTreeMap<EventId, Call>,
}

/// A call that may be linked.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) event: Event,
    pub(super) person: Key,
    /// It follows from their values. Otherwise it is only on their key.
    is_effect: bool,
    is_finished: bool,
    /// Those of the parts that are to be erased.
    handles: Vec<Key>,
}

impl LinkedCalls {
    /// Takes the next event. `has_own` and `has_others` say whose declared fields it has.
    pub(super) fn follow(&mut self, event: &Event, links: &Links, has_own: bool, has_others: bool) {
        let owner = links.person_of(&event.key);
        let follows_from = match &event.causation {
            _ if has_own => owner,
            _ if has_others => None,
            Some(cause) => self.effects.get(cause),
            None => self.latest.as_ref().filter(|(it, _)| is_same_step(it, event)).map(|(_, person)| person),
        };
        let follows_from = follows_from.cloned();
        if event.event_type.as_str().starts_with(CALL_REQUESTED) {
            if let Some(person) = follows_from.as_ref().or(owner).cloned() {
                let (is_effect, handles) = (follows_from.is_some(), Vec::from_iter(handle_of(event, "call.request")));
                let call = Call { event: event.clone(), person, is_effect, is_finished: false, handles };
                self.calls.insert(event.id.clone(), call);
            }
        } else if let Some(call) = event.causation.as_ref().and_then(|cause| self.calls.get_mut(cause))
            && (event.key == call.event.key || event.event_type.as_str() == "$Skipped")
        {
            call.is_finished = true;
            call.handles.extend(handle_of(event, "headers"));
        }
        if let Some(person) = follows_from {
            self.effects.insert(event.id.clone(), person.clone());
            self.latest = Some((event.clone(), person));
        }
    }

    /// Adds the handles of the finished calls, and returns the open ones that keep their requests.
    pub(super) fn finish(self, links: &Links, handles: &mut BTreeSet<Key>) -> Vec<Call> {
        let linked = self.calls.into_values().filter(|call| call.is_effect || !links.is_shared(&call.event.key));
        let (finished, mut open): (Vec<_>, Vec<_>) = linked.partition(|call| call.is_finished);
        handles.extend(finished.into_iter().flat_map(|call| call.handles));
        open.retain(|call| call.handles.iter().any(|handle| !handles.contains(handle)));
        open
    }
}

fn is_same_step(one: &Event, next: &Event) -> bool {
    (one.time, &one.correlation) == (next.time, &next.correlation)
}

/// The handle of a field, if that is a copy and still has its value.
fn handle_of(event: &Event, field: &str) -> Option<Key> {
    let part = parts::parts(event).iter().find(|part| part.field == field && part.value().is_some())?;
    part.about.iter().find(|name| copies::is_handle(name)).cloned()
}
