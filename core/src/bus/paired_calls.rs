//! The calls for the versions of one public event share their default idempotency key, whoever has emitted those versions.
//!
//! The formulas give them one key, except where one emitter has a version in its name and the other has none. There the log
//! decides: a call gets the key of the same call that its service has made for another version. Any first call keeps its own.
//!
//! The completion waits at the front of the line while the bus follows the log: from the handled event to its cause, to what
//! the other emitters made of that, and to what the service made of those. That takes up to five look-ups.

use std::{collections::BTreeMap, sync::Arc};

use serde::Deserialize;

use super::{
    Bus,
    judge::{Message, Waiting},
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

/// What the store was asked for one completion, and what it had of that.
#[derive(Debug, Clone, Default, Hash)]
pub(super) struct Learnt {
    events: BTreeMap<EventId, Option<Arc<Event>>>,
    produced: BTreeMap<(ServiceName, Position), Vec<Produced>>,
}

impl Learnt {
    pub(super) fn take_in(&mut self, found: &Found) {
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
    /// If the next message to judge has such calls, gives them their keys, or lets it wait for another look-up.
    pub(super) fn pair_next_calls(&mut self) {
        let Some(handled) = self.next_version_with_calls() else { return };
        let emitter = handled.source.as_str();
        let others: Vec<&ServiceName> = self.services.keys().filter(|it| may_disagree(emitter, it.as_str())).collect();
        let Some(Waiting { message: Message::Complete { service, complete, .. }, facts, look_up, .. }) =
            self.inbox.waiting.front_mut().filter(|_| !others.is_empty())
        else {
            return;
        };
        let (learnt, wanted) = (facts.of_pairs.get_or_insert_default(), &mut self.inbox.wanted);
        let mut search = Search { knowledge: &self.knowledge, learnt, wanted, has_asked: false };
        let mut earlier_calls = Vec::new();
        for version in search.other_versions(&handled, &others) {
            for call in search.produced(service, version.position) {
                earlier_calls.push((in_any_version(call.key.as_str(), &version), call));
            }
        }
        if search.has_asked {
            *look_up = Some(self.inbox.gathering);
            return;
        }
        for call in &mut complete.events {
            let subject = in_any_version(call.key.as_str(), &handled);
            if let Some((_, earlier)) = earlier_calls.iter().find(|(of, it)| *of == subject && is_same_call(call, it)) {
                take_key(call, earlier);
            }
        }
    }

    /// The public event that the next message completes, if that has calls with default keys.
    fn next_version_with_calls(&self) -> Option<Arc<Event>> {
        let Waiting { message: Message::Complete { service, complete, .. }, look_up: None, .. } =
            self.inbox.waiting.front()?
        else {
            return None;
        };
        complete.events.iter().find(|event| event.attributes.get(PLACE).is_some())?;
        let key = self.open_keys.get(&(service.clone(), complete.position))?;
        let handled = &self.services.get(service)?.lanes.get(key)?.pending.front()?.event;
        (handled.position == complete.position && handled.attributes.get(FACT).is_some()).then(|| Arc::clone(handled))
    }
}

/// Whether the formulas can give the events of two services one fact, and the calls for them two keys.
fn may_disagree(one: &str, other: &str) -> bool {
    one != other && !(has_version(one) && has_version(other)) && without_version(one) == without_version(other)
}

/// One pass through what is known. Its result is whole only if it has asked for nothing.
struct Search<'a> {
    knowledge: &'a Knowledge,
    learnt: &'a mut Learnt,
    wanted: &'a mut LookUp,
    has_asked: bool,
}

impl Search<'_> {
    fn other_versions(&mut self, handled: &Event, emitters: &[&ServiceName]) -> Vec<Arc<Event>> {
        let Some(cause) = handled.causation.as_ref().and_then(|id| self.event(id)) else { return Vec::new() };
        let emitted = emitters.iter().flat_map(|emitter| self.produced(emitter, cause.position));
        emitted.filter(|event| event.attributes.get(FACT) == handled.attributes.get(FACT)).collect()
    }

    fn produced(&mut self, service: &ServiceName, position: Position) -> Vec<Arc<Event>> {
        let completion = (service.clone(), position);
        let produced = if let Some(produced) = self.knowledge.done(service, position) {
            produced.to_vec()
        } else if let Some(produced) = self.learnt.produced.get(&completion) {
            produced.clone()
        } else {
            self.learnt.produced.insert(completion.clone(), Vec::new());
            self.wanted.completions.push(completion);
            self.has_asked = true;
            Vec::new()
        };
        produced.iter().filter_map(|it| self.event(&it.id)).collect()
    }

    fn event(&mut self, id: &EventId) -> Option<Arc<Event>> {
        if let Some(event) = self.knowledge.event(id) {
            return Some(Arc::clone(event));
        }
        if let Some(learnt) = self.learnt.events.get(id) {
            return learnt.clone();
        }
        self.learnt.events.insert(id.clone(), None);
        self.wanted.ids.push(id.clone());
        self.has_asked = true;
        None
    }
}

fn is_same_call(call: &NewEvent, earlier: &Event) -> bool {
    let place = call.attributes.get(PLACE);
    if place.is_none() || place != earlier.attributes.get(PLACE) || call.event_type != earlier.event_type {
        return false;
    }
    let (this, that) = (request_of(&call.data), request_of(&earlier.data));
    this.method == that.method && this.path == that.path
}

/// In a log with personal fields, a default key stands in the request.
fn take_key(call: &mut NewEvent, earlier: &Event) {
    let in_request = request_of(&earlier.data).idempotency_key;
    let key = earlier.attributes.get(FACT).unwrap_or(&in_request);
    let own = request_of(&call.data).idempotency_key;
    if own.is_empty() {
        if let Ok(attributes) = call.attributes.clone().with(FACT, key) {
            call.attributes = attributes;
        }
    } else if let Ok(data) =
        Data::from_text(call.data.as_str().replace(Data::of(&own).as_str(), Data::of(key).as_str()))
    {
        call.data = data;
    }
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
    data.to::<Requested>().map(|requested| requested.call.request).unwrap_or_default()
}
