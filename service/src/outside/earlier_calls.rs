//! The calls of one key that may have taken effect, by their idempotency keys.
//!
//! * A call counts unless its response is a certain refusal. Only responses of one type are read: that of the call which asks.
//! * A call whose request was forgotten has no idempotency key. While its effect is unknown, it counts for its correlation.
//! * Long histories are kept, so that each further call of a busy key reads only what is new.

use std::collections::{BTreeMap, VecDeque};

use dacapo_core::{
    CorrelationId, Event, EventId, EventType, Key, Version, WallTime, call::repeats_since, wire::ReadWhat,
};

use super::call::{Effect, Outcome, RequestedCall};

/// Shorter histories are read in one page.
const KEPT_FROM_CALLS: usize = 250;

/// Calls in all kept histories, which take about 100 MB then.
const KEPT_CALLS_MAX: usize = 500_000;

/// The calls that a later one repeats.
#[derive(Debug, Clone, Copy)]
pub(super) struct Earlier {
    pub(super) count: usize,
    /// When the first may have taken effect.
    pub(super) since: Option<WallTime>,
}

#[derive(Debug, Clone)]
pub(super) struct History {
    key: Key,
    call_type: EventType,
    answer: EventType,
    read: Version,
    calls: BTreeMap<(Name, Version), WallTime>,
    unanswered: BTreeMap<EventId, (Name, Version)>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Name {
    IdempotencyKey(String),
    Forgotten(CorrelationId),
}

impl Name {
    fn of(call: &Event) -> Self {
        match call.data.to() {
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
            after: self.read,
            types: vec![self.call_type.clone(), self.answer.clone()],
        }
    }

    pub(super) fn add(&mut self, event: &Event) {
        self.read = event.version;
        if event.event_type == self.call_type {
            let call = (Name::of(event), event.version);
            self.calls.insert(call.clone(), repeats_since(event).unwrap_or(event.time));
            self.unanswered.insert(event.id.clone(), call);
        } else if let Some(call) = event.causation.as_ref().and_then(|id| self.unanswered.remove(id)) {
            let effect = event.data.to::<Outcome>().map_or(Effect::Unknown, |outcome| outcome.effect());
            if matches!((effect, &call.0), (Effect::Refused, _) | (Effect::Done, Name::Forgotten(_))) {
                self.calls.remove(&call);
            }
        }
    }

    pub(super) fn before(&self, call: &Event) -> Earlier {
        let mut times = Vec::new();
        for name in [Name::of(call), Name::Forgotten(call.correlation.clone())] {
            times.extend(self.calls.range((name.clone(), Version::ZERO)..(name, call.version)).map(|(_, time)| *time));
        }
        Earlier { count: times.len(), since: times.into_iter().min() }
    }
}

/// The long histories, the one that was used longest ago first.
#[derive(Debug, Clone, Default)]
pub(super) struct Histories(VecDeque<History>);

impl Histories {
    /// What has been read for the key of this call.
    pub(super) fn take(&mut self, call: &Event) -> History {
        let RequestedCall { answer, .. } = call.data.to().expect("it was read before it was deferred");
        let place = self.0.iter().position(|it| it.key == call.key && it.answer == answer);
        place.and_then(|place| self.0.remove(place)).unwrap_or_else(|| History {
            key: call.key.clone(),
            call_type: call.event_type.clone(),
            answer,
            read: Version::ZERO,
            calls: BTreeMap::new(),
            unanswered: BTreeMap::new(),
        })
    }

    pub(super) fn keep(&mut self, history: History) {
        if history.calls.len() >= KEPT_FROM_CALLS {
            self.0.push_back(history);
            while self.0.iter().map(|it| it.calls.len()).sum::<usize>() > KEPT_CALLS_MAX {
                self.0.pop_front();
            }
        }
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }
}
