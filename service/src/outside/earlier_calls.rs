//! Finds the earlier calls of a key that may have taken effect, and groups them by their idempotency keys.
//!
//! * A call counts unless its response is a certain refusal. Only responses of the current call's answer type are read.
//! * An erased (*forgotten*) request has no idempotency key. While its effect is unknown, the call counts for its correlation.
//! * Long histories are cached, so that each further call of a busy key reads only what is new.

use std::collections::{BTreeMap, VecDeque};

use dacapo_core::{
    CorrelationId, Event, EventId, EventType, Key, Version, WallTime, call::repeats_since, wire::ReadWhat,
};

use super::call::{Effect, Outcome, RequestedCall};

/// A history with fewer calls is not cached, since it is read in one page.
const CACHE_FROM_CALLS: usize = 250;

/// The limit for the calls of all cached histories together. That many take about 100 MB.
const CACHED_CALLS_MAX: usize = 500_000;

/// The calls that a later one repeats.
#[derive(Debug, Clone, Copy)]
pub(super) struct EarlierCalls {
    pub(super) count: usize,
    /// When the first of them may have taken effect.
    pub(super) since: Option<WallTime>,
}

/// The calls of one key, as far as its events have been read.
#[derive(Debug, Clone)]
pub(super) struct History {
    key: Key,
    call_type: EventType,
    answer_type: EventType,
    read_up_to: Version,
    /// The calls that count, each with the time from which it may have taken effect.
    calls: BTreeMap<(CallIdentity, Version), WallTime>,
    /// Where in `calls` each call without a response is.
    unanswered: BTreeMap<EventId, (CallIdentity, Version)>,
}

/// What a call and its repeats have in common.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum CallIdentity {
    IdempotencyKey(String),
    Forgotten(CorrelationId),
}

impl CallIdentity {
    fn from_call(call: &Event) -> Self {
        match call.data.to() {
            // Forgetting leaves the path empty.
            Ok(RequestedCall { call, .. }) if !call.request.path.is_empty() => {
                Self::IdempotencyKey(call.request.idempotency_key)
            }
            _ => Self::Forgotten(call.correlation.clone()),
        }
    }
}

impl History {
    pub(super) fn next_page(&self) -> ReadWhat {
        ReadWhat::Key {
            key: self.key.clone(),
            after: self.read_up_to,
            types: vec![self.call_type.clone(), self.answer_type.clone()],
        }
    }

    pub(super) fn add(&mut self, event: &Event) {
        self.read_up_to = event.version;
        if event.event_type == self.call_type {
            let call = (CallIdentity::from_call(event), event.version);
            self.calls.insert(call.clone(), repeats_since(event).unwrap_or(event.time));
            self.unanswered.insert(event.id.clone(), call);
        } else if let Some(call) = event.causation.as_ref().and_then(|id| self.unanswered.remove(id)) {
            let effect = event.data.to::<Outcome>().map_or(Effect::Unknown, |outcome| outcome.effect());
            let is_forgotten = matches!(call.0, CallIdentity::Forgotten(_));
            if matches!(effect, Effect::Refused) || (is_forgotten && matches!(effect, Effect::Done)) {
                self.calls.remove(&call);
            }
        }
    }

    pub(super) fn calls_before(&self, call: &Event) -> EarlierCalls {
        let mut times = Vec::new();
        for name in [CallIdentity::from_call(call), CallIdentity::Forgotten(call.correlation.clone())] {
            times.extend(self.calls.range((name.clone(), Version::ZERO)..(name, call.version)).map(|(_, time)| *time));
        }
        EarlierCalls { count: times.len(), since: times.into_iter().min() }
    }
}

/// A cache of long histories, least recently used first.
#[derive(Debug, Clone, Default)]
pub(super) struct Histories(VecDeque<History>);

impl Histories {
    /// Removes the history of this call's key from the cache and returns it, or returns an empty history.
    pub(super) fn take(&mut self, call: &Event) -> History {
        let RequestedCall { answer: answer_type, .. } = call.data.to().expect("it was read before it was deferred");
        let index = self.0.iter().position(|it| it.key == call.key && it.answer_type == answer_type);
        index.and_then(|index| self.0.remove(index)).unwrap_or_else(|| History {
            key: call.key.clone(),
            call_type: call.event_type.clone(),
            answer_type,
            read_up_to: Version::ZERO,
            calls: BTreeMap::new(),
            unanswered: BTreeMap::new(),
        })
    }

    pub(super) fn cache_if_long(&mut self, history: History) {
        if history.calls.len() >= CACHE_FROM_CALLS {
            self.0.push_back(history);
            while self.0.iter().map(|it| it.calls.len()).sum::<usize>() > CACHED_CALLS_MAX {
                self.0.pop_front();
            }
        }
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }
}
