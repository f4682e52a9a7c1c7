//! A public event may be emitted in several versions, which share the attribute `FACT`. This module makes the calls for those
//! versions share one default idempotency key, whichever services have emitted them.
//!
//! Deriving the key gives that result by itself, unless one emitter has a version in its name and the other has none. Then
//! the log decides: a call gets the key of the same call that its service made for another version. The first keeps its own.
//!
//! The completion waits at the front of the queue while the bus follows the log: from the handled event to its cause, to
//! what the other emitters produced from that cause, and to the service's calls for those. That takes up to five look-ups.

use std::{collections::BTreeMap, sync::Arc};

use serde::Deserialize;

use super::{
    Bus,
    judge::{Message, QueuedMessage},
    knowledge::Knowledge,
    reruns::with_time,
};
use crate::{
    call::{CallRequest, FACT, PLACE, REPEATS, repeats_since},
    event::{Data, Event, NewEvent},
    names::{EventId, Position, ServiceName},
    store::{Found, LookUp},
    streams::{has_version, subjects::in_any_version, without_version},
    wire::Produced,
};

/// What was looked up in the store for one completion, with the results.
#[derive(Debug, Clone, Default, Hash)]
pub(super) struct LookUpResults {
    events: BTreeMap<EventId, Option<Arc<Event>>>,
    produced: BTreeMap<(ServiceName, Position), Vec<Produced>>,
}

impl LookUpResults {
    pub(super) fn fill_from(&mut self, found: &Found) {
        for (id, event) in &mut self.events {
            if let Some(stored) = found.ids.get(id) {
                *event = Some(Arc::clone(stored));
            }
        }
        for (completion, produced) in &mut self.produced {
            if let Some(stored) = found.completions.get(completion) {
                produced.clone_from(stored);
            }
        }
    }
}

impl Bus {
    /// If the next message to judge has such calls, gives them their keys, or makes it wait for another look-up.
    pub(super) fn pair_next_calls(&mut self) {
        let Some(handled) = self.next_version_with_calls() else { return };
        let emitter = handled.source.as_str();
        let others: Vec<&ServiceName> = self.services.keys().filter(|it| may_disagree(emitter, it.as_str())).collect();
        if others.is_empty() {
            return;
        }
        let Some(QueuedMessage { message: Message::Complete { service, complete, .. }, facts, look_up, .. }) =
            self.inbox.waiting.front_mut()
        else {
            return;
        };
        let (results, next_look_up) = (facts.looked_up.get_or_insert_default(), &mut self.inbox.next_look_up);
        let mut search = Search { knowledge: &self.knowledge, results, next_look_up, needs_look_up: false };
        // The calls that the service made for the other versions, each with its *subject*: its key, apart from the version.
        let mut earlier_calls = Vec::new();
        for version in search.other_versions(&handled, &others) {
            for call in search.produced(service, version.position) {
                earlier_calls.push((in_any_version(call.key.as_str(), &version), call));
            }
        }
        if search.needs_look_up {
            *look_up = Some(self.inbox.next_look_up_id);
            return;
        }
        for call in &mut complete.events {
            let subject = in_any_version(call.key.as_str(), &handled);
            if let Some((_, earlier)) = earlier_calls.iter().find(|(of, it)| *of == subject && is_same_call(call, it)) {
                adopt_key(call, earlier);
            }
        }
    }

    /// The public event that the next message completes, if that has calls with default keys.
    fn next_version_with_calls(&self) -> Option<Arc<Event>> {
        let QueuedMessage { message: Message::Complete { service, complete, .. }, look_up: None, .. } =
            self.inbox.waiting.front()?
        else {
            return None;
        };
        // Only a call with a default idempotency key has the attribute `PLACE`.
        if !complete.events.iter().any(|event| event.attributes.get(PLACE).is_some()) {
            return None;
        }
        let key = self.open_keys.get(&(service.clone(), complete.position))?;
        let handled = &self.services.get(service)?.lanes.get(key)?.pending.front()?.event;
        (handled.position == complete.position && handled.attributes.get(FACT).is_some()).then(|| Arc::clone(handled))
    }
}

