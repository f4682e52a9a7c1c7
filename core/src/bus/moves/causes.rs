//! For some events, finds all *effects* of their causes: the events that handling a cause has produced. It takes up to four
//! look-ups: the causes, each service's completions of them, the effects, and which effects the moving service has ended.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::{
    Event, EventId, EventType, Position, ServiceName,
    store::{Found, LookUp},
};

/// The causes of at most this many events are looked up together. All their effects are in memory meanwhile.
pub(super) const EVENTS_MAX: usize = 128;

#[derive(Debug, Clone, Hash)]
pub(super) struct CauseSearch {
    pub(super) events: Vec<Arc<Event>>,
    /// Those of the effects that the service has completed or skipped.
    pub(super) ended: BTreeSet<Position>,
    by_id: BTreeMap<EventId, Cause>,
    step: Step,
}

#[derive(Debug, Clone, Hash)]
pub(super) struct Cause {
    pub(super) event: Arc<Event>,
    pub(super) ended_by: Vec<ServiceName>,
    effects: BTreeMap<Position, EventType>,
}

#[derive(Debug, Clone, Copy, Hash)]
enum Step {
    Causes,
    Completions,
    Effects,
    Ended,
}

impl CauseSearch {
    /// Begins a search, and returns it with its first look-up.
    pub(super) fn begin(events: Vec<Arc<Event>>) -> (Self, LookUp) {
        let ids: BTreeSet<EventId> = events.iter().filter_map(|event| event.causation.clone()).collect();
        let causes = Self { events, ended: BTreeSet::new(), by_id: BTreeMap::new(), step: Step::Causes };
        (causes, LookUp { ids: ids.into_iter().collect(), ..LookUp::default() })
    }

    /// Takes the result of a look-up, and returns the next look-up if one is needed. Causes after `until` are left out.
    pub(super) fn advance<'a>(
        &mut self,
        found: &Found,
        services: impl Iterator<Item = &'a ServiceName>,
        mover: &ServiceName,
        until: Position,
    ) -> Option<LookUp> {
        let mut next = LookUp::default();
        match self.step {
            Step::Causes => {
                for (id, event) in found.ids.iter().filter(|(_, event)| event.position <= until) {
                    let cause = Cause { event: Arc::clone(event), ended_by: Vec::new(), effects: BTreeMap::new() };
                    self.by_id.insert(id.clone(), cause);
                }
                for service in services {
                    next.completions.extend(self.by_id.values().map(|it| (service.clone(), it.event.position)));
                }
                self.step = Step::Completions;
            }
            Step::Completions => {
                for ((service, position), produced) in &found.completions {
                    if let Some(cause) = self.by_id.values_mut().find(|it| it.event.position == *position) {
                        cause.ended_by.push(service.clone());
                    }
                    next.ids.extend(produced.iter().map(|it| it.id.clone()));
                }
                self.step = Step::Effects;
            }
            Step::Effects => {
                for effect in found.ids.values() {
                    if let Some(cause) = effect.causation.as_ref().and_then(|id| self.by_id.get_mut(id)) {
                        cause.effects.insert(effect.position, effect.event_type.clone());
                        next.completions.push((mover.clone(), effect.position));
                    }
                }
                self.step = Step::Ended;
            }
            Step::Ended => self.ended = found.completions.keys().map(|(_, position)| *position).collect(),
        }
        (next != LookUp::default()).then_some(next)
    }

    pub(super) fn cause_of(&self, event: &Event) -> Option<&Cause> {
        self.by_id.get(event.causation.as_ref()?)
    }
}

impl Cause {
    /// Its effects of one type, in order.
    pub(super) fn effects_of(&self, event_type: &EventType) -> Vec<Position> {
        self.effects.iter().filter(|(_, it)| *it == event_type).map(|(position, _)| *position).collect()
    }

    /// Why the two types cannot be matched here.
    pub(super) fn describe_mismatch(&self, old: &EventType, new: &EventType) -> String {
        let Event { id, event_type, position, .. } = &*self.event;
        let (olds, news) = (self.effects_of(old).len(), self.effects_of(new).len());
        format!("the cause {id} ({event_type} at {position}) has led to {olds} {old} and {news} {new}")
    }
}