/// Whether events of these two emitters can have the same `FACT`, and yet lead to calls with different derived keys.
fn may_disagree(one: &str, other: &str) -> bool {
    one != other && !(has_version(one) && has_version(other)) && without_version(one) == without_version(other)
}

/// One pass through the cache and the look-up results. Its result is complete only if it has requested nothing more.
pub(super) struct Search<'a> {
    pub(super) knowledge: &'a Knowledge,
    pub(super) results: &'a mut LookUpResults,
    pub(super) next_look_up: &'a mut LookUp,
    pub(super) needs_look_up: bool,
}

impl Search<'_> {
    /// The events that `emitters` produced from the cause of `handled`, and that share its `FACT`.
    fn other_versions(&mut self, handled: &Event, emitters: &[&ServiceName]) -> Vec<Arc<Event>> {
        let Some(cause) = handled.causation.as_ref().and_then(|id| self.event(id)) else { return Vec::new() };
        let emitted = emitters.iter().flat_map(|emitter| self.produced(emitter, cause.position));
        emitted.filter(|event| event.attributes.get(FACT) == handled.attributes.get(FACT)).collect()
    }

    pub(super) fn produced(&mut self, service: &ServiceName, position: Position) -> Vec<Arc<Event>> {
        let completion = (service.clone(), position);
        let produced = if let Some(produced) = self.knowledge.done(service, position) {
            produced.to_vec()
        } else if let Some(produced) = self.results.produced.get(&completion) {
            produced.clone()
        } else {
            self.results.produced.insert(completion.clone(), Vec::new());
            self.next_look_up.completions.push(completion);
            self.needs_look_up = true;
            Vec::new()
        };
        produced.iter().filter_map(|it| self.event(&it.id)).collect()
    }

    pub(super) fn event(&mut self, id: &EventId) -> Option<Arc<Event>> {
        if let Some(event) = self.knowledge.event(id) {
            return Some(Arc::clone(event));
        }
        if let Some(cached) = self.results.events.get(id) {
            return cached.clone();
        }
        self.results.events.insert(id.clone(), None);
        self.next_look_up.ids.push(id.clone());
        self.needs_look_up = true;
        None
    }
}

/// Whether two calls have the same type, method and path, and the same `PLACE`: their rank among like calls of a step.
fn is_same_call(call: &NewEvent, earlier: &Event) -> bool {
    let ordinal = call.attributes.get(PLACE);
    if ordinal.is_none() || ordinal != earlier.attributes.get(PLACE) || call.event_type != earlier.event_type {
        return false;
    }
    let (this, that) = (request_of(&call.data), request_of(&earlier.data));
    this.method == that.method && this.path == that.path
}

/// Gives `call` the idempotency key of `earlier`. In a log with personal fields, a default key is in the request's data.
fn adopt_key(call: &mut NewEvent, earlier: &Event) {
    let in_request = request_of(&earlier.data).idempotency_key;
    let key = earlier.attributes.get(FACT).unwrap_or(&in_request);
    let own = request_of(&call.data).idempotency_key;
    // The key goes where the call has its own: into the attribute `FACT`, or into the text of its data.
    if own.is_empty() {
        if let Ok(attributes) = call.attributes.clone().with(FACT, key) {
            call.attributes = attributes;
        }
    } else if let Ok(data) =
        Data::from_text(call.data.as_str().replace(Data::of(&own).as_str(), Data::of(key).as_str()))
    {
        call.data = data;
    }
    // The call is marked as a repeat, since `earlier` may have taken effect.
    if let Some(marked) = with_time(&call.attributes, REPEATS, repeats_since(earlier).unwrap_or(earlier.time)) {
        call.attributes = marked;
    }
}

fn request_of(data: &Data) -> CallRequest {
    #[derive(Deserialize)]
    struct Requested {
        call: Call,
    }
    #[derive(Deserialize)]
    struct Call {
        request: CallRequest,
    }
    data.to::<Requested>().map_or_default(|requested| requested.call.request)
}
